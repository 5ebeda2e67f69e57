package stepd_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"stepd.invalid/stepd"
	"stepd.invalid/stepd/api"
	"stepd.invalid/stepd/stepdtest"
)

// A rig is a private daemon with a worker that has not started.
type rig struct {
	*stepdtest.Daemon
	t      *testing.T
	worker *stepd.Worker
}

func newRig(t *testing.T, toml string, config stepd.WorkerConfig) rig {
	t.Parallel()
	r := rig{Daemon: stepdtest.StartDaemon(t, toml), t: t}
	r.worker = r.newWorker(config)
	return r
}

func (r rig) newWorker(config stepd.WorkerConfig) *stepd.Worker {
	config.Endpoint, config.Logger = r.Endpoint, slog.New(slog.DiscardHandler)
	return stepd.NewWorker(config)
}

func (r rig) start(job stepd.Job) string {
	r.t.Helper()
	submitted, err := r.Client.Submit(r.t.Context(), job)
	r.require(err == nil, err)
	return submitted.ID
}

func (r rig) settled(id, state string) *api.Job {
	r.t.Helper()
	job, err := r.Client.Wait(r.t.Context(), id)
	r.require(err == nil && job.State == state, err, job)
	return job
}

func (r rig) require(holds bool, facts ...any) {
	if r.t.Helper(); !holds {
		r.t.Fatalf("%+v", facts)
	}
}

// shows waits until the route's response has all the texts.
func (r rig) shows(path string, texts ...string) {
	r.t.Helper()
	var text json.RawMessage
	for late := time.Now().Add(time.Minute); time.Now().Before(late); time.Sleep(20 * time.Millisecond) {
		r.Client.Request(r.t.Context(), "GET", path, nil, &text)
		if !slices.ContainsFunc(texts, func(want string) bool { return !strings.Contains(string(text), want) }) {
			return
		}
	}
	r.t.Fatalf("%s lacks one of %q: %s", path, texts, text)
}

type mishap struct {
	Kind string     `json:"kind"`
	Due  *time.Time `json:"due"`
}

type explosive struct{}

func (explosive) MarshalJSON() ([]byte, error) { panic("no JSON today") }

func TestBadInputIsNamedAndAffectsOnlyItsJob(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{Concurrency: 2})
	step := stepd.NewStep[mishap, any]("test.mishap")
	step.Handle(r.worker, func(ctx context.Context, m mishap) (any, error) {
		var typedNil *stepd.StepError
		switch m.Kind {
		case "panic":
			_ = []int{}[len(m.Kind)]
		case "goexit":
			runtime.Goexit()
		case "typed nil":
			return nil, typedNil
		case "details":
			return nil, &stepd.StepError{Outcome: stepd.OutcomeFailed, Details: map[string]any{"x": math.Inf(1)}}
		case "wrapped":
			return nil, fmt.Errorf("while shipping: %w", stepd.RetryAfter(time.Hour, "busy", "come back"))
		}
		return map[string]any{"channel": make(chan int), "explosive": explosive{}}[m.Kind], nil
	})
	// stepd does not check the jobs that a step submits, because their sender may be newer.
	forward := stepd.NewStep[map[string]any, stepd.None]("test.forward")
	forward.Handle(r.worker, stepd.NoOutput(func(ctx context.Context, args map[string]any) error {
		return stepd.CallOf(ctx).Submit(stepd.Job{Name: "forwarded",
			Steps: []stepd.JobStep{{Type: step.Name(), Args: args}}})
	}))
	r.StartWorker(r.worker)

	for kind, says := range map[string]string{"panic": "index out of range", "goexit": "runtime.Goexit",
		"typed nil": "nil pointer", "details": "+Inf", "wrapped": "while shipping: come back", "channel": "chan int",
		"explosive": "no JSON today"} {
		id := r.start(step.Job(mishap{Kind: kind}))
		if r.shows("/v1/jobs/"+id, says); kind == "panic" {
			r.shows("/v1/jobs/"+id+"/logs", "worker_test.go")
		}
	}
	for says, args := range map[string]map[string]any{
		"args.kind has the type integer, not string": {"kind": 1},
		"args.kind is missing":                       {},
		"args.colour is unknown":                     {"kind": "", "colour": 1},
		"parsing time":                               {"kind": "", "due": "soon"}} {
		r.settled(r.start(forward.Job(args)), "succeeded")
		for job := range r.Client.Search(t.Context(), api.JobFilter{Name: "forwarded"}) {
			r.shows("/v1/jobs/"+job.ID+"/why", says)
			break
		}
	}
	_, err := r.Client.Submit(t.Context(), stepd.NewJob(stepd.JobStep{Type: step.Name(), Args: map[string]any{"kind": 1}}))
	r.require(errors.Is(err, stepd.ErrRefused) && strings.Contains(err.Error(), "kind"), err)
	_, err = forward.Submit(t.Context(), r.Client, map[string]any{"x": math.NaN()})
	r.require(errors.Is(err, stepd.ErrRefused) && strings.Contains(err.Error(), "NaN"), err)
	r.settled(r.start(step.Job(mishap{})), "succeeded")
}

