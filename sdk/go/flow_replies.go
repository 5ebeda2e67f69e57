package stepd

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// This file keeps what an instance has answered from being undone or rewritten.

// The answers are the replies of one run of an instance's function, with those of its replay.
type answers struct {
	mayCommit bool              // The function is the instance's own.
	hasState  bool              // It has parameters, or has called ShouldContinue.
	keyOf     map[string]string // It has the key of each event that was read and not answered.
	keys      map[string]bool   // These were answered with a value since the last automatic commit.
	ids       map[string]bool
	differ    bool   // The sum is not the recorded one, and that has not been judged.
	sum       uint64 // It adds the digests, because replies may come in the order of a map.
}

// A replyDigest covers the replies that the function had made when it had had so many results.
type replyDigest struct {
	Digest  string `json:"digest"`
	Results int    `json:"results"`
}

func (a *answers) digest() string { return strconv.FormatUint(a.sum, 16) }

// noteAnswer counts the first reply to an event. It is a value, or else the code of an error.
func (e *execution) noteAnswer(event Event, value []byte, code string) {
	a := &e.answers
	if e.turn.Instance == "" || e.cancel != nil || a.ids[event.ID] {
		return
	}
	setEntry(&a.ids, event.ID, true)
	if key, isRead := a.keyOf[event.ID]; isRead && value != nil {
		setEntry(&a.keys, key, true)
	}
	delete(a.keyOf, event.ID)
	// A field that a deploy has added to the reply's type is no change while it is zero.
	digest, _ := strconv.ParseUint(digestOf(event.ID, []any{code, withoutNewZeros(treeOf(value), nil)}), 16, 64)
	a.sum += digest
}

// commitAnswered commits if an instance waits again for a key that it has answered, and has no open step.
func (e *execution) commitAnswered(awaited []*operation) {
	a := &e.answers
	if len(a.keys) == 0 || !a.hasState || e.cancel != nil {
		return
	}
	waitsAgain := slices.ContainsFunc(awaited, func(op *operation) bool {
		return op.wait != nil && !op.isRead && slices.ContainsFunc(op.wait.keys, func(key string) bool { return a.keys[key] })
	})
	if waitsAgain && !e.hasOpenWork() {
		e.notes.commit(e.results)
		clear(a.keys)
	}
}

// compareReplies is called whenever the function blocks.
func (e *execution) compareReplies() {
	if recorded := e.turn.Memo.Replies; recorded != nil && recorded.Results == e.results {
		e.answers.differ = recorded.Digest != e.answers.digest()
	}
}

// judgeReplies adds other replies to the error of judgeArguments, unless an operator has accepted
// them. One name covers both changes. It ends with a tag of the recorded replies, so that replies
// which differ in every replay can be accepted too.
func (e *execution) judgeReplies(err error) error {
	if !e.answers.differ || e.turn.Cancel != nil || err == errNoHistory {
		return err
	}
	e.answers.differ = false
	tag := " " + digestOf(e.turn.Memo.Replies.Digest, e.turn.Memo.Replies.Results)[:12]
	if slices.ContainsFunc(e.turn.Accepted, func(change string) bool { return strings.HasSuffix(change, tag) }) {
		return err
	}
	const fact = "gives other replies to earlier events than their senders have got, so its state may differ too"
	if fault, hasOtherArguments := err.(*turnFault); hasOtherArguments {
		fault.message += ". It also " + fact
		fault.details["change"] = fmt.Sprint(fault.details["change"], tag)
		return fault
	}
	fault := changed(fact)
	fault.details = map[string]any{"change": "replies" + tag}
	return fault
}

// addReplies records the digest if it has changed.
func (e *execution) addReplies(answer *turnAnswer) {
	recorded := e.turn.Memo.Replies
	if (recorded == nil && len(e.answers.ids) == 0) || e.turn.Cancel != nil {
		return
	}
	if digest := e.answers.digest(); recorded == nil || recorded.Digest != digest || recorded.Results > e.results {
		answer.Memo["replies"] = replyDigest{digest, e.results}
	}
}
