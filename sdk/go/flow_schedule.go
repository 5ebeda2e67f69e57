package stepd

import (
	"maps"
	"slices"
)

const (
	openOperationsMax = 1000    // Further operations are queued until a result arrives.
	portionBytesMax   = 8 << 20 // Further operations go into the next answer.
)

type operationKind uint8

const (
	kindWork operationKind = iota
	kindTimer
	kindEventWait
)

func kindOf(stepType string) operationKind {
	switch stepType {
	case sleepType, sleepUntilType:
		return kindTimer
	case eventType, eventsType:
		return kindEventWait
	}
	return kindWork
}

type operationState uint8

const (
	operationQueued operationState = iota
	operationOpen
	operationSucceeded
	operationFailed
	operationStopped // It has been dropped, cancelled or undone, after a discard or a cancel.
)

// An operation is a step, sub-workflow or wait, from the function's request to its end.
type operation struct {
	name        string
	kind        operationKind
	state       operationState
	number      int               // stepd's number, or -1 while it is queued.
	order       int               // The place of its first result, from 1.
	request     *operationRequest // It is freed once stepd has it.
	tree        any               // A replay compares these arguments.
	result      turnResult
	hasTimedOut bool // It has succeeded because its time had come.
	isDiscarded bool
	isAwaited   bool
	isRead      bool
	wait        *eventWait
	isRaced     bool // It is a wait that has been given to Flow.Next.
	isDisplaced bool // It was discarded only because another wait wanted its key.
}

func (op *operation) isOver() bool {
	return op.state == operationFailed || op.state == operationStopped
}

// A schedule holds the operations of one run of a function, as "What an SDK does" in
// docs/reference/workflow-protocol.md says.
type schedule struct {
	replay    *replay     // It exists only while the history is handed over.
	cancel    *turnCancel // It exists during the clean-up.
	sent      int         // The answers have started so many operations.
	results   int         // The function has had so many results.
	bytes     int         // The arguments and the results have so many.
	queue     []*operation
	open      map[int]*operation
	undoing   map[int]*operation // These were discarded after they had succeeded.
	toStart   []*operation
	toDiscard []*operation
	withEvent []*operation // These waits hold events that the function may not have read.
	failed    []*operation
	raced     []*operation // These waits have been given to Flow.Next, and may be lost.
	narrow    []*operation // These waits are recorded with fewer keys than the code has.
	widened   int          // So many waits for several keys are recorded as a wait.event.
	skipped   []string     // It has the last wait that has cut the clean-up short.
}

// enqueue stops a timer or a wait of a clean-up at once.
func (s *schedule) enqueue(op *operation) {
	if s.cancel != nil && op.kind != kindWork {
		op.state, s.skipped = operationStopped, []string{op.name}
		return
	}
	s.queue = append(s.queue, op)
	s.bytes += op.request.size()
}

// startQueued is called whenever the function blocks. If the last answer has kept operations back,
// a replay goes on to them.
func (s *schedule) startQueued(hasKeptBack bool) error {
	for len(s.queue) > 0 && len(s.open) < openOperationsMax {
		op := s.queue[0]
		s.queue = s.queue[1:]
		if op.isDiscarded {
			continue
		}
		if op.wait != nil {
			if err := s.nameWait(op); err != nil {
				return err
			}
		}
		if s.replay == nil || (hasKeptBack && len(s.replay.missing) == 0) {
			op.number, op.tree = s.sent+len(s.toStart), nil
			s.toStart = append(s.toStart, op)
		} else if err := s.match(op); err != nil {
			return err
		}
		op.state = operationOpen
		s.open[op.number] = op
	}
	return nil
}

// handOver applies one result, and returns its operation.
func (s *schedule) handOver(result turnResult) (*operation, error) {
	op := s.open[result.Operation]
	if op == nil {
		op = s.undoing[result.Operation]
	}
	isStopped := result.State == "cancelled" || result.State == "undone"
	switch {
	case op != nil && (op.isDiscarded || !isStopped):
	case s.replay != nil:
		return nil, s.replay.unexpected(result.Operation)
	case op != nil:
		return nil, &turnFault{code: codeChanged, message: op.name + " did not succeed before the " +
			"timeout of an enclosing block; raise that timeout if the function needs more time"}
	default:
		return nil, changed("does not wait for its operation %d", result.Operation)
	}
	s.results++
	s.bytes += len(result.Output)
	// A rerun has started a returned wait again, and a discarded success is still to be undone.
	if result.State == "returned" || (op.isDiscarded && result.State == "succeeded") {
		return op, nil
	}
	delete(s.open, op.number)
	delete(s.undoing, op.number)
	if op.order == 0 {
		op.order, op.result = s.results, result
	}
	switch {
	case isStopped:
		op.state = operationStopped
	case result.State == "succeeded":
		s.succeed(op)
	default:
		op.state = operationFailed
		s.failed = append(s.failed, op)
	}
	return op, nil
}

