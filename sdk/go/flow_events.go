package stepd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"time"

	"stepd.invalid/stepd/internal/values"
)

// An Event is what a wait of a workflow function has taken.
type Event struct {
	ID  string `json:"id"`
	Key string `json:"key"`
	// Data is the sender's JSON; see [Event.Decode].
	Data json.RawMessage `json:"data"`
	// At is the time at which the wait has ended.
	At time.Time `json:"at"`

	run *execution
}

// Decode decodes the data into the value that target points to. A wrong type or a missing field is
// an error. Pass it to [Flow.ReplyError] and go on, or have the wait check the type with [Expect].
// If a deploy renames a field that the function has decoded before, the job parks.
func (e Event) Decode(target any) error {
	schema := openSchemaOf(target)
	if run := e.run; schema != nil && run != nil && run.coroutine.isCurrent() && !run.coroutine.isEnding {
		// Keys are unbounded, and one event may be decoded into several types, so the type is the source.
		if former := run.formerFields("event "+reflect.TypeOf(target).Elem().Name(), schema); former != nil {
			run.requireSameFields(fmt.Sprintf("the event %q", e.Key), schema.Renamed(e.Data, "data", former))
		}
	}
	if err := decodeChecked(e.Data, target, schema, "data"); err != nil {
		return fmt.Errorf("the event %q does not fit its type: %w", e.Key, err)
	}
	return nil
}

// openSchemaOf returns the schema of what target points to, or nil if the decoder alone must judge.
func openSchemaOf(target any) *values.Schema {
	if value := reflect.ValueOf(target); value.Kind() == reflect.Pointer {
		if schema, err := values.SchemaOf(value.Type().Elem(), false); err == nil {
			return schema
		}
	}
	return nil
}

// Linger has [Flow.Events] collect events for so long after the first one has arrived.
func Linger(duration time.Duration) OperationOption { return operationSetting{"linger", duration} }

// Event waits for the oldest event with this key, which may have been sent before. With the option
// [Timeout], it returns [ErrNoEvent] after that time; zero or less takes only an event that is there.
func (f *Flow) Event(key string, options ...OperationOption) (Event, error) {
	return f.StartEvent(key, options...).Get()
}

// StartEvent is like [Flow.Event], but does not wait. If the function ends without having waited
// for the future, its event becomes available again.
func (f *Flow) StartEvent(key string, options ...OperationOption) *Future[Event] {
	w := wantedEvents(eventType, []string{key}, map[string]any{"key": key, "on_timeout": "go_on"}, options)
	return startOperation(f, w, func(op *operation) (Event, error) { return f.firstEvent(op) })
}

// AnyEvent is like [Flow.Event] for 1 to 100 keys. [Event.Key] tells which one has come.
func (f *Flow) AnyEvent(keys []string, options ...OperationOption) (Event, error) {
	return f.StartAnyEvent(keys, options...).Get()
}

// StartAnyEvent is like [Flow.AnyEvent], but does not wait.
func (f *Flow) StartAnyEvent(keys []string, options ...OperationOption) *Future[Event] {
	keys = slices.Clone(keys)
	w := wantedEvents(eventsType, keys, map[string]any{"keys": keys, "limit": 1}, options)
	return startOperation(f, w, func(op *operation) (Event, error) { return f.firstEvent(op) })
}

// Events waits for a batch of events with these keys, oldest first. It ends with limit events (at
// most 1,000) or 1 MiB, or when its [Linger] has passed. After its [Timeout], the batch is empty.
func (f *Flow) Events(keys []string, limit int, options ...OperationOption) ([]Event, error) {
	return f.StartEvents(keys, limit, options...).Get()
}

// StartEvents is like [Flow.Events], but does not wait. In a race, it wins with its first event.
func (f *Flow) StartEvents(keys []string, limit int, options ...OperationOption) *Future[[]Event] {
	keys = slices.Clone(keys)
	w := wantedEvents(eventsType, keys, map[string]any{"keys": keys, "limit": limit}, options)
	return startOperation(f, w, func(op *operation) ([]Event, error) { return f.eventsOf(op), nil })
}

// wantedEvents makes arguments of the options Timeout and Linger.
func wantedEvents(stepType string, keys []string, args map[string]any, options []OperationOption) wanted {
	w, settings := builtIn(stepType, args, options), settingsOf(options)
	w.keys, w.consumed = keys, []string{"timeout_ms", "expect"}
	w.expected, _ = settings["expect"].([]expectation)
	if ms, hasTimeout := settings["timeout_ms"].(int64); hasTimeout {
		args["timeout"] = boundedDuration(time.Duration(min(ms, durationMax.Milliseconds())) * time.Millisecond)
	}
	if linger, lingers := settings["linger"].(time.Duration); lingers && stepType == eventsType {
		w.consumed = append(w.consumed, "linger")
		if linger > 0 {
			args["linger"] = boundedDuration(linger)
		}
	}
	return w
}

func hasTimedOut(result turnResult) bool {
	var output struct {
		TimedOut bool `json:"timed_out"`
	}
	return json.Unmarshal(result.Output, &output) == nil && output.TimedOut
}

