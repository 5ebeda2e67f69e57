package main

import (
	"context"
	"strings"

	"stepd.invalid/stepd"
)

// handleLarge does the same as tests/clients/large_functions.py.
func handleLarge(w *stepd.Worker) {
	type order struct {
		Times int `json:"times"`
	}
	repeat := stepd.NewStep[note, note]("large.echo")
	repeat.Handle(w, func(_ context.Context, n note) (note, error) { return n, nil })
	count := stepd.NewStep[note, int]("large.count")
	count.Handle(w, func(_ context.Context, n note) (int, error) {
		return strings.Count(n.Text, "é😀x"), nil
	})
	stepd.NewWorkflow[order, note]("large.relay").Handle(w, func(flow *stepd.Flow, o order) (note, error) {
		echoed, err := repeat.Run(flow, note{strings.Repeat("é😀x", o.Times)})
		if err == nil {
			_, err = count.Run(flow, note{}) // The next turn has the large result in its history.
		}
		return echoed, err
	})
}
