package stepd

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func (s *script) expect(got, want any) {
	s.Helper()
	if text, _ := json.Marshal(got); string(text) != fmt.Sprint(want) {
		s.Fatalf("got %s, not %v", text, want)
	}
}

// batch returns the result of a wait with events such as "a=1". Each is its own id.
func batch(number int, events ...string) turnResult {
	var texts []string
	for _, event := range events {
		key, data, _ := strings.Cut(event, "=")
		texts = append(texts, fmt.Sprintf(`{"id": %q, "key": %q, "data": %s}`, event, key, data))
	}
	return succeeded(number, `{"events": [`+strings.Join(texts, ",")+`]}`)
}

// adding returns a loop that answers each event with the sum of the data so far.
func adding(fee int, wait func(*Flow) (Event, error)) func(*Flow) error {
	return func(flow *Flow) error {
		for sum := 0; !flow.ShouldContinue(); {
			var cents int
			event, err := wait(flow)
			if err := errors.Join(err, event.Decode(&cents)); err != nil {
				return err
			}
			sum += cents - fee
			flow.Reply(event, fmt.Sprint(event.Key, sum))
		}
		return nil
	}
}

func anyOf(keys string, options ...OperationOption) func(*Flow) (Event, error) {
	return func(flow *Flow) (Event, error) { return flow.AnyEvent(strings.Fields(keys), options...) }
}

func TestALoopCommitsWhenItWaitsAgainForAnAnsweredKey(t *testing.T) {
	for _, hasState := range []bool{true, false} {
		play(t, func(flow *Flow) error {
			for !hasState || !flow.ShouldContinue() {
				event, _ := flow.AnyEvent([]string{"buy"})
				flow.Reply(event, 1)
				flow.Event("other")
				step := flowTestStep.Start(flow, nil)
				flow.AnyEvent([]string{"buy"})
				step.Get()
			}
			return nil
		}, func(s *script) {
			s.next.Instance = "ada"
			s.turn("+stepd.events#1")
			s.turn("+wait.event#1", batch(0, "buy=1"))
			s.turn("+test.step#1 +stepd.events#2", succeeded(1, `{"id": "other"}`))
			s.expect(s.end.answer.Commit, "null")
			s.turn("+stepd.events#3", succeeded(2, "1"), batch(3, "buy=2"))
			s.expect(s.end.answer.Commit, map[bool]string{true: "4", false: "null"}[hasState])
		})
	}
}

func TestADeployCannotRewriteAReply(t *testing.T) {
	play(t, adding(0, anyOf("a")), func(s *script) {
		s.next.Instance = "ada"
		s.turn("+stepd.events#1")
		s.turn("+stepd.events#2", batch(0, "a=100"))
		s.next.Memo = turnMemo{} // Release 1.4.0 has recorded no digest.
		s.deploy(adding(0, anyOf("a")))
		s.turn("")

		s.deploy(adding(30, anyOf("a")))
		recorded := s.past
		s.past, s.next.Operations = history{Operations: recorded.Operations[:1]}, 1 // So a resume begins.
		s.turn("workflow_changed", recorded.Results...)
		s.past, s.next.Operations = recorded, 2
		s.turn("workflow_changed", batch(1, "a=200"))
		s.next.Accepted = []string{s.end.err.(*turnFault).details["change"].(string)}
		s.turn("+stepd.events#3", batch(1, "a=200"))
		s.expect(s.end.answer.Replies, `{"a=200":"a240"}`)
		s.next.Accepted = nil
		s.turn("+stepd.events#4", batch(2, "a=300"))
	})
}

func TestOneRetryAcceptsOtherArgumentsAndReplies(t *testing.T) {
	function := func(cents int) func(*Flow) error {
		return func(flow *Flow) error {
			flow.Reply(Event{ID: "earlier"}, cents)
			_, err := flowTestStep.Run(flow, map[string]any{"cents": cents})
			return err
		}
	}
	play(t, function(1), func(s *script) {
		s.next.Instance = "ada"
		s.turn("+test.step#1")
		s.deploy(function(2))
		s.turn("workflow_changed")
		s.next.Accepted = []string{s.end.err.(*turnFault).details["change"].(string)}
		s.turn("")
		s.turn("returns", succeeded(0, "1"))
	})
}

