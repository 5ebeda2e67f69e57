package stepd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"sync"
	"time"

	"stepd.invalid/stepd/internal/link"
	"stepd.invalid/stepd/internal/values"
)

// WorkerConfig has the settings of a [Worker]. All fields are optional.
type WorkerConfig struct {
	Endpoint Endpoint
	// Concurrency is the number of calls at a time, up to 10,000. The default is 8.
	Concurrency int
	// Name is shown to operators. The default is the host's name and the process id.
	Name string
	// Build names the version of the code, such as a commit. The default is $STEPD_BUILD.
	Build string
	// Labels let jobs choose this worker; see [Job.RunsOn].
	Labels []string
	// Timeout and Retry hold for the steps that state none.
	Timeout time.Duration
	Retry   RetryPolicy
	// Grace is how long calls may go on when the worker stops. The default is 20 s.
	Grace time.Duration
	// StopLimit is how long a call may ignore the end of its context before it counts as stuck.
	// The default is a minute.
	StopLimit time.Duration
	// OnStuck is called when a call is stuck, and again when its lease ends. Go cannot kill a
	// goroutine, so the call keeps its slot. End the process here if a stuck call must never overlap
	// with its repeat or its compensation.
	OnStuck func(*StuckError)
	// WorkflowCache is the number of waiting functions that stay in memory, each with a goroutine.
	// Others are replayed. The default is 10,000, and a negative number turns the cache off.
	WorkflowCache int
	// Logger is [slog.Default] by default.
	Logger *slog.Logger
}

// A handler serves the calls of one step type.
type handler interface {
	description() description
	serve(ctx context.Context, call *Call) *result
}

// A Worker runs steps inside your application, each call on a goroutine of its own. It reconnects
// without end, and its calls go on while stepd restarts. It handles no signals and never ends the
// process. Its methods are safe for concurrent use.
type Worker struct {
	config WorkerConfig
	flows  flowCache

	// The handlers and the middleware no longer change once there is a link.
	mu         sync.Mutex
	handlers   map[string]handler
	middleware []Middleware
	link       *link.Link
	stopped    chan struct{}
}

// NewWorker returns a worker without steps. Add them with [Step.Handle], and then start it.
func NewWorker(config WorkerConfig) *Worker {
	host, _ := os.Hostname()
	config.Concurrency = cmp.Or(config.Concurrency, 8)
	config.Name = cmp.Or(config.Name, fmt.Sprint(host, ":", os.Getpid()))
	config.Build = cmp.Or(config.Build, os.Getenv("STEPD_BUILD"))
	config.Grace = cmp.Or(config.Grace, 20*time.Second)
	config.StopLimit = cmp.Or(config.StopLimit, time.Minute)
	config.Logger = cmp.Or(config.Logger, slog.Default())
	return &Worker{config: config, handlers: map[string]handler{}, stopped: make(chan struct{}),
		flows: flowCache{countMax: cmp.Or(config.WorkflowCache, 10_000)}}
}

// Use adds middleware around all steps, the first outermost. It panics if the worker has started.
func (w *Worker) Use(middleware ...Middleware) {
	w.configure(func() { w.middleware = append(w.middleware, middleware...) })
}

func (w *Worker) configure(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.link != nil {
		panic("stepd: the worker has started: add its handlers and middleware before that")
	}
	change()
}

func (w *Worker) register(name string, h handler) {
	w.configure(func() {
		if w.handlers[name] != nil {
			panic("stepd: " + name + " has two handlers on this worker")
		}
		w.handlers[name] = h
	})
}

// Run works until the context ends, and then stops like [Worker.Stop]. It returns an error if the
// configuration is wrong, if stepd refuses the worker, or if a call has outlived the stop.
func (w *Worker) Run(ctx context.Context) error {
	if err := w.Start(ctx); err != nil {
		return err
	}
	<-w.stopped
	return w.Health().Err
}

// Start is like [Worker.Run], but returns at once; stepd may still be down. Handlers see the values
// of the context, but not its end. A worker starts only once.
func (w *Worker) Start(ctx context.Context) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	config, err := w.linkConfig(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	started := link.Start(config)
	w.link = started
	forget := context.AfterFunc(ctx, func() { started.Leave(w.config.Grace) })
	go func() {
		<-started.Done()
		forget()
		w.flows.close()
		close(w.stopped)
	}()
	return nil
}

