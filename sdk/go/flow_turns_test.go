package stepd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"stepd.invalid/stepd/internal/link"
)

// A script takes the place of stepd for one function, and records its answers.
type script struct {
	*testing.T
	function func(*Flow) error
	isCached bool
	flow     *Flow
	next     turn
	started  []*operationRequest
	past     history
	end      turnEnd
}

// play runs the story with a cached function, and again with a replay in each turn.
func play(t *testing.T, function func(*Flow) error, story func(*script)) {
	for _, isCached := range []bool{true, false} {
		t.Run(fmt.Sprint("cached=", isCached), func(t *testing.T) {
			s := &script{T: t, function: function, isCached: isCached}
			defer s.evict()
			story(s)
		})
	}
}

func (s *script) evict() {
	if s.flow != nil {
		s.flow.run.coroutine.unwind()
		s.flow = nil
	}
}

func (s *script) deploy(function func(*Flow) error) {
	s.evict()
	s.function = function
}

// turn requires an answer such as "+a +b -0", which starts a and b, and discards operation 0.
func (s *script) turn(want string, results ...turnResult) {
	s.Helper()
	if s.flow == nil {
		s.flow = flowFor("key", s.function)
	}
	s.next.Results = results
	s.end = s.flow.run.take(s.next, turnSource{slog.New(slog.DiscardHandler), func([]int) *history { return &s.past }})
	var words []string
	if !s.end.isSuspended {
		s.flow, words = nil, []string{"returns"}
		if answer, _ := permanentEnding(s.end.err); answer != nil {
			words[0] = "fails " + answer.Code
		} else if fault, isFault := errors.AsType[*turnFault](s.end.err); isFault {
			words[0] = fault.code
		}
	} else {
		words = s.record(s.end.answer, results)
	}
	if got := strings.Join(words, " "); got != want {
		s.Fatalf("the answer is %q, not %q (%v)", got, want, s.end.err)
	}
	if !s.isCached {
		s.evict()
	}
}

func (s *script) record(answer *turnAnswer, results []turnResult) (words []string) {
	for _, request := range answer.Start {
		words = append(words, "+"+request.Name)
		s.past.Arguments = append(s.past.Arguments, recordedArguments{len(s.started), request.Args})
		s.started = append(s.started, request)
		s.past.Operations = append(s.past.Operations, recordedOperation{Name: request.Name, Digest: request.Digest})
	}
	for _, number := range answer.Discard {
		words = append(words, fmt.Sprint("-", number))
		s.past.Operations[number].Discarded = true
	}
	s.past.Results = append(s.past.Results, results...)
	s.next.Operations, s.next.More = len(s.started), answer.More
	memo, _ := json.Marshal(answer.Memo)
	if err := json.Unmarshal(memo, &s.next.Memo); err != nil || !answer.CleansUp {
		s.Fatal(err, answer)
	}
	return words
}

func (s *script) cancel(want string) {
	s.Helper()
	s.next.Cancel = &turnCancel{After: len(s.past.Results), Operations: len(s.started), More: s.next.More, AtMs: 7}
	s.next.More = false
	s.turn(want)
}

func succeeded(number int, output string) turnResult {
	return turnResult{Operation: number, State: "succeeded", Output: json.RawMessage(output)}
}

func ended(number int, state string) turnResult {
	result := turnResult{Operation: number, State: state}
	result.Error.Code = "broken"
	return result
}

func begin(flow *Flow, id string) *Future[int] { return flowTestStep.Start(flow, nil, OperationID(id)) }

func TestACancelRunsOnlyTheDeferredCalls(t *testing.T) {
	play(t, func(flow *Flow) error {
		flow.UUID()
		defer func() {
			flow.UUID()
			if flow.Cancelled() && flow.Now().UnixMilli() == 7 && flow.Patched("new") {
				begin(flow, "unlock").Get()
				begin(flow, "report")
			}
		}()
		defer func() { recover() }()
		for _, id := range []string{"first mail", "second mail"} {
			begin(flow, id).Get()
		}
		return nil
	}, func(s *script) {
		s.turn("+first mail")
		s.cancel("+unlock")
		s.next.Patches = s.end.answer.Patches
		s.turn("+report", succeeded(1, "1"))
		s.turn("fails cancelled", succeeded(2, "1"))
	})
}

func TestACleanUpKeepsEarlierResultsAndWaitsOnlyForItsSteps(t *testing.T) {
	play(t, func(flow *Flow) error {
		done, failed, open := begin(flow, "done"), begin(flow, "failed"), begin(flow, "open")
		defer func() {
			output, _ := done.Get()
			if _, err := failed.Get(); err != nil && !open.Cancel() {
				again := begin(flow, fmt.Sprint("got ", output))
				again.Get()
				flow.First(done, again, open)
			}
		}()
		for _, wait := range []Operation{open, flow.StartSleep(time.Hour)} {
			defer func() { flow.All(wait); begin(flow, "after a stopped operation") }()
		}
		defer func() { flow.Event("go"); begin(flow, "after an event") }()
		return flow.All(open)
	}, func(s *script) {
		s.turn("+done +failed +open +wait.sleep#1")
		s.turn("", succeeded(0, "5"), ended(1, "failed"))
		s.cancel("+got 5")
		s.turn("-4", succeeded(4, "1"))
		s.turn("fails cancelled", ended(4, "undone"))
		if skipped := s.end.answer.Skipped; !slices.Equal(skipped, []string{"wait.event#1"}) {
			s.Fatal(skipped)
		}
	})
}

