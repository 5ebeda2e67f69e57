// This file gives the Go worker of the order-fulfilment recipe the steps too, so that the routine
// meets calls in Go. Each call is one request to the partner, in the form of a remote step's.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"

	"stepd.invalid/stepd"
)

func askPartner(ctx context.Context, output any) error {
	call := stepd.CallOf(ctx)
	body, _ := json.Marshal(map[string]any{"step_type": call.StepType, "phase": call.Phase,
		"args": call.Args, "execute_key": call.ExecuteKey})
	request, _ := http.NewRequestWithContext(ctx, "POST", "PARTNER", bytes.NewReader(body))
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return errors.New(response.Status)
	}
	var answer json.RawMessage
	if err := json.NewDecoder(response.Body).Decode(&answer); err != nil {
		return err
	}
	var refusal struct{ Code string }
	if json.Unmarshal(answer, &refusal); refusal.Code != "" {
		return stepd.Refuse(refusal.Code, "the partner refuses")
	}
	return json.Unmarshal(answer, output)
}

func execute[A, R any](ctx context.Context, _ A) (output R, err error) {
	err = askPartner(ctx, &output)
	return output, err
}

func undo[A, R any](ctx context.Context, _ A, _ *R) error { return askPartner(ctx, new(any)) }

func withSteps(w *stepd.Worker) *stepd.Worker {
	reserve.Handle(w, execute).Undo(undo)
	charge.Handle(w, execute).Undo(undo)
	invoice.Handle(w, execute).Undo(undo)
	track.Handle(w, execute)
	return w
}
