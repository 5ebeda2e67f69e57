package stepd_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"time"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/api"
)

type Order struct {
	ID     int64  `json:"id"`
	Cents  int    `json:"cents"`
	Coupon string `json:"coupon,omitempty"`
}

type Receipt struct {
	Number string `json:"number"`
}

// Declarations hold no code, so a program that only submits jobs can import them.
var (
	Charge = stepd.NewStep[Order, Receipt]("shop.charge")
	Ship   = stepd.NewStep[Order, stepd.None]("shop.ship")
)

func charge(ctx context.Context, order Order) (Receipt, error) {
	if order.Cents > 100_000 {
		return Receipt{}, stepd.Refuse("over_limit", "%d cents are too much", order.Cents)
	}
	stepd.CallOf(ctx).Log.Info("charged", "cents", order.Cents)
	return Receipt{Number: fmt.Sprint("R-", order.ID)}, nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func Example() {
	ctx := context.Background()
	w := stepd.NewWorker(stepd.WorkerConfig{Concurrency: 32})
	Charge.Handle(w, charge, stepd.Timeout(2*time.Minute))
	check(w.Start(ctx))
	defer w.Stop(ctx)

	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	job, err := Charge.Submit(ctx, client, Order{ID: 7, Cents: 1200}, stepd.WithKey("order-7"))
	check(err)
	receipt, err := job.Wait(ctx)
	check(err)
	fmt.Println(receipt.Number)

	job, err = Charge.Submit(ctx, client, Order{ID: 8, Cents: 500_000})
	check(err)
	_, err = job.Wait(ctx)
	if failed, ok := errors.AsType[*stepd.JobError](err); ok {
		fmt.Println(failed.Code())
	}
	// Output:
	// R-7
	// over_limit
}

// If a step fails permanently, stepd undoes the steps before it.
func ExampleHandler_Undo() {
	ctx := context.Background()
	w := stepd.NewWorker(stepd.WorkerConfig{})
	Charge.Handle(w, charge).Undo(func(ctx context.Context, order Order, receipt *Receipt) error {
		if receipt != nil {
			fmt.Println("refunded", receipt.Number)
		}
		return nil
	})
	Ship.Handle(w, func(context.Context, Order) (stepd.None, error) {
		return stepd.None{}, stepd.Refuse("sold_out", "nothing is left")
	})
	check(w.Start(ctx))
	defer w.Stop(ctx)

	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	order := Order{ID: 9, Cents: 700}
	job, err := client.Run(ctx, stepd.NewJob(Charge.With(order), Ship.With(order)))
	check(err)
	fmt.Println(job.State, job.Error.Code)
	// Output:
	// refunded R-9
	// compensated sold_out
}

// A step that waits for something outside frees its slot, and continues from its checkpoint.
func ExampleSuspend() {
	ctx := context.Background()
	poll := stepd.NewStep[stepd.None, int]("shop.poll")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	poll.Handle(w, func(ctx context.Context, _ stepd.None) (polls int, err error) {
		call := stepd.CallOf(ctx)
		if err := call.Checkpoint(&polls); err != nil || polls == 3 {
			return polls, err
		}
		if err := call.Save(ctx, polls+1); err != nil {
			return 0, err
		}
		return 0, stepd.Suspend(10 * time.Millisecond)
	})
	check(w.Start(ctx))
	defer w.Stop(ctx)

	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	job, err := poll.Submit(ctx, client, stepd.None{})
	check(err)
	fmt.Println(job.Wait(ctx))
	// Output: 3 <nil>
}

func ExampleWorker_Use() {
	ctx := context.Background()
	w := stepd.NewWorker(stepd.WorkerConfig{})
	w.Use(func(ctx context.Context, next func(context.Context) error) error {
		err := next(ctx)
		call := stepd.CallOf(ctx)
		fmt.Println(call.StepType, call.Phase, call.Attempt, err)
		return err
	})
	Charge.Handle(w, charge)
	check(w.Start(ctx))
	defer w.Stop(ctx)

	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	_, err = client.Run(ctx, Charge.Job(Order{ID: 10, Cents: 50}))
	check(err)
	// Output: shop.charge execute 1 <nil>
}

func ExampleClient_Search() {
	ctx := context.Background()
	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)
	_, err = Ship.Submit(ctx, client, Order{ID: 11}, stepd.WithKey("order-11"),
		stepd.WithDelay(time.Hour), stepd.WithTags(map[string]any{"customer": "ada"}))
	check(err)

	for job, err := range client.Search(ctx, api.JobFilter{Tags: map[string]string{"customer": "ada"}}) {
		check(err)
		fmt.Println(job.Name, job.Key)
	}
	_, err = Ship.Submit(ctx, client, Order{ID: 12}, stepd.WithKey("order-11"))
	fmt.Println(errors.Is(err, stepd.ErrKeyTaken))
	// Output:
	// shop.ship order-11
	// true
}

var db *sql.DB

// The job starts if and only if the order is committed, even if stepd is down now.
func ExampleOutbox() {
	ctx, order := context.Background(), Order{ID: 13, Cents: 900}
	tx, err := db.BeginTx(ctx, nil)
	check(err)
	defer tx.Rollback()

	_, err = tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", order.ID, order.Cents)
	check(err)
	_, err = stepd.Outbox(stepd.SQL(tx)).Submit(ctx, stepd.NewJob(Charge.With(order), Ship.With(order)))
	check(err)
	check(tx.Commit())
}

// A repeated request with the same key stores no second order.
func ExampleTransact() {
	ctx, order := context.Background(), Order{ID: 14, Cents: 900}
	client, err := stepd.NewClient(stepd.ClientConfig{})
	check(err)

	shop := stepd.SQLDatabase(db, stepd.Postgres, "shop")
	done, err := stepd.Transact(ctx, client, shop, Charge.Job(order, stepd.WithKey("order-14")),
		func(tx *sql.Tx) (any, error) {
			_, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES ($1, $2)", order.ID, order.Cents)
			return nil, err
		})
	check(err)
	fmt.Println(done.Job, done.Repeated)
}

// The stock falls once, however often the call is repeated.
func ExampleCall_Once() {
	Ship.Handle(stepd.NewWorker(stepd.WorkerConfig{}), stepd.NoOutput(func(ctx context.Context, _ Order) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		isDue, err := stepd.CallOf(ctx).Once(ctx, stepd.SQL(tx))
		if isDue {
			_, err = tx.ExecContext(ctx, "UPDATE stock SET count = count - 1")
		}
		if err != nil {
			return err
		}
		return tx.Commit()
	}))
}
