// This is the Go counterpart of functions.py. Its operations must never change.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"stepd.invalid/stepd"
)

const forever = 18000 * 24 * time.Hour

type plan struct {
	Name  string `json:"name"`
	Stop  string `json:"stop"`
	Phase string `json:"phase"`
	End   string `json:"end"`
}

type entry struct {
	Note string `json:"note"`
	Data any    `json:"data"`
	Hold string `json:"hold"`
}

var (
	// A replay compares arguments, so the SDK must encode these values as the release did.
	values = map[string]any{"text": `Zoë "订单" <&>`, "$ref": []any{1.5, 2.0, int64(1<<53 + 1), nil, true}}

	write  = stepd.NewStep[entry, entry]("ledger.write")
	key    = stepd.NewStep[plan, string]("go.key")
	refuse = stepd.NewStep[stepd.None, stepd.None]("go.refuse")
	part   = stepd.NewWorkflow[plan, string]("go.part")
)

func (p plan) at(point string, data ...any) entry {
	e := entry{Note: p.Name + " " + point, Data: data}
	if point == p.Stop {
		e.Hold = p.Phase
	}
	return e
}

// must panics, so that an unexpected error holds the job as a bug.
func must[R any](output R, err error) R {
	if err != nil {
		panic(err)
	}
	return output
}

func whole(flow *stepd.Flow, p plan) (string, error) {
	drawn := []any{flow.UUID(), flow.Rand().Float64(), flow.Now()}
	must(write.Run(flow, p.at("first", drawn, values)))
	ownKey := must(key.Run(flow, p))
	must(write.Run(flow, p.at("named", ownKey), stepd.OperationID("named"), stepd.Timeout(time.Minute),
		stepd.Retries(stepd.RetryPolicy{MaxAttempts: 5}), stepd.CompensateWith(write.With(p.at("revert")))))
	must(flow.StartSleep(time.Millisecond).Get())
	left := p.at("left")
	left.Note = p.Name + "-left left"
	must(stepd.AllOf(flow, []*stepd.Future[entry]{write.Start(flow, left), write.Start(flow, p.at("right"))}))
	var failed *stepd.StepFailedError
	if _, err := refuse.Run(flow, stepd.None{}); errors.As(err, &failed) {
		must(write.Run(flow, p.at("caught", failed.Code, failed.Operation)))
	}
	inner := must(part.Run(flow, p))
	must(write.Run(flow, p.at("patched", flow.Patched("patch"))))
	sleep, event := flow.StartSleep(forever), flow.StartEvent(p.Name, stepd.Timeout(forever))
	must(flow.First(sleep, event))
	message := must(flow.Publish(stepd.Message{Type: "released.done", Body: p}))
	must(write.Run(flow, p.at("last", drawn, flow.UUID(), must(event.Get()).Data, message)))
	if p.End == "fail" {
		return "", stepd.Refuse("gave_up", "as planned")
	}
	return inner, nil
}

func main() {
	w := stepd.NewWorker(stepd.WorkerConfig{Grace: time.Millisecond})
	key.Handle(w, func(ctx context.Context, p plan) (string, error) {
		if p.Stop == "worker" && os.Getenv("HOLDS") != "" {
			fmt.Println("held", stepd.CallOf(ctx).IdempotencyKey)
			<-ctx.Done()
		}
		return stepd.CallOf(ctx).IdempotencyKey, ctx.Err()
	})
	refuse.Handle(w, func(context.Context, stepd.None) (stepd.None, error) {
		return stepd.None{}, stepd.Refuse("declined", "as planned")
	})
	part.Handle(w, func(flow *stepd.Flow, p plan) (string, error) {
		must(write.Run(flow, p.at("before_inner")))
		return must(write.Run(flow, p.at("inner"))).Note, nil
	})
	stepd.NewWorkflow[plan, string]("go.whole").Handle(w, whole)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
