package stepd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"
	"strings"
	"time"

	"stepd.invalid/stepd/internal/link"
)

// A result is the message that ends a call.
type result struct {
	Type       string            `json:"type"`
	Call       int64             `json:"call"`
	Outcome    Outcome           `json:"outcome"`
	Output     json.RawMessage   `json:"output,omitzero"`
	Code       string            `json:"code,omitzero"`
	Message    string            `json:"message,omitzero"`
	Details    map[string]any    `json:"details,omitzero"`
	AfterMs    *int64            `json:"after_ms,omitzero"`
	NoEffect   bool              `json:"no_effect,omitzero"`
	BadInput   bool              `json:"bad_input,omitzero"`
	Checkpoint json.RawMessage   `json:"checkpoint,omitzero"`
	Pending    []json.RawMessage `json:"pending,omitempty"`
	Jobs       []json.RawMessage `json:"jobs,omitzero"`
	Messages   []json.RawMessage `json:"messages,omitzero"`
	Workflow   *turnAnswer       `json:"workflow,omitzero"`
	DurationUs int64             `json:"duration_us"`
}

// unavailable has stepd offer the call to another worker.
func unavailable(format string, args ...any) *result {
	return &result{Outcome: "not_started", Code: "step_unavailable", Message: fmt.Sprintf(format, args...)}
}

// run runs one call on its goroutine. Whatever the handler does, the call gets one result.
func (w *Worker) run(base context.Context, request *link.Call) {
	began := time.Now()
	call := w.newCall(request, began)
	ctx, cancel := context.WithCancelCause(WithCall(base, call))
	call.stopper.cancel, call.stopper.patience = cancel, min(w.config.StopLimit/2, 30*time.Second)
	request.OnStop(call.stopper.stop)

	var answer *result
	defer func() {
		if cause := recover(); answer == nil {
			answer = call.panicked(cmp.Or[any](cause, "runtime.Goexit was called"))
		}
		cancel(nil)
		request.End(call.end(answer, time.Since(began)))
	}()
	if h := w.handlers[call.StepType]; h != nil {
		answer = h.serve(ctx, call)
	} else {
		answer = unavailable("this worker has no step %s", call.StepType)
	}
}

func (w *Worker) newCall(r *link.Call, began time.Time) *Call {
	call := &Call{StepType: r.StepType, Phase: Phase(r.Phase), Args: r.Args, Tenant: r.Tenant,
		Job: r.Job, Step: r.Step, OutermostJob: cmp.Or(r.OutermostJob, r.Job),
		FirstJob: cmp.Or(r.FirstJob, r.OutermostJob, r.Job), IdempotencyKey: r.IdempotencyKey,
		ExecuteKey: r.ExecuteKey, FencingToken: r.FencingToken, Attempt: r.Attempt,
		LastAttempt: r.LastAttempt, OutcomeUnknown: r.OutcomeUnknown, Labels: r.Labels,
		Traceparent: r.Traceparent, Tracestate: r.Tracestate, Correlation: r.Correlation,
		Folder: r.Files, worker: w, link: r, effects: Effects{Checkpoint: r.Checkpoint}}
	if r.TimeLeftMs != nil {
		call.Deadline = began.Add(time.Duration(*r.TimeLeftMs) * time.Millisecond)
	}
	call.Log = slog.New(jobLog{call: call})
	return call
}

func (c *Call) success(output any) *result {
	// A success would override the operator, although the call went on only to be undone in order.
	if reason, hasSpared := c.stopper.state(); hasSpared && reason == StopAbandon {
		return &result{Outcome: "cancelled"}
	}
	text, err := encodeWithin("the output", output, math.MaxInt)
	if err != nil {
		return c.badAnswer(err)
	}
	if limit := c.limits().Output; len(text) > limit {
		answer := c.badAnswer(Fail("bad_output", "the output has %d bytes, and the limit is %d",
			len(text), limit))
		answer.Code = "output_too_large"
		return answer
	}
	return &result{Outcome: "succeeded", Output: text}
}

