package stepd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"slices"
	"strings"

	"stepd.invalid/stepd/internal/values"
)

// A Class declares instances with the stored state S, such as a wallet for each customer. It holds
// no code. Each instance has a name, and handles its requests one at a time and in order.
//
//	type Wallet struct{ Balance int }
//
//	var Wallets = stepd.NewClass[Wallet]("shop.wallet")
//	var TopUp = Wallets.Method[Amount, int]("top_up")
//
//	func (w *Wallet) TopUp(flow *stepd.Flow, amount Amount) (int, error) {
//		w.Balance += amount.Cents
//		return w.Balance, nil
//	}
//
// A worker serves this after TopUp.Handle(worker, (*Wallet).TopUp), and a client gets the new balance
// from TopUp.Ask(ctx, client, "ada", Amount{Cents: 500}).
type Class[S any] struct {
	name    string
	schema  *values.Schema
	migrate func(stored map[string]any) error
}

// NewClass declares a class such as "shop.wallet". The state S is a struct. A new instance has its
// zero value, and so has a field that a stored state lacks.
//
// NewClass panics if the name is invalid, or if JSON would lose a part of S: an unexported field, one
// that is tagged json:"-" or hidden by another, or an interface. It trusts a type that has methods
// both to write and to read its JSON or text, such as [time.Time].
func NewClass[S any](name string) Class[S] {
	requireStepType(name)
	schema, err := values.StateSchemaOf(reflect.TypeFor[S]())
	if err != nil {
		panic(fmt.Sprintf("stepd: cannot declare %s: %v", name, err))
	}
	return Class[S]{name: name, schema: schema}
}

// Name returns the class's name.
func (c Class[S]) Name() string { return c.name }

// WithMigration returns the class with a function that edits each stored state before it is read,
// for example to rename a field. It also gets the states that are up to date, and must leave those
// unchanged. Numbers have the type [json.Number]. Declare the methods on the class that is returned.
//
// Without it, a stored field that S lacks or cannot read parks the instance's next request.
func (c Class[S]) WithMigration(migrate func(stored map[string]any) error) Class[S] {
	c.migrate = migrate
	return c
}

// State returns the stored state of an instance, or [ErrNotFound] if it has none. It needs no worker.
func (c Class[S]) State(ctx context.Context, client *Client, instance string) (state S, _ error) {
	found, err := client.Instance(ctx, c.name, instance)
	if err != nil {
		return state, err
	} else if found.Version == 0 {
		return state, newError(ErrNotFound, "not_found", "the instance %q of %s has no state yet", instance, c.name)
	}
	return c.load(instance, found.Saved)
}

// load returns a fresh state. Its error is a turnFault that parks the request.
func (c Class[S]) load(instance string, stored []byte) (state S, _ error) {
	if err := c.decode(stored, &state); err != nil {
		return *new(S), &turnFault{code: codeChanged, message: fmt.Sprintf("%s cannot read the state of its "+
			"instance %q: %v; migrate it in Class.WithMigration, or correct it with stepctl instance set", c.name, instance, err)}
	}
	return state, nil
}

func (c Class[S]) decode(stored []byte, state *S) (err error) {
	if string(stored) == "null" {
		return nil
	}
	if c.migrate != nil {
		fields, _ := treeOf(stored).(map[string]any)
		if err := c.migrate(fields); err != nil {
			return fmt.Errorf("its migration has failed: %w", err)
		}
		if stored, err = values.Encode(fields); err != nil {
			return err
		}
	}
	return decodeChecked(stored, state, c.schema, "state")
}

// encode returns the JSON of a state, unless the next request would not read the same state.
func (c Class[S]) encode(state *S) (json.RawMessage, error) {
	text, err := values.EncodeState(state)
	if err != nil {
		return nil, err
	} else if text[0] != '{' {
		return nil, errors.New("its JSON is not an object")
	}
	var next S
	if err := c.decode(text, &next); err != nil || c.migrate == nil {
		return text, err
	}
	again, err := values.EncodeState(&next)
	if err == nil && !reflect.DeepEqual(treeOf(text), treeOf(again)) {
		err = errors.New("its migration changes a state that is up to date; let it leave such a state unchanged")
	}
	return text, err
}

// A Method declares one kind of request to the instances of a class, with the arguments A and the
// reply R. It holds no code.
type Method[S, A, R any] struct {
	declaration
	class Class[S]
	key   string
}

