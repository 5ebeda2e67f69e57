// This worker has the workflow of order.yaml as a function.
package main

import (
	"context"
	"errors"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"stepd.invalid/stepd"
)

type order struct {
	Account string `json:"account"`
	Total   int    `json:"total"`
	Lines   []line `json:"lines"`
	Card    string `json:"card,omitempty"`
}

type line struct {
	SKU string `json:"sku"`
}

type payer struct {
	Account string `json:"account,omitempty"`
	Card    string `json:"card,omitempty"`
}

type payment struct {
	Method string `json:"method"`
}

type inquiry struct {
	Account string `json:"account"`
	Poll    int    `json:"poll"`
}

type parcel struct {
	Status string `json:"status"`
}

type receipt struct {
	PaidBy string `json:"paid_by"`
}

// shop_server.py serves the steps, so this worker only declares them.
var (
	reserve = stepd.NewStep[line, any]("stock.reserve")
	charge  = stepd.NewStep[payer, payment]("payment.charge")
	invoice = stepd.NewStep[payer, payment]("payment.invoice")
	track   = stepd.NewStep[inquiry, parcel]("carrier.status")
)

func awaitApproval(flow *stepd.Flow) error {
	event, err := flow.Event("approval/"+flow.FirstJob(), stepd.Timeout(72*time.Hour))
	if err != nil {
		return err
	}
	var approval struct {
		OK bool `json:"ok"`
	}
	if err := event.Decode(&approval); err != nil || approval.OK {
		return err
	}
	return stepd.Refuse("rejected", "the order was not approved")
}

func pay(flow *stepd.Flow, o order) (payment, error) {
	if o.Card != "" {
		paid, err := charge.Run(flow, payer{Card: o.Card})
		if failed, ok := errors.AsType[*stepd.StepFailedError](err); !ok || failed.Code != "declined" {
			return paid, err
		}
	}
	return invoice.Run(flow, payer{Account: o.Account})
}

func awaitShipment(flow *stepd.Flow, account string) error {
	for poll := range 100 {
		found, err := track.Run(flow, inquiry{Account: account, Poll: poll})
		if err != nil || found.Status == "sent" {
			return err
		}
		if err := flow.Sleep(time.Second); err != nil {
			return err
		}
	}
	return stepd.Refuse("not_sent", "the carrier has not sent the parcel")
}

func fulfil(flow *stepd.Flow, o order) (receipt, error) {
	if o.Total > 10000 {
		if err := awaitApproval(flow); err != nil {
			return receipt{}, err
		}
	}
	var reservations []stepd.Operation
	for _, each := range o.Lines {
		reservations = append(reservations, reserve.Start(flow, each))
	}
	if err := flow.All(reservations...); err != nil {
		return receipt{}, err
	}
	paid, err := pay(flow, o)
	if err != nil {
		return receipt{}, err
	}
	return receipt{PaidBy: paid.Method}, awaitShipment(flow, o.Account)
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	w := stepd.NewWorker(stepd.WorkerConfig{})
	stepd.NewWorkflow[order, receipt]("shop.fulfil").Handle(w, fulfil)
	if err := w.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
