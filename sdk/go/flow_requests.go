package stepd

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// These step types are operations of the flow.
const (
	sleepType      = "wait.sleep"
	sleepUntilType = "wait.until"
	eventType      = "wait.event"
	eventsType     = "stepd.events"
	sendType       = "stepd.send"
	callType       = "stepd.call"
	submitType     = "stepd.submit"
	publishType    = "message.publish"
)

// An OperationOption is a setting of one operation of a workflow function. Besides those that
// return this type, [Timeout], [Heartbeat] and [Retries] replace the settings of a step's handler.
type OperationOption interface{ applyTo(description) }

func (option StepOption) applyTo(settings description) { option(settings) }

type operationSetting struct {
	name  string
	value any
}

func (s operationSetting) applyTo(settings description) { settings[s.name] = s.value }

// OperationID names an operation, in place of a name such as "shop.charge#1". A deploy may then
// change its arguments. The id is unique in the function, and has at most 220 bytes, without "#".
func OperationID(id string) OperationOption { return operationSetting{"id", id} }

// Within limits an operation with all its attempts. It is then rolled back, and its error has the
// code "timed_out". Zero or less times out at once.
func Within(limit time.Duration) OperationOption { return operationSetting{"within", limit} }

// RunsOn has only the workers with this label run the operation and its compensation.
func RunsOn(label string) OperationOption { return operationSetting{"runs_on", label} }

// CompensateWith replaces the compensation of the operation's step type, with [Step.With] or
// [Method.With]. A step's own options are [Timeout], [Heartbeat], [Retries] and [RunsOn].
func CompensateWith(step JobStep, options ...OperationOption) OperationOption {
	return operationSetting{"compensate", wanted{step: step, options: options, allowed: callSettings}}
}

// Each kind of operation allows one of these lists of settings.
var (
	callSettings     = []string{"timeout_ms", "heartbeat_ms", "retry", "runs_on"}
	deferredSettings = append([]string{"id"}, callSettings...)
	stepSettings     = append([]string{"within", "compensate"}, deferredSettings...)
	workflowSettings = []string{"id", "within", "runs_on"}
	builtInSettings  = []string{"id", "within"}
	requestSettings  = []string{"id", "compensate"}

	stepMapSettings     = append([]string{"parallel", "within"}, deferredSettings...)
	workflowMapSettings = append([]string{"parallel"}, workflowSettings...)
)

func settingsOf(options []OperationOption) description {
	settings := description{}
	for _, option := range options {
		option.applyTo(settings)
	}
	return settings
}

// A wanted is an operation as the function has written it.
type wanted struct {
	step       JobStep
	isWorkflow bool // The step's type names a stored workflow.
	isMap      bool
	method     string   // A call runs this method.
	keys       []string // A wait takes the events with these keys.
	expected   []expectation
	options    []OperationOption
	allowed    []string
	consumed   []string // These settings have become arguments.
}

// target returns what the operation's name begins with.
func (w wanted) target() string {
	if w.isMap {
		return "map " + w.step.Type
	}
	return w.step.Type
}

// operationNames gives each operation its id, or else its type and a count.
type operationNames struct {
	counts map[string]int
	ids    map[string]bool
}

func (n *operationNames) next(stepType, id string) (string, error) {
	switch {
	case id == "":
		setEntry(&n.counts, stepType, n.counts[stepType]+1)
		return fmt.Sprint(stepType, "#", n.counts[stepType]), nil
	case strings.Contains(id, "#"):
		return "", bug("the id %q of %s contains #; remove it", id, stepType)
	case n.ids[id]:
		return "", bug("two operations have the id %q; give each its own", id)
	}
	setEntry(&n.ids, id, true)
	return id, nil
}

// named returns the request of an operation or a deferred step, and the tree that its digest covers.
func (f *Flow) named(w wanted, names *operationNames) (*operationRequest, any) {
	request, tree := f.requestOf(w)
	id := request.Name
	name, err := names.next(w.target(), id)
	f.run.require(err)
	tree = request.digested(tree)
	request.Name, request.Digest = name, digestOf(request.subject(), tree)
	if id != "" || names == &f.deferred {
		f.run.notes.addToChecksum(digestOf(name, request.Digest))
	}
	if id != "" {
		request.Digest = digestOf(request.subject(), nil)
	}
	return request, tree
}

