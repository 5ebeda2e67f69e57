package stepd

import (
	"context"
	"fmt"
	"time"
)

// An Outcome tells stepd what to do after a call that has not succeeded.
type Outcome string

// Each outcome has a function that makes its [StepError].
const (
	OutcomeRetry         Outcome = "retry"
	OutcomeRefused       Outcome = "refused"
	OutcomeFailed        Outcome = "failed"
	OutcomeEffectUnknown Outcome = "effect_unknown"
	OutcomeSuspended     Outcome = "suspended"
)

// A StepError chooses the outcome of a call. A handler may wrap it. Any other error, and a panic,
// is retried by the step's retry policy.
type StepError struct {
	Outcome Outcome
	// Code is meant for programs, such as "over_limit". A job's catch selects errors by it.
	Code string
	// Err has the message for people.
	Err error
	// Details go into the job's journal.
	Details map[string]any
	// After is the shortest wait before the next call, after a retry or a suspension.
	After time.Duration
	// NoEffect promises that a call that is retried has had no effect.
	NoEffect bool
}

// Error returns the code and the message.
func (e *StepError) Error() string {
	if e.Err == nil {
		return e.Code
	}
	return e.Code + ": " + e.Err.Error()
}

// Unwrap returns Err.
func (e *StepError) Unwrap() error { return e.Err }

// Refuse fails the step permanently, and promises that this call has had no effect. The job rolls
// back. The message is formatted as by [fmt.Errorf].
func Refuse(code, format string, args ...any) *StepError {
	return &StepError{Outcome: OutcomeRefused, Code: code, Err: fmt.Errorf(format, args...)}
}

// Fail is like [Refuse], but the call may have had an effect, so this step is compensated too.
func Fail(code, format string, args ...any) *StepError {
	return &StepError{Outcome: OutcomeFailed, Code: code, Err: fmt.Errorf(format, args...)}
}

// EffectUnknown reports that the call may have taken effect. stepd then probes or retries the
// step, or parks it if it is [NotRepeatable].
func EffectUnknown(code, format string, args ...any) *StepError {
	return &StepError{Outcome: OutcomeEffectUnknown, Code: code, Err: fmt.Errorf(format, args...)}
}

// RetryAfter is a temporary failure with a code. The next attempt waits at least for after.
func RetryAfter(after time.Duration, code, format string, args ...any) *StepError {
	return &StepError{Outcome: OutcomeRetry, Code: code, Err: fmt.Errorf(format, args...), After: after}
}

// Suspend has the step called again later, with its last checkpoint. This uses no attempt.
func Suspend(after time.Duration) *StepError {
	return &StepError{Outcome: OutcomeSuspended, Code: "suspended", After: after}
}

// A StopReason says why a call's context has ended; [context.Cause] returns it, whereas the
// context's Err is always [context.Canceled]. A handler that still returns no error has succeeded.
type StopReason string

// These are the reasons for which a call is asked to stop.
const (
	StopTimedOut    StopReason = "timed_out"   // The call has used up its time.
	StopSilent      StopReason = "silent"      // Its heartbeat is overdue.
	StopAbandon     StopReason = "abandon"     // An operator has abandoned the step.
	StopCancel      StopReason = "cancel"      // The job was cancelled, or no longer needs the call.
	StopTurnedBack  StopReason = "turned_back" // The job rolls back for another reason.
	StopShutdown    StopReason = "shutdown"    // The daemon is stopping, and will repeat the call.
	StopInterrupted StopReason = "interrupted" // The worker is stopping, or has lost its lease.
)

// Error names the reason.
func (r StopReason) Error() string { return "the call was stopped: " + string(r) }

// Unwrap returns [context.DeadlineExceeded] for a timeout, and otherwise [context.Canceled].
func (r StopReason) Unwrap() error {
	if r == StopTimedOut || r == StopSilent {
		return context.DeadlineExceeded
	}
	return context.Canceled
}
