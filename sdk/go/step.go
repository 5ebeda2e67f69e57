package stepd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"stepd.invalid/stepd/internal/values"
)

// None is the type of the arguments or the output of a step that has none.
type None struct{}

// NoOutput adapts a step's or a workflow's function that returns only an error, for Handle.
func NoOutput[C, A any](function func(C, A) error) func(C, A) (None, error) {
	return func(caller C, args A) (None, error) { return None{}, function(caller, args) }
}

var stepTypeName = regexp.MustCompile(`^[a-z][a-z0-9_]*(\.[a-z][a-z0-9_]*)+$`)

func requireStepType(name string) {
	if !stepTypeName.MatchString(name) || strings.HasPrefix(name, "stepd.") {
		panic(fmt.Sprintf(`stepd: %q is not a step type: write lowercase words with dots, as in `+
			`"shop.charge", and do not begin with "stepd."`, name))
	}
}

// A declaration is what a step and a workflow function have in common.
type declaration struct {
	name         string
	settings     []JobOption
	args, output *values.Schema
}

// declare panics on a mistake in the program, as regexp.MustCompile does.
func declare[A, R any](name string, settings []JobOption) declaration {
	requireStepType(name)
	args, badArgs := values.SchemaOf(reflect.TypeFor[A](), true)
	output, badOutput := values.SchemaOf(reflect.TypeFor[R](), false)
	if err := errors.Join(badArgs, badOutput); err != nil {
		panic(fmt.Sprintf("stepd: cannot declare %s: %v", name, err))
	}
	if len(args.Types) > 0 && args.Types[0] != "object" {
		panic(fmt.Sprintf("stepd: the arguments of %s have the type %s: use a struct or a map",
			name, reflect.TypeFor[A]()))
	}
	if isNone[R]() {
		output = &values.Schema{}
	}
	return declaration{name, slices.Clone(settings), args, output}
}

func isNone[T any]() bool { return reflect.TypeFor[T]() == reflect.TypeFor[None]() }

// outputOf returns the value that stepd stores for a handler's result.
func outputOf[R any](result R) any {
	if isNone[R]() {
		return nil
	}
	return &result // Methods with a pointer receiver count too.
}

// job returns a job with the declared settings and no steps.
func (d declaration) job() Job {
	job := Job{Name: d.name}.With(d.settings...)
	if len(d.settings) > 0 {
		job.declared = slices.Sorted(maps.Keys(job.settings()))
	}
	return job
}

func (d declaration) describe(options []StepOption) description {
	args := *d.args
	args.Types = []string{"object"}
	described := description{"args_schema": args, "output_schema": d.output}
	if queue := d.job().ownQueue; queue != nil {
		described["queue"] = queue
	}
	if settings := d.job().settings(); len(settings) > 0 {
		described["job"] = Job{More: settings}
	}
	for _, option := range options {
		option(described)
	}
	return described
}

// readArgs returns a result in place of the arguments if this worker cannot read them.
func readArgs[A any](d declaration, text []byte) (args A, unreadable *result) {
	err := d.args.Check(text, "args")
	hasShape := err == nil
	if hasShape {
		err = values.Decode(text, &args)
	}
	if err != nil {
		if renamed := d.args.Renamed(text, "args", nil); renamed != nil {
			err = fmt.Errorf("%w; %w", err, renamed)
		}
		unreadable = unavailable("this worker cannot read the arguments of %s: %v", d.name, err)
		unreadable.BadInput = hasShape
	}
	return args, unreadable
}

// A Step declares a step type with the arguments A and the output R. It holds no code.
type Step[A, R any] struct{ declaration }

// NewStep declares a step type such as "shop.charge". The settings hold for each job that has
// only this step, whoever submits it. It panics if the name is invalid, or if a type has no JSON.
func NewStep[A, R any](name string, settings ...JobOption) Step[A, R] {
	return Step[A, R]{declare[A, R](name, settings)}
}

// Name returns the step type.
func (s Step[A, R]) Name() string { return s.name }

// With returns the step with its arguments, for [NewJob].
func (s Step[A, R]) With(args A) JobStep {
	return JobStep{Type: s.name, Args: encodeArgs(&args), RunsOn: s.job().RunsOn}
}