// requestOf returns a request whose name is the id, if there is one, and the tree of its arguments.
func (f *Flow) requestOf(w wanted) (*operationRequest, any) {
	step := w.step
	request := &operationRequest{Name: step.ID, Step: step.Type, Retry: step.Retry.fields(), RunsOn: step.RunsOn}
	if w.isWorkflow {
		request.Step, request.Workflow = "", step.Type
	}
	if step.Type == callType {
		f.refuseInMethod("Method.Call or Method.With", "use Method.Send, or call from a workflow function")
	}
	if step.Timeout != 0 {
		request.Timeout = durationText(step.Timeout)
	}
	if step.After != nil || step.Pivot || step.More != nil {
		f.run.require(bug("%s has After, Pivot or More, which only a job's step takes; remove it", step.Type))
	}
	settings := settingsOf(w.options)
	for _, name := range w.consumed {
		delete(settings, name)
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if !slices.Contains(w.allowed, name) {
			f.run.require(bug("%s cannot have the option %q here; remove it", step.Type,
				strings.TrimSuffix(name, "_ms")))
		}
		f.applySetting(request, name, settings[name])
	}
	return request, f.setArguments(request, step)
}

func (f *Flow) applySetting(request *operationRequest, name string, value any) {
	switch name {
	case "id":
		request.Name = value.(string)
	case "runs_on":
		request.RunsOn = value.(string)
	case "within":
		request.Within = boundedDuration(value.(time.Duration))
	case "timeout_ms": // Zero means no limit, which a job cannot state.
		request.Timeout = fmt.Sprint(cmp.Or(value.(int64), durationMax.Milliseconds()), "ms")
	case "heartbeat_ms":
		if value != int64(0) {
			request.Heartbeat = fmt.Sprint(value, "ms")
		}
	case "retry":
		request.Retry = value.(RetryPolicy).fields()
	case "parallel":
		request.Map = map[string]any{name: value}
	case "compensate":
		request.Compensate, _ = f.requestOf(value.(wanted))
		request.Compensate.Name = ""
	}
}

// setArguments takes the secrets out of the step's arguments, and returns their tree.
func (f *Flow) setArguments(request *operationRequest, step JobStep) any {
	args, isEncoded := step.Args.(literalArgs)
	if !isEncoded {
		args = encodeArgs(step.Args)
	}
	what := "the arguments of " + step.Type
	if args.err != nil {
		f.run.require(bug("%s cannot be encoded as JSON: %v", what, args.err))
	}
	tree := treeOf(args.text)
	request.Args = args.text
	if bytes.Contains(args.text, []byte(f.secretMarker)) {
		if request.Step != "" && !strings.HasPrefix(request.Step, "stepd.") {
			request.Secrets = map[string]string{}
			tree = withSecrets(tree, f.secretMarker, "", request.Secrets)
		}
		request.Args = f.encodeValue("one of "+what, tree)
	}
	return tree
}

func (r *operationRequest) subject() string {
	subject := "step " + r.Step + " workflow " + r.Workflow
	if r.Map != nil {
		return "map " + subject
	}
	return subject
}

// digested removes the settings of a submitted job, which a deploy may change in its declaration.
// The jobs that release 1.4.0 has recorded also have "defaults", which their digests do not cover.
func (r *operationRequest) digested(tree any) any {
	if job, isObject := tree.(map[string]any); isObject && r.Step == submitType {
		for _, name := range []string{"queue", "priority", "runs_on", "tags", "expected_errors", "delay",
			"deadline", "defaults"} {
			delete(job, name)
		}
	}
	return tree
}

func (r *operationRequest) size() int {
	return len(r.Args) + len(cmp.Or(r.Compensate, &operationRequest{}).Args)
}

// durationMax is stepd's limit of 100 years.
const durationMax = 36525 * 24 * time.Hour

func boundedDuration(d time.Duration) string { return durationText(min(max(d, 0), durationMax)) }
