package stepd_test

import (
	"context"
	"fmt"
	"time"

	"stepd.invalid/stepd"
)

type Account struct {
	Balance int `json:"balance"`
}

type Amount struct {
	Cents int `json:"cents"`
}

var (
	Accounts = stepd.NewClass[Account]("bank.account")
	Deposit  = Accounts.Method[Amount, int]("deposit")
	Withdraw = Accounts.Method[Amount, int]("withdraw")
)

func (a *Account) Deposit(_ *stepd.Flow, amount Amount) (int, error) {
	a.Balance += amount.Cents
	return a.Balance, nil
}

func (a *Account) Withdraw(_ *stepd.Flow, amount Amount) (int, error) {
	if amount.Cents > a.Balance {
		return 0, stepd.Refuse("no_funds", "the balance is %d", a.Balance)
	}
	a.Balance -= amount.Cents
	return a.Balance, nil
}

// Each account has a stored balance. A function moves money between two of them.
func ExampleClass() {
	ctx := context.Background()
	transfer := stepd.NewWorkflow[Amount, int]("bank.transfer")
	w := stepd.NewWorker(stepd.WorkerConfig{})
	Deposit.Handle(w, (*Account).Deposit)
	Withdraw.Handle(w, (*Account).Withdraw)
	transfer.Handle(w, func(flow *stepd.Flow, amount Amount) (int, error) {
		if _, err := Withdraw.Call(flow, "ada", amount, stepd.CompensateWith(Deposit.With("ada", amount))); err != nil {
			return 0, err
		}
		return Deposit.Call(flow, "bob", amount)
	})
	client := startWorker(ctx, w)
	defer w.Stop(ctx)
	for !w.Health().Ready { // stepd learns the class from its first worker.
		time.Sleep(10 * time.Millisecond)
	}

	fmt.Println(Deposit.Ask(ctx, client, "ada", Amount{500}))
	fmt.Println(Withdraw.Ask(ctx, client, "ada", Amount{800}))
	job, err := transfer.Submit(ctx, client, Amount{200})
	check(err)
	fmt.Println(job.Wait(ctx))
	fmt.Println(Accounts.State(ctx, client, "ada"))
	// Output:
	// 500 <nil>
	// 0 the balance is 500
	// 200 <nil>
	// {300} <nil>
}
