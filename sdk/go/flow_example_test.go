package stepd_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"stepd.invalid/stepd"
)

// startWorker starts a worker and a client for the examples of workflow functions.
func startWorker(ctx context.Context, w *stepd.Worker) *stepd.Client {
	check(w.Start(ctx))
	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	return client
}

// The function charges a card, and waits a day for approval. A refusal rolls the charge back.
func ExampleWorkflow() {
	ctx := context.Background()
	checkout := stepd.NewWorkflow[Order, Receipt]("shop.checkout")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	Charge.Handle(w, charge).Undo(func(_ context.Context, order Order, _ *Receipt) error {
		fmt.Println("refunded order", order.ID)
		return nil
	})
	checkout.Handle(w, func(flow *stepd.Flow, order Order) (Receipt, error) {
		receipt, err := Charge.Run(flow, order)
		if err != nil {
			return Receipt{}, err
		}
		event, err := flow.Event(fmt.Sprint("approve/", order.ID), stepd.Timeout(24*time.Hour))
		if err != nil {
			return Receipt{}, err
		}
		var isApproved bool
		if err := event.Decode(&isApproved); err != nil || isApproved {
			return receipt, err
		}
		return Receipt{}, stepd.Refuse("rejected", "order %d is rejected", order.ID)
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)

	for id, isApproved := range []bool{true, false} {
		job, err := checkout.Submit(ctx, client, Order{ID: int64(id), Cents: 1200})
		check(err)
		_, err = client.SendEvent(ctx, stepd.OutgoingEvent{Key: fmt.Sprint("approve/", id), Data: isApproved})
		check(err)
		receipt, err := job.Wait(ctx)
		if failed, ok := errors.AsType[*stepd.JobError](err); ok {
			fmt.Println(failed.Code())
		} else {
			fmt.Println(receipt.Number)
		}
	}
	// Output:
	// R-0
	// refunded order 1
	// rejected
}

// A function can handle the failure of an operation, which has rolled itself back.
func ExampleStepFailedError() {
	ctx := context.Background()
	pay := stepd.NewWorkflow[Order, string]("shop.pay")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	Charge.Handle(w, charge)
	pay.Handle(w, func(flow *stepd.Flow, order Order) (string, error) {
		_, err := Charge.Run(flow, order, stepd.Within(time.Minute))
		if failed, ok := errors.AsType[*stepd.StepFailedError](err); ok && failed.Code == "over_limit" {
			return "by invoice", nil
		}
		return "by card", err
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)

	job, err := pay.Submit(ctx, client, Order{ID: 1, Cents: 500_000})
	check(err)
	fmt.Println(job.Wait(ctx))
	// Output: by invoice <nil>
}

// The charges run in parallel.
func ExampleAllOf() {
	type Basket struct {
		Orders []Order `json:"orders"`
	}
	ctx := context.Background()
	chargeAll := stepd.NewWorkflow[Basket, []Receipt]("shop.charge_all")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	Charge.Handle(w, charge)
	chargeAll.Handle(w, func(flow *stepd.Flow, basket Basket) ([]Receipt, error) {
		var charges []*stepd.Future[Receipt]
		for _, order := range basket.Orders {
			charges = append(charges, Charge.Start(flow, order))
		}
		return stepd.AllOf(flow, charges)
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)

	job, err := chargeAll.Submit(ctx, client, Basket{[]Order{{ID: 1}, {ID: 2}, {ID: 3}}})
	check(err)
	fmt.Println(job.Wait(ctx))
	// Output: [{R-1} {R-2} {R-3}] <nil>
}

// The timer wins, so the wait for the event is cancelled.
func ExampleFlow_First() {
	ctx := context.Background()
	offer := stepd.NewWorkflow[stepd.None, string]("shop.offer")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	offer.Handle(w, func(flow *stepd.Flow, _ stepd.None) (string, error) {
		accepted, expired := flow.StartEvent("accept"), flow.StartSleep(10*time.Millisecond)
		if winner, err := flow.First(accepted, expired); winner != 0 {
			return "expired", err
		}
		event, err := accepted.Get()
		return "accepted by " + event.ID, err
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)

	job, err := offer.Submit(ctx, client, stepd.None{})
	check(err)
	fmt.Println(job.Wait(ctx))
	// Output: expired <nil>
}

// A function can be an instance too, and loop for ever. For plain requests, prefer a Class.
func ExampleFlow_ContinueAsNew() {
	type Wallet struct {
		Cents int `json:"cents,omitzero"` // The first job gets no arguments.
	}
	ctx := context.Background()
	wallet := stepd.NewWorkflow[Wallet, stepd.None]("shop.wallet")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	wallet.Handle(w, func(flow *stepd.Flow, state Wallet) (stepd.None, error) {
		for !flow.ShouldContinue() {
			event, err := flow.Event("add")
			if err != nil {
				return stepd.None{}, err
			}
			var cents int
			if err := event.Decode(&cents); err != nil {
				flow.ReplyError(event, err)
			} else if state.Cents+cents < 0 {
				flow.ReplyError(event, stepd.Refuse("no_funds", "the balance is %d", state.Cents))
			} else {
				state.Cents += cents
				flow.Reply(event, state.Cents)
			}
		}
		return stepd.None{}, flow.ContinueAsNew(state)
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)
	for !w.Health().Ready { // stepd learns the function's name from its first worker.
		time.Sleep(10 * time.Millisecond)
	}

	for _, data := range []any{500, -800, "five", -200} {
		sent, err := client.Send(ctx, wallet.Name(), "customer-7", stepd.OutgoingEvent{Key: "add", Data: data})
		check(err)
		var balance int
		if err := client.Reply(ctx, sent.ID, &balance); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println(balance)
		}
	}
	// Output:
	// 500
	// the balance is 500
	// the event "add" does not fit its type: data has the type string, not integer
	// 300
}

// New code charges before it sleeps, which a job that is asleep already has not done.
func ExampleWorker_Replay() {
	// `stepctl job operations ID` prints this.
	history := []byte(`{"step_type": "shop.remind", "job": "7", "args": {"id": 1, "cents": 5},
		"workflow": {"operations": 1, "history": {"operations": [{"name": "wait.sleep#1"}]}}}`)
	for _, isGuarded := range []bool{false, true} {
		w := stepd.NewWorker(stepd.WorkerConfig{})
		stepd.NewWorkflow[Order, stepd.None]("shop.remind").Handle(w, func(flow *stepd.Flow, order Order) (stepd.None, error) {
			if !isGuarded || flow.Patched("charge-first") {
				if _, err := Charge.Run(flow, order); err != nil {
					return stepd.None{}, err
				}
			}
			return stepd.None{}, flow.Sleep(time.Hour)
		})
		fmt.Println(errors.Is(w.Replay(history), stepd.ErrWorkflowChanged))
	}
	// Output:
	// true
	// false
}