func (w *Worker) linkConfig(base context.Context) (none link.Config, _ error) {
	c := w.config
	switch {
	case w.link != nil:
		return none, errors.New("stepd: the worker has started before: make a new one")
	case len(w.handlers) == 0:
		return none, errors.New("stepd: the worker has no steps: add one with Handle")
	case c.Concurrency < 1 || c.Concurrency > 10_000:
		return none, fmt.Errorf("stepd: Concurrency must be from 1 to 10000, not %d", c.Concurrency)
	case c.Grace < time.Millisecond || c.StopLimit < time.Millisecond:
		return none, fmt.Errorf("stepd: Grace (%v) and StopLimit (%v) must be at least 1ms", c.Grace, c.StopLimit)
	}
	steps, err := w.descriptions()
	if err != nil {
		return none, err
	}
	route, err := c.Endpoint.open()
	if err != nil {
		return none, err
	}
	return link.Config{Server: route.server, URL: route.url + "/v1/workers:connect",
		HTTP: &http.Client{Transport: route.transport}, Header: route.header, Name: c.Name,
		Build: c.Build, Labels: c.Labels, Slots: c.Concurrency, Steps: steps, StopLimit: c.StopLimit,
		Logger: c.Logger, Run: func(call *link.Call) { w.run(base, call) }, Stuck: w.reportStuck,
		TurnSlots: w.turnSlots(), Forget: w.flows.forget}, nil
}

// descriptions needs the mutex. It returns the worker's step types as stepd reads them.
func (w *Worker) descriptions() (json.RawMessage, error) {
	descriptions := map[string]any{}
	for name, h := range w.handlers {
		text, err := values.Encode(h.description())
		if err != nil {
			return nil, fmt.Errorf("stepd: an option of %s is not JSON: %w", name, err)
		}
		descriptions[name] = text
	}
	return values.Encode(descriptions)
}

// Stop takes no more calls, and waits for those that run. After [WorkerConfig.Grace] it ends their
// contexts, and waits four more seconds. stepd repeats such calls without using an attempt.
//
// If ctx ends first, Stop returns its error while the worker goes on stopping.
func (w *Worker) Stop(ctx context.Context) error { return w.stop(ctx, w.config.Grace) }

// StopAndCancel is like [Worker.Stop], but ends the contexts of the calls at once.
func (w *Worker) StopAndCancel(ctx context.Context) error { return w.stop(ctx, 0) }

func (w *Worker) stop(ctx context.Context, grace time.Duration) error {
	started := w.started()
	if started == nil {
		return nil
	}
	started.Leave(grace)
	select {
	case <-w.stopped:
		return w.Health().Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Stopped is closed when the worker has stopped, also because stepd has refused it.
func (w *Worker) Stopped() <-chan struct{} { return w.stopped }

func (w *Worker) started() *link.Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link
}

// Health is the state of a worker, for readiness and liveness checks.
type Health struct {
	// Ready reports whether the worker is connected and takes calls.
	Ready bool
	// Running is the number of calls whose code runs, and Stuck lists those that should have ended.
	Running int
	Stuck   []*StuckError
	// Err is why the worker has failed, if it has.
	Err error
}

// Health returns the worker's current state.
func (w *Worker) Health() Health {
	started := w.started()
	if started == nil {
		return Health{}
	}
	state := started.State()
	health := Health{Ready: state.TakesCalls, Running: state.Running, Err: state.Failure}
	for _, stuck := range state.Stuck {
		health.Stuck = append(health.Stuck, (*StuckError)(&stuck))
	}
	if refusal, isRefused := errors.AsType[*link.Refusal](state.Failure); isRefused {
		kind := ErrNotAllowed
		if code := refusal.Code; code == "bad_hello" || code == "no_step_types" || code == "protocol_error" {
			kind = ErrRefused
		}
		health.Err = newError(kind, refusal.Code, "%s", refusal.Message)
	}
	return health
}

// A StuckError names a call that has not returned although its context has ended.
type StuckError struct {
	StepType, Job string
	// LeaseEnded reports that stepd may soon repeat or compensate the call.
	LeaseEnded bool
}

// Error names the call and the remedy.
func (e *StuckError) Error() string {
	fact := "ignores the end of its context"
	if e.LeaseEnded {
		fact = "still runs at the end of its lease"
	}
	return fmt.Sprintf("%s of job %s %s: restart the worker", e.StepType, e.Job, fact)
}

func (w *Worker) reportStuck(stuck link.Stuck) {
	err := (*StuckError)(&stuck)
	w.config.Logger.Error("stepd: a call is stuck", "error", err)
	if w.config.OnStuck != nil {
		w.config.OnStuck(err)
	}
}
