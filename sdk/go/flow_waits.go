package stepd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"stepd.invalid/stepd/internal/values"
)

// This file replaces a wait for events without the function's noticing: if a deploy has added keys
// to it, or if its events were set aside.

// An eventWait is what an operation that waits for events keeps, so that it can begin again.
type eventWait struct {
	wanted
	request        *operationRequest
	tree           any
	singles, lists int // The code has made so many waits of either type without an id, with this one.
	hasID          bool
	key            string // This is the key of a recorded wait.event, whose output lacks it.
	isChecked      bool   // Its events have been compared with their types.
	aside          []int  // These are the places of its events that were set aside.
	mayBeNarrow    bool   // The history may have it with fewer keys.
}

// Expect has a wait check that the data of the events with these keys, or else of all its events,
// can be decoded into a T. If one cannot, the job stops as after a bug. Then deploy a corrected type,
// or run `stepctl job retry`, which sets the event aside and gives its sender the error "bad_event".
// The function gets the other events of the batch, or goes on waiting.
func Expect[T any](keys ...string) OperationOption {
	return expectation{slices.Clone(keys), reflect.TypeFor[T]()}
}

type expectation struct {
	keys []string
	of   reflect.Type
}

func (x expectation) applyTo(settings description) {
	others, _ := settings["expect"].([]expectation)
	settings["expect"] = append(others, x)
}

// misfit returns why the event does not fit a type that the wait expects, or nil.
func (w *eventWait) misfit(event Event) error {
	for _, x := range w.expected {
		if len(x.keys) == 0 || slices.Contains(x.keys, event.Key) {
			if err := event.Decode(reflect.New(x.of).Interface()); err != nil {
				return err
			}
		}
	}
	return nil
}

// setAside is called when the function waits for an operation that has a result. It takes out the
// events of a wrong type, and begins the wait again if none is left. A replay follows the memo,
// because the types may have changed.
func (e *execution) setAside(op *operation) {
	w := op.wait
	if w == nil || w.isChecked || op.state != operationSucceeded || op.hasTimedOut || e.cancel != nil {
		return
	}
	w.isChecked = true
	field := "set_aside/" + strconv.Itoa(op.number) // A rerun keeps such a field with its operation.
	if places := e.turn.Memo.Others[field]; places != nil {
		e.require(json.Unmarshal(places, &w.aside))
	} else if e.replay == nil {
		if w.aside = e.misfits(op); w.aside != nil {
			setEntry[any](&e.notes.answer.Memo, field, w.aside)
		}
	}
	if w.aside == nil || len(eventsIn(op)) > 0 {
		return
	}
	e.withEvent = slices.DeleteFunc(e.withEvent, func(each *operation) bool { return each == op })
	e.replace(op, fmt.Sprint(eventType, "#after-", op.number))
}

// misfits returns the places of the events that an operator's retry sets aside.
func (e *execution) misfits(op *operation) (places []int) {
	if op.wait.expected == nil {
		return nil
	}
	for place, event := range eventsIn(op) {
		err := op.wait.misfit(event)
		if err == nil {
			continue
		}
		// A retry names one wait, but its turn is recorded only if no other wait stops it.
		if e.turn.setsAside = e.turn.setsAside || slices.Contains(e.turn.Accepted, "event "+op.name); !e.turn.setsAside {
			e.require(&turnFault{code: "bad_result", details: map[string]any{"event": op.name},
				message: fmt.Sprintf("%s has got %s, and %v", op.name, event.ID, err)})
		}
		e.source.logger.Warn("an event of the wrong type is set aside", "event", event.ID, "error", err)
		setEntry(&e.notes.answer.ErrorReplies, event.ID, errorReply{"bad_event", err.Error()})
		places = append(places, place)
	}
	return places
}

// replace begins a wait again, with the rest of its timeout. It returns a copy, which stands for the
// recorded operation from now on.
func (s *schedule) replace(op *operation, name string) *operation {
	old := new(*op)
	if s.open[op.number] == op {
		s.open[op.number] = old
	}
	if s.replay != nil {
		if at := slices.Index(s.replay.matched, op); at >= 0 {
			s.replay.matched[at] = old
		}
	}
	w, request := op.wait, *op.wait.request
	request.Name, request.Replaces = name, &old.number
	*w = eventWait{wanted: w.wanted, request: w.request, tree: w.tree, hasID: w.hasID}
	*op = operation{name: name, kind: op.kind, number: -1, request: &request, tree: w.tree,
		wait: w, isAwaited: op.isAwaited, isRaced: op.isRaced}
	s.enqueue(op)
	return old
}

func widerName(number int) string { return fmt.Sprint(eventsType, "#for-", number) }

