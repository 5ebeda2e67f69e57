package stepd

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"stepd.invalid/stepd/internal/values"
)

// A Flow is what a workflow function acts through; see [Workflow.Handle].
//
// After a restart, the function runs again from its first line, and its completed operations return
// their recorded results. This is a replay. The function must therefore depend only on its
// arguments and on what the flow returns. Move I/O into steps, take times and random numbers from
// the flow, and sort the keys of a map before you range over them. Wait only through the flow:
// [time.Sleep] or a channel would hold one of the worker's slots, and not survive a restart.
//
// Only the function's own goroutine may use the flow. To run operations in parallel, start them
// with [Step.Start], and wait with [Flow.All], [Flow.First] or [Flow.Next]. [Step.Map] runs a step
// for many items.
//
// A misuse, such as an argument that has no JSON, ends the turn at once as a bug.
type Flow struct {
	identity     flowIdentity
	run          execution
	operations   operationNames
	deferred     operationNames
	secretMarker string // It is random, so that no data can pose as a secret.
}

type flowIdentity struct{ job, outermostJob, firstJob, tenant, idempotencyKey string }

func newFlow(identity flowIdentity, code functionCode) *Flow {
	f := &Flow{identity: identity, secretMarker: "stepd-secret-" + cryptorand.Text()}
	f.run.answers.mayCommit = identity.job == identity.outermostJob
	f.run.start(f, code)
	return f
}

// origin returns the job that first ran the current part of a rerun, or nil if that is this job.
func (f *Flow) origin() *turnOrigin {
	for index, origin := range f.run.turn.Origins {
		if f.run.results <= origin.Results {
			return &f.run.turn.Origins[index]
		}
	}
	return nil
}

// Job returns the job's id. While a rerun replays what it has kept, that is the original job's.
func (f *Flow) Job() string {
	if origin := f.origin(); origin != nil {
		return origin.Job
	}
	return f.identity.job
}

// OutermostJob returns the id of the job that was submitted. In a sub-workflow, that is not Job.
func (f *Flow) OutermostJob() string {
	if f.origin() != nil {
		return f.Job()
	}
	return f.identity.outermostJob
}

// FirstJob is like [Flow.OutermostJob], but stays the same if the job is resumed.
func (f *Flow) FirstJob() string {
	if f.identity.firstJob != f.identity.outermostJob {
		return f.identity.firstJob
	}
	return f.OutermostJob()
}

// Tenant returns the job's tenant.
func (f *Flow) Tenant() string { return f.identity.tenant }

// Now returns the time of the latest result, or at first that of the function's start, in UTC.
func (f *Flow) Now() time.Time { return time.UnixMilli(f.run.nowMs).UTC() }

// Rand returns a generator whose numbers are the same in every replay. They can be guessed from
// the job's id, so do not use them for secrets.
func (f *Flow) Rand() *rand.Rand { return rand.New(flowSource{f}) }

// UUID returns a new UUID of version 4 (RFC 9562). It is as predictable as [Flow.Rand].
func (f *Flow) UUID() string { return uuidOf(4, f.draw()) }

type flowSource struct{ flow *Flow }

func (s flowSource) Uint64() uint64 { return binary.BigEndian.Uint64(s.flow.draw()) }

// draw returns 32 bytes. Running jobs depend on them, so their derivation must never change.
func (f *Flow) draw() []byte {
	var sum [sha256.Size]byte
	if !f.run.admits() {
		cryptorand.Read(sum[:])
		return sum[:]
	}
	key, draws := f.identity.idempotencyKey, &f.run.notes.draws
	if origin := f.origin(); origin != nil {
		key = origin.IdempotencyKey
	}
	sum = sha256.Sum256(fmt.Appendf(nil, "%s/%d", key, draws.Count))
	*draws = drawCount{Count: draws.Count + 1, Results: f.run.results}
	return sum[:]
}

// Secret returns a placeholder, to be used as a whole string in a step's arguments. The step gets
// the secret's value there, and the function never sees it.
func (f *Flow) Secret(name string) string { return f.secretMarker + name + f.secretMarker }

// Patched guards new code. It is false in a job that had passed this point before the code was
// deployed, and true in all others. A function can have 100 patches, with names of 200 bytes.
func (f *Flow) Patched(name string) bool {
	if !f.run.admits() {
		return false
	}
	isPatched := f.run.notes.decidePatch(name, f.run.replay != nil)
	if name == "" || len(name) > 200 || len(f.run.notes.patches) > 100 {
		f.run.require(bug("the patch %q cannot be recorded; use at most 100 patches, with names of "+
			"1 to 200 bytes", name))
	}
	return isPatched
}

// Set sets a value that clients can read, of at most 64 KiB as JSON. It is committed when the
// function next waits or ends.
func (f *Flow) Set(name string, value any) {
	if f.run.admits() {
		setEntry(&f.run.notes.answer.Values, name, f.encodeValue(fmt.Sprintf("the value %q", name), value))
	}
}

// Unset removes a value, if there is one of this name.
func (f *Flow) Unset(name string) {
	if answer := &f.run.notes.answer; f.run.admits() {
		delete(answer.Values, name)
		answer.Unset = append(answer.Unset, name)
	}
}

// encodeValue returns the JSON of a value that stepd records as it is.
func (f *Flow) encodeValue(what string, value any) json.RawMessage {
	text, err := values.Encode(value)
	if err != nil {
		f.run.require(bug("%s cannot be encoded as JSON: %v", what, err))
	}
	if bytes.Contains(text, []byte(f.secretMarker)) {
		f.run.require(bug("%s contains flow.Secret; pass a secret only to a step, as a whole string", what))
	}
	return text
}

// Log returns a logger that writes like [Call.Log], but is silent in a replay.
func (f *Flow) Log() *slog.Logger {
	return slog.New(flowLog{&f.run, func(h slog.Handler) slog.Handler { return h }})
}

// A flowLog outlives turns, so it applies its attributes and groups to each turn's handler anew.
type flowLog struct {
	run    *execution
	derive func(slog.Handler) slog.Handler
}

func (h flowLog) Enabled(context.Context, slog.Level) bool { return h.run.liveLogger.Load() != nil }

func (h flowLog) Handle(ctx context.Context, record slog.Record) error {
	if logger := h.run.liveLogger.Load(); logger != nil {
		return h.derive(logger.Handler()).Handle(ctx, record)
	}
	return nil
}

func (h flowLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return flowLog{h.run, func(base slog.Handler) slog.Handler { return h.derive(base).WithAttrs(attrs) }}
}

func (h flowLog) WithGroup(name string) slog.Handler {
	return flowLog{h.run, func(base slog.Handler) slog.Handler { return h.derive(base).WithGroup(name) }}
}
