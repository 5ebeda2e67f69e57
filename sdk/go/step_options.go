package stepd

import (
	"cmp"
	"encoding/json"
	"time"
)

// A description tells stepd about a step type, in the fields of the worker protocol.
type description map[string]any

// A StepOption is a setting of a handler; see [Step.Handle].
type StepOption func(description)

func setting(name string, value any) StepOption { return func(d description) { d[name] = value } }

// Timeout limits each call; 0 means no limit, which is the default of a step.
func Timeout(limit time.Duration) StepOption { return setting("timeout_ms", wholeMilliseconds(limit)) }

// Heartbeat stops a call that has not called [Call.Heartbeat] for so long.
func Heartbeat(silence time.Duration) StepOption {
	return setting("heartbeat_ms", wholeMilliseconds(silence))
}

// Outage is how long a call goes on without stepd. A shorter time replaces a dead worker sooner.
func Outage(limit time.Duration) StepOption { return setting("outage_ms", wholeMilliseconds(limit)) }

// Retries sets the retry policy. Its zero fields come from [WorkerConfig.Retry].
func Retries(policy RetryPolicy) StepOption { return setting("retry", policy) }

// ReadOnly declares that the step has no effect, so that a failed call leaves nothing in doubt.
func ReadOnly() StepOption { return setting("read_only", true) }

// ReadOnlyIf is like [ReadOnly] for the calls in which an argument has one of these values.
func ReadOnlyIf(argument string, values ...string) StepOption {
	return setting("read_only", map[string]any{argument: values})
}

// NotRepeatable parks the step after a call with an unknown outcome, unless a probe resolves that.
func NotRepeatable() StepOption { return setting("not_repeatable", true) }

// Describe sets the title and the text that users see.
func Describe(title, text string) StepOption {
	return func(d description) { d["title"], d["description"] = title, text }
}

// ArgsSchema replaces the derived JSON Schema, by which stepd checks new jobs, with a stricter one.
func ArgsSchema(schema string) StepOption { return setting("args_schema", json.RawMessage(schema)) }

// OutputSchema replaces the derived JSON Schema of the output.
func OutputSchema(schema string) StepOption { return setting("output_schema", json.RawMessage(schema)) }

// Limited defines a limit on the step's calls over all workers, under the step's name.
func Limited(limit Limit) StepOption { return setting("limit", limit) }

// A Limit restricts the calls of a step type. docs/guides/limits.md describes its fields.
type Limit struct {
	Concurrency int `json:"concurrency,omitzero"`
	// Rate is such as "5/s" or "100/15m".
	Rate    string   `json:"rate,omitzero"`
	Burst   int      `json:"burst,omitzero"`
	Breaker *Breaker `json:"breaker,omitzero"`
	PerKey  *PerKey  `json:"per_key,omitzero"`
	// If is an expression that selects the calls.
	If string `json:"if,omitzero"`
}

// A Breaker pauses the calls of a [Limit] after so many failures in a row. Pause is such as "30s".
type Breaker struct {
	Failures int    `json:"failures,omitzero"`
	Pause    string `json:"pause,omitzero"`
}

// PerKey restricts each value of the expression Key, such as "args.user", separately.
type PerKey struct {
	Key         string `json:"key"`
	Concurrency int    `json:"concurrency,omitzero"`
	Rate        string `json:"rate,omitzero"`
	Burst       int    `json:"burst,omitzero"`
	// Breaker is allowed only in a [Limit].
	Breaker *Breaker `json:"breaker,omitzero"`
}

// A Queue restricts when jobs start; see [WithOwnQueue]. docs/guides/limits.md describes its fields.
type Queue struct {
	Concurrency int     `json:"concurrency,omitzero"`
	Rate        string  `json:"rate,omitzero"`
	Burst       int     `json:"burst,omitzero"`
	PerKey      *PerKey `json:"per_key,omitzero"`
	// Overlap is such as "skip" or "debounce". The default is "queue_all".
	Overlap  string    `json:"overlap,omitzero"`
	Debounce *Debounce `json:"debounce,omitzero"`
	// Tenants get the queue. The default is the tenant "default".
	Tenants []string `json:"tenants,omitzero"`
}

// Debounce starts a key's last job after a Quiet time such as "5s", or at the latest after MaxWait.
type Debounce struct {
	Quiet   string `json:"quiet"`
	MaxWait string `json:"max_wait,omitzero"`
}

// addDefaults adds the worker's timeout and retry policy where the step states none.
func (d description) addDefaults(config WorkerConfig) {
	if d["timeout_ms"] == nil && d["heartbeat_ms"] == nil && config.Timeout != 0 {
		d["timeout_ms"] = wholeMilliseconds(config.Timeout)
	}
	own, _ := d["retry"].(RetryPolicy)
	all := config.Retry
	d["retry"] = stated(nil, map[string]any{
		"attempts_max": max(cmp.Or(own.MaxAttempts, all.MaxAttempts), 0), // Unlimited is the default.
		"initial_ms":   wholeMilliseconds(cmp.Or(own.Initial, all.Initial)),
		"max_ms":       wholeMilliseconds(cmp.Or(own.Max, all.Max)),
		"multiplier":   cmp.Or(own.Multiplier, all.Multiplier),
		"jitter":       cmp.Or(own.Jitter, all.Jitter)})
}
