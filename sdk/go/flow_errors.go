package stepd

import (
	"errors"
	"fmt"
	"runtime/debug"
)

var (
	// ErrNoEvent means that the [Timeout] of a wait has passed. A function that returns this error
	// fails with the code "timed_out", and rolls back.
	ErrNoEvent error = Refuse("timed_out", "no event has arrived in time")
	// ErrWorkflowChanged means that the code does not fit a function's history, or other work that is
	// under way; see [Worker.Replay] and [Worker.ReplayRunning].
	ErrWorkflowChanged = errors.New("the function does not fit its history")
)

// A StepFailedError is the error of an operation that has failed and rolled itself back. A function
// may handle it and go on. If the function returns it, even wrapped, it fails and is compensated.
type StepFailedError struct {
	// Operation is the operation's name, such as "shop.charge#1".
	Operation     string
	Code, Message string
	Details       map[string]any

	number *int
}

// Error returns the operation's name, the code and the message.
func (e *StepFailedError) Error() string {
	return fmt.Sprintf("%s has failed: %s: %s", e.Operation, e.Code, e.Message)
}

func (e *StepFailedError) result() (*result, *int) {
	return &result{Outcome: OutcomeFailed, Code: e.Code, Message: e.Message, Details: e.Details}, e.number
}

// A StepInDoubtError is like a [StepFailedError], but a step without compensation may have taken
// effect. It is a type of its own, so that code which handles failures does not overlook that.
type StepInDoubtError StepFailedError

// Error returns the operation's name, the code and the message.
func (e *StepInDoubtError) Error() string {
	return fmt.Sprintf("%s is in doubt: %s: %s", e.Operation, e.Code, e.Message)
}

func (e *StepInDoubtError) result() (*result, *int) { return (*StepFailedError)(e).result() }

// err returns the error of an operation that has ended, or nil.
func (op *operation) err() error {
	if op.state != operationFailed {
		return nil
	}
	recorded := op.result.Error
	failed := &StepFailedError{op.name, recorded.Code, recorded.Message, recorded.Details, &op.number}
	if op.result.State == "in_doubt" {
		return (*StepInDoubtError)(failed)
	}
	return failed
}

// permanentEnding returns nil unless the error fails the function. Any other error is a bug.
func permanentEnding(err error) (answer *result, failedOperation *int) {
	answer, failedOperation = codedResult(err)
	if answer == nil || (answer.Outcome != OutcomeFailed && answer.Outcome != OutcomeRefused) {
		return nil, nil
	}
	return answer, failedOperation
}

func isPermanent(err error) bool {
	answer, _ := permanentEnding(err)
	return answer != nil
}

const (
	codeChanged = "workflow_changed"
	codeBug     = "workflow_bug"
)

// A turnFault ends a turn without an answer. stepd repeats the turn, and rolls nothing back.
type turnFault struct {
	code, message, stack string
	details              map[string]any
}

func (f *turnFault) Error() string { return f.message }

func (f *turnFault) Is(target error) bool {
	return target == ErrWorkflowChanged && f.code == codeChanged
}

var (
	errNoHistory = errors.New("the function's recorded operations cannot be read")
	errGoexit    = errors.New("the function has called runtime.Goexit; return an error instead")
)

// bug takes the stack, so that the job's log shows the function's line.
func bug(format string, args ...any) *turnFault {
	return &turnFault{code: codeBug, message: fmt.Sprintf(format, args...), stack: string(debug.Stack())}
}

func changed(format string, args ...any) *turnFault {
	return &turnFault{code: codeChanged, message: "the function " + fmt.Sprintf(format, args...) +
		"; restore the code, guard the change with flow.Patched, or move what varies between runs, " +
		"such as the time or the order of a map, into a step"}
}
