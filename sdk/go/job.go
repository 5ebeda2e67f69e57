package stepd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"strings"
	"time"

	"stepd.invalid/stepd/internal/values"
)

// A Job is a job to submit. It has either Steps or a Workflow; all other fields are optional.
// docs/reference/job-format.md describes them.
type Job struct {
	// Name is the kind of job, for lists and filters.
	Name string
	// Key makes the job unique: the same key and content return the job that exists.
	Key string
	// Steps run in their order, unless they state After.
	Steps []JobStep
	// Workflow names a stored workflow.
	Workflow string
	// Args is the input of the workflow, which steps reference as /args.
	Args any
	// Queue limits when the job starts.
	Queue string
	// Priority is from -100 to 100, higher first.
	Priority int
	// RunsOn is the label of the workers that run the steps.
	RunsOn string
	// Delay or RunAt is the earliest start.
	Delay time.Duration
	RunAt time.Time
	// Deadline is the time from the start until the job rolls back.
	Deadline time.Duration
	// Tags are strings or numbers to search by.
	Tags map[string]any
	// ExpectedErrors are the codes of refusals for which a transaction's job needs no attention.
	ExpectedErrors []string
	// More has any other fields of the job format, such as "finally" or "on_settled".
	More map[string]any

	ownQueue *Queue
	declared []string // The job's step declares these settings.
}

// A JobStep is one step of a [Job]. [Step.With] makes one with typed arguments.
type JobStep struct {
	// ID is unique in the job. The default is the last part of Type, with a number if that repeats.
	ID string
	// Type is the step type, such as "shop.charge".
	Type string
	// Args may contain references, such as Ref("/steps/charge/output"); see [Reference].
	Args any
	// After lists the ids of the steps that come first. An empty list that is not nil starts at once.
	After []string
	// Pivot marks the point of no return.
	Pivot bool
	// Retry and Timeout replace those of the step type.
	Retry   RetryPolicy
	Timeout time.Duration
	// RunsOn is the label of the workers that run the step.
	RunsOn string
	// More has any other fields of a step, such as "if" or "for_each".
	More map[string]any
}

// NewJob returns a job that runs the steps in order, and undoes them if one fails permanently.
// It is named after its first step.
func NewJob(first JobStep, rest ...JobStep) Job {
	return Job{Name: first.Type, Steps: append([]JobStep{first}, rest...)}
}

// With returns a copy of the job with the options.
func (j Job) With(options ...JobOption) Job {
	for _, option := range options {
		option(&j)
	}
	return j
}

// A JobOption sets a field of a [Job]. In a declaration, it holds for all jobs of that step.
type JobOption func(*Job)

// WithName sets [Job.Name].
func WithName(name string) JobOption { return func(j *Job) { j.Name = name } }

// WithKey sets [Job.Key].
func WithKey(key string) JobOption { return func(j *Job) { j.Key = key } }

// WithQueue sets [Job.Queue].
func WithQueue(name string) JobOption { return func(j *Job) { j.Queue = name } }

// WithOwnQueue belongs in a declaration. The step's worker defines the queue under the step's
// name, and the step's jobs use it. They are refused until a worker has defined it.
func WithOwnQueue(queue Queue) JobOption {
	return func(j *Job) { j.Queue, j.ownQueue = j.Name, &queue }
}

// WithPriority sets [Job.Priority].
func WithPriority(priority int) JobOption { return func(j *Job) { j.Priority = priority } }

// WithRunsOn sets [Job.RunsOn].
func WithRunsOn(label string) JobOption { return func(j *Job) { j.RunsOn = label } }

// WithDelay sets [Job.Delay], in place of an earlier start time.
func WithDelay(delay time.Duration) JobOption {
	return func(j *Job) { j.Delay, j.RunAt = delay, time.Time{} }
}

// WithRunAt sets [Job.RunAt], in place of an earlier delay.
func WithRunAt(at time.Time) JobOption { return func(j *Job) { j.Delay, j.RunAt = 0, at } }

// WithDeadline sets [Job.Deadline].
func WithDeadline(after time.Duration) JobOption { return func(j *Job) { j.Deadline = after } }

// WithTags sets [Job.Tags].
func WithTags(tags map[string]any) JobOption { return func(j *Job) { j.Tags = tags } }

// WithExpectedErrors sets [Job.ExpectedErrors].
func WithExpectedErrors(codes ...string) JobOption {
	return func(j *Job) { j.ExpectedErrors = codes }
}

// MarshalJSON writes the job format.
func (j Job) MarshalJSON() ([]byte, error) { return encodeJob(j.fields(), false) }

