// Package stepdtest helps to test an application: [Context] calls a handler without a daemon, a
// [Recorder] shows what the application has enqueued, and [StartDaemon] starts a private stepd,
// whose time a test can skip.
package stepdtest

import (
	"context"
	"crypto/rand"
	"log/slog"
	"testing"

	"stepd.invalid/stepd"
)

// Context returns a context in which to call a handler directly, as the first attempt of a new job.
// Change the call's fields for another case, and read [stepd.Call.Effects] afterwards. The call
// logs to the test, and has a temporary folder.
func Context(t testing.TB) (context.Context, *stepd.Call) {
	job, key := rand.Text(), rand.Text()
	call := &stepd.Call{Phase: stepd.PhaseExecute, Tenant: "default", Job: job, OutermostJob: job,
		FirstJob: job, Step: "task", IdempotencyKey: key, ExecuteKey: key, FencingToken: 1, Attempt: 1,
		Folder: t.TempDir(), Log: slog.New(slog.NewTextHandler(t.Output(), nil))}
	return stepd.WithCall(t.Context(), call), call
}