// A codedError chooses the result of a call or of a function.
type codedError interface {
	error
	result() (answer *result, failedOperation *int)
}

// codedResult returns the result of the outermost codedError in a chain, or nil. The message keeps
// what the wrapping errors have added.
func codedResult(err error) (answer *result, failedOperation *int) {
	coded, isCoded := errors.AsType[codedError](err)
	if !isCoded {
		return nil, nil
	}
	answer, failedOperation = coded.result()
	if answer.Message != "" {
		answer.Message = strings.Replace(err.Error(), coded.Error(), answer.Message, 1)
	}
	return answer, failedOperation
}

func (e *StepError) result() (*result, *int) {
	answer := &result{Outcome: e.Outcome, Details: e.Details, NoEffect: e.NoEffect}
	if e.Outcome != OutcomeSuspended {
		answer.Code, answer.Message = e.Code, cmp.Or[error](e.Err, e).Error()
	}
	if after := max(wholeMilliseconds(e.After), 0); after > 0 || e.Outcome == OutcomeSuspended {
		answer.AfterMs = &after
	}
	return answer, nil
}

// failure returns the result for a handler's error. Libraries replace the error of a context with
// their own, so after a stop any error but a StepError counts as that stop.
func (c *Call) failure(err error) *result {
	if answer, _ := codedResult(err); answer != nil {
		return answer
	}
	switch reason, _ := c.stopper.state(); reason {
	case "":
		c.logLocally(slog.LevelWarn, "stepd: a step has failed", err)
		return &result{Outcome: OutcomeRetry, Code: "exception", Message: err.Error()}
	case StopInterrupted:
		return &result{Outcome: "interrupted"}
	case StopTimedOut, StopSilent:
		c.Log.Warn("a step has timed out", "error", err)
	}
	return &result{Outcome: "cancelled"}
}

// panicked must be called while the panic's stack is still there.
func (c *Call) panicked(cause any) *result {
	message := fmt.Sprint("panic: ", cause)
	c.Log.Error("a step has panicked", "stack", message+"\n\n"+string(debug.Stack()))
	return &result{Outcome: OutcomeRetry, Code: "exception", Message: message}
}

// badAnswer parks the step, for an error of encodeWithin.
func (c *Call) badAnswer(err error) *result {
	err = errors.Unwrap(err)
	c.logLocally(slog.LevelError, "stepd: a step's result cannot be recorded", err)
	return &result{Outcome: "bad_answer", Message: err.Error()}
}

func (c *Call) logLocally(level slog.Level, message string, err error) {
	if c.link != nil && c.link.HasSecrets {
		err = fmt.Errorf("%T; the job has the text, without secrets", err)
	}
	c.worker.config.Logger.LogAttrs(context.Background(), level, message,
		append(c.logAttrs(), slog.Any("error", err))...)
}

// end completes the result with what the call has gathered, and returns its line.
func (c *Call) end(answer *result, duration time.Duration) []byte {
	c.mu.Lock()
	c.hasEnded = true
	answer.Type, answer.Call, answer.DurationUs = "result", c.link.Number, duration.Microseconds()
	answer.Message = shortened(answer.Message)
	if c.isUnsaved {
		answer.Checkpoint = c.effects.Checkpoint
	}
	answer.Pending = c.sends.batches
	if answer.Outcome == "succeeded" {
		answer.Jobs, answer.Messages = c.effects.Jobs, c.effects.Messages
	}
	sharesFiles := c.usesFiles && c.link.FilesUser == nil
	c.isUnsaved = false // A second result without the checkpoint always fits.
	c.mu.Unlock()
	if sharesFiles {
		shareFiles(c.Folder)
	}
	line, err := encodeWithin("the result", answer, max(c.limits().Line, 8*textBytesMax))
	if err != nil {
		return c.end(c.badAnswer(err), duration)
	}
	return line
}