// Method declares the requests with a key such as "top_up". It panics like [NewStep].
func (c Class[S]) Method[A, R any](key string) Method[S, A, R] {
	if strings.Contains(key, ".") {
		panic(fmt.Sprintf(`stepd: the key %q of %s has a dot: write one lowercase word, such as "top_up"`, key, c.name))
	}
	return Method[S, A, R]{declare[A, R](c.name+"."+key, nil), c, key}
}

// Name returns the method's step type, such as "shop.wallet.top_up".
func (m Method[S, A, R]) Name() string { return m.name }

// Handle has the worker run the method, which is usually given as (*Wallet).TopUp. It panics if the
// method has a value receiver, whose changes would be lost. A method is a workflow function; see [Workflow.Handle].
//
// If it returns without an error, stepd commits the state and the sends together. If it fails or is
// cancelled, its steps are compensated, it changes and sends nothing, and the next request runs.
// A bug blocks the instance until you deploy a fix or cancel the request.
//
// A method cannot use [Method.Call], [Flow.Reply], [Flow.Commit] or [Flow.ContinueAsNew].
func (m Method[S, A, R]) Handle(w *Worker, method func(*S, *Flow, A) (R, error), options ...StepOption) {
	if name, isCopied := valueMethod[S](method); isCopied {
		panic(fmt.Sprintf("stepd: %s has a value receiver, so %s would lose its changes: give it a pointer receiver", name, m.name))
	}
	h := &functionHandler{declaration: m.declaration, options: options, class: m.class}
	h.bind = func(text []byte, next turn) (functionCode, *result) {
		if next.State == nil {
			return nil, refusedTurn("not_an_instance", m.name+" is a method; send a request to an instance of "+m.class.name)
		}
		args, unreadable := readArgs[A](m.declaration, text)
		if unreadable != nil && next.Operations == 0 {
			return nil, refusedTurn("bad_arguments", unreadable.Message)
		}
		state, err := m.class.load(next.Instance, next.State)
		if unreadable == nil && err != nil {
			return nil, &result{Outcome: OutcomeRetry, Code: codeChanged, Message: err.Error()}
		}
		return func(flow *Flow) (any, error) {
			flow.run.request = &requestEnd{encode: func() (json.RawMessage, error) { return m.class.encode(&state) }}
			reply, err := method(&state, flow, args)
			if err == nil {
				flow.keepState()
			}
			return outputOf(reply), err
		}, unreadable
	}
	w.register(m.name, h)
}

// valueMethod reports whether the function is (*S).Name for a method that takes S by value. The
// compiler generates such a function, as it does for the method of an embedded field.
func valueMethod[S any](function any) (name string, _ bool) {
	state, code := reflect.TypeFor[S](), runtime.FuncForPC(reflect.ValueOf(function).Pointer())
	receiver, _, isGeneric := strings.Cut(state.Name(), "[")
	if isGeneric {
		receiver += "[...]"
	}
	_, method, isMethod := strings.Cut(code.Name(), "(*"+receiver+").")
	// A method value ends in "-fm". Its receiver is not the state, even if their types share a name.
	if !isMethod || strings.HasSuffix(method, "-fm") {
		return "", false
	}
	_, isOfValue := state.MethodByName(method) // It finds only exported methods.
	file, _ := code.FileLine(code.Entry())
	embeds := slices.ContainsFunc(slices.Collect(state.Fields()), func(f reflect.StructField) bool { return f.Anonymous })
	return state.Name() + "." + method, isOfValue || (file == "<autogenerated>" && !embeds)
}

// refusedTurn fails a request before its method has run.
func refusedTurn(code, message string) *result {
	return &result{Outcome: OutcomeRefused, Code: code, Message: message,
		Workflow: &turnAnswer{Discard: []int{}, Unread: []int{}}}
}

// A storedClass is a [Class] with any type of state.
type storedClass interface {
	Name() string
	checkState(instance string, stored []byte) error
}

func (c Class[S]) checkState(instance string, stored []byte) error {
	state, err := c.load(instance, stored)
	if err != nil {
		return err
	}
	if _, err := c.encode(&state); err != nil {
		return &turnFault{code: codeChanged, message: fmt.Sprintf("%s could not save the state of its instance %q: %v", c.name, instance, err)}
	}
	return nil
}
