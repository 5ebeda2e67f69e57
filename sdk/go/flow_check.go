package stepd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"

	"stepd.invalid/stepd/internal/values"
)

// Replay checks that the worker's code fits a function's history, as `stepctl job operations ID`
// prints it. It runs no step and needs no daemon, and the worker need not have started. If a deploy
// of this code would park the job, the error is [ErrWorkflowChanged] and names the operation.
func (w *Worker) Replay(exported []byte) error {
	var export struct {
		StepType       string `json:"step_type"`
		Job, Tenant    string
		OutermostJob   string `json:"outermost_job"`
		FirstJob       string `json:"first_job"`
		IdempotencyKey string `json:"idempotency_key"`
		Args           json.RawMessage
		Workflow       *struct {
			turn
			History   history
			Arguments []recordedArguments
		}
	}
	if err := values.Decode(exported, &export); err != nil || export.Workflow == nil {
		return fmt.Errorf("stepd: this is not the output of stepctl job operations: %w",
			cmp.Or(err, errNoHistory))
	}
	w.mu.Lock()
	function, isFunction := w.handlers[export.StepType].(*functionHandler)
	w.mu.Unlock()
	if !isFunction {
		return fmt.Errorf("stepd: the worker has no workflow function %s", export.StepType)
	}
	code, unreadable := function.bind(export.Args)
	if unreadable != nil {
		return fmt.Errorf("stepd: job %s: %s", export.Job, unreadable.Message)
	}
	outermost := cmp.Or(export.OutermostJob, export.Job)
	flow := newFlow(flowIdentity{export.Job, outermost, cmp.Or(export.FirstJob, outermost),
		export.Tenant, export.IdempotencyKey}, code)
	end := flow.run.take(export.Workflow.turn, turnSource{
		logger:  slog.New(slog.DiscardHandler),
		history: func() *history { return &export.Workflow.History },
		// An export may omit large arguments, which then count as removed.
		arguments: func(numbers []int) []recordedArguments {
			return append([]recordedArguments{{Operation: numbers[0]}}, export.Workflow.Arguments...)
		},
	})
	if end.isSuspended {
		flow.run.coroutine.unwind()
	}
	if end.answer == nil {
		return fmt.Errorf("stepd: %s of job %s: %w", export.StepType, export.Job, end.err)
	}
	return nil
}
