// This worker runs an order as a saga: if a step fails for good, stepd undoes the steps before it.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"stepd.invalid/stepd"
)

// An Order has the arguments of the function and of its steps.
type Order struct {
	Item string `json:"item"`
}

var (
	chargeStep = stepd.NewStep[Order, string]("my_app.charge")
	shipStep   = stepd.NewStep[Order, stepd.None]("my_app.ship")
	orderFlow  = stepd.NewWorkflow[Order, string]("my_app.order")
)

// charge may be called again after a crash, so give its key to the payment service.
func charge(ctx context.Context, order Order) (string, error) {
	call := stepd.CallOf(ctx)
	call.Log.Info("charged", "item", order.Item, "key", call.IdempotencyKey)
	return "receipt for " + order.Item, nil
}

// refund is also called if the charge may have failed, and must then succeed.
func refund(ctx context.Context, order Order, _ *string) error {
	call := stepd.CallOf(ctx)
	call.Log.Info("refunded", "item", order.Item, "key", call.ExecuteKey)
	return nil
}

// ship fails permanently with Refuse. After any other error, stepd retries the step.
func ship(ctx context.Context, order Order) (stepd.None, error) {
	if order.Item == "unicorn" {
		return stepd.None{}, stepd.Refuse("sold_out", "there is no %s left", order.Item)
	}
	stepd.CallOf(ctx).Log.Info("shipped", "item", order.Item)
	return stepd.None{}, nil
}

func placeOrder(flow *stepd.Flow, order Order) (string, error) {
	receipt, err := chargeStep.Run(flow, order)
	if err != nil {
		return "", err
	}
	_, err = shipStep.Run(flow, order)
	return receipt, err
}

func newWorker(config stepd.WorkerConfig) *stepd.Worker {
	w := stepd.NewWorker(config)
	chargeStep.Handle(w, charge).Undo(refund)
	shipStep.Handle(w, ship)
	orderFlow.Handle(w, placeOrder)
	return w
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := newWorker(stepd.WorkerConfig{}).Run(ctx); err != nil {
		log.Fatal(err)
	}
}