func TestAMistakeInTheProgramIsNamedAtOnce(t *testing.T) {
	type withCallback struct{ Done func() }
	twice := stepd.NewWorker(stepd.WorkerConfig{})
	Charge.Handle(twice, charge)
	for says, mistake := range map[string]func(){
		`"Charge" is not a step type`:   func() { stepd.NewStep[Order, int]("Charge") },
		"withCallback.Done is a func()": func() { stepd.NewStep[withCallback, int]("a.b") },
		"use a struct or a map":         func() { stepd.NewStep[string, int]("a.b") },
		"shop.charge has two handlers":  func() { Charge.Handle(twice, charge) },
		"has no steps":                  func() { panic(stepd.NewWorker(stepd.WorkerConfig{}).Run(t.Context())) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, says) {
					t.Errorf("%q lacks %q", got, says)
				}
			}()
			mistake()
		}()
	}
}

func TestSettingsReachTheDaemon(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{Timeout: 7 * time.Second,
		Retry: stepd.RetryPolicy{MaxAttempts: 3, Initial: 4 * time.Second}})
	step := stepd.NewStep[Order, Receipt]("test.set", stepd.WithPriority(5), stepd.WithDelay(time.Hour),
		stepd.WithOwnQueue(stepd.Queue{PerKey: &stepd.PerKey{Key: "args.id", Concurrency: 1}}))
	step.Handle(r.worker, charge, stepd.Retries(stepd.RetryPolicy{MaxAttempts: 9}), stepd.Outage(time.Minute),
		stepd.Describe("Set", "It has settings."), stepd.ReadOnlyIf("coupon", "FREE"),
		stepd.Limited(stepd.Limit{Rate: "5/s", Breaker: &stepd.Breaker{Failures: 3, Pause: "1s"}}))
	r.StartWorker(r.worker)

	r.shows("/v1/step-types/test.set", `"attempts_max":9`, `4s`, `7s`, "It has settings.", `"required":["id","cents"]`)
	r.shows("/v1/limits/test.set", "5/s")
	r.shows("/v1/queues/test.set", "args.id")
	job := r.settled(r.start(step.Job(Order{ID: math.MaxInt64}, stepd.WithRunAt(time.Now()))), "succeeded")
	r.require(job.Queue == "test.set" && job.Priority == 5 &&
		string(job.Output) == `{"number":"R-9223372036854775807"}`, job)

	r.require(r.Client.Schedule(t.Context(), stepd.Schedule{Name: "nightly", Cron: "0 3 * * *", Job: step.Job(Order{})}) == nil)
	r.shows("/v1/schedules/nightly", "0 3 * * *")
	r.require(errors.Join(r.Client.Unschedule(t.Context(), "nightly"), r.Client.Unschedule(t.Context(), "nightly")) == nil)
	err := r.Client.Request(t.Context(), "GET", "/v1/schedules/nightly", nil, nil)
	r.require(errors.Is(err, stepd.ErrNotFound), err)
}

func TestACallLogsStreamsSubmitsAndHasFiles(t *testing.T) {
	r := newRig(t, fmt.Sprintf("files = %q", t.TempDir()), stepd.WorkerConfig{})
	type page struct{ Note map[string]any }
	step, following := stepd.NewStep[page, string]("test.page"), make(chan struct{})
	step.Handle(r.worker, func(ctx context.Context, p page) (string, error) {
		<-following
		call := stepd.CallOf(ctx)
		call.Log.With("page", 1).WithGroup("db").Debug("read", "rows", 2, "ratio", math.NaN())
		call.Stream("first")
		call.Stream(make(chan int))
		call.Stream("third")
		folder, err := call.Files()
		saved := map[string]stepd.Job{"one": Ship.Job(Order{ID: 1})}
		return fmt.Sprint(p.Note), errors.Join(err, os.WriteFile(filepath.Join(folder, "a"), nil, 0o600),
			call.SaveWithJobs(ctx, 1, saved), call.SaveWithJobs(ctx, 2, saved), call.Submit(Ship.Job(Order{ID: 2})))
	})
	r.StartWorker(r.worker)

	id := r.start(step.Job(page{map[string]any{"$secret": "literal", "big": math.MaxInt64}}))
	var seen []string
	begin := sync.OnceFunc(func() { close(following) })
	for update, err := range r.Client.Follow(t.Context(), id, stepd.FollowOptions{Chunks: true}) {
		r.require(err == nil, err)
		var chunk struct{ Data string }
		if begin(); update.Kind == "chunk" || update.Kind == "gap" {
			json.Unmarshal(update.Data, &chunk)
			seen = append(seen, update.Kind+" "+chunk.Data)
		}
	}

	r.require(slices.Equal(seen, []string{"chunk first", "gap ", "chunk third"}), seen)
	output := string(r.settled(id, "succeeded").Output)
	r.require(output == `"map[$secret:literal big:9223372036854775807]"`, output)
	r.shows("/v1/jobs/"+id+"/logs", "db.rows", "NaN", "page")
	ships := 0
	for range r.Client.Search(t.Context(), api.JobFilter{Name: Ship.Name()}) {
		ships++
	}
	r.require(ships == 2, ships)
}