func (s *schedule) succeed(op *operation) {
	op.state = operationSucceeded
	op.hasTimedOut = op.kind == kindTimer || (op.kind == kindEventWait && hasTimedOut(op.result))
	if op.kind == kindEventWait && !op.hasTimedOut {
		s.withEvent = append(s.withEvent, op)
	}
}

// discard has stepd cancel the operation, or undo it. stepd never learns of one that is queued.
func (s *schedule) discard(op *operation) {
	if op.isDiscarded || op.isOver() {
		return
	}
	op.isDiscarded = true
	if op.state == operationQueued {
		op.state = operationStopped
		return
	}
	if op.state == operationSucceeded {
		s.undoing[op.number] = op
	}
	if s.replay == nil || op.number >= s.sent {
		s.toDiscard = append(s.toDiscard, op)
	}
}

// discardLostWaits frees the events that the awaited operations need. A wait is lost if its races
// are over, and its event is unread.
func (s *schedule) discardLostWaits(awaited []*operation) {
	if len(s.raced) == 0 {
		return
	}
	isAwaited, isWanted := map[*operation]bool{}, map[string]bool{}
	for _, op := range awaited {
		if isAwaited[op] = true; op.wait != nil && op.order == 0 {
			for _, key := range op.wait.keys {
				isWanted[key] = true
			}
		}
	}
	s.raced = slices.DeleteFunc(s.raced, func(op *operation) bool {
		if op.isRead || op.isDiscarded || op.isOver() || op.hasTimedOut {
			return true
		}
		if !isAwaited[op] && slices.ContainsFunc(op.wait.keys, func(key string) bool { return isWanted[key] }) {
			s.discard(op)
			op.isDisplaced = true
		}
		return op.isDisplaced
	})
}

// forgotten returns the work that has not succeeded, and that the code has neither awaited nor cancelled.
func (s *schedule) forgotten() []*operation {
	ops := slices.AppendSeq(slices.Concat(s.failed, s.queue), maps.Values(s.open))
	return slices.DeleteFunc(ops, func(op *operation) bool {
		return op.kind != kindWork || op.isAwaited || op.isDiscarded
	})
}

// hasOpenWork reports whether a step or a sub-workflow is still to end.
func (s *schedule) hasOpenWork() bool {
	ops := slices.AppendSeq(slices.Clone(s.queue), maps.Values(s.open))
	return slices.ContainsFunc(ops, func(op *operation) bool { return op.kind == kindWork && !op.isDiscarded })
}

// addPortion completes the answer of a function that is blocked.
func (s *schedule) addPortion(answer *turnAnswer) {
	for bytes := 0; len(s.toStart) > 0; s.sent++ {
		op := s.toStart[0]
		if bytes += op.request.size(); bytes > portionBytesMax && len(answer.Start) > 0 {
			break
		}
		answer.Start = append(answer.Start, op.request)
		op.request, s.toStart = nil, s.toStart[1:]
	}
	answer.More, answer.CleansUp = len(s.toStart) > 0, true
	s.addEvents(answer)
	s.toDiscard = slices.DeleteFunc(s.toDiscard, func(op *operation) bool {
		if op.number < s.sent && op.state != operationFailed {
			answer.Discard = append(answer.Discard, op.number)
		}
		return op.number < s.sent
	})
}

// addOpen completes the answer of a function that has ended.
func (s *schedule) addOpen(answer *turnAnswer) {
	s.addEvents(answer)
	answer.Skipped = s.skipped
	maps.Copy(s.open, s.undoing)
	for _, number := range slices.Sorted(maps.Keys(s.open)) {
		answer.Discard = append(answer.Discard, number)
		if s.open[number].isDiscarded {
			answer.Cancelled = append(answer.Cancelled, number)
		}
	}
}

// addEvents says which events the function has used up (rule E12).
func (s *schedule) addEvents(answer *turnAnswer) {
	s.withEvent = slices.DeleteFunc(s.withEvent, func(op *operation) bool {
		return op.isRead || op.isDiscarded
	})
	for _, op := range s.withEvent {
		answer.Unread = append(answer.Unread, op.number)
	}
	for _, op := range s.toDiscard {
		if op.isRead {
			answer.Read = append(answer.Read, op.number)
		}
	}
}
