package stepd

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

var flowTestStep = NewStep[map[string]any, int]("test.step")

func flowFor(key string, function func(*Flow) error) *Flow {
	return newFlow(flowIdentity{idempotencyKey: key}, func(f *Flow) (any, error) { return nil, function(f) })
}

// takeTurn runs a turn whose history has these operations, and no results.
func takeTurn(t *testing.T, flow *Flow, next turn, recorded ...*operationRequest) turnEnd {
	t.Helper()
	var past history
	text, _ := json.Marshal(map[string]any{"operations": recorded})
	if err := json.Unmarshal(text, &past); err != nil {
		t.Fatal(err)
	}
	return flow.run.take(next, turnSource{logger: slog.New(slog.DiscardHandler),
		history: func([]int) *history { return &past }})
}

// synctest.Test fails if a goroutine is left over.
func TestNoGoroutineOutlivesItsPlaceInTheCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cache, ended := &flowCache{countMax: 2}, make(chan string, 10)
		put := func(key string) string {
			flow := flowFor(key, func(flow *Flow) error {
				defer func() { ended <- key }()
				for {
					func() {
						defer func() { recover() }()
						flow.Sleep(time.Hour)
					}()
				}
			})
			takeTurn(t, flow, turn{})
			return cache.put(flow)
		}
		requireEnded := func(want string) {
			t.Helper()
			synctest.Wait()
			if len(ended) != 1 || <-ended != want {
				t.Fatalf("%s is not the one function that has ended", want)
			}
		}

		put("oldest")
		put("forgotten")
		put("unrecorded")
		requireEnded("oldest")
		cache.forget("forgotten")
		requireEnded("forgotten")
		if cache.take("unrecorded", turn{Cache: "another answer", Operations: 1}) != nil {
			t.Fatal("a function goes on although its answer was lost")
		}
		requireEnded("unrecorded")
		name := put("last")
		cache.put(cache.take("last", turn{Cache: name, Operations: 1}))
		cache.close()
		requireEnded("last")
		put("late")
		requireEnded("late")
	})
}

func TestDeferredCallsChangeNothingWhenAFunctionLeavesTheCache(t *testing.T) {
	var ran []string
	flow := flowFor("key", func(flow *Flow) error {
		defer func() { ran = append(ran, "outer") }()
		defer panic("a deferred call panics")
		defer func() {
			flow.Set("state", "left")
			flow.Defer(flowTestStep.With(nil))
			flowTestStep.Run(flow, nil)
			ran = append(ran, "after the wait")
		}()
		return flow.Sleep(time.Hour)
	})
	takeTurn(t, flow, turn{})

	flow.run.coroutine.unwind()

	notes := flow.run.notes
	if !slices.Equal(ran, []string{"outer"}) || len(flow.run.queue)+len(notes.answer.Values)+len(notes.deferred) > 0 {
		t.Fatalf("ran %v, with the notes %+v", ran, notes)
	}
}

func TestAFunctionCannotRecoverFromAMisuse(t *testing.T) {
	end := takeTurn(t, flowFor("key", func(flow *Flow) (err error) {
		defer func() { _, err = recover(), Refuse("rolls_back", "the bug is hidden") }()
		flow.StartSleep(0, OperationID("twice"))
		return flow.Sleep(0, OperationID("twice"))
	}), turn{})

	if end.answer != nil || !strings.Contains(fmt.Sprint(end.err), `two operations have the id "twice"`) {
		t.Fatalf("the turn has ended with %+v", end)
	}
}

func TestAReplayBetweenPortionsSendsTheNextOne(t *testing.T) {
	function := func(flow *Flow) error {
		args := map[string]any{"text": strings.Repeat("x", portionBytesMax/2)}
		return flow.All(flowTestStep.Start(flow, args), flowTestStep.Start(flow, args))
	}
	cached, replayed := flowFor("key", function), flowFor("key", function)
	defer cached.run.coroutine.unwind()
	defer replayed.run.coroutine.unwind()

	first := takeTurn(t, cached, turn{}).answer
	if len(first.Start) != 1 || !first.More {
		t.Fatalf("the first portion has %d operations", len(first.Start))
	}
	first.Start[0].Args = nil
	next := takeTurn(t, replayed, turn{Operations: 1, More: true}, first.Start...).answer
	if len(next.Start) != 1 || next.Start[0].Name != "test.step#2" || next.More {
		t.Fatalf("the next portion has %d operations", len(next.Start))
	}
}

func TestASubmitKeepsTheDigestThatRelease140Recorded(t *testing.T) {
	flow := flowFor("key", func(flow *Flow) error {
		_, err := flow.Submit(flowTestStep.Job(map[string]any{"order": 7}))
		return err
	})
	defer flow.run.coroutine.unwind()

	if digest := takeTurn(t, flow, turn{}).answer.Start[0].Digest; digest != "579de24831154832" {
		t.Fatalf("running functions would park, because the digest is %s", digest)
	}
}

func TestTheOutermostErrorDecidesHowAFunctionEnds(t *testing.T) {
	failed := &StepFailedError{Code: "declined"}
	for want, err := range map[string]error{
		"declined": fmt.Errorf("charging: %w", failed),
		"unpaid":   Refuse("unpaid", "charging: %w", failed),
		"":         errors.Join(errors.New("a bug"), RetryAfter(time.Second, "busy", "try again")),
	} {
		if answer, _ := permanentEnding(err); (answer == nil) != (want == "") || (answer != nil && answer.Code != want) {
			t.Errorf("%v ends the function with %+v", err, answer)
		}
	}
}

// Running jobs have recorded these values, so a change would park them.
func TestDigestsAndDrawsNeverChange(t *testing.T) {
	var drawn string
	flow := flowFor("key", func(flow *Flow) error {
		drawn = fmt.Sprint(flow.UUID(), " ", flow.Rand().IntN(1000), " ", flow.Rand().Float64())
		_, err := flowTestStep.Run(flow, map[string]any{"text": "<Zoë>\b", "list": []any{1.5, true, nil},
			"token": flow.Secret("bank"), "absent": nil})
		return err
	})
	defer flow.run.coroutine.unwind()

	digest := takeTurn(t, flow, turn{}).answer.Start[0].Digest

	if got := digest + " " + drawn; got != "008043fd203ac231 9ce0d05c-c319-4370-bf38-e69376712e9e 267 0.002244440217340826" {
		t.Fatal(got)
	}
}

func TestErrNoEventFailsAFunctionAlsoIfItIsReturnedItself(t *testing.T) {
	answer, _ := permanentEnding(fmt.Errorf("order 7: %w", ErrNoEvent))
	if answer == nil || answer.Code != "timed_out" || answer.Message != "order 7: no event has arrived in time" {
		t.Fatalf("%+v", answer)
	}
}
