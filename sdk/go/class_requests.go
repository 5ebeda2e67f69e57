package stepd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"time"

	"stepd.invalid/stepd/api"
)

// This file has the ways to send a request to an instance, and what a method commits.

// A SendOption is a setting of a request, for a client or a flow.
type SendOption struct{ id string }

func (option SendOption) applyTo(settings description) { settings["send_id"] = option.id }

// SendID makes a request unique, so that a repeat within 90 days does nothing, and has the same reply.
func SendID(id string) SendOption { return SendOption{id} }

// Delay has a method's send arrive later. With [Flow.Instance] as its recipient, it is a timer.
func Delay(duration time.Duration) OperationOption { return operationSetting{"delay", duration} }

// Submit sends a request to an instance, and returns once it is on disk. stepd knows the class from
// its first worker on, and refuses arguments that do not fit the method.
func (m Method[S, A, R]) Submit(ctx context.Context, client *Client, instance string, args A, options ...SendOption) (RequestHandle[R], error) {
	event := OutgoingEvent{Key: m.key, Data: &args}
	for _, option := range options {
		event.ID = option.id
	}
	sent, err := client.Send(ctx, m.class.name, instance, event)
	return RequestHandle[R]{*cmp.Or(sent, &api.InstanceSent{}), client}, err
}

// Ask is [Method.Submit] and [RequestHandle.Wait] in one call.
func (m Method[S, A, R]) Ask(ctx context.Context, client *Client, instance string, args A, options ...SendOption) (reply R, _ error) {
	request, err := m.Submit(ctx, client, instance, args, options...)
	if err != nil {
		return reply, err
	}
	return request.Wait(ctx)
}

// A RequestHandle is a submitted request whose reply has the type R.
type RequestHandle[R any] struct {
	api.InstanceSent
	client *Client
}

// Wait returns the method's reply. If the method has failed, the error is [ErrRefused], and has the
// method's code in [Error.Code].
func (h RequestHandle[R]) Wait(ctx context.Context) (reply R, err error) {
	var text json.RawMessage
	if err = h.client.reply(ctx, h.ID, h.Job, &text); err == nil && !isNone[R]() {
		err = h.client.decode(text, &reply)
	}
	return reply, err
}

// Send sends a request from a function or a method, and does not wait for the reply; see [Flow.Send].
// If the request fails, it becomes a dead letter.
func (m Method[S, A, R]) Send(flow *Flow, instance string, args A, options ...OperationOption) error {
	_, err := flow.Send(m.class.name, instance, OutgoingEvent{Key: m.key, Data: &args}, options...)
	return err
}

// Call sends a request from a workflow function, and waits for the reply like [Future.Get]. Its
// options are [OperationID] and [CompensateWith]. A cancel waits for the reply, and the compensation
// runs only if the request has succeeded. Neither a method nor its sub-workflows can call.
func (m Method[S, A, R]) Call(flow *Flow, instance string, args A, options ...OperationOption) (R, error) {
	return m.StartCall(flow, instance, args, options...).Get()
}

// StartCall is like [Method.Call], but does not wait.
func (m Method[S, A, R]) StartCall(flow *Flow, instance string, args A, options ...OperationOption) *Future[R] {
	w := wanted{step: m.With(instance, args), options: options, allowed: requestSettings, method: m.name}
	return startTyped[R](flow, w, m.output)
}

// With returns a request to an instance, for [CompensateWith].
func (m Method[S, A, R]) With(instance string, args A) JobStep {
	return JobStep{Type: callType, Args: encodeArgs(outgoingRequest{Function: m.class.name,
		Instance: instance, Key: m.key, Data: &args})}
}

// A requestEnd is what stepd commits if a method succeeds.
type requestEnd struct {
	encode  func() (json.RawMessage, error)
	cleared json.RawMessage // This is the state at the last ClearState.
	state   json.RawMessage
	sends   []json.RawMessage
}

// ClearState deletes the instance's state if the method succeeds. A later change of a field is a bug.
// The next request begins with the zero value. Only a method can call it.
func (f *Flow) ClearState() {
	if !f.run.admits() {
		return
	}
	if f.run.request == nil {
		f.run.require(bug("flow.ClearState is called outside a method's own code; call it in the method"))
	}
	f.run.request.cleared = f.currentState()
}

func (f *Flow) currentState() json.RawMessage {
	text, err := f.run.request.encode()
	if err != nil {
		f.run.require(bug("the state is not saved, because it could not be read back: %v", err))
	}
	return text
}

// keepState is called when a method has returned without an error.
func (f *Flow) keepState() {
	switch request, text := f.run.request, f.currentState(); {
	case request.cleared == nil:
		request.state = f.encodeValue("the state", text)
	case bytes.Equal(request.cleared, text):
		request.state = json.RawMessage("null")
	default:
		f.run.require(bug("the method changes its state after flow.ClearState; remove the change or the call"))
	}
}

// sendWithState adds a send to those that the method commits.
func (f *Flow) sendWithState(function, instance string, event OutgoingEvent, settings description) {
	send := outgoingRequest{Function: function, Instance: instance, Key: event.Key, Data: event.Data, ID: event.ID}
	if delay, _ := settings["delay"].(time.Duration); delay > 0 {
		send.Delay = boundedDuration(delay)
	}
	delete(settings, "delay")
	delete(settings, "send_id")
	if len(settings) > 0 || event.Job != "" {
		f.run.require(bug("a method's send to %s is no operation, and takes only Delay and SendID; remove the rest", function))
	}
	f.run.request.sends = append(f.run.request.sends, f.encodeValue("the send to "+function, send))
}

// refuseInMethod ends the turn as a bug if the flow is a method's.
func (f *Flow) refuseInMethod(what, remedy string) {
	if f.run.request != nil && f.run.admits() {
		f.run.require(bug("a method cannot use %s; %s", what, remedy))
	}
}
