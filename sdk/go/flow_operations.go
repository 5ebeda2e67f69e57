package stepd

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"stepd.invalid/stepd/internal/values"
)

// An Operation is a [Future] with any type of output.
type Operation interface {
	// Name returns the operation's id, or else a name such as "shop.charge#1".
	Name() string
	// Cancel is [Future.Cancel].
	Cancel() bool
	operation() *operation
}

// A Future is an operation of a workflow function. It starts when the function next waits.
//
// When the function returns without an error, it first waits for each step and sub-workflow that it
// has neither awaited, raced nor cancelled, and fails if one of them has failed. Its other open
// operations are cancelled.
type Future[R any] struct {
	flow *Flow
	op   *operation
	read func(*operation) (R, error) // It gets an operation that has succeeded.
}

func startOperation[R any](flow *Flow, w wanted, read func(*operation) (R, error)) *Future[R] {
	op := &operation{kind: kindOf(w.target()), number: -1}
	if op.kind == kindEventWait {
		op.wait = &eventWait{wanted: w}
	}
	if flow.run.admits() {
		op.request, op.tree = flow.named(w, &flow.operations)
		op.name = op.request.Name
		if wait := op.wait; wait != nil {
			wait.request, wait.tree, wait.hasID = op.request, op.tree, !strings.Contains(op.name, "#")
			if counts := flow.operations.counts; !wait.hasID {
				wait.singles, wait.lists = counts[eventType], counts[eventsType]
			}
		}
		flow.run.enqueue(op)
	}
	return &Future[R]{flow, op, read}
}

// startTyped starts an operation whose output must fit the schema, if there is one, and the type.
func startTyped[R any](flow *Flow, w wanted, schema *values.Schema) *Future[R] {
	future := startOperation[R](flow, w, nil)
	read := outputReader[R](future.op, flow, cmp.Or(w.method, w.step.Type), schema)
	future.read = func(op *operation) (R, error) { return read(op.result.Output, "output"), nil }
	return future
}

// outputReader returns the decoder for an output of an operation that has just been started.
func outputReader[R any](op *operation, flow *Flow, stepType string, schema *values.Schema) func([]byte, string) R {
	var former []string
	if op.request != nil { // The flow has admitted the caller.
		former = flow.run.formerFields(stepType, schema)
	}
	return func(text []byte, name string) (output R) {
		if isNone[R]() {
			return output
		}
		if former != nil {
			flow.run.requireSameFields("the result of "+op.name, schema.Renamed(text, name, former))
		}
		if err := decodeChecked(text, &output, schema, name); err != nil {
			flow.run.require(bug("the result of %s does not fit its type: %v; correct the type, "+
				"and tag a field omitzero if results may lack it", op.name, err))
		}
		return output
	}
}

// decodeChecked also finds missing fields, for which the decoder would leave zeros.
func decodeChecked(text []byte, target any, schema *values.Schema, name string) error {
	if len(text) == 0 {
		text = []byte("null")
	}
	if schema != nil {
		if err := schema.Check(text, name); err != nil {
			return err
		}
	}
	return values.Decode(text, target)
}

// Get waits for the operation, and returns its output. The error of an operation that has failed is
// a [*StepFailedError] or a [*StepInDoubtError].
func (f *Future[R]) Get() (output R, err error) {
	run := &f.flow.run
	if err := run.admitWait(); err != nil {
		return output, err
	}
	if err := run.failureOf(run.waitFor([]*operation{f.operation()}, operationSucceeded)); err != nil {
		return output, err
	}
	f.op.isRead = true
	return f.read(f.op)
}

// Cancel has stepd stop the operation and compensate what it has done, while the function goes on.
// Do not wait for it afterwards. Cancel does nothing and returns false if the operation's result had
// arrived by the function's last wait.
func (f *Future[R]) Cancel() bool {
	if !f.flow.run.admits() {
		return false
	}
	op := f.op
	isOpen := op.isDisplaced || (op.order == 0 && !op.isDiscarded && !op.isOver())
	if op.isAwaited, op.isDisplaced = true, false; isOpen {
		f.flow.run.discard(op)
	}
	return isOpen
}

