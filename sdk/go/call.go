package stepd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"math"
	"sync"
	"time"

	"stepd.invalid/stepd/internal/link"
	"stepd.invalid/stepd/internal/values"
)

// A Phase says which function of a [Handler] a call runs.
type Phase string

// These are the phases of a step.
const (
	PhaseExecute    Phase = "execute"
	PhaseCompensate Phase = "compensate"
	PhaseProbe      Phase = "probe"
)

const (
	chunkBytesMax = 64 << 10
	jobsBytesMax  = 16 << 20
)

// A Call is one invocation of a step's code. Its methods are safe for concurrent use.
//
// A call that a test has made works without a worker; see the package stepdtest.
type Call struct {
	StepType string
	Phase    Phase
	// Args are the arguments as they have arrived.
	Args   json.RawMessage
	Tenant string
	// Job is the job's id, and Step the id of the step in it.
	Job, Step string
	// OutermostJob is the job that was submitted, if Job is a body of it, and otherwise Job.
	// FirstJob stays the same if that job is resumed.
	OutermostJob, FirstJob string
	// IdempotencyKey is the same for all calls of this phase of this step.
	IdempotencyKey string
	// ExecuteKey is the idempotency key of [PhaseExecute], in every phase.
	ExecuteKey string
	// FencingToken never falls within a job, and rises when another host takes the job over.
	FencingToken int64
	// Attempt counts from 1. After a failure of the LastAttempt, the step is not retried.
	Attempt     int
	LastAttempt bool
	// OutcomeUnknown reports that the previous call may have taken effect.
	OutcomeUnknown bool
	// Deadline is when stepd will stop the call, or zero. The context itself has no deadline.
	Deadline time.Time
	// Labels are those of the worker.
	Labels []string
	// Traceparent and Tracestate are the W3C trace context, if traces are on.
	Traceparent, Tracestate string
	// Correlation is the correlation id of the message that the job handles, if any.
	Correlation string
	// Folder is the path that [Call.Files] creates.
	Folder string
	// Log writes to the job's log, and to the worker's logger.
	Log *slog.Logger

	worker  *Worker
	link    *link.Call // It is nil in a test.
	stopper stopper

	mu        sync.Mutex
	effects   Effects
	hasEnded  bool
	usesFiles bool
	isUnsaved bool // The result must carry the checkpoint.
	sends     pendingSends
	saving    sync.Mutex
}

// Effects are what a call has handed to stepd, as JSON.
type Effects struct {
	// Jobs and Messages take effect with the next checkpoint, or with the call's success. Only a
	// test keeps them after a checkpoint.
	Jobs, Messages []json.RawMessage
	// Checkpoint is the last one, also of an earlier call.
	Checkpoint json.RawMessage
	// SavedJobs and Chunks are kept only in a test. A worker sends them at once.
	SavedJobs map[string]json.RawMessage
	Chunks    []json.RawMessage
}

type callKey struct{}

// CallOf returns the call to which a handler's context belongs, or nil for any other context.
func CallOf(ctx context.Context) *Call {
	call, _ := ctx.Value(callKey{}).(*Call)
	return call
}

// WithCall returns a context in which [CallOf] finds the call.
func WithCall(ctx context.Context, call *Call) context.Context {
	return context.WithValue(ctx, callKey{}, call)
}

// Effects returns what the call has done so far.
func (c *Call) Effects() Effects {
	c.mu.Lock()
	defer c.mu.Unlock()
	effects := c.effects
	effects.SavedJobs = maps.Clone(effects.SavedJobs)
	return effects
}

// Checkpoint decodes the last checkpoint into target, which stays as it is if there is none. A
// compensation or probe without a checkpoint of its own gets that of [PhaseExecute].
func (c *Call) Checkpoint(target any) error { return values.Decode(c.Effects().Checkpoint, target) }

// A Beat is a heartbeat. All fields are optional.
type Beat struct {
	// Progress is from 0 to 1.
	Progress float64
	Note     string
	// Checkpoint is saved in the background, and at the latest with the call's result.
	Checkpoint any
}

// Heartbeat shows that the call is alive. It is cheap enough for a loop. It returns a [StopReason]
// once the call has been asked to stop.
func (c *Call) Heartbeat(beat Beat) error {
	fields := link.Fields{}
	if beat.Checkpoint != nil {
		if err := c.keep(beat.Checkpoint, fields, true); err != nil {
			return err
		}
		if c.saveInBackground() {
			delete(fields, "checkpoint")
		}
	}
	if beat.Progress > 0 {
		fields["progress"] = math.Min(beat.Progress, 1)
	}
	if beat.Note != "" {
		fields["note"] = shortened(beat.Note)
	}
	if c.link != nil {
		c.link.Beat(fields)
	}
	if reason, _ := c.stopper.state(); reason != "" {
		return reason
	}
	return nil
}