// eventsIn reads the output of either type of wait. That for one key does not repeat the key.
func eventsIn(op *operation) (events []Event) {
	var output struct {
		ID     string
		Data   json.RawMessage
		Events []Event
	}
	if op.hasTimedOut || json.Unmarshal(op.result.Output, &output) != nil {
		return nil
	}
	if output.Events == nil {
		output.Events = []Event{{ID: output.ID, Key: cmp.Or(op.wait.key, op.wait.keys[0]), Data: output.Data}}
	}
	for place, event := range output.Events {
		if !slices.Contains(op.wait.aside, place) {
			event.At = time.UnixMilli(op.result.AtMs).UTC()
			events = append(events, event)
		}
	}
	return events
}

// eventsOf hands the events of a wait to the function.
func (f *Flow) eventsOf(op *operation) []Event {
	events := eventsIn(op)
	for index, event := range events {
		events[index].run = &f.run
		if answers := &f.run.answers; answers.mayCommit && f.run.turn.Instance != "" {
			setEntry(&answers.keyOf, event.ID, event.Key)
		}
	}
	return events
}

func (f *Flow) firstEvent(op *operation) (Event, error) {
	if events := f.eventsOf(op); len(events) > 0 {
		return events[0], nil
	}
	return Event{}, fmt.Errorf("%w for %q", ErrNoEvent, op.wait.keys)
}

// Send acts like [Client.Send], exactly once, and returns the event's id. A rollback does not take
// the event back.
//
// In a method, a send is no operation and returns at once, without an error. stepd commits it with
// the state, if the method succeeds. Its options are then [SendID] and [Delay], and the id is empty
// unless you state one. A method can make 1,000 sends.
func (f *Flow) Send(function, instance string, event OutgoingEvent, options ...OperationOption) (id string, err error) {
	settings := settingsOf(options)
	if id, isStated := settings["send_id"].(string); isStated {
		event.ID = id
	}
	if f.run.request != nil {
		if f.run.admits() {
			f.sendWithState(function, instance, event, settings)
		}
		return event.ID, nil
	}
	args := stated(map[string]any{"function": function, "instance": instance, "key": event.Key,
		"data": event.Data}, map[string]any{"id": event.ID, "job": event.Job})
	w := builtIn(sendType, args, options)
	w.consumed = []string{"send_id"}
	return f.create(w)
}

// Instance returns the name of the instance for which the job runs, or "" outside an instance.
func (f *Flow) Instance() string { return f.run.turn.Instance }

// Reply answers the sender of an event, with at most 1 MiB as JSON. The first reply to an event
// counts. It is recorded when the function next waits or returns, or fails after a [Flow.Commit].
// Only the event's ID is needed, so a successor can answer an earlier event.
//
// An instance's function that has parameters or calls [Flow.ShouldContinue] commits by itself when
// it waits again for a key that it has answered, and no step is open. If a deploy changes the replies
// that an instance has given, its job parks.
func (f *Flow) Reply(event Event, value any) {
	if !f.mayReply(event) {
		return
	}
	text := f.encodeValue("the reply to "+event.ID, value)
	if f.run.noteAnswer(event, text, ""); f.run.replay == nil {
		setEntry(&f.run.notes.replies, event.ID, text)
	}
}

// ReplyError makes the sender's request for the reply fail with the code and the message of a
// [StepError], [StepFailedError] or [StepInDoubtError]. Any other error has the code "error".
func (f *Flow) ReplyError(event Event, err error) {
	if !f.mayReply(event) {
		return
	}
	reply := errorReply{"error", err.Error()}
	if answer, _ := codedResult(err); answer != nil {
		reply = errorReply{answer.Code, answer.Message}
	}
	if f.run.noteAnswer(event, nil, reply.Code); f.run.replay == nil {
		setEntry(&f.run.notes.answer.ErrorReplies, event.ID, reply)
	}
}

// mayReply is also true in a replay, whose replies are only compared with the delivered ones.
func (f *Flow) mayReply(event Event) bool {
	if !f.run.admits() {
		return false
	}
	f.refuseInMethod("flow.Reply or flow.ReplyError", "return the reply or the error")
	if event.ID == "" {
		f.run.require(bug("a reply has an event without an ID; pass what the wait has returned"))
	}
	return !f.run.notes.hasReplied(event.ID)
}

// Commit lets the operations that have ended so far stand, whatever rolls the job back later. It is
// recorded when the function next waits or ends. Only the outermost function can commit.
func (f *Flow) Commit() {
	f.refuseInMethod("flow.Commit", "return, which commits the request")
	if f.run.admits() {
		f.run.notes.commit(f.run.results)
	}
}

// ShouldContinue reports whether the history is so long that an instance should continue as new.
// That is so after 500 operations or 2 MiB of results.
func (f *Flow) ShouldContinue() bool {
	run := &f.run
	if !run.admits() {
		return false
	}
	run.answers.hasState = true
	if run.notes.longFrom == nil && run.turn.ShouldContinue && run.replay == nil && run.cancel == nil {
		from := run.results
		run.notes.longFrom = &from
	}
	return run.notes.longFrom != nil && *run.notes.longFrom <= run.results
}

// ContinueAsNew returns an error for an instance's function to return. stepd then commits, ends the
// job, and starts a successor with these arguments and all unread events. The arguments have the
// type of the function's own. Its first job gets none, so tag their fields omitzero.
func (f *Flow) ContinueAsNew(args any) error {
	f.refuseInMethod("flow.ContinueAsNew", "return, since stepd stores the state")
	return &continuation{args}
}

type continuation struct{ args any }

func (*continuation) Error() string { return "the function continues as new; return this error" }