func (j Job) fields() map[string]any {
	var steps []map[string]any
	counts := map[string]int{}
	for _, s := range j.Steps {
		id := cmp.Or(s.ID, s.Type[strings.LastIndex(s.Type, ".")+1:])
		if counts[id]++; counts[id] > 1 && s.ID == "" {
			id = fmt.Sprint(id, "_", counts[id])
		}
		steps = append(steps, stated(s.More, map[string]any{"id": id, "step": s.Type, "args": s.Args,
			"after": s.After, "pivot": s.Pivot, "retry": s.Retry.fields(), "timeout": s.Timeout,
			"runs_on": s.RunsOn}))
	}
	fields := j.settings()
	for _, name := range j.declared {
		if _, isStated := fields[name]; !isStated && (name != "delay" || j.RunAt.IsZero()) {
			fields[name] = nil // Null keeps stepd from adding the setting.
		}
	}
	maps.Copy(fields, stated(j.More, map[string]any{"name": j.Name, "key": j.Key, "steps": steps,
		"workflow": j.Workflow, "args": j.Args, "run_at": j.RunAt, "deadline": j.Deadline}))
	return fields
}

// settings returns the fields that a step can declare to stepd.
func (j Job) settings() map[string]any {
	return stated(nil, map[string]any{"queue": j.Queue, "priority": j.Priority, "runs_on": j.RunsOn,
		"delay": max(j.Delay, 0), "tags": j.Tags, "expected_errors": j.ExpectedErrors})
}

// isTyped reports whether the compiler has checked all arguments. stepd then accepts the job even
// if its workers are older than this program.
func (j Job) isTyped() bool {
	for _, s := range j.Steps {
		if _, isTyped := s.Args.(literalArgs); !isTyped || s.More != nil {
			return false
		}
	}
	return len(j.Steps) > 0 && j.More["finally"] == nil
}

// stated returns more and those fields that are not zero, with durations as stepd writes them.
func stated(more, fields map[string]any) map[string]any {
	for name, value := range fields {
		if isUnstated(value) {
			delete(fields, name)
		} else if duration, isDuration := value.(time.Duration); isDuration {
			fields[name] = durationText(duration)
		}
	}
	maps.Copy(fields, more)
	return fields
}

// isUnstated is false for the application's structs, whose zeros would otherwise become defaults.
func isUnstated(value any) bool {
	if at, isTime := value.(time.Time); isTime {
		return at.IsZero()
	}
	v := reflect.ValueOf(value)
	return value == nil || (v.Kind() != reflect.Struct && v.IsZero())
}

func durationText(d time.Duration) string { return fmt.Sprint(wholeMilliseconds(d), "ms") }

// wholeMilliseconds rounds up, because 0 often means no limit.
func wholeMilliseconds(d time.Duration) int64 {
	return d.Milliseconds() + int64(min(max(d%time.Millisecond, 0), 1))
}

// literalArgs keeps stepd from reading the application's data as references or secrets.
type literalArgs struct {
	text json.RawMessage
	err  error
}

// A json.RawMessage keeps the escapes of whoever has written it.
var dollarKey = regexp.MustCompile(`[{,]"(\$|\\u0024)`)

// encodeArgs encodes at once, because the caller may go on to change the value.
func encodeArgs(args any) literalArgs {
	text, err := values.Encode(args)
	if string(text) == "null" {
		text = []byte("{}")
	}
	return literalArgs{text, err}
}

func (a literalArgs) MarshalJSON() ([]byte, error) {
	if dollarKey.Match(a.text) {
		return Literal(a.text).MarshalJSON()
	}
	return a.text, a.err
}

// Unlimited is a value of [RetryPolicy.MaxAttempts]. A saga step cannot have it.
const Unlimited = -1

// A RetryPolicy is an exponential backoff. A field that is zero keeps stepd's default.
type RetryPolicy struct {
	// MaxAttempts includes the first one. The default is 20 for a saga step, and otherwise Unlimited.
	MaxAttempts int
	// Initial and Max are the first and the longest delay. The defaults are 1 s and 5 min.
	Initial, Max time.Duration
	// Multiplier is 2 by default. Jitter is a fraction of the delay, and 0.2 by default.
	Multiplier, Jitter float64
}

// fields returns the policy as a job states it, or nil for the zero policy.
func (p RetryPolicy) fields() map[string]any {
	if p == (RetryPolicy{}) {
		return nil
	}
	fields := stated(nil, map[string]any{"attempts_max": p.MaxAttempts, "initial": p.Initial,
		"max": p.Max, "multiplier": p.Multiplier, "jitter": p.Jitter})
	if p.MaxAttempts == Unlimited {
		fields["attempts_max"] = "unlimited"
	}
	return fields
}
