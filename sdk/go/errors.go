package stepd

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"stepd.invalid/stepd/api"
)

// These are the kinds of [Error], for [errors.Is].
var (
	// ErrRefused means that the request is invalid, and will never be accepted.
	ErrRefused = errors.New("the request is invalid")
	// ErrNotAllowed means that the token, its role or the daemon's certificate is wrong.
	ErrNotAllowed = errors.New("the request is not allowed")
	// ErrNotFound means that the tenant has no such job, step or value.
	ErrNotFound = errors.New("not found")
	// ErrKeyTaken means that the key or id was used with other content.
	ErrKeyTaken = errors.New("the key is taken")
	// ErrWrongState means that the job's state does not allow the action.
	ErrWrongState = errors.New("the job's state does not allow this")
	// ErrNotStored means that nothing was recorded, because the store is full or damaged.
	ErrNotStored = errors.New("the request was not stored")
	// ErrUnreachable means that nothing was recorded, because stepd is down or a quota stayed full.
	ErrUnreachable = errors.New("stepd is unreachable")
	// ErrUnsure means that the request may have been recorded. Repeat it with [Error.Key].
	ErrUnsure = errors.New("the request may have been recorded")
	// ErrDatabase means that the application's database has failed, or cannot be used like this.
	ErrDatabase = errors.New("the database has failed")
	// ErrRowTaken means that another run with the same key or a check-back was faster, or that the
	// transaction has lost a conflict. Roll back, and run it again.
	ErrRowTaken = errors.New("the job's row is taken")
	// ErrCommitUnknown means that the reply to COMMIT was lost and the database is unreachable.
	// The job runs if the transaction has committed. Run it again with the same key to find out.
	ErrCommitUnknown = errors.New("the outcome of the commit is unknown")
)

// An Error is a failure of a request or a transaction. [errors.Is] finds its kind, such as
// [ErrNotFound], and its cause, such as the driver's error or [context.DeadlineExceeded].
type Error struct {
	// Code is stable, and meant for programs.
	Code    string
	Message string
	// Status is the HTTP status, or 0 if this package has made the error.
	Status int
	// Job is the id of the job concerned, if any.
	Job string
	// Key makes a repeat harmless after [ErrUnsure].
	Key string
	// Remarks are the problems in a refused request.
	Remarks []api.Remark

	kind, cause error
	retryAfter  time.Duration
}

// Error returns the message.
func (e *Error) Error() string { return e.Message }

// Unwrap returns the kind and the cause.
func (e *Error) Unwrap() []error {
	return slices.DeleteFunc([]error{e.kind, e.cause}, func(err error) bool { return err == nil })
}

// newError takes the cause from the verb %w.
func newError(kind error, code, format string, args ...any) *Error {
	err := fmt.Errorf(format, args...)
	return &Error{Code: code, Message: err.Error(), kind: kind, cause: errors.Unwrap(err)}
}