// Name returns the operation's id, or else a name such as "shop.charge#1".
func (f *Future[R]) Name() string { return f.op.name }

// operation returns what to wait for. A wait that has given way to another begins again, without its id.
func (f *Future[R]) operation() *operation {
	if f.op.isDisplaced {
		w := f.op.wait.wanted
		w.options = append(slices.Clip(w.options), OperationID(""))
		f.op = startOperation(f.flow, w, f.read).op
	}
	return f.op
}

func operationsOf[O Operation](futures []O) []*operation {
	ops := make([]*operation, len(futures))
	for index, future := range futures {
		ops[index] = future.operation()
	}
	return ops
}

// All waits until all operations have succeeded; [Future.Get] then has their outputs. If one fails,
// All returns its error at once, and the others keep running.
func (f *Flow) All(operations ...Operation) error { return awaitAll(f, operations) }

// AllOf is like [Flow.All] for a slice of futures, and returns their outputs in the same order.
func AllOf[R any](flow *Flow, futures []*Future[R]) (outputs []R, err error) {
	if err := awaitAll(flow, futures); err != nil {
		return nil, err
	}
	outputs = make([]R, len(futures))
	for index, future := range futures {
		if outputs[index], err = future.read(future.op); err != nil {
			return nil, err
		}
	}
	return outputs, nil
}

func awaitAll[O Operation](f *Flow, futures []O) error {
	if err := f.run.admitWait(); err != nil || len(futures) == 0 {
		return err
	}
	ops := operationsOf(futures)
	if err := f.run.failureOf(f.run.waitFor(ops, operationFailed)); err != nil {
		return err
	}
	for _, op := range ops {
		op.isRead = true
	}
	return nil
}

// First runs a race, and returns the index of the operation that has succeeded first. The others
// are cancelled or undone before it returns, and their events become available again. If all fail,
// it returns the last error. To race several steps as one, make them a sub-workflow.
func (f *Flow) First(operations ...Operation) (winner int, err error) {
	if err := f.run.admitWait(); err != nil {
		return -1, err
	}
	ops := operationsOf(operations)
	if len(ops) == 0 {
		f.run.require(bug("flow.First has no operation; give it at least one"))
	}
	for _, op := range ops {
		if op.request != nil && op.request.Step == eventsType {
			op.request.InRace = true
		}
	}
	first := f.run.waitFor(ops, operationSucceeded)
	if err := f.run.failureOf(first); err != nil {
		return -1, err
	}
	first.isRead = true
	f.run.discardLosers(ops, first)
	return slices.Index(ops, first), nil
}

// Next waits until one of the operations has succeeded or failed, and returns its index. Of several,
// it takes the one that has ended first. It cancels nothing: call [Future.Get] on that operation,
// and leave it out of the next call.
//
// If you later wait for the same key with another future, a wait that has lost passes its event on
// to that one.
func (f *Flow) Next(operations ...Operation) int { return awaitNext(f, operations) }

// NextOf is like [Flow.Next] for a slice of futures.
func NextOf[R any](flow *Flow, futures []*Future[R]) int { return awaitNext(flow, futures) }

func awaitNext[O Operation](f *Flow, futures []O) int {
	if f.run.admitWait() != nil {
		return 0 // The turn ends as a bug, whereas an index out of range would end the process.
	}
	ops := operationsOf(futures)
	if len(ops) == 0 {
		f.run.require(bug("flow.Next has no operation; give it at least one"))
	}
	for _, op := range ops {
		if op.wait != nil && !op.isRaced {
			op.isRaced, f.run.raced = true, append(f.run.raced, op)
		}
	}
	next := f.run.watch(ops, operationSucceeded, operationFailed)
	next.isRead = true
	return slices.Index(ops, next)
}