func TestMiddlewareCannotSuppressAFailure(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{Retry: stepd.RetryPolicy{MaxAttempts: 1}})
	r.worker.Use(func(ctx context.Context, next func(context.Context) error) error {
		defer func() { recover() }()
		next(ctx)
		return nil
	})
	Charge.Handle(r.worker, charge)
	Ship.Handle(r.worker, func(context.Context, Order) (stepd.None, error) { panic("lost") })
	r.StartWorker(r.worker)

	r.require(r.settled(r.start(Charge.Job(Order{Cents: 1 << 20})), "failed").Error.Code == "over_limit")
	r.shows("/v1/jobs/"+r.settled(r.start(Ship.Job(Order{})), "failed").ID, "the step has not returned")
}

func TestARollbackLetsARequestFinishButATimeoutDoesNot(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{Retry: stepd.RetryPolicy{MaxAttempts: 1}})
	arrived, release, events := make(chan struct{}), make(chan struct{}), make(chan string, 9)
	bank := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		arrived <- struct{}{}
		select {
		case <-release:
			events <- "answered"
		case <-request.Context().Done():
		}
	}))
	defer bank.Close()
	calls := make(chan *stepd.Call, 2)
	Charge.Handle(r.worker, func(ctx context.Context, _ Order) (Receipt, error) {
		calls <- stepd.CallOf(ctx)
		request, _ := http.NewRequestWithContext(ctx, "POST", bank.URL, nil)
		bank.Client().Do(request)
		<-ctx.Done()
		events <- fmt.Sprint(context.Cause(ctx), ", ", errors.Is(context.Cause(ctx), context.DeadlineExceeded))
		return Receipt{}, ctx.Err()
	}).Undo(func(context.Context, Order, *Receipt) error { return nil })
	r.StartWorker(r.worker)

	id := r.start(Charge.Job(Order{}))
	<-arrived
	r.Client.Cancel(t.Context(), id, stepd.Action{})
	for call := <-calls; call.Heartbeat(stepd.Beat{}) == nil; {
		time.Sleep(5 * time.Millisecond)
	}
	release <- struct{}{}
	r.settled(id, "cancelled")
	r.require(<-events == "answered" && <-events == "the call was stopped: cancel, false")

	hasty := Charge.With(Order{})
	hasty.Timeout = time.Second
	id = r.start(stepd.NewJob(hasty))
	<-arrived
	r.settled(id, "compensated")
	r.require(<-events == "the call was stopped: timed_out, true")
}

func TestAStuckCallKeepsItsSlotAndShowsInHealth(t *testing.T) {
	stuck := make(chan *stepd.StuckError, 1)
	r := newRig(t, "", stepd.WorkerConfig{Concurrency: 2, StopLimit: 50 * time.Millisecond,
		OnStuck: func(err *stepd.StuckError) { stuck <- err }})
	began, release := make(chan struct{}), make(chan struct{})
	Ship.Handle(r.worker, func(context.Context, Order) (stepd.None, error) {
		close(began)
		<-release
		return stepd.None{}, errors.New("late")
	})
	Charge.Handle(r.worker, charge)
	r.StartWorker(r.worker)

	id := r.start(Ship.Job(Order{}))
	<-began
	r.Client.Cancel(t.Context(), id, stepd.Action{})
	reported := <-stuck

	health := r.worker.Health()
	r.require(*reported == stepd.StuckError{StepType: "shop.ship", Job: id}, reported)
	r.require(health.Ready && health.Running == 1 && *health.Stuck[0] == *reported, health)
	r.settled(r.start(Charge.Job(Order{})), "succeeded")
	close(release)
	r.settled(id, "cancelled")
	r.require(r.worker.Health().Stuck == nil)
}

