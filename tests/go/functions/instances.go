package main

import (
	"fmt"
	"os"
	"time"

	"stepd.invalid/stepd"
)

// This file has the classes and loops of tests/clients/instance_classes.py.

const fee = 30

type amount struct {
	Cents int `json:"cents"`
}

type wanted struct {
	Item  string `json:"item"`
	Cents int    `json:"cents"`
}

type promised struct {
	Cents  int `json:"cents"`
	Millis int `json:"millis"`
}

type ordered struct {
	Wallet string `json:"wallet"`
	Cents  int    `json:"cents"`
}

type itemReceipt struct {
	Item    string `json:"item"`
	Balance int    `json:"balance"`
}

type storedWallet struct {
	Balance int      `json:"balance"`
	Items   []string `json:"items"`
}

type laterCard struct {
	Cents  int `json:"cents"`
	Visits int `json:"visits"`
}

type renamedCard struct {
	Total  int `json:"total"`
	Visits int `json:"visits"`
}

var (
	wallets = stepd.NewClass[storedWallet]("shop.wallet")
	topUp   = wallets.Method[amount, int]("top_up")
	buy     = wallets.Method[wanted, itemReceipt]("buy")
)

func handleInstances(w *stepd.Worker) {
	topUp.Handle(w, (*storedWallet).topUp)
	buy.Handle(w, (*storedWallet).buy)
	wallets.Method[promised, stepd.None]("promise").Handle(w, (*storedWallet).promise)
	wallets.Method[stepd.None, int]("close").Handle(w, (*storedWallet).close)
	stepd.NewWorkflow[ordered, int]("shop.order").Handle(w, orderLamp)
	stepd.NewWorkflow[walletState, stepd.None]("shop.loop").Handle(w, loop)
	stepd.NewWorkflow[walletState, stepd.None]("shop.batches").Handle(w, batches)
	handleCard(w)
}

func (s *storedWallet) topUp(_ *stepd.Flow, a amount) (int, error) {
	s.Items = append([]string{}, s.Items...) // A nil slice is stored as null, unlike the others' default.
	s.Balance += a.Cents
	return s.Balance, nil
}

func (s *storedWallet) buy(flow *stepd.Flow, w wanted) (itemReceipt, error) {
	s.Balance -= w.Cents
	s.Items = append(s.Items, w.Item)
	if err := topUp.Send(flow, "till", amount{w.Cents}); err != nil {
		return itemReceipt{}, err
	}
	if err := callAPI(flow, w.Item); err != nil {
		return itemReceipt{}, err
	}
	if s.Balance < 0 {
		return itemReceipt{}, stepd.Refuse("no_funds", "%s cannot pay", flow.Instance())
	}
	return itemReceipt{w.Item, s.Balance}, nil
}

func (s *storedWallet) promise(flow *stepd.Flow, p promised) (none stepd.None, _ error) {
	delay := stepd.Delay(time.Duration(p.Millis) * time.Millisecond)
	return none, topUp.Send(flow, flow.Instance(), amount{p.Cents}, delay)
}

func (s *storedWallet) close(flow *stepd.Flow, _ stepd.None) (int, error) {
	flow.ClearState()
	return s.Balance, nil
}

func orderLamp(flow *stepd.Flow, o ordered) (int, error) {
	refund := stepd.CompensateWith(topUp.With(o.Wallet, amount{o.Cents}))
	receipt, err := buy.Call(flow, o.Wallet, wanted{"lamp", o.Cents}, refund)
	if err != nil {
		return 0, err
	}
	return receipt.Balance, callAPI(flow, "ship")
}

func handleCard(w *stepd.Worker) {
	renamed := stepd.NewClass[renamedCard]("shop.card")
	switch os.Getenv("VERSION") {
	case "1":
		stepd.NewClass[amount]("shop.card").Method[amount, int]("add").Handle(w,
			func(card *amount, _ *stepd.Flow, a amount) (int, error) {
				card.Cents += a.Cents
				return card.Cents, nil
			})
		return
	case "2":
		cards := stepd.NewClass[laterCard]("shop.card")
		cards.Method[amount, int]("add").Handle(w, func(card *laterCard, _ *stepd.Flow, a amount) (int, error) {
			card.Cents += a.Cents - fee
			return card.Cents, nil
		})
		cards.Method[stepd.None, int]("visit").Handle(w, func(card *laterCard, _ *stepd.Flow, _ stepd.None) (int, error) {
			card.Visits++
			return card.Visits, nil
		})
		return
	case "5":
		renamed = stepd.NewClass[renamedCard]("shop.pass")
	case "4":
		renamed = renamed.WithMigration(func(stored map[string]any) error {
			if cents, isOld := stored["cents"]; isOld {
				stored["total"] = cents
				delete(stored, "cents")
			}
			return nil
		})
	}
	renamed.Method[amount, int]("add").Handle(w, func(card *renamedCard, _ *stepd.Flow, a amount) (int, error) {
		card.Total += a.Cents - fee
		return card.Total, nil
	})
}

func loop(flow *stepd.Flow, state walletState) (none stepd.None, _ error) {
	keys := []string{"top_up", "buy"}
	if os.Getenv("VERSION") >= "2" {
		keys = append(keys, "refund")
	}
	for !flow.ShouldContinue() {
		var a amount
		event, err := flow.AnyEvent(keys, stepd.Expect[amount]())
		if err != nil {
			return none, err
		}
		if err := event.Decode(&a); err != nil {
			return none, err
		}
		if event.Key == "buy" {
			if err := callAPI(flow, fmt.Sprint("pay", a.Cents)); err != nil {
				return none, err
			}
			a.Cents = -a.Cents
		} else if os.Getenv("VERSION") >= "3" {
			a.Cents -= fee
		}
		state.Balance += a.Cents
		flow.Reply(event, state.Balance)
	}
	return none, flow.ContinueAsNew(state)
}

func batches(flow *stepd.Flow, state walletState) (none stepd.None, _ error) {
	for !flow.ShouldContinue() {
		events, err := flow.Events([]string{"top_up"}, 3, stepd.Linger(time.Hour), stepd.Expect[amount]())
		if err != nil {
			return none, err
		}
		for _, event := range events {
			var a amount
			if err := event.Decode(&a); err != nil {
				return none, err
			}
			state.Balance += a.Cents
			flow.Reply(event, state.Balance)
		}
	}
	return none, flow.ContinueAsNew(state)
}
