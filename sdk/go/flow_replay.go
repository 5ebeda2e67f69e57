package stepd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// A replay compares the operations that a function starts with those of its history (rule H3).
type replay struct {
	history
	missing    map[string]int // These are the numbers of the operations that are still to start.
	matched    []*operation
	mismatches []mismatch
	read       func(argumentsOf []int) *history // It returns the records of at least the first of them.
	keys       map[int][]string                 // These are the keys of the recorded waits that have been read.
}

// A mismatch is an operation whose arguments have another digest than the recorded ones.
type mismatch struct {
	operation
	recorded string
}

// newReplay expects the operations up to the cancel, if there is one.
func newReplay(past history, cancel *turnCancel, read func([]int) *history) *replay {
	r := &replay{history: past, missing: make(map[string]int, len(past.Operations)), read: read, keys: map[int][]string{}}
	if cancel != nil {
		r.expect(0, min(cancel.Operations, len(past.Operations)))
	} else {
		r.expect(0, len(past.Operations))
	}
	return r
}

// expect begins the part of the history that has the operations with these numbers.
func (r *replay) expect(from, until int) {
	r.matched = nil
	for number := from; number < until; number++ {
		r.missing[r.Operations[number].Name] = number
	}
}

// match gives the operation its recorded number.
func (s *schedule) match(op *operation) (err error) {
	r := s.replay
	number, isRecorded := r.missing[op.name]
	if !isRecorded {
		return changed("starts %s, where the history has %s", op.name, r.next())
	}
	hasID, isWidened := !strings.Contains(op.name, "#"), false
	if op.wait != nil {
		hasID, number = op.wait.hasID, s.skipWidened(op, number)
		if isWidened, err = r.matchWait(op, number); err != nil {
			return err
		}
	}
	op.number = number
	if digest := r.Operations[number].Digest; digest != op.request.Digest && !hasID {
		r.mismatches = append(r.mismatches, mismatch{*op, digest})
	} else if digest != op.request.Digest && !isWidened {
		return changed("starts %s with another step type or workflow than the history", op.name)
	}
	delete(r.missing, op.name)
	op.request, op.tree = nil, nil
	r.matched = append(r.matched, op)
	return nil
}

// finish checks that nothing is left over, once the function has had the history's last result.
func (r *replay) finish() error {
	if len(r.missing) > 0 {
		return r.unexpected(r.missing[r.next()])
	}
	for _, op := range r.matched {
		// An operation may have failed before its discard arrived, which then was not recorded.
		if op.state == operationFailed || op.isDiscarded == r.Operations[op.number].Discarded {
			continue
		}
		if op.isDiscarded {
			return changed("cancels %s, which the history does not", op.name)
		}
		return r.unexpected(op.number)
	}
	return nil
}

// unexpected returns the error for a result that the function does not wait for.
func (r *replay) unexpected(number int) error {
	name := r.Operations[number].Name
	if _, isMissing := r.missing[name]; isMissing {
		return changed("waits for %s, where the history has %s", r.awaited(), name)
	}
	return changed("keeps %s, which the history cancels", name)
}

// endedEarly returns the error for a function that returns or fails before its history ends.
func (r *replay) endedEarly(how string) error {
	if len(r.missing) > 0 {
		return changed("%s, where the history has %s", how, r.next())
	}
	return changed("%s, where the history waits for %s", how, r.awaited())
}

func (r *replay) next() string {
	for _, recorded := range r.Operations {
		if _, isMissing := r.missing[recorded.Name]; isMissing {
			return recorded.Name
		}
	}
	return "no further operation"
}

func (r *replay) awaited() string {
	for _, op := range slices.Backward(r.matched) {
		if op.state == operationOpen {
			return op.name
		}
	}
	return "a later result"
}

// judgeArguments returns an error unless all changed arguments are harmless, or an operator has
// accepted them.
func (r *replay) judgeArguments(accepted []string) error {
	numbers, recordedDigests := make([]int, len(r.mismatches)), map[string]bool{}
	for index, each := range r.mismatches {
		numbers[index], recordedDigests[each.recorded] = each.number, true
	}
	var texts []string
	var name string
	var digests []any
	records := map[int]json.RawMessage{}
	for index, each := range r.mismatches {
		if _, isRead := records[each.number]; !isRead {
			clear(records)
			for _, record := range cmp.Or(r.read(numbers[index:]), &history{}).Arguments {
				records[record.Operation] = record.Args
			}
		}
		text, isRead := records[each.number]
		if !isRead {
			return errNoHistory
		}
		record := each.request.digested(treeOf(text))
		// Two waits that have swapped their times are other operations.
		if each.fits(record) || (each.isRetimed(record, keysIn(text)) && !recordedDigests[each.request.Digest]) {
			continue
		}
		if name == "" {
			name = each.name
		}
		digests = append(digests, each.name, each.request.Digest)
		texts = append(texts, fmt.Sprintf("%s with other arguments (%s)", each.name,
			listed(differences("args", record, each.tree), "; ")))
	}
	change := name + " " + digestOf("", digests)
	if len(texts) == 0 || slices.ContainsFunc(accepted, func(each string) bool { return strings.HasPrefix(each, change) }) {
		return nil
	}
	fault := changed("starts %s", listed(texts, ", and "))
	fault.details = map[string]any{"change": change}
	return fault
}

// fits reports whether the arguments have only gained zero values. The record may have gained the
// defaults of the step's schema, so there are two ways to fit.
func (m mismatch) fits(record any) bool {
	subject := m.request.subject()
	digest := digestOf(subject, withoutNewZeros(m.tree, record))
	return record != nil && (digest == m.recorded || digest == digestOf(subject, record))
}

// isRetimed reports whether a wait differs only in its time, a higher limit or further keys. Code
// without a timeout would take the recorded one for its event.
func (m mismatch) isRetimed(record any, keys []string) bool {
	was, isRecorded := record.(map[string]any)
	now, _ := m.tree.(map[string]any)
	if m.kind != kindEventWait || !isRecorded {
		return m.kind == kindTimer
	}
	limitOf := func(args map[string]any) int64 {
		text, _ := args["limit"].(json.Number)
		limit, _ := text.Int64()
		return limit
	}
	return isSubset(keys, m.wait.keys) && limitOf(was) <= limitOf(now) &&
		(was["timeout"] == nil || now["timeout"] != nil)
}

func listed(parts []string, separator string) string {
	const shownMax = 5
	if len(parts) > shownMax {
		parts = append(parts[:shownMax:shownMax], fmt.Sprintf("%d more", len(parts)-shownMax))
	}
	return strings.Join(parts, separator)
}