func TestARollingRestartRepeatsNoCall(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{})
	const count = 1200 // SubmitMany needs two portions for these.
	calls := make(chan int64, 2*count)
	next := func() *stepd.Worker {
		w := r.newWorker(stepd.WorkerConfig{Concurrency: 4})
		Ship.Handle(w, func(_ context.Context, order Order) (stepd.None, error) {
			calls <- order.ID
			time.Sleep(time.Duration(order.ID%3) * time.Millisecond)
			return stepd.None{}, nil
		})
		r.StartWorker(w)
		return w
	}
	w := next()
	jobs := make([]stepd.Job, count+1)
	for at := range jobs {
		jobs[at] = Ship.Job(Order{ID: int64(at)})
	}
	jobs[5].Priority = 1000
	answers, err := r.Client.SubmitMany(t.Context(), jobs)
	r.require(errors.Is(err, stepd.ErrRefused) && err == answers[5].Err, err)

	seen := map[int64]bool{}
	for len(seen) < count {
		id := <-calls
		r.require(!seen[id], "a call was repeated", id)
		if seen[id] = true; len(seen)%200 == 0 {
			old := w
			w = next()
			r.require(old.Stop(t.Context()) == nil)
		}
	}
	for _, answer := range slices.Delete(answers, 5, 6) {
		r.settled(answer.ID, "succeeded")
	}
	r.require(len(calls) == 0, "calls were repeated", len(calls))
}

func TestAWorkerRefusesADaemonThatDoesNotAnnounceItsRelease(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		socket, err := websocket.Accept(w, request, nil)
		if err != nil {
			return
		}
		defer socket.CloseNow()
		socket.Read(t.Context())
		socket.Write(t.Context(), websocket.MessageText, []byte(`{"type":"welcome","session":"s",`+
			`"lease_ms":20000,"features":["definitions","save_jobs","defaults","memos","settings"]}`))
		socket.Read(t.Context())
	}))
	defer server.Close()
	worker := stepd.NewWorker(stepd.WorkerConfig{Endpoint: stepd.Endpoint{Server: server.URL},
		Logger: slog.New(slog.DiscardHandler)})
	Charge.Handle(worker, func(context.Context, Order) (Receipt, error) { return Receipt{}, nil })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	text := fmt.Sprint(worker.Run(ctx))

	if !strings.Contains(text, "bad_hello") || !strings.Contains(text, "needs stepd 1.5") {
		t.Fatal(text)
	}
}

func TestAContextThatEndsAfterASubmitLeavesTheKey(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	var sent struct{ Key string }
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
		json.NewDecoder(request.Body).Decode(&sent)
		cancel()
		<-request.Context().Done()
	}))
	defer server.Close()
	client, _ := stepd.NewClient(stepd.ClientConfig{Endpoint: stepd.Endpoint{Server: server.URL}})

	_, err := Ship.Submit(ctx, client, Order{})

	var failure *stepd.Error
	if !errors.Is(err, stepd.ErrUnsure) || !errors.Is(err, context.Canceled) || !errors.As(err, &failure) ||
		failure.Key == "" || failure.Key != sent.Key {
		t.Fatal(err, sent)
	}
}

func TestAClientReadsAndAwaitsAFunctionsValues(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{})
	quote := stepd.NewWorkflow[Order, stepd.None]("test.quote")
	quote.Handle(r.worker, func(flow *stepd.Flow, order Order) (stepd.None, error) {
		flow.Set("a b&c", order)
		return stepd.None{}, nil
	})
	id := r.start(quote.Job(Order{ID: math.MaxInt64}))
	var awaited, read Order
	r.require(errors.Is(r.Client.Value(t.Context(), id, "a b&c", &read), stepd.ErrNotFound))
	brief, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	r.require(errors.Is(r.Client.WaitValue(brief, id, "a b&c", &read), context.DeadlineExceeded))
	r.require(r.worker.Start(t.Context()) == nil)
	defer r.worker.Stop(t.Context())

	err := errors.Join(r.Client.WaitValue(t.Context(), id, "a b&c", &awaited), r.Client.Value(t.Context(), id, "a b&c", &read))

	r.require(err == nil && awaited.ID == math.MaxInt64 && read == awaited, err, awaited, read)
}

func TestArgumentsArriveAsTheyWereWritten(t *testing.T) {
	r := newRig(t, "", stepd.WorkerConfig{})
	type hook struct{ Body json.RawMessage }
	echo := stepd.NewStep[hook, json.RawMessage]("test.echo")
	echo.Handle(r.worker, func(_ context.Context, h hook) (json.RawMessage, error) { return h.Body, nil })
	Charge.Handle(r.worker, charge)
	r.StartWorker(r.worker)

	escaped := r.settled(r.start(echo.Job(hook{[]byte(`{"\u0024literal": 1}`)})), "succeeded")
	r.require(strings.HasSuffix(string(escaped.Output), `literal":1}`), string(escaped.Output))
	r.settled(r.start(stepd.NewJob(stepd.JobStep{Type: Charge.Name(), Args: Order{}})), "succeeded")
}