// widenWaits replaces the open waits whose records have fewer keys. It is called when no result is
// left, since one of them might have ended such a wait.
func (e *execution) widenWaits() {
	for _, op := range e.narrow {
		if op.wait.mayBeNarrow && op.state == operationOpen && !op.isDiscarded {
			e.discard(e.replace(op, widerName(op.number)))
		}
	}
	e.narrow = nil
}

// findNarrowWaits is called at the end of a replay.
func (e *execution) findNarrowWaits() error {
	for _, op := range e.replay.matched {
		if op.wait == nil || !op.wait.mayBeNarrow || op.state != operationOpen || op.isDiscarded {
			continue
		}
		keys, err := e.replay.keysOf(op.number)
		if err != nil {
			return err
		}
		if isSubset(keys, op.wait.keys) && !isSubset(op.wait.keys, keys) {
			e.narrow = append(e.narrow, op)
		}
	}
	return nil
}

// nameWait names a wait without an id as it starts. Each wait.event of the history that a wait for
// several keys stands for shifts the counts in the names of all later waits.
func (s *schedule) nameWait(op *operation) error {
	w := op.wait
	if w.singles+w.lists == 0 || (s.replay == nil && s.widened == 0) {
		return nil
	}
	single := func(count int) string { return fmt.Sprint(eventType, "#", count+s.widened) }
	if op.request.Step == eventType {
		op.name = single(w.singles)
	} else {
		op.name = fmt.Sprint(eventsType, "#", w.lists-s.widened)
		standsFor, err := s.replay.comesFirst(single(w.singles+1), op)
		if err != nil {
			return err
		} else if standsFor {
			op.name, s.widened = single(w.singles+1), s.widened+1
		}
	}
	op.request.Name = op.name
	return nil
}

// comesFirst reports whether the history has this wait.event, on one of the operation's keys, before
// any wait with the operation's own name.
func (r *replay) comesFirst(single string, op *operation) (bool, error) {
	if r == nil {
		return false, nil
	}
	number, isRecorded := r.missing[single]
	if own, hasOwn := r.missing[op.name]; !isRecorded || (hasOwn && own < number) {
		return false, nil
	}
	keys, err := r.keysOf(number)
	return isSubset(keys, op.wait.keys), err
}

// skipWidened returns the number of the wait that has replaced the recorded one, or else its own.
// The replaced waits stay open as discarded operations, because their results are still to come.
func (s *schedule) skipWidened(op *operation, number int) int {
	r := s.replay
	for {
		wider, isRecorded := r.missing[widerName(number)]
		if !isRecorded {
			return number
		}
		s.open[number] = &operation{name: op.name, kind: op.kind, state: operationOpen, number: number, isDiscarded: true}
		delete(r.missing, op.name)
		op.name, number = widerName(number), wider
	}
}

// matchWait reports whether a wait for several keys is recorded with only one of them.
func (r *replay) matchWait(op *operation, number int) (hasOneKey bool, _ error) {
	w, differs := op.wait, r.Operations[number].Digest != op.request.Digest
	if op.request.Step != eventsType {
		return false, nil
	}
	if w.mayBeNarrow = differs || w.hasID; !differs {
		return false, nil
	}
	keys, err := r.keysOf(number)
	if len(keys) == 1 {
		w.key = keys[0]
	}
	return len(keys) == 1 && isSubset(keys, w.keys), err
}

// keysOf returns the keys of a recorded wait. It reads those of the later waits too, in one request.
func (r *replay) keysOf(number int) ([]string, error) {
	if _, isRead := r.keys[number]; !isRead {
		numbers := []int{number}
		for later := number + 1; later < len(r.Operations); later++ {
			if stepType, _, _ := strings.Cut(r.Operations[later].Name, "#"); kindOf(stepType) == kindEventWait {
				numbers = append(numbers, later)
			}
		}
		for _, record := range cmp.Or(r.read(numbers), &history{}).Arguments {
			if r.keys[record.Operation] == nil {
				r.keys[record.Operation] = keysIn(record.Args)
			}
		}
	}
	keys, isRead := r.keys[number]
	if !isRead {
		return nil, errNoHistory
	}
	return keys, nil
}

// keysIn returns the keys in the arguments of either type of wait.
func keysIn(args json.RawMessage) []string {
	var wait struct {
		Key  string
		Keys []string
	}
	if values.Decode(args, &wait) == nil && wait.Key != "" {
		return []string{wait.Key}
	}
	return wait.Keys
}

// isSubset is false for an empty list, which stands for a record that was removed.
func isSubset(keys, of []string) bool {
	return len(keys) > 0 && !slices.ContainsFunc(keys, func(key string) bool { return !slices.Contains(of, key) })
}
