package stepd

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"stepd.invalid/stepd/api"
)

// An Action has the details of an operator's action on a job. All fields are optional, unless a
// method says otherwise.
type Action struct {
	// Reason and Actor go into the job's journal.
	Reason, Actor string
	// RequestID makes the action take effect once. The default is a new one.
	RequestID string
	// Step is the id of the step to retry, abandon, skip or resolve.
	Step string
	// Output is what later steps see of a step that is skipped or resolved.
	Output any
	// Force lets a cancel skip the clean-up of workflow functions.
	Force bool
	// AcceptArguments lets a retry go on with changed arguments of a function's operation.
	AcceptArguments bool
	// From is the step at which a rerun starts, such as "ship" or "order[7]".
	From string
	// Failed lets a rerun continue where the job has failed. If its "finally" or a deferred step has
	// run, that also needs RepeatCleanups. With Latest, a rerun uses the corrected workflow.
	Failed, RepeatCleanups, Latest bool
	// Again lets a rerun repeat the effects that stand. Otherwise it resumes the job, or is refused.
	Again bool
}

func (c *Client) act(ctx context.Context, id, verb string, a Action, more map[string]any) (*api.VerbAnswer, error) {
	a.RequestID = cmp.Or(a.RequestID, newID())
	body := stated(more, map[string]any{"reason": a.Reason, "actor": a.Actor, "request_id": a.RequestID,
		"step": a.Step, "accept_arguments": a.AcceptArguments, "from": a.From, "failed": a.Failed,
		"repeat_cleanups": a.RepeatCleanups, "latest": a.Latest, "again": a.Again, "force": a.Force})
	if a.Output != nil {
		body["output"] = a.Output
	}
	return answerTo[api.VerbAnswer](ctx, c, post(jobPath(id)+":"+verb, a.RequestID, body))
}

// Cancel stops the job, and compensates what it has done.
func (c *Client) Cancel(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "cancel", a, nil)
}

// Pause starts no more steps of the job.
func (c *Client) Pause(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "pause", a, nil)
}

// Resume ends a pause.
func (c *Client) Resume(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "resume", a, nil)
}

// SetPriority sets the job's priority, from -100 to 100.
func (c *Client) SetPriority(ctx context.Context, id string, priority int, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "priority", a, map[string]any{"priority": priority})
}

// Reschedule moves the start of a delayed job.
func (c *Client) Reschedule(ctx context.Context, id string, at time.Time, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "reschedule", a, map[string]any{"run_at": at})
}

// Retry retries the job's waiting or parked steps now.
func (c *Client) Retry(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "retry", a, nil)
}

// Abandon fails a step permanently, so that the job rolls back. It needs Step and Reason.
func (c *Client) Abandon(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "abandon", a, nil)
}

// Skip skips a step or its compensation. It needs Step and Reason.
func (c *Client) Skip(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "skip", a, nil)
}

// Resolve states the effect of a step whose outcome is unknown: truth is "done", "none" or
// "undone". It needs Step and Reason.
func (c *Client) Resolve(ctx context.Context, id, truth string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "resolve", a, map[string]any{"truth": truth})
}

// Rerun runs a settled job again, as the new job that the answer names.
func (c *Client) Rerun(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "rerun", a, nil)
}

// Undo compensates a job that has succeeded, in the new job that the answer names.
func (c *Client) Undo(ctx context.Context, id string, a Action) (*api.VerbAnswer, error) {
	return c.act(ctx, id, "undo", a, nil)
}

// Delete deletes a settled job and its journal.
func (c *Client) Delete(ctx context.Context, id string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: jobPath(id), key: id}, nil)
}
