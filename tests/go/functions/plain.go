package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"stepd.invalid/stepd"
)

// This file has the functions of tests/clients/plain_functions.py.

type named struct {
	Name string `json:"name"`
}

type numbered struct {
	Number int `json:"number"`
}

type numberList struct {
	Numbers []int `json:"numbers"`
}

type bill struct {
	Cents int `json:"cents,omitzero"`
}

type renamedBill struct {
	Total int `json:"total,omitzero"`
}

var (
	apiCall    = stepd.NewStep[named, stepd.None]("api.call")
	squareStep = stepd.NewStep[numbered, int]("plain.square")
	quoteStep  = stepd.NewStep[stepd.None, bill]("plain.quote")
	itemFlow   = stepd.NewWorkflow[numbered, int]("plain.item")
)

func handlePlain(w *stepd.Worker) {
	squareStep.Handle(w, func(_ context.Context, n numbered) (int, error) {
		if n.Number < 0 {
			return 0, stepd.Refuse("negative", "%d is negative", n.Number)
		}
		return n.Number * n.Number, nil
	})
	quoteStep.Handle(w, func(context.Context, stepd.None) (bill, error) { return bill{500}, nil })
	for name, function := range map[string]func(*stepd.Flow) error{"locked": locked, "outer": outer,
		"mails": mails, "stubborn": stubborn, "forgetful": forgetful, "invoice": invoice, "selector": selector} {
		stepd.NewWorkflow[stepd.None, stepd.None]("plain."+name).Handle(w,
			func(flow *stepd.Flow, none stepd.None) (stepd.None, error) { return none, function(flow) })
	}
	stepd.NewWorkflow[stepd.None, string]("plain.approval").Handle(w, approval)
	itemFlow.Handle(w, func(flow *stepd.Flow, n numbered) (int, error) {
		return n.Number * n.Number, callAPI(flow, fmt.Sprint("item", n.Number))
	})
	stepd.NewWorkflow[numberList, []int]("plain.window").Handle(w, window)
	stepd.NewWorkflow[numberList, []int]("plain.items").Handle(w, func(flow *stepd.Flow, l numberList) ([]int, error) {
		return itemFlow.Map(flow, l.items(), stepd.Parallel(2))
	})
	stepd.NewWorkflow[numberList, []int]("plain.squares").Handle(w, func(flow *stepd.Flow, l numberList) ([]int, error) {
		return squareStep.Map(flow, l.items())
	})
	stepd.NewWorkflow[numberList, stepd.None]("plain.batch").Handle(w, batch)
}

func (l numberList) items() (items []numbered) {
	for _, number := range l.Numbers {
		items = append(items, numbered{number})
	}
	return items
}

func callAPI(flow *stepd.Flow, name string) error {
	_, err := apiCall.Run(flow, named{name})
	return err
}

func locked(flow *stepd.Flow) error {
	if err := callAPI(flow, "lock"); err != nil {
		return err
	}
	defer callAPI(flow, "unlock")
	if err := callAPI(flow, "work"); err != nil {
		return err
	}
	_, err := flow.Event("go")
	return err
}

func outer(flow *stepd.Flow) error {
	if err := callAPI(flow, "open"); err != nil {
		return err
	}
	defer callAPI(flow, "close")
	if _, err := stepd.NewWorkflow[stepd.None, stepd.None]("plain.locked").Run(flow, stepd.None{}); err != nil {
		return err
	}
	return callAPI(flow, "report")
}

func mails(flow *stepd.Flow) error {
	for number := range 4 {
		if err := callAPI(flow, fmt.Sprint("mail", number)); err != nil {
			flow.Log().Info("a mail has failed", "error", err)
		}
	}
	return nil
}

func stubborn(flow *stepd.Flow) error {
	func() {
		defer func() { _ = recover() }()
		flow.Event("go")
	}()
	return callAPI(flow, "ship")
}

func forgetful(flow *stepd.Flow) error {
	err := callAPI(flow, "charge")
	apiCall.Start(flow, named{"ship"})
	return err
}

func approval(flow *stepd.Flow, _ stepd.None) (by string, err error) {
	if err := callAPI(flow, "ask"); err != nil {
		return "", err
	}
	for _, pause := range []time.Duration{time.Millisecond, time.Millisecond, 24 * time.Hour} {
		approved := flow.StartEvent("approve")
		if flow.Next(approved, flow.StartSleep(pause)) == 0 {
			event, err := approved.Get()
			err = errors.Join(err, event.Decode(&by))
			return by, err
		}
		if err := callAPI(flow, "remind"); err != nil {
			return "", err
		}
	}
	return "expired", nil
}

func invoice(flow *stepd.Flow) (err error) {
	var quoted bill
	if os.Getenv("VERSION") == "2" {
		var renamed renamedBill
		renamed, err = stepd.NewStep[stepd.None, renamedBill]("plain.quote").Run(flow, stepd.None{})
		quoted.Cents = renamed.Total
	} else {
		quoted, err = quoteStep.Run(flow, stepd.None{})
	}
	if err != nil {
		return err
	}
	if _, err := flow.Event("go"); err != nil {
		return err
	}
	return callAPI(flow, fmt.Sprint("charge", quoted.Cents))
}

func selector(flow *stepd.Flow) error {
	names := []string{"a", "b", "c"}
	var pending []*stepd.Future[stepd.None]
	for _, name := range names {
		pending = append(pending, apiCall.Start(flow, named{name}))
	}
	for len(pending) > 0 {
		index := stepd.NextOf(flow, pending)
		if _, err := pending[index].Get(); err != nil {
			return err
		}
		if err := callAPI(flow, "got-"+names[index]); err != nil {
			return err
		}
		pending, names = slices.Delete(pending, index, index+1), slices.Delete(names, index, index+1)
	}
	return nil
}

func window(flow *stepd.Flow, l numberList) ([]int, error) {
	var started, running []*stepd.Future[int]
	for _, item := range l.items() {
		if len(running) == 2 {
			index := stepd.NextOf(flow, running)
			running = slices.Delete(running, index, index+1)
		}
		future := itemFlow.Start(flow, item)
		started, running = append(started, future), append(running, future)
	}
	return stepd.AllOf(flow, started)
}

func batch(flow *stepd.Flow, l numberList) (none stepd.None, err error) {
	var names []named
	for _, number := range l.Numbers {
		names = append(names, named{fmt.Sprint("item", number)})
	}
	_, err = apiCall.Map(flow, names, stepd.Parallel(2))
	if _, failed := errors.AsType[*stepd.StepFailedError](err); failed {
		err = callAPI(flow, "caught")
	}
	return none, err
}
