package stepd

import "encoding/json"

// This file has the messages of docs/reference/workflow-protocol.md.

// A turn is what stepd gives a workflow function in one call.
type turn struct {
	StartedAtMs    int64           `json:"started_at_ms"`
	Operations     int             `json:"operations"`
	Patches        []string        `json:"patches"`
	Cache          string          `json:"cache"`
	More           bool            `json:"more"`
	Memo           turnMemo        `json:"memo"`
	Instance       string          `json:"instance"`
	ShouldContinue bool            `json:"should_continue"`
	Results        []turnResult    `json:"results"`
	Origins        []turnOrigin    `json:"origins"`
	Accepted       []string        `json:"accepted"`
	Cancel         *turnCancel     `json:"cancel"`
	State          json.RawMessage `json:"state"` // Only a request has it, also if it is null.

	setsAside bool // A retry has let this turn set events aside.
}

// A turnCancel says where in its history the function was cancelled.
type turnCancel struct {
	After      int    `json:"after"` // This is a count of results.
	Operations int    `json:"operations"`
	More       bool   `json:"more"`
	AtMs       int64  `json:"at_ms"`
	Message    string `json:"message"`
}

// A turnMemo is what this package has recorded for its replays.
type turnMemo struct {
	Draws    *drawCount                 `json:"draws,omitempty"`
	LongFrom *int                       `json:"should_continue,omitempty"` // This is a count of results.
	Fields   map[string][]string        `json:"fields,omitempty"`
	Replies  *replyDigest               `json:"replies,omitempty"`
	Others   map[string]json.RawMessage `json:",embed"` // It has the fields of single operations.
}

// A drawCount says that the function made its last random draw when it had had so many results.
type drawCount struct {
	Count   int `json:"count"`
	Results int `json:"results"`
}

type turnResult struct {
	Operation int             `json:"operation"`
	State     string          `json:"state"`
	AtMs      int64           `json:"at_ms"`
	Output    json.RawMessage `json:"output"`
	Error     struct {
		Code    string         `json:"code"`
		Message string         `json:"message"`
		Details map[string]any `json:"details"`
	} `json:"error"`
}

// A turnOrigin is the job from which a rerun has kept its first results.
type turnOrigin struct {
	Results        int    `json:"results"`
	IdempotencyKey string `json:"idempotency_key"`
	Job            string `json:"job"`
}

// A history is what earlier turns have started and received.
type history struct {
	Operations []recordedOperation `json:"operations"`
	Results    []turnResult        `json:"results"`
	Arguments  []recordedArguments `json:"arguments"`
}

type recordedOperation struct {
	Name      string `json:"name"`
	Digest    string `json:"digest"`
	Discarded bool   `json:"discarded"`
}

type recordedArguments struct {
	Operation int             `json:"operation"`
	Args      json.RawMessage `json:"args"` // It is absent if the operation's job was removed.
}

// An operationRequest is an operation, a deferred step or a compensation.
type operationRequest struct {
	Name       string            `json:"name,omitempty"`
	Digest     string            `json:"digest,omitempty"`
	Step       string            `json:"step,omitempty"`
	Workflow   string            `json:"workflow,omitempty"`
	Args       json.RawMessage   `json:"args"`
	Secrets    map[string]string `json:"secrets,omitempty"`
	Retry      map[string]any    `json:"retry,omitempty"`
	Timeout    string            `json:"timeout,omitempty"`
	Heartbeat  string            `json:"heartbeat,omitempty"`
	Within     string            `json:"within,omitempty"`
	RunsOn     string            `json:"runs_on,omitempty"`
	InRace     bool              `json:"in_race,omitempty"`
	Compensate *operationRequest `json:"compensate,omitempty"`
	Map        map[string]any    `json:"map,omitempty"`
	Replaces   *int              `json:"replaces,omitempty"`
}

// An outgoingRequest is a method's send, or the arguments of a call.
type outgoingRequest struct {
	Function string `json:"function"`
	Instance string `json:"instance"`
	Key      string `json:"key"`
	Data     any    `json:"data,omitzero"`
	ID       string `json:"id,omitzero"`
	Delay    string `json:"delay,omitzero"`
}

// A turnAnswer is what a turn asks of stepd. For a list with omitzero, empty differs from absent.
type turnAnswer struct {
	Start          []*operationRequest        `json:"start,omitempty"`
	More           bool                       `json:"more,omitempty"`
	Cache          string                     `json:"cache,omitempty"`
	CleansUp       bool                       `json:"cleans_up,omitempty"`
	Skipped        []string                   `json:"skipped,omitempty"`
	Discard        []int                      `json:"discard"`
	Cancelled      []int                      `json:"cancelled,omitempty"`
	Failed         *int                       `json:"failed,omitempty"`
	Read           []int                      `json:"read,omitempty"`
	Unread         []int                      `json:"unread"`
	Lost           []int                      `json:"lost,omitempty"`
	LostToTimer    []int                      `json:"lost_to_timer,omitempty"`
	Patches        []string                   `json:"patches,omitempty"`
	MissedPatches  []string                   `json:"missed_patches,omitzero"`
	Checksums      checksums                  `json:"checksums,omitzero"`
	Memo           map[string]any             `json:"memo,omitempty"`
	Origins        bool                       `json:"origins,omitempty"`
	Defer          []*operationRequest        `json:"defer,omitempty"`
	DeferredBefore *int                       `json:"deferred_before,omitempty"`
	Values         map[string]json.RawMessage `json:"values,omitempty"`
	Unset          []string                   `json:"unset,omitempty"`
	Replies        map[string]json.RawMessage `json:"replies,omitempty"`
	ErrorReplies   map[string]errorReply      `json:"error_replies,omitempty"`
	Commit         *int                       `json:"commit,omitempty"`
	Continue       bool                       `json:"continue,omitempty"`
	State          json.RawMessage            `json:"state,omitempty"`
	Sends          []json.RawMessage          `json:"sends,omitempty"`
}

// The checksums cover the deferred steps and the operations with an id, before and after a turn's
// results. With them, stepd tells a reverted patch from a dropped one.
type checksums struct {
	Before uint32 `json:"before"`
	After  uint32 `json:"after"`
}

type errorReply struct {
	Code    string `json:"code"`
	Message string `json:"message"`
}
