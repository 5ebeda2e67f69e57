package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"stepd.invalid/stepd"
)

// This file has the interpreter of tests/functions/README.md.

type action struct {
	Ledger  string `json:"ledger"`
	Name    string `json:"name"`
	Outcome string `json:"outcome"`
	Seen    string `json:"seen"`
	Nonce   string `json:"nonce"`
}

type program struct {
	Ledger string            `json:"ledger"`
	Body   []json.RawMessage `json:"body"`
	Seen   string            `json:"seen"`
}

type node struct {
	Do, Name, Outcome, Undo, Time, Catch, ID, Nonce string
	Body, Of, Old, New                              []json.RawMessage
	Drain                                           bool
	InTurn                                          bool `json:"in_turn"`
}

var (
	act, saga stepd.Step[action, string]
	revert    stepd.Step[action, stepd.None]
	interpret stepd.Workflow[program, string]
)

func handleInterpreter(w *stepd.Worker, prefix string) {
	act, saga = stepd.NewStep[action, string](prefix+".act"), stepd.NewStep[action, string](prefix+".saga")
	revert = stepd.NewStep[action, stepd.None](prefix + ".revert")
	interpret = stepd.NewWorkflow[program, string](prefix + ".interpret")
	act.Handle(w, execute)
	saga.Handle(w, execute).Undo(func(ctx context.Context, a action, _ *string) error {
		record(ctx, a, "compensate")
		return nil
	})
	revert.Handle(w, func(ctx context.Context, a action) (stepd.None, error) {
		record(ctx, a, "revert")
		return stepd.None{}, nil
	})
	interpret.Handle(w, func(flow *stepd.Flow, p program) (string, error) {
		appendLine(p.Ledger, `{"phase": "begin"}`)
		return interpreter{flow, p.Ledger, isDeployed(p.Ledger)}.block(p.Body, p.Seen)
	})
}

func record(ctx context.Context, a action, phase string) {
	line, _ := json.Marshal(map[string]string{"phase": phase, "name": a.Name, "seen": a.Seen,
		"key": stepd.CallOf(ctx).ExecuteKey})
	appendLine(a.Ledger, string(line))
}

func isDeployed(ledger string) bool {
	return os.Getenv("STEPD_BUILD") == "new" || exists(ledger+".deployed")
}

func execute(ctx context.Context, a action) (string, error) {
	record(ctx, a, "execute")
	if exists(a.Ledger + "." + a.Name + ".slow") {
		time.Sleep(100 * time.Millisecond)
	}
	switch a.Outcome {
	case "deploy":
		appendLine(a.Ledger+".deployed", "{}")
	case "refused":
		return "", stepd.Refuse("refused", "%s", a.Name)
	case "failed":
		return "", stepd.Fail("failed", "%s", a.Name)
	case "unknown":
		return "", stepd.EffectUnknown("unknown", "%s", a.Name)
	}
	return a.Name + ".", nil
}

type interpreter struct {
	flow       *stepd.Flow
	ledger     string
	isDeployed bool
}

func nodeOf(text json.RawMessage) (n node) {
	if err := json.Unmarshal(text, &n); err != nil {
		panic(err)
	}
	return n
}

func (in interpreter) block(body []json.RawMessage, seen string) (result string, _ error) {
	for _, text := range body {
		suffix, err := in.statement(nodeOf(text), seen+result)
		if err != nil {
			return "", err
		}
		result += suffix
	}
	return result, nil
}

func (in interpreter) statement(n node, seen string) (string, error) {
	switch n.Do {
	case "all":
		return in.all(n, seen)
	case "first":
		return in.first(n, seen)
	case "try":
		return in.attempt(n, seen)
	case "fail":
		return "", stepd.Refuse("gave_up", "the program gives up")
	case "hold":
		_, err := in.flow.Event("hold")
		return "", err
	case "patch":
		if in.isDeployed != isDeployed(in.ledger) {
			return "", errors.New("the deploy ends this cached function")
		}
		if in.isDeployed && in.flow.Patched(n.Name) {
			return in.block(n.New, seen)
		}
		return in.block(n.Old, seen)
	}
	return outputOf(in.start(n, seen))
}

func (in interpreter) start(n node, seen string) stepd.Operation {
	switch n.Do {
	case "sleep":
		return in.flow.StartSleep(duration(n.Time))
	case "workflow":
		return interpret.Start(in.flow, program{in.ledger, n.Body, seen})
	}
	a := action{in.ledger, n.Name, n.Outcome, seen, cmp.Or(n.Nonce, fmt.Sprint(in.flow.UUID(), in.flow.Now()))}
	options := []stepd.OperationOption{stepd.OperationID(n.ID), stepd.Retries(stepd.RetryPolicy{MaxAttempts: 1})}
	switch n.Undo {
	case "compensate":
		return saga.Start(in.flow, a, options...)
	case "revert":
		options = append(options, stepd.CompensateWith(revert.With(a)))
	}
	return act.Start(in.flow, a, options...)
}

func outputOf(operation stepd.Operation) (string, error) {
	if sleep, isSleep := operation.(*stepd.Future[stepd.None]); isSleep {
		_, err := sleep.Get()
		return "", err
	}
	return operation.(*stepd.Future[string]).Get()
}

func (in interpreter) all(n node, seen string) (string, error) {
	var operations []stepd.Operation
	for _, text := range n.Of {
		operations = append(operations, in.start(nodeOf(text), seen))
	}
	err := in.flow.All(operations...)
	if err != nil && !n.Drain {
		return "", err
	}
	var outputs []string
	for _, operation := range operations {
		output, _ := outputOf(operation)
		outputs = append(outputs, output)
	}
	return "[" + strings.Join(outputs, "") + "]", err
}

func (in interpreter) first(n node, seen string) (string, error) {
	var operations []stepd.Operation
	for _, text := range n.Of {
		operations = slices.Insert(operations, 0, in.start(nodeOf(text), seen))
		if n.InTurn {
			outputOf(operations[0])
		}
	}
	winner, err := in.flow.First(operations...)
	if err != nil {
		return "", err
	}
	output, err := outputOf(operations[winner])
	return fmt.Sprintf("<%s=%d:%s>", n.Name, len(operations)-1-winner, output), err
}

func (in interpreter) attempt(n node, seen string) (string, error) {
	result, err := in.block(n.Body, seen)
	var failed *stepd.StepFailedError
	var doubt *stepd.StepInDoubtError
	switch {
	case n.Catch == "failed" && errors.As(err, &failed):
		return "!" + failed.Code + ".", nil
	case n.Catch == "in_doubt" && errors.As(err, &doubt):
		return "?" + doubt.Code + ".", nil
	}
	return result, err
}
