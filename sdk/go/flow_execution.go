package stepd

import (
	"cmp"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
)

// A functionCode is a workflow function with its arguments. It returns a value to encode.
type functionCode func(*Flow) (any, error)

// A turnSource is what a turn needs beside its message. It is a worker's call, or an export.
type turnSource struct {
	logger *slog.Logger
	// This returns the history, or else the arguments of at least the first of the given operations.
	// It returns nil if that cannot be read.
	history func(argumentsOf []int) *history
}

// A turnEnd is the result of one turn. It has an answer unless the turn is to be repeated.
type turnEnd struct {
	answer      *turnAnswer
	isSuspended bool
	output      json.RawMessage
	err         error
}

// An execution is one run of a workflow function, which stays blocked between turns. The caller of
// take and the function's coroutine use it in alternation.
type execution struct {
	schedule
	notes      turnNotes
	answers    answers
	request    *requestEnd // Only a method has it.
	coroutine  *coroutine
	turn       turn // Its results are removed as the function takes them.
	source     turnSource
	nowMs      int64
	end        turnEnd
	liveLogger atomic.Pointer[slog.Logger] // It is nil in a replay and between turns.
	stray      atomic.Pointer[turnFault]   // Another goroutine has used the flow.
}

// start creates the coroutine, which runs at the first call of take.
func (e *execution) start(flow *Flow, code functionCode) {
	e.open, e.undoing = map[int]*operation{}, map[int]*operation{}
	e.coroutine = newCoroutine(func() {
		e.end.err = errGoexit
		defer func() {
			if value := recover(); value != nil && !e.coroutine.isEnding {
				e.end.err = bug("the function has panicked: %v", value)
			} else if e.cancel != nil && !e.coroutine.isEnding {
				e.awaitForgotten() // It notes a failure of the clean-up.
			}
		}()
		output, err := code(flow)
		next, continues := errors.AsType[*continuation](err)
		if continues {
			output, err = next.args, nil
		}
		if err == nil {
			e.end.output = flow.encodeValue("the function's output", output)
			err = e.awaitForgotten()
		}
		if err == nil && continues {
			e.notes.answer.Continue = true
			e.notes.commit(e.results)
		}
		e.end.err = err
	})
}

// awaitForgotten keeps a function from ending without the steps that it has only started.
func (e *execution) awaitForgotten() error {
	ops := e.forgotten()
	if len(ops) == 0 {
		return nil
	}
	last := e.waitFor(ops, operationFailed)
	if last.state == operationFailed {
		// A resume finds the failed operation by the end of the message.
		last.result.Error.Message = "the function has never awaited " + last.name +
			" (call its Get or Cancel), which has failed: " + last.result.Error.Message
	}
	return e.failureOf(last)
}

// take runs one turn. Unless the function is suspended then, its goroutine has ended.
func (e *execution) take(next turn, source turnSource) turnEnd {
	isCached := e.sent > 0
	e.turn, e.source = next, source
	if !isCached {
		e.sent, e.nowMs = next.Operations, next.StartedAtMs
		e.notes.restore(next)
	}
	if !isCached && next.Operations > 0 {
		past := source.history(nil)
		if past == nil {
			e.coroutine.unwind()
			return turnEnd{err: errNoHistory}
		}
		e.replay = newReplay(*past, next.Cancel, source.history)
	} else {
		e.leaveHistory()
	}
	isSuspended := e.coroutine.advance()
	e.liveLogger.Store(nil)
	defer func() { e.source, e.turn.Results = turnSource{}, nil }()

	switch {
	case e.stray.Load() != nil:
		if isSuspended {
			e.coroutine.unwind()
		}
		return turnEnd{err: e.stray.Load()}
	case isSuspended:
		answer := e.notes.takeAnswer(e.turn, true)
		e.notes.addMemo(answer, e.turn.Memo)
		e.addReplies(answer)
		e.addPortion(answer)
		return turnEnd{answer: answer, isSuspended: true}
	case e.replay != nil:
		return turnEnd{err: e.faultOfReplay()}
	case e.end.err == nil || isPermanent(e.end.err):
		e.end.answer = e.notes.takeAnswer(e.turn, e.end.err == nil)
		e.addOpen(e.end.answer)
		if e.request != nil && e.end.err == nil {
			e.end.answer.State, e.end.answer.Sends = e.request.state, e.request.sends
		}
	}
	return e.end
}

// faultOfReplay explains why the function has ended within its history. Other operations are the
// graver change, whereas a bug may come from other arguments.
func (e *execution) faultOfReplay() error {
	switch err := e.end.err; {
	case err == nil:
		return e.replay.endedEarly("returns")
	case isPermanent(err):
		return e.replay.endedEarly("fails")
	case errors.Is(err, ErrWorkflowChanged) || err == errNoHistory:
		return err
	}
	return cmp.Or(e.replay.judgeArguments(e.turn.Accepted), e.end.err)
}

// leaveHistory is called when the function has done all that earlier turns have recorded.
func (e *execution) leaveHistory() {
	e.replay = nil
	e.notes.leaveHistory()
	e.liveLogger.Store(e.source.logger)
}