func TestAFailedCleanUpGoesOnAndIsReported(t *testing.T) {
	play(t, func(flow *Flow) error {
		defer flowTestStep.Run(flow, nil)
		defer flowTestStep.Run(flow, nil)
		return flow.Sleep(time.Hour)
	}, func(s *script) {
		s.turn("+wait.sleep#1")
		s.cancel("+test.step#1")
		s.turn("+test.step#2", ended(1, "failed"))
		s.turn("fails broken", succeeded(2, "1"))
	})
}

func TestACancelBetweenPortionsDropsTheRest(t *testing.T) {
	args := map[string]any{"text": strings.Repeat("x", portionBytesMax/2)}
	play(t, func(flow *Flow) error {
		defer flowTestStep.Run(flow, nil)
		return flow.All(flowTestStep.Start(flow, args), flowTestStep.Start(flow, args))
	}, func(s *script) {
		s.turn("+test.step#1")
		s.cancel("+test.step#3")
		s.turn("fails cancelled", succeeded(1, "1"))
	})
}

func TestAReplayChecksBothSidesOfACancel(t *testing.T) {
	function := func(work, cleanUp string) func(*Flow) error {
		return func(flow *Flow) error {
			defer func() { begin(flow, cleanUp).Get() }()
			return flow.All(begin(flow, work))
		}
	}
	play(t, function("work", "unlock"), func(s *script) {
		s.turn("+work")
		s.cancel("+unlock")
		for _, changed := range [][2]string{{"unlock", "work"}, {"work", "other"}} {
			s.deploy(function(changed[0], changed[1]))
			s.turn("workflow_changed")
		}
		s.deploy(func(flow *Flow) error { defer panic("a bug"); return flow.All(begin(flow, "work")) })
		s.turn("workflow_bug")
	})
}

func TestAReturnAwaitsTheForgottenSteps(t *testing.T) {
	function := func(flow *Flow) error {
		flow.StartSleep(time.Hour)
		begin(flow, "forgotten")
		unwanted := begin(flow, "unwanted")
		flow.Next(unwanted)
		unwanted.Cancel()
		return flow.ContinueAsNew(nil)
	}
	for want, result := range map[string]turnResult{"returns": succeeded(1, "1"), "fails broken": ended(1, "failed")} {
		play(t, function, func(s *script) {
			s.turn("+wait.sleep#1 +forgotten +unwanted")
			s.turn("", ended(2, "failed"))
			s.turn(want, result)
			if answer := s.end.answer; answer.Continue != (want == "returns") || answer.Continue != (answer.Commit != nil) {
				s.Fatalf("%+v", answer)
			}
			if err := s.end.err; err != nil && !strings.Contains(err.Error(), "never awaited forgotten") {
				s.Fatal(err)
			}
		})
	}
}

func TestNextTakesTheEarliestResultAndCancelsNothing(t *testing.T) {
	play(t, func(flow *Flow) error {
		futures := []*Future[int]{begin(flow, "a"), begin(flow, "b"), begin(flow, "c")}
		flow.Sleep(time.Hour)
		for len(futures) > 0 {
			index := NextOf(flow, futures)
			futures[index].Get()
			begin(flow, "after "+futures[index].Name())
			futures = slices.Delete(futures, index, index+1)
		}
		return nil
	}, func(s *script) {
		s.turn("+a +b +c +wait.sleep#1")
		s.turn("+after c +after b", ended(2, "failed"), succeeded(1, "1"), succeeded(3, "{}"))
		s.turn("+after a", succeeded(0, "1"))
	})
}

func TestALostWaitGivesWayAndCanBeAwaitedAgain(t *testing.T) {
	play(t, func(flow *Flow) error {
		lost := flow.StartEvent("go", OperationID("lost"))
		flow.Next(lost, begin(flow, "a"))
		flow.Next(lost, begin(flow, "b"))
		flow.Event("other")
		flow.AnyEvent([]string{"stop", "go"})
		_, err := lost.Get()
		return err
	}, func(s *script) {
		s.turn("+lost +a")
		s.turn("+b", succeeded(1, "1"))
		s.turn("+wait.event#1", succeeded(2, "1"))
		s.turn("+stepd.events#1 -0", succeeded(0, `{"id": "1"}`), succeeded(3, `{"id": "2"}`))
		s.turn("+wait.event#2", ended(0, "undone"), succeeded(4, `{"events": [{"id": "1"}]}`))
		s.turn("returns", succeeded(5, `{"id": "3"}`))
	})
}

