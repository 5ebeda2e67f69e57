package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"sync"
	"time"

	"stepd.invalid/stepd"
)

// This file has the functions of tests/clients/go_functions_test.py. Each of them is a `do` of
// shop.run. The variable SHOP_CHANGE names the change that a deploy has made.

type note struct {
	Text string `json:"text"`
}

type task struct {
	Do string `json:"do"`
}

var (
	change = os.Getenv("SHOP_CHANGE")
	write  = stepd.NewStep[note, note]("shop.write")
	length = stepd.NewStep[note, int]("shop.length")
	echo   = stepd.NewStep[map[string]any, map[string]any]("shop.echo")
	stall  = stepd.NewStep[stepd.None, stepd.None]("shop.stall")
	shop   = stepd.NewWorkflow[task, any]("shop.run")
)

func handleShop(w *stepd.Worker) {
	write.Handle(w, func(_ context.Context, n note) (note, error) {
		appendLine("ledger", n.Text)
		return n, nil
	}).Undo(func(_ context.Context, n note, _ *note) error {
		appendLine("ledger", "undo "+n.Text)
		return nil
	})
	length.Handle(w, func(_ context.Context, n note) (int, error) { return len(n.Text), nil })
	echo.Handle(w, func(_ context.Context, args map[string]any) (map[string]any, error) { return args, nil })
	stall.Handle(w, func(ctx context.Context, _ stepd.None) (stepd.None, error) {
		<-ctx.Done()
		return stepd.None{}, ctx.Err()
	}, stepd.ReadOnly())
	if change == "field" {
		handleReminder[struct{ Locale string }](w)
	} else if change != "removed" {
		handleReminder[stepd.None](w)
	}
	stepd.NewWorkflow[task, any]("shop.outer").Handle(w, func(flow *stepd.Flow, t task) (any, error) {
		return shop.Run(flow, t)
	})
	shop.Handle(w, func(flow *stepd.Flow, t task) (any, error) { return tasks[t.Do](flow) })
}

func handleReminder[A any](w *stepd.Worker) {
	stepd.NewStep[A, stepd.None]("shop.remind").Handle(w, stepd.NoOutput(func(context.Context, A) error { return nil }))
}

// replay checks the history on the standard input, or else all running jobs.
func replay(w *stepd.Worker) error {
	if history, err := io.ReadAll(os.Stdin); len(history) > 0 {
		return errors.Join(err, w.Replay(history))
	}
	client, err := stepd.NewClient(stepd.ClientConfig{})
	if err != nil {
		return err
	}
	replayed, err := w.ReplayRunning(context.Background(), client)
	fmt.Println(replayed, errors.Is(err, stepd.ErrWorkflowChanged))
	return err
}

var tasks = map[string]func(*stepd.Flow) (any, error){
	"order": order, "deployed": deployed, "fan_out": fanOut,
	"nothing": func(*stepd.Flow) (any, error) { return "done", nil },
	"unapproved": func(flow *stepd.Flow) (any, error) {
		flow.Defer(write.With(note{"unlock"}))
		write.Run(flow, note{"reserve"})
		_, err := flow.Event("approve", stepd.Timeout(time.Millisecond))
		return nil, fmt.Errorf("approval: %w", err)
	},
	"forgetful": func(flow *stepd.Flow) (any, error) {
		stall.Start(flow, stepd.None{}, stepd.Within(0))
		_, err := flow.Event("go")
		return nil, err
	},

	"panic":       func(flow *stepd.Flow) (any, error) { return []int{}[len(flow.Tenant())], nil },
	"plain_error": func(*stepd.Flow) (any, error) { return nil, errors.New("no such customer") },
	"bad_output":  func(*stepd.Flow) (any, error) { return math.NaN(), nil },
	"bad_argument": func(flow *stepd.Flow) (any, error) {
		return echo.Run(flow, map[string]any{"to": make(chan int)})
	},
	"wrong_type": func(flow *stepd.Flow) (any, error) {
		return stepd.NewStep[note, string]("shop.length").Run(flow, note{"a"})
	},
	"missing_field": func(flow *stepd.Flow) (any, error) {
		return stepd.NewStep[stepd.None, note]("shop.echo").Run(flow, stepd.None{})
	},
	"wrong_option": func(flow *stepd.Flow) (any, error) { return nil, flow.Sleep(0, stepd.ReadOnly()) },
	"large_value": func(flow *stepd.Flow) (any, error) {
		flow.Set("page", strings.Repeat("x", 70_000))
		return nil, nil
	},
	"partial_secret": func(flow *stepd.Flow) (any, error) {
		return length.Run(flow, note{"Bearer " + flow.Secret("bank")})
	},
	"wrong_successor": func(flow *stepd.Flow) (any, error) { return nil, flow.ContinueAsNew(note{}) },
	"goroutines": func(flow *stepd.Flow) (any, error) {
		var group sync.WaitGroup
		for range 8 {
			group.Go(func() { length.Run(flow, note{flow.UUID()}) })
		}
		group.Wait()
		return nil, nil
	},
}

