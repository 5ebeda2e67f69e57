package stepd

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"time"

	"stepd.invalid/stepd/api"
)

// ClientConfig has the settings of a [Client]. All fields are optional.
type ClientConfig struct {
	Endpoint Endpoint
	Tenant   string
	// Timeout is how long a request is repeated, with the same key, while stepd is down. The default
	// is 30 s. It does not limit how long the client waits for a job.
	Timeout time.Duration
	// WrapTransport can add tracing, for example with otelhttp.NewTransport. A job continues the
	// trace of the request that has submitted it.
	WrapTransport func(http.RoundTripper) http.RoundTripper
	// Logger gets warnings. It is [slog.Default] by default.
	Logger *slog.Logger
}

// A Client talks to one stepd. It is safe for concurrent use. Its errors are of the type [Error].
type Client struct {
	config    ClientConfig
	route     *route
	transport http.RoundTripper
}

// NewClient checks the configuration, and connects only with the first request.
func NewClient(config ClientConfig) (*Client, error) {
	route, err := config.Endpoint.open()
	if err != nil {
		return nil, err
	}
	if !isPrintable(config.Tenant) {
		return nil, newError(ErrRefused, "bad_tenant", "the tenant may have only printable ASCII characters")
	}
	config.Timeout, config.Logger = cmp.Or(config.Timeout, 30*time.Second), cmp.Or(config.Logger, slog.Default())
	c := &Client{config, route, route.transport}
	if config.WrapTransport != nil {
		c.transport = config.WrapTransport(c.transport)
	}
	return c, nil
}

// Close closes the idle connections.
func (c *Client) Close() { c.route.transport.CloseIdleConnections() }

// Request calls any route of the HTTP API that answers with JSON. The body and the response may be
// nil. If the response to a change is lost, it returns [ErrUnsure] and does not repeat the request.
func (c *Client) Request(ctx context.Context, method, path string, body, response any) error {
	return c.call(ctx, request{method: method, path: "/" + strings.TrimPrefix(path, "/"), body: body}, response)
}

func get(path string) request { return request{method: http.MethodGet, path: path} }

func post(path, key string, body any) request {
	return request{method: http.MethodPost, path: path, key: key, body: body}
}

func jobPath(id string) string { return "/v1/jobs/" + url.PathEscape(id) }

// newID returns a UUID of version 7 (RFC 9562), which keeps the store's index cheap to write.
func newID() string {
	b := make([]byte, 16)
	binary.BigEndian.PutUint64(b, uint64(time.Now().UnixMilli())<<16)
	rand.Read(b[6:])
	return uuidOf(7, b)
}

