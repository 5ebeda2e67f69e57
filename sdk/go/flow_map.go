package stepd

import (
	"encoding/json"
	"fmt"

	"stepd.invalid/stepd/internal/values"
)

// Parallel has [Step.Map] run so many items at a time, from 1 to 1,000. The default is 10.
func Parallel(count int) OperationOption { return operationSetting{"parallel", count} }

// Map runs the step once for each of at most 100,000 items, as one operation, and returns the
// outputs in the items' order. The first failure stops the other items and undoes the finished ones.
// Map then returns that item's error, like [Future.Get].
//
// The options [Parallel], [OperationID], [Within] and [RunsOn] hold for the whole, and [Timeout],
// [Heartbeat] and [Retries] for each item. An item cannot contain a [Flow.Secret].
func (s Step[A, R]) Map(flow *Flow, items []A, options ...OperationOption) ([]R, error) {
	return s.StartMap(flow, items, options...).Get()
}

// StartMap is like [Step.Map], but does not wait.
func (s Step[A, R]) StartMap(flow *Flow, items []A, options ...OperationOption) *Future[[]R] {
	w := wanted{step: JobStep{Type: s.name, RunsOn: s.job().RunsOn}, options: options, allowed: stepMapSettings}
	return startMap[R](flow, w, items, s.output)
}

// Map is like [Step.Map] for a sub-workflow. Its options are [Parallel], [OperationID], [Within] and
// [RunsOn].
func (wf Workflow[A, R]) Map(flow *Flow, items []A, options ...OperationOption) ([]R, error) {
	return wf.StartMap(flow, items, options...).Get()
}

// StartMap is like [Workflow.Map], but does not wait.
func (wf Workflow[A, R]) StartMap(flow *Flow, items []A, options ...OperationOption) *Future[[]R] {
	w := wanted{step: JobStep{Type: wf.Name(), RunsOn: wf.step.job().RunsOn}, options: options,
		allowed: workflowMapSettings}
	return startMap[R](flow, w, items, wf.step.output)
}

// MapStored is like [Workflow.Map] for a stored workflow.
func MapStored[R, A any](flow *Flow, workflow string, items []A, options ...OperationOption) ([]R, error) {
	return StartMapStored[R](flow, workflow, items, options...).Get()
}

// StartMapStored is like [MapStored], but does not wait.
func StartMapStored[R, A any](flow *Flow, workflow string, items []A, options ...OperationOption) *Future[[]R] {
	w := wanted{step: JobStep{Type: workflow}, isWorkflow: true, options: options, allowed: workflowMapSettings}
	return startMap[R](flow, w, items, openSchemaOf(new(R)))
}

func startMap[R, A any](flow *Flow, w wanted, items []A, schema *values.Schema) *Future[[]R] {
	w.step.Args, w.isMap = encodeItems(items), true
	w.options = append([]OperationOption{Parallel(10)}, w.options...)
	future := startOperation[[]R](flow, w, nil)
	read := outputReader[R](future.op, flow, w.step.Type, schema)
	future.read = func(op *operation) ([]R, error) {
		var texts []json.RawMessage
		if json.Unmarshal(op.result.Output, &texts) != nil {
			flow.run.require(bug("the result of %s is not a list; skip a map only with a list as its output", op.name))
		}
		outputs := make([]R, len(texts))
		for index, text := range texts {
			outputs[index] = read(text, fmt.Sprint("output[", index, "]"))
		}
		return outputs, nil
	}
	return future
}

func encodeItems[A any](items []A) literalArgs {
	text := []byte(`{"items":[`)
	for index := range items {
		args := encodeArgs(&items[index])
		if args.err != nil {
			return literalArgs{err: fmt.Errorf("item %d: %w", index, args.err)}
		}
		if index > 0 {
			text = append(text, ',')
		}
		text = append(text, args.text...)
	}
	return literalArgs{text: append(text, "]}"...)}
}