// admits reports whether the caller may use the flow. Calls are ignored while the function unwinds.
func (e *execution) admits() bool {
	return e.checkGoroutine() == nil && !e.coroutine.isEnding
}

// checkGoroutine keeps other goroutines from the flow's maps, where a race would end the process.
func (e *execution) checkGoroutine() error {
	if e.coroutine.isCurrent() {
		return nil
	}
	e.stray.CompareAndSwap(nil, bug("the flow was used on another goroutine; to run operations in "+
		"parallel, call Start and then flow.All"))
	return e.stray.Load()
}

// admitWait returns an error on another goroutine. If the function unwinds, it ends the deferred
// call that wants to wait.
func (e *execution) admitWait() error {
	if err := e.checkGoroutine(); err != nil {
		return err
	}
	if e.coroutine.isEnding || e.stray.Load() != nil {
		e.coroutine.exit()
	}
	return nil
}

// require ends the turn with a fault. The function does not see it, since it might roll back.
func (e *execution) require(fault error) {
	if fault != nil {
		e.end.err = fault
		e.liveLogger.Store(nil)
		e.coroutine.exit()
	}
}

// takeResult starts the queued operations, and blocks until there is another result.
func (e *execution) takeResult() *operation {
	e.require(e.startQueued(e.hasKeptBack()))
	if e.compareReplies(); e.replay != nil {
		e.checkReplay()
	} else { // A rerun gets its last kept results after its history.
		e.require(e.judgeReplies(nil))
	}
	for e.replay == nil && len(e.turn.Results) == 0 && !e.isCancelDue() {
		if e.narrow != nil {
			e.widenWaits()
			e.require(e.startQueued(false))
		}
		e.coroutine.pause()
	}
	if e.isCancelDue() {
		e.takeCancel()
	}
	var result turnResult
	if e.replay != nil {
		result = e.replay.Results[e.results]
	} else {
		result, e.turn.Results = e.turn.Results[0], e.turn.Results[1:]
	}
	op, err := e.handOver(result)
	e.require(err)
	e.nowMs = result.AtMs
	return op
}

// checkReplay is called whenever a replay blocks, and ends it after the history's last result.
func (e *execution) checkReplay() {
	if recorded := len(e.replay.Operations); e.isCancelDue() && recorded > e.turn.Cancel.Operations {
		// The draws are checked later, because their count may include those of the clean-up.
		e.require(e.replay.finish())
		e.replay.expect(e.turn.Cancel.Operations, recorded)
		return
	}
	e.require(e.notes.checkDraws(e.turn.Memo, e.results))
	if e.results == len(e.replay.Results) {
		e.require(e.replay.finish())
		e.require(e.judgeReplies(e.replay.judgeArguments(e.turn.Accepted)))
		e.require(e.findNarrowWaits())
		e.leaveHistory()
	}
}

// waitFor is like watch, and counts the operations as awaited.
func (e *execution) waitFor(ops []*operation, state operationState) *operation {
	decisive := e.watch(ops, state)
	for _, op := range ops {
		op.isAwaited = true
	}
	return decisive
}

// watch returns the operation that has reached one of the states first. If all have ended in another
// state, it returns the one that has ended last.
func (e *execution) watch(ops []*operation, states ...operationState) *operation {
	var first, last *operation
	hasStopped := false
	pending := map[*operation]bool{}
	note := func(op *operation) {
		if slices.Contains(states, op.state) && (first == nil || op.order < first.order) {
			first = op
		}
		if last == nil || op.order > last.order {
			last = op
		}
	}
	e.commitAnswered(ops)
	for _, op := range ops {
		if op.isDiscarded {
			e.require(bug("%s was cancelled, or has lost in flow.First; start it again", op.name))
		}
		if e.setAside(op); op.order > 0 {
			note(op)
		} else {
			pending[op], hasStopped = true, hasStopped || op.state == operationStopped
		}
	}
	if first == nil && hasStopped {
		raiseCancel()
	}
	if first == nil && len(pending) > 0 {
		e.discardLostWaits(ops)
	}
	for first == nil && len(pending) > 0 {
		op := e.takeResult()
		if pending[op] {
			e.setAside(op)
		}
		if pending[op] && op.order > 0 {
			delete(pending, op)
			note(op)
		}
	}
	return cmp.Or(first, last)
}

// discardLosers cancels or undoes the other operations, and waits until they are over.
func (e *execution) discardLosers(ops []*operation, winner *operation) {
	losers := slices.DeleteFunc(slices.Clone(ops), func(op *operation) bool {
		return op == winner || e.isBeforeCleanup(op)
	})
	for _, op := range losers {
		e.discard(op)
	}
	for _, op := range losers {
		for !op.isOver() {
			e.takeResult()
		}
	}
	lost := &e.notes.answer.Lost
	if winner.hasTimedOut {
		lost = &e.notes.answer.LostToTimer
	}
	for _, op := range losers {
		if e.replay == nil && op.number >= 0 && op.kind == kindWork {
			*lost = append(*lost, op.number)
		}
	}
}
