package main

import (
	"context"

	"stepd.invalid/stepd"
)

// A forward is the arguments of the steps that tests/clients/references_test.py runs.
type forward struct {
	Name    string `json:"name"`
	Profile any    `json:"profile"`
	Wraps   bool   `json:"wraps"`
}

func (f forward) job() stepd.Job {
	if f.Wraps {
		f.Profile = stepd.Literal(f.Profile)
	}
	return stepd.Job{Name: f.Name, Steps: []stepd.JobStep{{Type: "demo.noop"}},
		More: map[string]any{"output": []any{f.Profile, stepd.CEL("1 + 1")}}}
}

func handleReferences(w *stepd.Worker) {
	stepd.NewStep[forward, stepd.None]("golang.from_call").Handle(w,
		func(ctx context.Context, f forward) (stepd.None, error) {
			return stepd.None{}, stepd.CallOf(ctx).Submit(f.job())
		})
	stepd.NewWorkflow[forward, string]("golang.from_flow").Handle(w,
		func(flow *stepd.Flow, f forward) (string, error) { return flow.Submit(f.job()) })
}