// Job returns a job that runs only this step, under the id "task".
func (s Step[A, R]) Job(args A, options ...JobOption) Job {
	job := s.job()
	job.Steps = []JobStep{{ID: "task", Type: s.name, Args: encodeArgs(&args)}}
	return job.With(options...)
}

// Handle has the worker run the step. A call may be repeated, so execute must be idempotent; see
// [Call.IdempotencyKey] and [Call.Once]. An error is retried, unless it is a [StepError].
//
// Handle panics if the worker has started, or has this step already.
func (s Step[A, R]) Handle(w *Worker, execute func(context.Context, A) (R, error), options ...StepOption) *Handler[A, R] {
	h := &Handler[A, R]{declaration: s.declaration, worker: w, options: options, execute: execute}
	w.register(s.name, h)
	return h
}

// A Handler is the code of a step on a worker. Complete it before the worker starts.
type Handler[A, R any] struct {
	declaration
	worker  *Worker
	options []StepOption
	execute func(context.Context, A) (R, error)
	undo    func(context.Context, A, *R) error
	probe   func(context.Context, A) (R, bool, error)
}

// Undo adds a compensation, which makes this a saga step. The output is nil if it is unknown or
// null. undo must succeed even if the step has done nothing.
func (h *Handler[A, R]) Undo(undo func(ctx context.Context, args A, output *R) error) *Handler[A, R] {
	h.worker.configure(func() { h.undo = undo })
	return h
}

// Probe adds a function that tells whether a call in doubt has taken effect. stepd asks it before
// it repeats or compensates the step. Answer false only if no earlier call can still act.
func (h *Handler[A, R]) Probe(probe func(context.Context, A) (output R, tookEffect bool, err error)) *Handler[A, R] {
	h.worker.configure(func() { h.probe = probe })
	return h
}

func (h *Handler[A, R]) description() description {
	d := h.describe(h.options)
	d["compensate"], d["probe"] = h.undo != nil, h.probe != nil
	d.addDefaults(h.worker.config)
	return d
}

func (h *Handler[A, R]) serve(ctx context.Context, call *Call) *result {
	if call.link.Workflow != nil {
		return unavailable("%s is not a workflow function on this worker, unlike when the job was "+
			"accepted", h.name)
	}
	args, unreadable := readArgs[A](h.declaration, call.Args)
	if unreadable != nil {
		return unreadable
	}
	var output R
	tookEffect := true
	var phase func(context.Context) error
	switch {
	case call.Phase == PhaseExecute:
		if h.undo != nil || call.link.HasCompensation {
			ctx = call.stopper.sparingRequests(ctx)
		}
		phase = func(ctx context.Context) (err error) { output, err = h.execute(ctx, args); return }
	case call.Phase == PhaseProbe && h.probe != nil:
		phase = func(ctx context.Context) (err error) { output, tookEffect, err = h.probe(ctx, args); return }
	case call.Phase == PhaseCompensate && h.undo != nil:
		var known *R
		err := cmp.Or(h.output.Renamed(call.link.Output, "output", nil), values.Decode(call.link.Output, &known))
		if err != nil && !isNone[R]() {
			return unavailable("this worker cannot read the output of %s: %v", h.name, err)
		}
		phase = func(ctx context.Context) error { return h.undo(ctx, args, known) }
	default:
		return unavailable("%s has no %s function on this worker", h.name, call.Phase)
	}
	switch err := intercept(ctx, h.worker.middleware, phase); {
	case err != nil:
		return call.failure(err)
	case !tookEffect:
		return &result{Outcome: "no_effect"}
	case call.Phase == PhaseCompensate:
		return call.success(nil)
	}
	return call.success(outputOf(output))
}

// Middleware runs around each call of a step, in all phases, and calls next once. It may pass on
// another context, and replace the error of next, but cannot suppress it.
type Middleware func(ctx context.Context, next func(context.Context) error) error

var errNotReturned = errors.New("a middleware has returned no error, although the step has not returned")

func intercept(ctx context.Context, middleware []Middleware, phase func(context.Context) error) error {
	if len(middleware) == 0 {
		return phase(ctx)
	}
	inner := errNotReturned
	if err := middleware[0](ctx, func(ctx context.Context) error {
		inner = intercept(ctx, middleware[1:], phase)
		return inner
	}); err != nil {
		return err
	}
	return inner
}