func uuidOf(version byte, b []byte) string {
	b[6], b[8] = b[6]&0x0f|version<<4, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

// Job returns the job as it is now.
func (c *Client) Job(ctx context.Context, id string) (*api.Job, error) {
	return answerTo[api.Job](ctx, c, get(jobPath(id)))
}

// Search yields the matching jobs, newest first, and fetches pages as needed. Unless the filter
// asks for them, it leaves out bodies and successful undos. An error ends the iteration.
func (c *Client) Search(ctx context.Context, filter api.JobFilter) iter.Seq2[api.JobLine, error] {
	if filter.Body == nil || !*filter.Body {
		filter.Body, filter.SuccessfulUndo = new(bool), cmp.Or(filter.SuccessfulUndo, new(bool))
	}
	return func(yield func(api.JobLine, error) bool) {
		for query := queryOf(filter); ; {
			var page struct {
				Jobs []api.JobLine
				Next string
			}
			if err := c.call(ctx, get("/v1/jobs?"+encodeQuery(query)), &page); err != nil {
				yield(api.JobLine{}, err)
				return
			}
			for _, job := range page.Jobs {
				if !yield(job, nil) {
					return
				}
			}
			if query.Set("before", page.Next); page.Next == "" {
				return
			}
		}
	}
}

func encodeQuery(query url.Values) string { return strings.ReplaceAll(query.Encode(), "+", "%20") }

func queryOf(filter api.JobFilter) url.Values {
	query := url.Values{"limit": {"200"}}
	fields := reflect.ValueOf(filter)
	for at := range fields.NumField() {
		name, field := fields.Type().Field(at).Tag.Get("query"), fields.Field(at)
		if field.IsZero() {
			continue
		}
		switch value := reflect.Indirect(field).Interface().(type) {
		case []string:
			query[name] = value
		case map[string]string:
			for tag, text := range value {
				query.Add("tag", tag+"="+text)
			}
		case time.Time:
			query.Set(name, value.UTC().Format(time.RFC3339Nano))
		default:
			query.Set(name, fmt.Sprint(value))
		}
	}
	return query
}

// An OutgoingEvent goes to the step or function that waits for its key, now or later.
type OutgoingEvent struct {
	Key string `json:"key"`
	// Data is optional, like the fields that follow.
	Data any `json:"data,omitzero"`
	// ID makes the event unique. The default is a new one.
	ID string `json:"id"`
	// Job is the id of the only job that may take the event.
	Job string `json:"job,omitzero"`
}

// SendEvent sends an event.
func (c *Client) SendEvent(ctx context.Context, event OutgoingEvent) (*api.EventSent, error) {
	event.ID = cmp.Or(event.ID, newID())
	return answerTo[api.EventSent](ctx, c, post("/v1/events", event.ID, event))
}

// Send sends an event to the live job of a workflow function's instance, or starts one for it.
// [Client.Reply] waits for the function's answer.
func (c *Client) Send(ctx context.Context, function, instance string, event OutgoingEvent) (*api.InstanceSent, error) {
	event.ID = cmp.Or(event.ID, newID())
	body := struct {
		OutgoingEvent
		Instance string `json:"instance"`
	}{event, instance}
	return answerTo[api.InstanceSent](ctx, c, post("/v1/sagas/"+url.PathEscape(function)+":send", event.ID, body))
}

// Instance returns the newest job of a workflow function's instance, its state and its values.
func (c *Client) Instance(ctx context.Context, function, instance string) (*api.Saga, error) {
	query := encodeQuery(url.Values{"correlation": {instance}})
	return answerTo[api.Saga](ctx, c, get("/v1/sagas/"+url.PathEscape(function)+"?"+query))
}

// Publish publishes a message.
func (c *Client) Publish(ctx context.Context, message Message) (*api.MessagePublished, error) {
	message.ID = cmp.Or(message.ID, newID())
	return answerTo[api.MessagePublished](ctx, c, post("/v1/messages", message.ID, message))
}

// A Schedule starts a job by a Cron expression, or Every so often.
type Schedule struct {
	Name  string
	Cron  string
	Every time.Duration
	// Job runs without its delay.
	Job Job
	// Zone is an IANA time zone, by default "UTC".
	Zone string
	// Overlap says what happens while the previous job is unsettled, by default "skip".
	Overlap string
	// More has any other fields of docs/guides/schedules.md, such as "catch_up" or "jitter".
	More map[string]any
}

// Schedule creates or updates a schedule. It needs the role "operate".
func (c *Client) Schedule(ctx context.Context, s Schedule) error {
	s.Job.Delay = 0
	job, err := encodeJob(s.Job.fields(), true)
	if err != nil {
		return err
	}
	document := stated(s.More, map[string]any{"kind": "schedule", "name": s.Name, "cron": s.Cron,
		"every": s.Every, "job": job, "zone": s.Zone, "overlap": s.Overlap})
	return c.call(ctx, post("/v1/definitions:apply", s.Name, map[string]any{"documents": []any{document}}), nil)
}

// Unschedule deletes the schedule, if it exists.
func (c *Client) Unschedule(ctx context.Context, name string) error {
	err := c.call(ctx, request{method: http.MethodDelete, path: "/v1/schedules/" + url.PathEscape(name), key: name}, nil)
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
