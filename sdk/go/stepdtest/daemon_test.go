package stepdtest_test

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/stepdtest"
)

const day = 24 * time.Hour

func TestSkippedTimeEndsEachKindOfWaitInItsOrder(t *testing.T) {
	ctx, daemon := t.Context(), stepdtest.StartDaemon(t, "")
	w := stepd.NewWorker(stepd.WorkerConfig{Endpoint: daemon.Endpoint})
	var attempts atomic.Int32
	flaky := stepd.NewStep[stepd.None, stepd.None]("test.flaky")
	flaky.Handle(w, stepd.NoOutput(func(context.Context, stepd.None) error {
		if attempts.Add(1) < 4 {
			return errors.New("the partner is down")
		}
		return nil
	}), stepd.Retries(stepd.RetryPolicy{Initial: day, Max: day, Jitter: 0.001}))
	// The function returns the day on which each of its waits has ended.
	slow := stepd.NewWorkflow[stepd.None, []int]("test.slow")
	slow.Handle(w, func(flow *stepd.Flow, _ stepd.None) (days []int, _ error) {
		began := flow.Now()
		note := func(err error) {
			if err == nil || errors.Is(err, stepd.ErrNoEvent) {
				days = append(days, int(flow.Now().Sub(began).Round(day)/day))
			}
		}
		note(flow.Sleep(day))
		note(flow.SleepUntil(began.Add(3 * day)))
		_, err := flaky.Run(flow, stepd.None{})
		note(err)
		for _, key := range []string{"never", "in time"} {
			_, err = flow.Event(key, stepd.Timeout(30*day))
			note(err)
		}
		return days, nil
	})
	daemon.StartWorker(w)
	job, err := slow.Submit(ctx, daemon.Client, stepd.None{}, stepd.WithDelay(10*day), stepd.WithDeadline(41*day))
	if err != nil {
		t.Fatal(err)
	}

	daemon.SkipTime(14*day + time.Hour)
	if attempts.Load() != 2 {
		t.Fatal("the attempts so far:", attempts.Load())
	}
	daemon.SkipTime(36 * day)
	daemon.Client.SendEvent(ctx, stepd.OutgoingEvent{Key: "in time"})

	if days, err := job.Wait(ctx); !slices.Equal(days, []int{1, 3, 6, 36, 40}) {
		t.Fatal(days, err)
	}
}