func order(flow *stepd.Flow) (any, error) {
	flow.Log().With("order", 7).Info("the order begins")
	flow.Set("draft", true)
	flow.Defer(write.With(note{"last"}))
	flow.Defer(write.With(note{"first"}))
	secret, secretErr := length.Run(flow, note{flow.Secret("bank")}, stepd.Timeout(0), stepd.Heartbeat(0))
	literal, literalErr := echo.Run(flow, map[string]any{"$ref": "/args", "big": int64(math.MaxInt64)})
	stored, storedErr := stepd.RunStored[note](flow, "stored-note", note{"stored"})
	job, jobErr := flow.Submit(stepd.NewWorkflow[task, any]("shop.run").Job(task{"nothing"}))
	message, messageErr := flow.Publish(stepd.Message{Type: "shop.ordered", ID: "ordered-7"})

	stalled := stall.Start(flow, stepd.None{})
	wakeAt := flow.Now().Add(10 * time.Millisecond)
	sleepErr := flow.SleepUntil(wakeAt)
	_, lateErr := stall.Run(flow, stepd.None{}, stepd.Within(time.Millisecond))
	late := &stepd.StepFailedError{}
	errors.As(lateErr, &late)

	flow.Unset("draft")
	flow.Set("dice", flow.Rand().IntN(1<<30))
	output := map[string]any{"secret": secret, "literal": literal, "stored": stored, "job": job,
		"message": message, "late": late.Operation + " " + late.Code, "cancelled": stalled.Cancel(),
		"slept": !flow.Now().Before(wakeAt), "self": []string{flow.Job(), flow.FirstJob(), flow.Tenant()}}
	return output, errors.Join(secretErr, literalErr, storedErr, jobErr, messageErr, sleepErr)
}

func deployed(flow *stepd.Flow) (any, error) {
	args, timeout := map[string]any{"cents": 5, "mail": map[string]any{"to": "ann"}}, time.Hour
	switch change {
	case "harmless":
		args["rush"], args["mail"], timeout = false, map[string]any{"to": "ann", "cc": ""}, 2*time.Hour
	case "arguments":
		args["cents"] = 7
	case "step":
		length.Run(flow, note{})
	case "draw":
		flow.UUID()
	}
	flow.UUID()
	output, err := echo.Run(flow, args)
	if err != nil {
		return nil, err
	}
	_, err = flow.Event("go", stepd.Timeout(timeout))
	return output["cents"], err
}

// fanOut needs two portions for its first operations, and queues its last ones.
func fanOut(flow *stepd.Flow) (any, error) {
	var futures []*stepd.Future[int]
	for index := range 1010 {
		text := "x"
		if index < 10 {
			text = strings.Repeat("x", 900_000)
		}
		futures = append(futures, length.Start(flow, note{text}))
	}
	return stepd.AllOf(flow, futures)
}
