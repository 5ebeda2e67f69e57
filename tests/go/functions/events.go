package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"os"

	"stepd.invalid/stepd"
)

// This file has `play` of tests/end_to_end/multi_waits_app.py, and the functions of
// tests/clients/function_races_test.py.

type wait struct {
	Do, To, Instance, Linger, Timeout, Sleep, Within string
	Keys                                             []string
	Limit                                            int
	Data                                             any
}

type play struct {
	Body []json.RawMessage `json:"body"`
}

var (
	hold    = stepd.NewStep[map[string]int, stepd.None]("shop.hold")
	decline = stepd.NewWorkflow[stepd.None, stepd.None]("go.decline")
)

func handleEvents(w *stepd.Worker) {
	stepd.NewWorkflow[play, []any]("go.play").Handle(w, func(flow *stepd.Flow, p play) (results []any, _ error) {
		for _, text := range p.Body {
			var n wait
			if err := json.Unmarshal(text, &n); err != nil {
				return nil, err
			}
			result, err := perform(flow, n)
			if err != nil {
				return nil, err
			}
			results = append(results, result)
		}
		return results, nil
	})
	handle := func(name string, function func(*stepd.Flow) (any, error)) {
		stepd.NewWorkflow[stepd.None, any](name).Handle(w, func(flow *stepd.Flow, _ stepd.None) (any, error) {
			return function(flow)
		})
	}
	handle("go.race", func(flow *stepd.Flow) (any, error) {
		return flow.First(hold.Start(flow, map[string]int{"n": 0}), hold.Start(flow, map[string]int{"n": 1}))
	})
	handle("go.cart", cart)
	handle("go.approve", approve)
	handle("go.appeal", func(flow *stepd.Flow) (any, error) {
		decline.Run(flow, stepd.None{})
		event, err := flow.Event("remark")
		return event.Data, err
	})
	decline.Handle(w, func(flow *stepd.Flow, _ stepd.None) (stepd.None, error) {
		verdict := flow.StartEvent("verdict")
		flow.StartEvent("remark")
		_, err := verdict.Get()
		return stepd.None{}, cmp.Or[error](err, stepd.Refuse("declined", "the verdict is no"))
	})
}

func perform(flow *stepd.Flow, n wait) (any, error) {
	var options []stepd.OperationOption
	if n.Timeout != "" {
		options = append(options, stepd.Timeout(duration(n.Timeout)))
	}
	if n.Linger != "" {
		options = append(options, stepd.Linger(duration(n.Linger)))
	}
	if n.Within != "" {
		options = append(options, stepd.Within(duration(n.Within)))
	}
	switch n.Do {
	case "send":
		id, err := flow.Send(n.To, n.Instance, stepd.OutgoingEvent{Key: n.Keys[0], Data: n.Data})
		return id != "", err
	case "any":
		event, err := flow.AnyEvent(n.Keys, options...)
		if errors.Is(err, stepd.ErrNoEvent) {
			return nil, nil
		}
		return []any{event.Key, event.Data}, err
	}
	batch := flow.StartEvents(n.Keys, n.Limit, options...)
	switch n.Do {
	case "ignore":
		return nil, flow.Sleep(duration(n.Sleep))
	case "race":
		if winner, err := flow.First(batch, flow.StartSleep(duration(n.Sleep))); winner != 0 {
			return "timer", err
		}
	}
	events, err := batch.Get()
	data := []any{}
	for _, event := range events {
		data = append(data, event.Data)
	}
	return data, err
}

func cart(flow *stepd.Flow) (any, error) {
	var seen []any
	for {
		waits := []*stepd.Future[stepd.Event]{flow.StartEvent("pay"), flow.StartEvent("add"), flow.StartEvent("remove")}
		winner, err := flow.First(waits[0], waits[1], waits[2])
		if winner <= 0 {
			return seen, err
		}
		event, _ := waits[winner].Get()
		seen = append(seen, event.Data)
	}
}

// With a third argument, the worker is a bad deploy.
func approve(flow *stepd.Flow) (any, error) {
	if len(os.Args) > 3 {
		panic("a bad deploy")
	}
	verdict := flow.StartEvent("verdict")
	if _, err := hold.Run(flow, nil); err != nil {
		return nil, err
	}
	return verdict.Get()
}