func TestALongerListOfKeysFitsAndReachesTheOpenWait(t *testing.T) {
	version := func(wait func(*Flow) (Event, error)) func(*Flow) error {
		return adding(0, func(flow *Flow) (Event, error) {
			defer flow.Event("pause")
			return wait(flow)
		})
	}
	play(t, version(func(flow *Flow) (Event, error) { return flow.Event("b") }), func(s *script) {
		s.next.Instance = "ada"
		s.turn("+wait.event#1")
		s.turn("+wait.event#2", succeeded(0, `{"id": "first", "data": 1}`))
		s.turn("+wait.event#3", succeeded(1, "{}"))

		s.deploy(version(anyOf("a b")))
		s.turn("+stepd.events#for-2 -2")
		s.expect(s.started[3].Replaces, 2)
		s.deploy(version(anyOf("a b c")))
		s.turn("+stepd.events#for-3 -3", succeeded(2, `{"id": "returned", "data": 7}`), ended(2, "undone"))
		s.turn("+wait.event#4", ended(3, "cancelled"), batch(4, "c=2"))
		s.turn("+stepd.events#1", succeeded(5, "{}"))
		s.expect(s.end.answer.Replies, `{"c=2":"c3"}`)

		s.deploy(version(anyOf("a b c d")))
		s.turn("+wait.event#5", batch(6, "a=3"))
		s.deploy(version(anyOf("a c d")))
		s.turn("workflow_changed")
	})
}

func TestALongerListOfKeysReachesAWaitWithAnID(t *testing.T) {
	play(t, func(flow *Flow) error { _, err := flow.Event("a", OperationID("go")); return err }, func(s *script) {
		s.turn("+go")
		for number, keys := range []string{"a b", "a b c"} {
			s.deploy(func(flow *Flow) error { _, err := anyOf(keys, OperationID("go"))(flow); return err })
			s.turn(fmt.Sprintf("+stepd.events#for-%d -%[1]d", number))
			s.turn("", ended(number, "cancelled"))
		}
		s.turn("returns", batch(2, "c=1"))
	})
}

func TestARetrySetsMistypedEventsAside(t *testing.T) {
	function := func(options ...OperationOption) func(*Flow) error {
		return func(flow *Flow) error {
			for count := 0; ; flow.Set("count", count) {
				events, _ := flow.Events([]string{"a", "b"}, 10, options...)
				count += len(events)
			}
		}
	}
	play(t, function(Expect[int]("a"), Expect[bool]("b")), func(s *script) {
		retried := func(want string, result turnResult) {
			s.turn("bad_result", result)
			s.next.Accepted = []string{fmt.Sprint("event ", s.end.err.(*turnFault).details["event"])}
			s.turn(want, result)
			s.next.Accepted = nil
		}
		s.turn("+stepd.events#1")
		retried("+stepd.events#2", batch(0, "a=1", "b=2", "b=true"))
		s.expect(s.end.answer.ErrorReplies["b=2"].Code, `"bad_event"`)
		retried("+wait.event#after-1", batch(1, "a=[]", "a={}"))
		s.expect([]any{s.started[2].Replaces, len(s.end.answer.ErrorReplies), s.end.answer.Unread}, "[1,2,[]]")

		s.deploy(function(Expect[int]()))
		s.past.Results, s.past.Operations, s.started = s.past.Results[:1], s.past.Operations[:2], s.started[:2]
		s.next.Operations = 2 // A resume gives the results of the last turn again.
		s.turn("+wait.event#after-1", batch(1, "a=[]", "a={}"))
		s.deploy(function())
		s.turn("+stepd.events#3", batch(2, "a=3"))
		s.expect(s.end.answer.Values, `{"count":3}`)
	})
}

func refusalOf[S any]() (message string) {
	defer func() { message = fmt.Sprint(recover()) }()
	NewClass[S]("test.class")
	return
}

type (
	tally      struct{ Count int }
	innerTally struct{ tally }
	box[T any] struct{ Item T }
)

func (c tally) Copied(*Flow, None) (int, error) { return c.Count, nil }
func (c tally) copied(*Flow, None) (int, error) { return c.Count, nil }
func (c *tally) kept(*Flow, None) (int, error)  { return c.Count, nil }

func (*tally) bound(*tally, *Flow, None) (int, error) { return 0, nil }
func (box[T]) Copied(*Flow, None) (int, error)        { return 0, nil }
func (*box[T]) kept(*Flow, None) (int, error)         { return 0, nil }

func refusalToHandle[S any](method func(*S, *Flow, None) (int, error)) (message string) {
	defer func() { message = fmt.Sprint(recover()) }()
	NewClass[S]("test.class").Method[None, int]("count").Handle(NewWorker(WorkerConfig{}), method)
	return
}

func TestAMethodWithAValueReceiverIsRefused(t *testing.T) {
	for _, each := range [][2]string{
		{refusalToHandle((*tally).Copied), "tally.Copied has a value receiver"},
		{refusalToHandle((*tally).copied), "tally.copied has a value receiver"},
		{refusalToHandle((*innerTally).Copied), "innerTally.Copied has a value receiver"},
		{refusalToHandle((*box[int]).Copied), "box[int].Copied has a value receiver"},
		{refusalToHandle((*box[int]).kept), "<nil>"},
		{refusalToHandle(new(tally).bound), "<nil>"},
		{refusalToHandle((*tally).kept), "<nil>"},
		{refusalToHandle((*innerTally).kept), "<nil>"},
		{refusalToHandle(func(*tally, *Flow, None) (int, error) { return 0, nil }), "<nil>"},
	} {
		if !strings.Contains(each[0], each[1]) {
			t.Errorf("got %q, not %q", each[0], each[1])
		}
	}
}

