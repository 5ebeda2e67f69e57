package stepd

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
)

// The turnNotes are what an answer carries beside its operations: values, replies, commits, deferred
// steps, patches and the memo. stepd checks their limits.
type turnNotes struct {
	answer         turnAnswer                 // No answer has carried this yet.
	replies        map[string]json.RawMessage // These have come after the last commit.
	deferred       []*operationRequest
	deferredBefore int
	checksums      checksums
	patches        []string // These are true.
	missedPatches  []string // These are recorded, and this run has not reached them.
	falsePatches   []string
	draws          drawCount
	longFrom       *int
	fields         map[string][]string // These are the fields of the types that the function reads, by source.
	hasNewFields   bool
}

// restore takes what earlier turns have recorded.
func (n *turnNotes) restore(first turn) {
	n.patches, n.missedPatches = first.Patches, slices.Clone(first.Patches)
	n.longFrom, n.fields = first.Memo.LongFrom, maps.Clone(first.Memo.Fields)
}

func (n *turnNotes) leaveHistory() {
	n.checksums.Before, n.deferredBefore = n.checksums.After, len(n.deferred)
}

func (n *turnNotes) addToChecksum(digest string) {
	sum, _ := strconv.ParseUint(digest[:8], 16, 32) // A digest is hexadecimal.
	n.checksums.After += uint32(sum)
}

func (n *turnNotes) hasReplied(id string) bool {
	_, hasError := n.answer.ErrorReplies[id]
	return hasError || n.replies[id] != nil || n.answer.Replies[id] != nil
}

func (n *turnNotes) commit(results int) {
	n.answer.Commit = &results
	n.keepReplies()
}

func (n *turnNotes) keepReplies() {
	if n.answer.Replies == nil {
		n.answer.Replies = n.replies
	} else {
		maps.Copy(n.answer.Replies, n.replies)
	}
	n.replies = nil
}

func (n *turnNotes) decidePatch(name string, isReplay bool) bool {
	if slices.Contains(n.patches, name) {
		n.missedPatches = slices.DeleteFunc(n.missedPatches, func(s string) bool { return s == name })
		return true
	}
	if slices.Contains(n.falsePatches, name) {
		return false
	}
	if isReplay {
		n.falsePatches = append(n.falsePatches, name)
	} else {
		n.patches = append(n.patches, name)
	}
	return !isReplay
}

// checkDraws is called whenever a replay blocks. Another count would shift all later values.
func (n *turnNotes) checkDraws(memo turnMemo, results int) error {
	if memo.Draws == nil || memo.Draws.Results != results || memo.Draws.Count == n.draws.Count {
		return nil
	}
	return changed("draws %d times from flow.Rand and flow.UUID, where the history has %d draws",
		n.draws.Count, memo.Draws.Count)
}

// takeAnswer returns what is new. A turn that fails drops its replies after the last commit.
func (n *turnNotes) takeAnswer(current turn, keepsReplies bool) *turnAnswer {
	if keepsReplies {
		n.keepReplies()
	}
	answer := n.answer
	n.answer = turnAnswer{}
	answer.Discard, answer.Unread, answer.Origins = []int{}, []int{}, len(current.Origins) > 0
	if len(n.patches) > 0 {
		answer.Patches, answer.Checksums = slices.Clone(n.patches), n.checksums
		answer.MissedPatches = append([]string{}, n.missedPatches...)
	}
	if answer.Defer != nil {
		before := n.deferredBefore
		answer.DeferredBefore = &before
	}
	return &answer
}

// addMemo adds the fields in which the recorded memo is out of date.
func (n *turnNotes) addMemo(answer *turnAnswer, recorded turnMemo) {
	if answer.Memo == nil {
		answer.Memo = map[string]any{}
	}
	if n.longFrom != nil && recorded.LongFrom == nil {
		answer.Memo["should_continue"] = *n.longFrom
	}
	if n.hasNewFields {
		answer.Memo["fields"], n.hasNewFields = maps.Clone(n.fields), false
	}
	if n.draws.Count > 0 && (recorded.Draws == nil || *recorded.Draws != n.draws) {
		answer.Memo["draws"] = n.draws
	} else if n.draws.Count == 0 && recorded.Draws != nil {
		answer.Memo["draws"] = nil
	}
}

// setEntry writes to a map that may be nil.
func setEntry[V any](entries *map[string]V, key string, value V) {
	if *entries == nil {
		*entries = map[string]V{}
	}
	(*entries)[key] = value
}