// Run runs the step as an operation of a workflow function, and waits for it like [Future.Get]. The
// step may be any type that stepd knows, also that of a plugin or of another language.
func (s Step[A, R]) Run(flow *Flow, args A, options ...OperationOption) (R, error) {
	return s.Start(flow, args, options...).Get()
}

// Start is like [Step.Run], but does not wait.
func (s Step[A, R]) Start(flow *Flow, args A, options ...OperationOption) *Future[R] {
	return startTyped[R](flow, wanted{step: s.With(args), options: options, allowed: stepSettings}, s.output)
}

// RunStored runs a stored workflow as a sub-workflow, and waits for it like [Future.Get]. Its
// options are [OperationID], [Within] and [RunsOn].
func RunStored[R any](flow *Flow, workflow string, args any, options ...OperationOption) (R, error) {
	return StartStored[R](flow, workflow, args, options...).Get()
}

// StartStored is like [RunStored], but does not wait.
func StartStored[R any](flow *Flow, workflow string, args any, options ...OperationOption) *Future[R] {
	w := wanted{step: JobStep{Type: workflow, Args: args}, isWorkflow: true, options: options,
		allowed: workflowSettings}
	return startTyped[R](flow, w, openSchemaOf(new(R)))
}

func builtIn(stepType string, args any, options []OperationOption) wanted {
	return wanted{step: JobStep{Type: stepType, Args: args}, options: options, allowed: builtInSettings}
}

// Sleep waits durably, also for months. A negative duration counts as zero.
func (f *Flow) Sleep(duration time.Duration, options ...OperationOption) error {
	_, err := f.StartSleep(duration, options...).Get()
	return err
}

// StartSleep starts a timer, for use with [Flow.First].
func (f *Flow) StartSleep(duration time.Duration, options ...OperationOption) *Future[None] {
	args := map[string]any{"time": boundedDuration(duration)}
	return startTyped[None](f, builtIn(sleepType, args, options), nil)
}

// SleepUntil waits until this time, or not at all if it has passed.
func (f *Flow) SleepUntil(at time.Time, options ...OperationOption) error {
	_, err := f.StartSleepUntil(at, options...).Get()
	return err
}

// StartSleepUntil starts a timer that ends at this time.
func (f *Flow) StartSleepUntil(at time.Time, options ...OperationOption) *Future[None] {
	ms := max(at.Add(time.Millisecond-1).UnixMilli(), 0)
	return startTyped[None](f, builtIn(sleepUntilType, map[string]any{"time": time.UnixMilli(ms).UTC()}, options), nil)
}

// Submit submits a detached job once, and returns its id. A rollback leaves that job alone.
func (f *Flow) Submit(job Job, options ...OperationOption) (id string, err error) {
	return f.create(builtIn(submitType, job, options))
}

// Publish publishes a message once, and returns its id. It needs the bundled plugin "message".
func (f *Flow) Publish(message Message, options ...OperationOption) (id string, err error) {
	return f.create(builtIn(publishType, message, options))
}

func (f *Flow) create(w wanted) (id string, err error) {
	output, err := startTyped[struct{ ID string }](f, w, nil).Get()
	return output.ID, err
}

// Defer has stepd run the step once when the function has ended, however it ends, and after its
// compensations. The step that was deferred last runs first. Unlike Go's defer, it does not need
// the function's code, so it also runs after a forced cancel, or that of a parked function.
//
// Its options are [OperationID], [Timeout], [Heartbeat], [Retries] and [RunsOn].
func (f *Flow) Defer(step JobStep, options ...OperationOption) {
	if notes := &f.run.notes; f.run.admits() {
		request, _ := f.named(wanted{step: step, options: options, allowed: deferredSettings}, &f.deferred)
		notes.deferred = append(notes.deferred, request)
		notes.answer.Defer = notes.deferred
	}
}
