package stepdtest

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"stepd.invalid/stepd"
	"stepd.invalid/stepd/internal/values"
)

// A Recorder takes the place of stepd and of an outbox. It keeps jobs and messages, and runs
// nothing. It is safe for concurrent use.
type Recorder struct {
	// Client submits and publishes to the recorder. Any other request fails.
	Client *stepd.Client

	mu       sync.Mutex
	jobs     []json.RawMessage
	messages []stepd.Message
	idsByKey map[string]string
}

// NewRecorder returns an empty recorder.
func NewRecorder(t testing.TB) *Recorder {
	t.Helper()
	r := &Recorder{idsByKey: map[string]string{}}
	var err error
	r.Client, err = stepd.NewClient(stepd.ClientConfig{Endpoint: stepd.Endpoint{Server: "unix:recorder"},
		WrapTransport: func(http.RoundTripper) http.RoundTripper { return transport{r} }})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// Jobs returns the JSON of the jobs so far, in order. A repeated key adds no job.
func (r *Recorder) Jobs() []json.RawMessage {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.jobs)
}

// Messages returns the messages so far, in order. Each body is a [json.RawMessage].
func (r *Recorder) Messages() []stepd.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.messages)
}

var outboxInsert = regexp.MustCompile(
	`(?s)^INSERT INTO stepd_outbox .*, '(job|message)', (?:NULL|'(.*?)'), (?:NULL|(.*)), '(.*)'\)$`)

// Tx is a [stepd.Tx] that records what [stepd.Outbox] writes, as if it were committed.
func (r *Recorder) Tx(_ context.Context, statement string) (int64, error) {
	row := outboxInsert.FindStringSubmatch(statement)
	if row == nil {
		return 0, fmt.Errorf("a Recorder serves only an outbox: use a database for %q", statement)
	}
	content, err := base64.StdEncoding.DecodeString(row[4])
	r.mu.Lock()
	defer r.mu.Unlock()
	if row[1] == "job" {
		r.add(content)
	} else {
		correlation := strings.ReplaceAll(strings.TrimSuffix(strings.TrimPrefix(row[3], "'"), "'"), "''", "'")
		r.messages = append(r.messages, stepd.Message{Type: row[2], Correlation: correlation, Body: json.RawMessage(content)})
	}
	return 1, err
}

// add needs the mutex. It keeps the job, unless an earlier one has its key.
func (r *Recorder) add(text []byte) stepd.Submitted {
	var job struct{ Key string }
	json.Unmarshal(text, &job)
	existing := job.Key != "" && r.idsByKey[job.Key] != ""
	if !existing {
		r.idsByKey[job.Key], r.jobs = rand.Text(), append(r.jobs, text)
	}
	return stepd.Submitted{ID: r.idsByKey[job.Key], Key: job.Key, Existing: existing}
}

type transport struct{ *Recorder }

func (r transport) RoundTrip(request *http.Request) (*http.Response, error) {
	body, _ := io.ReadAll(request.Body)
	response := httptest.NewRecorder()
	answers := json.NewEncoder(response)
	r.mu.Lock()
	defer r.mu.Unlock()
	uri := strings.TrimSuffix(request.URL.RequestURI(), "?needs_stepd_1.5")
	switch target := request.Method + " " + uri; {
	case target == "POST /v1/messages":
		var content json.RawMessage
		message := stepd.Message{Body: &content}
		json.Unmarshal(body, &message)
		message.Body = content
		r.messages = append(r.messages, message)
		answers.Encode(map[string]any{"id": message.ID, "type": message.Type})
	case strings.HasPrefix(target, "POST /v1/jobs") && r.takesAll(target, body):
		for line := range bytes.Lines(body) {
			answers.Encode(r.add(bytes.TrimSpace(line)))
		}
	default:
		response.WriteHeader(http.StatusBadRequest)
		answers.Encode(map[string]any{"code": "needs_daemon",
			"detail": "a Recorder cannot answer this " + target + ": use StartDaemon"})
	}
	return response.Result(), nil
}

// takesAll is false for a request that waits for its job, or prepares it for a transaction.
func (transport) takesAll(target string, body []byte) bool {
	var job struct{ Transaction any }
	json.Unmarshal(body, &job)
	return job.Transaction == nil && (target == "POST /v1/jobs" || target == "POST /v1/jobs:batch")
}

// Enqueued returns the arguments with which the jobs run the step, in order. It takes
// [Recorder.Jobs], or the jobs of [stepd.Call.Effects].
func Enqueued[A any](t testing.TB, jobs []json.RawMessage, step interface {
	Name() string
	Job(A, ...stepd.JobOption) stepd.Job
}) (found []A) {
	t.Helper()
	for _, text := range jobs {
		var job struct {
			Steps []struct {
				Step string
				Args json.RawMessage
			}
		}
		json.Unmarshal(text, &job)
		for _, each := range job.Steps {
			if each.Step != step.Name() {
				continue
			}
			var args A
			if err := values.Decode(bytes.TrimPrefix(each.Args, []byte(`{"$literal":`)), &args); err != nil {
				t.Fatalf("cannot read the arguments of %s: %v", each.Step, err)
			}
			found = append(found, args)
		}
	}
	return found
}