func TestTheWaitThatNextHasChosenKeepsItsEvent(t *testing.T) {
	play(t, func(flow *Flow) error {
		flow.Next(flow.StartEvent("ping"))
		flow.Next(flow.StartEvent("ping"))
		return nil
	}, func(s *script) {
		s.turn("+wait.event#1")
		s.turn("+wait.event#2", succeeded(0, `{"id": "1"}`))
		s.turn("returns", succeeded(1, `{"id": "2"}`))
	})
}

func TestTwoWaitsInOneRaceKeepTheirKey(t *testing.T) {
	play(t, func(flow *Flow) error {
		waits := []*Future[Event]{flow.StartEvent("go"), flow.StartEvent("go")}
		index := NextOf(flow, waits)
		waits[index].Get()
		_, err := waits[1-index].Get()
		return err
	}, func(s *script) {
		s.turn("+wait.event#1 +wait.event#2")
		s.turn("", succeeded(0, `{"id": "1"}`))
		s.turn("returns", succeeded(1, `{"id": "2"}`))
	})
}

func reading[T any](flow *Flow) error {
	NewStep[None, T]("test.read").Run(flow, None{})
	return flow.Sleep(time.Hour)
}

func decoding[T any](flow *Flow) error {
	event, _ := flow.Event("go")
	event.Decode(new(T))
	return flow.Sleep(time.Hour)
}

func TestARenamedFieldParksAndOtherChangesDoNot(t *testing.T) {
	type (
		first   = struct{ Lines []struct{ Cents, Tip *int } }
		renamed = struct{ Lines []struct{ Amount, Tip *int } }
		added   = struct {
			Lines []struct{ Cents, Amount, Tip *int }
		}
		removed = struct{ Lines []struct{ Tip *int } }
	)
	const stored = `{"Lines": [{"Cents": 5, "Extra": 1}]}`
	for _, each := range []struct {
		name, output string
		versions     []func(*Flow) error
	}{
		{"test.read#1", stored, []func(*Flow) error{reading[first], reading[added], reading[removed], reading[renamed]}},
		{"wait.event#1", `{"data": ` + stored + `}`,
			[]func(*Flow) error{decoding[first], decoding[added], decoding[removed], decoding[renamed]}},
	} {
		play(t, each.versions[0], func(s *script) {
			s.turn("+" + each.name)
			s.turn("+wait.sleep#1", succeeded(0, each.output))
			for _, harmless := range each.versions[:3] {
				s.deploy(harmless)
				s.turn("")
			}
			s.deploy(each.versions[3])
			s.turn("workflow_changed")
			if text := s.end.err.Error(); !strings.Contains(text, "Lines[0].Cents") || !strings.Contains(text, "Lines[0].Amount") {
				s.Fatal(text)
			}

			s.next.Memo = turnMemo{} // Release 1.4.0 has recorded no fields, so Cents may be an extra one.
			s.turn("")
		})
	}
}

func TestACompensationWaitsIfAFieldWasRenamed(t *testing.T) {
	type bill struct{ Amount int }
	undo := &Handler[bill, bill]{declaration: NewStep[bill, bill]("test.charge").declaration,
		undo: func(context.Context, bill, *bill) error { panic("it would refund 0") }}
	old, renamed := json.RawMessage(`{"Cents": 5}`), json.RawMessage(`{"Amount": 5}`)

	for name, call := range map[string]*Call{
		"args":   {Phase: PhaseCompensate, Args: old, link: &link.Call{Output: renamed}},
		"output": {Phase: PhaseCompensate, Args: renamed, link: &link.Call{Output: old}},
	} {
		if answer := undo.serve(t.Context(), call); answer.Code != "step_unavailable" ||
			!strings.Contains(answer.Message, name+".Cents") || !strings.Contains(answer.Message, name+".Amount") {
			t.Errorf("%+v", answer)
		}
	}
}

func TestAMapIsOneOperationWhoseParallelismMayChange(t *testing.T) {
	items := make([]map[string]any, 2000)
	function := func(options ...OperationOption) func(*Flow) error {
		return func(flow *Flow) error {
			outputs, err := flowTestStep.Map(flow, items, options...)
			if len(outputs) != len(items) || outputs[len(items)-1] != 2 {
				return Fail("wrong_outputs", "%v", err)
			}
			return err
		}
	}
	play(t, function(), func(s *script) {
		s.turn("+map test.step#1")
		if request := s.started[0]; request.Map["parallel"] != 10 || !strings.HasPrefix(string(request.Args), `{"items":[{},`) {
			s.Fatal(request.Map, string(request.Args[:20]))
		}
		s.deploy(function(Parallel(3)))
		s.turn("returns", succeeded(0, "["+strings.Repeat("1,", len(items)-1)+"2]"))
	})
}
