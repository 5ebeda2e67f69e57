package link

import (
	"encoding/json"
	"os"
	"strings"
)

// A Request has the fields of a "call" message.
type Request struct {
	Number          int64           `json:"call"`
	StepType        string          `json:"step_type"`
	Phase           string          `json:"phase"`
	Args            json.RawMessage `json:"args"`
	Tenant          string          `json:"tenant"`
	Job             string          `json:"job"`
	OutermostJob    string          `json:"outermost_job"`
	FirstJob        string          `json:"first_job"`
	Step            string          `json:"step"`
	IdempotencyKey  string          `json:"idempotency_key"`
	ExecuteKey      string          `json:"execute_key"`
	Attempt         int             `json:"attempt"`
	LastAttempt     bool            `json:"last_attempt"`
	HasSecrets      bool            `json:"has_secrets"`
	OutcomeUnknown  bool            `json:"outcome_unknown"`
	FencingToken    int64           `json:"fencing_token"`
	Output          json.RawMessage `json:"output"`
	Checkpoint      json.RawMessage `json:"checkpoint"`
	TimeLeftMs      *int64          `json:"time_left_ms"`
	HeartbeatMs     int64           `json:"heartbeat_ms"`
	LeaseMs         int64           `json:"lease_ms"` // A "welcome" has this field too.
	Ahead           bool            `json:"ahead"`
	Ticket          string          `json:"ticket"`
	Files           string          `json:"files"`
	FilesUser       *int            `json:"files_user"`
	Labels          []string        `json:"labels"`
	HasCompensation bool            `json:"has_compensation"`
	Traceparent     string          `json:"traceparent"`
	Tracestate      string          `json:"tracestate"`
	Correlation     string          `json:"correlation"`
	Workflow        json.RawMessage `json:"workflow"`
}

// Limits are the sizes that stepd accepts, in bytes.
type Limits struct {
	Line       int `json:"message_bytes_max"`
	Output     int `json:"output_bytes_max"`
	Checkpoint int `json:"checkpoint_bytes_max"`
}

// A message is any message from stepd.
type message struct {
	Type string `json:"type"`
	Request
	Limits
	Session   string   `json:"session"`
	Resumed   bool     `json:"resumed"`
	Adopted   []int64  `json:"adopted"`
	Elsewhere []int64  `json:"elsewhere"`
	Features  []string `json:"features"`
	Warnings  []string `json:"warnings"`
	Received  int64    `json:"received"`
	Ping      int64    `json:"ping"`
	Ask       int64    `json:"ask"`
	From      int      `json:"from"`
	To        int      `json:"to"`
	Bytes     int      `json:"bytes"`
	Reason    string   `json:"reason"`
	Key       string   `json:"key"`
	Code      string   `json:"code"`
	Message   string   `json:"message"`
	line      []byte
}

// A claim asks a restarted stepd, or another host, to adopt a call.
type claim struct {
	Call      int64  `json:"call"`
	Ticket    string `json:"ticket"`
	ElapsedMs int64  `json:"elapsed_ms"`
}

// Fields are the fields of a message to stepd. All values must be encodable.
type Fields map[string]any

func (f Fields) line(kind string) []byte {
	f["type"] = kind
	line, err := json.Marshal(f)
	if err != nil {
		panic("stepd: a message cannot be encoded: " + err.Error())
	}
	return line
}

// ownProcess lets a stepd on this machine see the end of this process. Only Linux has these files.
func ownProcess() Fields {
	namespace, _ := os.Readlink("/proc/self/ns/pid")
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if namespace == "" || len(boot) == 0 {
		return nil
	}
	id := strings.TrimSpace(string(boot))
	return Fields{"pid": os.Getpid(), "pid_namespace": namespace, "boot_id": id}
}