// Save returns once the checkpoint is on disk. The step's next call finds it in [Call.Checkpoint].
func (c *Call) Save(ctx context.Context, checkpoint any) error {
	return c.SaveWithJobs(ctx, checkpoint, nil)
}

// SaveWithJobs is like [Call.Save], and starts the jobs in the same commit. They stay whatever the
// call's outcome. A name that the step has used before starts nothing.
func (c *Call) SaveWithJobs(ctx context.Context, checkpoint any, jobs map[string]Job) error {
	c.saving.Lock()
	defer c.saving.Unlock()
	fields := link.Fields{}
	list, err := encodeWithin("the list of jobs", jobs, jobsBytesMax)
	if err != nil {
		return err
	} else if len(jobs) > 0 {
		fields["jobs"] = list
	}
	// The result must not save a checkpoint whose jobs may be lost.
	if err := c.keep(checkpoint, fields, len(jobs) == 0); err != nil {
		return err
	}
	if c.link == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		earlier := maps.Clone(c.effects.SavedJobs)
		if len(jobs) > 0 {
			err = json.Unmarshal(list, &c.effects.SavedJobs)
		}
		maps.Copy(c.effects.SavedJobs, earlier)
		return err
	}
	if c.ask(ctx, fields) {
		return nil
	}
	if reason, _ := c.stopper.state(); reason != "" {
		return reason
	}
	return cmp.Or[error](context.Cause(ctx),
		RetryAfter(0, "not_saved", "stepd has not saved the checkpoint; see its log"))
}

// keep notes a checkpoint, and adds it to the fields of a message.
func (c *Call) keep(checkpoint any, fields link.Fields, isForResult bool) error {
	text, err := encodeWithin("the checkpoint", checkpoint, c.limits().Checkpoint)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.link != nil {
		if err := c.sends.close(&c.effects); err != nil {
			return err
		}
	}
	c.effects.Checkpoint, c.isUnsaved = text, isForResult
	fields["checkpoint"] = text
	return nil
}

// Submit starts a detached job once, with this call's next checkpoint or with its success.
func (c *Call) Submit(job Job) error {
	return c.gather(&c.effects.Jobs, "the job", job, max(c.limits().Output, jobsBytesMax))
}

// A Message is published to the subscribers of its type.
type Message struct {
	// Type is named like a step type, such as "shop.ordered".
	Type string `json:"type"`
	// Body is a struct or a map. It is optional, like the fields that follow.
	Body any `json:"body,omitzero"`
	// ID makes the message unique. The default is a new one.
	ID          string            `json:"id,omitzero"`
	Correlation string            `json:"correlation,omitzero"`
	Headers     map[string]string `json:"headers,omitzero"`
	// To names the only subscriber that gets the message. Only a [Client] can set it.
	To string `json:"to,omitzero"`
}

// Publish publishes the message once, with this call's next checkpoint or with its success.
func (c *Call) Publish(message Message) error {
	if message.To != "" {
		return Fail("bad_output", "a step cannot publish a message with To: remove it")
	}
	return c.gather(&c.effects.Messages, "the message", message, jobsBytesMax)
}

func (c *Call) gather(list *[]json.RawMessage, what string, value any, bytesMax int) error {
	text, err := encodeWithin(what, value, bytesMax)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded {
		return errors.New("the call has ended: submit and publish before the step returns")
	}
	*list = append(*list, text)
	return nil
}

// Stream sends a chunk to those who follow the job. A chunk that has no JSON or exceeds 64 KiB
// leaves a gap, and a warning in the job's log.
func (c *Call) Stream(chunk any) {
	text, _ := encodeWithin("the chunk", chunk, chunkBytesMax)
	if c.link != nil {
		c.link.Chunk(text)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.effects.Chunks = append(c.effects.Chunks, text)
}

func (c *Call) limits() link.Limits {
	if c.link == nil {
		return link.Limits{Output: 64 << 20, Checkpoint: 1 << 20}
	}
	return c.link.Limits
}

// encodeWithin returns an error that fails the step, because a retry cannot help.
func encodeWithin(what string, value any, bytesMax int) (json.RawMessage, error) {
	text, err := values.Encode(value)
	if err != nil {
		return nil, Fail("bad_output", "%s cannot be encoded as JSON: %w", what, err)
	}
	if len(text) > bytesMax {
		return nil, Fail("bad_output", "%s has %d bytes, and the limit is %d: store the data "+
			"elsewhere, and pass a reference", what, len(text), bytesMax)
	}
	return text, nil
}
