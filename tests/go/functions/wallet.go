package main

import (
	"context"
	"errors"

	"stepd.invalid/stepd"
)

// This file has the wallet of tests/end_to_end/wallet_app.py.

type purchase struct {
	Ledger string `json:"ledger"`
	Item   string `json:"item"`
}

type walletState struct {
	Balance int `json:"balance,omitzero"`
}

var charge = stepd.NewStep[purchase, stepd.None]("wallet.charge")

func handleWallet(w *stepd.Worker) {
	charge.Handle(w, func(ctx context.Context, p purchase) (stepd.None, error) {
		if exists(p.Ledger + "." + p.Item) {
			return stepd.None{}, stepd.Refuse("declined", "%s is declined", p.Item)
		}
		appendLine(p.Ledger, "charge "+p.Item+" "+stepd.CallOf(ctx).IdempotencyKey)
		return stepd.None{}, nil
	}).Undo(func(_ context.Context, p purchase, _ *stepd.None) error {
		appendLine(p.Ledger, "refund "+p.Item)
		return nil
	})
	stepd.NewWorkflow[walletState, int]("wallet.wallet").Handle(w, wallet)
}

func wallet(flow *stepd.Flow, state walletState) (int, error) {
	for !flow.ShouldContinue() {
		var request struct {
			Do     string `json:"do"`
			Ledger string `json:"ledger"`
		}
		event, err := flow.Event("request")
		if err := errors.Join(err, event.Decode(&request)); err != nil || request.Do == "close" {
			return state.Balance, err
		}
		if request.Do == "hand_over" {
			break
		}
		if _, err := charge.Run(flow, purchase{request.Ledger, event.ID}); err != nil {
			flow.ReplyError(event, err)
			continue
		}
		switch request.Do {
		case "twice":
			_, err = charge.Run(flow, purchase{request.Ledger, event.ID + "-2"})
		case "hang":
			_, err = flow.Event("go")
		}
		if err != nil {
			return 0, err
		}
		state.Balance++
		flow.Reply(event, state.Balance)
		flow.Commit()
		switch request.Do {
		case "fail":
			flow.Reply(stepd.Event{ID: "uncommitted"}, state.Balance)
			return 0, stepd.Refuse("closed", "the wallet is closed")
		case "bug":
			return 0, errors.New("a bug")
		}
	}
	return 0, flow.ContinueAsNew(state)
}
