package stepd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/url"
	"slices"

	"stepd.invalid/stepd/api"
	"stepd.invalid/stepd/internal/values"
)

const checkedStatesMax = 1000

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
	function := w.functions()[export.StepType]
	if function == nil {
		return fmt.Errorf("stepd: the worker has no workflow function %s", export.StepType)
	}
	code, unreadable := function.bind(export.Args, export.Workflow.turn)
	if unreadable != nil && unreadable.Code == codeChanged {
		return fmt.Errorf("stepd: job %s: %w", export.Job, &turnFault{code: codeChanged, message: unreadable.Message})
	} else if unreadable != nil {
		return fmt.Errorf("stepd: job %s: %s", export.Job, unreadable.Message)
	}
	outermost := cmp.Or(export.OutermostJob, export.Job)
	flow := newFlow(flowIdentity{export.Job, outermost, cmp.Or(export.FirstJob, outermost),
		export.Tenant, export.IdempotencyKey}, code)
	past := export.Workflow.History
	end := flow.run.take(export.Workflow.turn, turnSource{slog.New(slog.DiscardHandler), func(numbers []int) *history {
		if numbers != nil { // An export may omit large arguments, which then count as removed.
			past.Arguments = append([]recordedArguments{{Operation: numbers[0]}}, export.Workflow.Arguments...)
		}
		return &past
	}})
	if end.isSuspended {
		flow.run.coroutine.unwind()
	}
	if end.answer == nil {
		return fmt.Errorf("stepd: %s of job %s: %w", export.StepType, export.Job, end.err)
	}
	return nil
}

// ReplayRunning is the check before a deploy. It compares the worker's code with what the client's
// tenant has under way, apart from jobs that are pinned to their build, and changes nothing. It reports:
//
//   - a running function that would park, as [Worker.Replay] does;
//   - a job or a schedule whose step or compensation is gone, or whose arguments no longer fit;
//   - a class with stored states that is gone, and those of a class's first 1,000 states that would park a request.
//
// Call it while the old workers are connected, because stepd compares the code with theirs. It returns
// the number of functions that it has replayed, and joins the errors. A misfit is [ErrWorkflowChanged].
func (w *Worker) ReplayRunning(ctx context.Context, client *Client) (replayed int, _ error) {
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(w.functions())) {
		for _, isBody := range []bool{false, true} {
			filter := api.JobFilter{Step: name, Body: &isBody,
				State: []string{"queued", "running", "waiting", "paused", "parked"}}
			for job, err := range client.Search(ctx, filter) {
				var histories []json.RawMessage
				if err == nil {
					histories, err = runningHistories(ctx, client, job.ID, name)
				}
				if err != nil {
					return replayed, errors.Join(append(faults, err)...)
				}
				for _, exported := range histories {
					replayed, faults = replayed+1, append(faults, w.Replay(exported))
				}
			}
		}
	}
	return replayed, errors.Join(append(faults, w.checkPending(ctx, client), w.checkStates(ctx, client))...)
}

// checkPending has stepd find what no replay shows: the steps still to run, and what the code lacks.
func (w *Worker) checkPending(ctx context.Context, client *Client) error {
	w.mu.Lock()
	steps, err := w.descriptions()
	w.mu.Unlock()
	if err != nil {
		return err
	}
	var faults []error
	for body := map[string]any{"steps": steps}; body["after"] != ""; {
		var page struct {
			Problems []struct {
				Job, Schedule, Instance, Message string
				StepType                         string `json:"step_type"`
			}
			Next string
		}
		// The request changes nothing, so any key lets the client repeat it.
		if err := client.call(ctx, post("/v1/step-types:check", "check", body), &page); err != nil {
			return errors.Join(append(faults, err)...)
		}
		for _, p := range page.Problems {
			owner := "job " + p.Job
			if p.Schedule != "" {
				owner = "schedule " + p.Schedule
			} else if p.Job == "" {
				owner = fmt.Sprintf("the instance %q", p.Instance)
			}
			faults = append(faults, fmt.Errorf("stepd: %s of %s: %w", p.StepType, owner,
				&turnFault{code: codeChanged, message: p.Message}))
		}
		body["after"] = page.Next
	}
	return errors.Join(faults...)
}

func (w *Worker) checkStates(ctx context.Context, client *Client) error {
	classes := map[string]storedClass{}
	for _, function := range w.functions() {
		if function.class != nil {
			classes[function.class.Name()] = function.class
		}
	}
	var faults []error
	for _, name := range slices.Sorted(maps.Keys(classes)) {
		query := url.Values{"name": {name}, "with_state": {"true"}}
		for count := 0; count < checkedStatesMax; {
			var page struct {
				Sagas []api.Saga
				Next  string
			}
			query.Set("limit", fmt.Sprint(min(checkedStatesMax-count, 100)))
			if err := client.call(ctx, get("/v1/sagas?"+encodeQuery(query)), &page); err != nil {
				return errors.Join(append(faults, err)...)
			}
			for _, instance := range page.Sagas {
				faults = append(faults, classes[name].checkState(instance.Correlation, instance.Saved))
			}
			if query.Set("after", page.Next); page.Next == "" {
				break
			}
			count += len(page.Sagas)
		}
	}
	return errors.Join(faults...)
}

// runningHistories leaves out a job that has just been removed, and a function without operations.
func runningHistories(ctx context.Context, client *Client, id, function string) (histories []json.RawMessage, _ error) {
	job, err := client.Job(ctx, id)
	if errors.Is(err, ErrNotFound) || (err == nil && job.Pin == "exact") {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	underWay := []string{"ready", "running", "retrying", "suspended", "parked"}
	for _, step := range job.Steps {
		if step.Type != function || step.Phase != string(PhaseExecute) || !slices.Contains(underWay, step.State) {
			continue
		}
		var exported json.RawMessage
		path := jobPath(id) + "/history?step=" + url.QueryEscape(step.ID)
		if err := client.call(ctx, get(path), &exported); err == nil {
			histories = append(histories, exported)
		} else if !errors.Is(err, ErrNotFound) {
			return nil, err
		}
	}
	return histories, nil
}

func (w *Worker) functions() map[string]*functionHandler {
	w.mu.Lock()
	defer w.mu.Unlock()
	functions := map[string]*functionHandler{}
	for name, h := range w.handlers {
		if function, isFunction := h.(*functionHandler); isFunction {
			functions[name] = function
		}
	}
	return functions
}
