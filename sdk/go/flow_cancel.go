package stepd

import (
	"maps"
	"runtime"
	"slices"
)

// Cancelled reports whether the job is rolling back around the function, as after a cancel or a
// deadline. Only a deferred call can see true, because the function unwinds; see [Workflow.Handle].
func (f *Flow) Cancelled() bool { return f.run.admits() && f.run.cancel != nil }

// isCancelDue reports whether the function has had all results that come before its cancel.
func (e *execution) isCancelDue() bool {
	return e.cancel == nil && e.turn.Cancel != nil && e.results >= e.turn.Cancel.After
}

// hasKeptBack reports whether the answer that a replay leads up to was only a portion.
func (e *execution) hasKeptBack() bool {
	if e.cancel == nil && e.turn.Cancel != nil {
		return e.turn.Cancel.More
	}
	return e.turn.More
}

// takeCancel stops the operations, as stepd has done, and begins the clean-up. It does not return.
func (e *execution) takeCancel() {
	for _, op := range slices.AppendSeq(e.queue, maps.Values(e.open)) {
		op.state, op.number = operationStopped, -1
	}
	cancel := e.turn.Cancel
	e.schedule = schedule{replay: e.replay, cancel: cancel, sent: e.sent, results: e.results,
		bytes: e.bytes, open: map[int]*operation{}, undoing: map[int]*operation{}}
	e.nowMs, e.end.err = cancel.AtMs, Fail("cancelled", "%s", cancel.Message)
	raiseCancel()
}

// raiseCancel runs the function's remaining deferred calls, which can still use the flow.
func raiseCancel() { runtime.Goexit() }

// isBeforeCleanup reports whether the cancel has taken the operation out of the function's hands.
func (s *schedule) isBeforeCleanup(op *operation) bool {
	return s.cancel != nil && op.state != operationQueued && op.number < s.cancel.Operations
}

// failureOf returns the error of an operation that has ended, or nil. The error of a clean-up also
// becomes the function's, because a deferred call cannot return one while the goroutine unwinds.
func (e *execution) failureOf(op *operation) error {
	err := op.err()
	if err != nil && e.cancel != nil && !e.isBeforeCleanup(op) {
		e.end.err = err
	}
	return err
}
