package stepd

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"os"
	"strings"
	"sync"

	"stepd.invalid/stepd/internal/link"
	"stepd.invalid/stepd/internal/values"
)

// A Workflow declares a workflow function with the arguments A and the output R. It holds no code.
type Workflow[A, R any] struct{ step Step[A, R] }

// NewWorkflow declares a workflow function such as "shop.order", as [NewStep] declares a step.
func NewWorkflow[A, R any](name string, settings ...JobOption) Workflow[A, R] {
	return Workflow[A, R]{NewStep[A, R](name, settings...)}
}

// Name returns the function's step type.
func (wf Workflow[A, R]) Name() string { return wf.step.name }

// With returns the function with its arguments, for [NewJob] or [Flow.Defer].
func (wf Workflow[A, R]) With(args A) JobStep { return wf.step.With(args) }

// Job returns a job that runs only this function.
func (wf Workflow[A, R]) Job(args A, options ...JobOption) Job {
	job := wf.step.Job(args, options...)
	job.Steps[0].ID = wf.Name()[strings.LastIndex(wf.Name(), ".")+1:]
	return job
}

// Submit submits [Workflow.Job], also while no worker is connected; see [Client.Submit].
func (wf Workflow[A, R]) Submit(ctx context.Context, client *Client, args A, options ...JobOption) (JobHandle[R], error) {
	submitted, err := client.Submit(ctx, wf.Job(args, options...))
	return JobHandle[R]{submitted, client}, err
}

// Run runs the function as a sub-workflow of another, and waits for it like [Future.Get]. It is a
// saga of its own, which rolls back alone. Its options are [OperationID], [Within] and [RunsOn].
func (wf Workflow[A, R]) Run(flow *Flow, args A, options ...OperationOption) (R, error) {
	return wf.Start(flow, args, options...).Get()
}

// Start is like [Workflow.Run], but does not wait.
func (wf Workflow[A, R]) Start(flow *Flow, args A, options ...OperationOption) *Future[R] {
	w := wanted{step: wf.With(args), options: options, allowed: workflowSettings}
	return startTyped[R](flow, w, wf.step.output)
}

// Handle has the worker run the function, which must be deterministic; see [Flow].
//
// If the function returns the error of an operation, or one from [Refuse] or [Fail], stepd
// compensates its completed operations, the last one first. Any other error, and a panic, is a bug:
// nothing is rolled back, the job asks for attention, and stepd retries until you deploy a fix.
//
// If the job is cancelled or passes its deadline, stepd stops the open operations, and the function
// unwinds from where it waits. Only its deferred calls run, and recover cannot stop that. They may
// run steps, which are never compensated; if one fails, the job asks for attention. A sleep, a wait
// for an event or a wait for a stopped operation ends the deferred call. The compensations follow.
//
// The deferred calls also run when the function leaves the worker's cache while it waits. The flow
// ignores them then, and ends one that tries to wait. So they too must act only through the flow.
//
// Middleware does not surround functions. Handle panics like [Step.Handle].
func (wf Workflow[A, R]) Handle(w *Worker, function func(*Flow, A) (R, error), options ...StepOption) {
	w.register(wf.Name(), &functionHandler{wf.step.declaration, options, nil, func(text []byte, _ turn) (functionCode, *result) {
		args, unreadable := readArgs[A](wf.step.declaration, text)
		return func(flow *Flow) (any, error) {
			flow.run.answers.hasState = len(wf.step.args.Properties) > 0 || wf.step.args.Additional != false
			output, err := function(flow, args)
			if next, continues := errors.AsType[*continuation](err); continues {
				own, fits := next.args.(A)
				if !fits {
					return nil, bug("flow.ContinueAsNew has got a %T; pass a %T", next.args, args)
				}
				return nil, &continuation{&own} // Methods with a pointer receiver count too.
			}
			return outputOf(output), err
		}, unreadable
	}})
}

// A functionHandler serves the turns of one workflow function.
type functionHandler struct {
	declaration
	options []StepOption
	class   storedClass // Only a method has one.
	bind    func(args []byte, first turn) (functionCode, *result)
}

// programDigest stands for the functions' source code, so that a changed program forms a new pool.
var programDigest = sync.OnceValue(func() string {
	hash := sha256.New()
	path, _ := os.Executable()
	if file, err := os.Open(path); err == nil {
		defer file.Close()
		io.Copy(hash, file) // If this fails, only [WorkerConfig.Build] tells programs apart.
	}
	return hex.EncodeToString(hash.Sum(nil)[:16])
})

func (h *functionHandler) description() description {
	d := h.describe(h.options)
	d["workflow"], d["source"] = true, programDigest()
	if h.class != nil {
		d["method"] = true
	}
	d.addDefaults(WorkerConfig{})
	return d
}

// turnSlots lets functions go on, and their timeouts act, while steps fill the worker.
func (w *Worker) turnSlots() int {
	for _, h := range w.handlers {
		if _, isFunction := h.(*functionHandler); isFunction {
			return w.config.Concurrency
		}
	}
	return 0
}

func (h *functionHandler) serve(ctx context.Context, call *Call) *result {
	var next turn
	if call.link.Workflow == nil || values.Decode(call.link.Workflow, &next) != nil {
		return unavailable("%s is a workflow function on this worker, unlike when the job was accepted", h.name)
	}
	cache := &call.worker.flows
	flow := cache.take(call.IdempotencyKey, next)
	if flow == nil {
		code, unreadable := h.bind(call.Args, next)
		if unreadable != nil {
			return unreadable
		}
		flow = newFlow(flowIdentity{call.Job, call.OutermostJob, call.FirstJob, call.Tenant,
			call.IdempotencyKey}, code)
	}
	end := flow.run.take(next, sourceOf(ctx, call))
	var answer *result
	switch {
	case end.isSuspended:
		answer, end.answer.Cache = &result{Outcome: OutcomeSuspended}, cache.put(flow)
	case end.answer == nil:
		return faultyTurn(call, end.err)
	case end.err != nil:
		answer, end.answer.Failed = permanentEnding(end.err)
	default:
		answer = call.success(end.output)
	}
	answer.Workflow = end.answer
	return answer
}

func sourceOf(ctx context.Context, call *Call) turnSource {
	return turnSource{call.Log, func(numbers []int) *history {
		fields := link.Fields{"history": true}
		if numbers != nil {
			fields["arguments"] = numbers
		}
		var answer struct{ History *history }
		if values.Decode(call.link.Ask(ctx, fields), &answer) != nil {
			return nil
		}
		return answer.History
	}}
}

// faultyTurn returns the result of a turn that stepd has to repeat.
func faultyTurn(call *Call, err error) *result {
	if err == errNoHistory {
		return &result{Outcome: "not_started"}
	}
	fault, isNamed := errors.AsType[*turnFault](err)
	if !isNamed {
		fault = &turnFault{code: "exception", message: err.Error() +
			" (to fail the job, return stepd.Refuse, or wrap a step's error with %w)"}
	}
	if fault.code != codeChanged {
		call.Log.Error("the workflow function has a bug", "stack", strings.TrimSpace(fault.message+"\n\n"+fault.stack))
	}
	return &result{Outcome: OutcomeRetry, Code: fault.code, Message: fault.message, Details: fault.details}
}