func TestAClassIsRefusedIfJSONWouldLoseItsData(t *testing.T) {
	type (
		line struct{ Cents, tip int }
		base struct{ ID int }
		tree struct {
			base
			At       time.Time
			Raw      json.RawMessage
			Children map[string][]*tree
		}
		stamped struct {
			time.Time
			Count int
		}
		hiding struct {
			base
			ID int
		}
		skipping struct {
			Hash string `json:"-"`
		}
	)
	for want, got := range map[string]string{
		"<nil>":                       refusalOf[tree](),
		"Lines[].tip is not exported": refusalOf[struct{ Lines []*line }](),
		"Time is embedded":            refusalOf[stamped](),
		`two fields named "ID"`:       refusalOf[hiding](),
		"Hash is tagged":              refusalOf[skipping](),
		"Notes[] is an interface":     refusalOf[struct{ Notes map[string]any }](),
		"has no JSON":                 refusalOf[struct{ Done chan int }](),
		"is not a struct":             refusalOf[int](),
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
	_ = line{}.tip
}

type account struct {
	Cents int    `json:"cents"`
	Note  string `json:"note,omitzero"`
}

func TestAMethodAnswersWithItsStateAndSends(t *testing.T) {
	class := NewClass[account]("test.account").WithMigration(func(stored map[string]any) error {
		delete(stored, "old")
		if note, _ := stored["note"].(string); strings.HasPrefix(note, "grows") {
			stored["note"] = note + "!"
		}
		return nil
	})
	do := class.Method[struct{ What string }, int]("do")
	w := NewWorker(WorkerConfig{})
	do.Handle(w, func(a *account, flow *Flow, args struct{ What string }) (int, error) {
		a.Cents++
		switch args.What {
		case "send", "refuse":
			do.Send(flow, flow.Instance(), struct{ What string }{"x"}, Delay(time.Second), SendID("7"))
		case "clear":
			flow.ClearState()
		case "reopen":
			flow.ClearState()
			a.Cents = 7
		case "cut":
			a.Note = "é"[:1]
		case "call":
			do.Call(flow, "bob", args)
		case "commit":
			flow.Commit()
		}
		if args.What == "refuse" {
			return 0, Refuse("no", "no")
		}
		return a.Cents, nil
	})
	for _, each := range []struct{ what, state, want string }{
		{`"add"`, "null", `{"cents":1} []`},
		{`"add"`, `{"old": 1, "note": "<"}`, `{"cents":1,"note":"<"} []`},
		{`"send"`, `{"cents": 1}`, `{"cents":2} [{"function":"test.account","instance":"ada","key":"do","data":{"What":"x"},"id":"7","delay":"1000ms"}]`},
		{`"clear"`, "{}", "null []"},
		{`"reopen"`, "{}", "the method changes its state after flow.ClearState"},
		{`"add"`, `{"note": "grows"}`, "the state is not saved, because it could not be read back: its migration changes"},
		{`"refuse"`, "{}", "no: no true true"},
		{`"cut"`, "{}", "the state is not saved"},
		{`"call"`, "{}", "a method cannot use Method.Call"},
		{`"commit"`, "{}", "a method cannot use flow.Commit"},
		{`"add"`, `{"euros": 1}`, `workflow_changed test.account cannot read the state of its instance "ada": state.euros is unknown`},
		{`"add"`, "", "not_an_instance"},
		{"5", "{}", "bad_arguments"},
	} {
		next, got := turn{Instance: "ada"}, ""
		if each.state != "" {
			next.State = []byte(each.state)
		}
		if code, refusal := w.functions()[do.Name()].bind([]byte(`{"What":`+each.what+"}"), next); refusal != nil {
			got = refusal.Code + " " + refusal.Message
		} else if end := takeTurn(t, newFlow(flowIdentity{}, code), next); end.answer == nil {
			got = end.err.Error()
		} else if end.err != nil {
			got = fmt.Sprint(end.err, end.answer.State == nil, end.answer.Sends == nil)
		} else {
			got = fmt.Sprintf("%s %s", end.answer.State, end.answer.Sends)
		}
		if !strings.HasPrefix(got, each.want) {
			t.Errorf("%s on %s gives %s", each.what, each.state, got)
		}
	}
	if class.checkState("ada", []byte(`{"old": 1}`)) != nil || class.checkState("ada", []byte(`{"note": "grows"}`)) == nil {
		t.Error("the check before a deploy misjudges the migration")
	}
}
