package stepd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"stepd.invalid/stepd/api"
)

const (
	afterLastRow = "999999999"
	silenceMax   = 45 * time.Second // stepd sends a comment every 15 s.
	valueHoldMax = 30 * time.Second // Proxies end longer requests.
)

// Wait returns the job once it has settled, also if it has not succeeded. A parked job waits for an
// operator. If the context ends first, the job keeps running, and the error has its id.
func (c *Client) Wait(ctx context.Context, id string) (*api.Job, error) {
	var job *api.Job
	for update, err := range c.Follow(ctx, id, FollowOptions{After: afterLastRow}) {
		if err != nil {
			return nil, err
		}
		job = update.Job
	}
	return job, nil
}

// FollowOptions are the options of [Client.Follow].
type FollowOptions struct {
	// Chunks also yields what the job's calls have given to [Call.Stream].
	Chunks bool
	// After continues behind the update with this [Update.Cursor].
	After string
}

// An Update is an event of a job. docs/reference/http.md describes the kinds and their data.
type Update struct {
	// Kind is "journal", "progress", "values" or "settled", and with chunks also "chunk", "gap" or
	// "restart".
	Kind   string
	Data   json.RawMessage
	Cursor string
	// Job is the job that has settled, in the last update.
	Job *api.Job
}

// Follow yields each row of the job's journal once and in order, its progress and values, and last
// the settled job. It reconnects by itself. An error ends the iteration.
func (c *Client) Follow(ctx context.Context, id string, options FollowOptions) iter.Seq2[Update, error] {
	return func(yield func(Update, error) bool) {
		w := watch{c, id, ":watch?after=", cmp.Or(options.After, "0"), yield}
		if options.Chunks {
			w.query, w.cursor = ":watch?chunks=true&cursor=", cmp.Or(options.After, "0.0")
		}
		for pauses := newBackoff(c.config.Timeout); ; {
			connected, err := w.read(ctx)
			if connected {
				pauses = newBackoff(c.config.Timeout)
			}
			failure, _ := err.(*Error)
			if failure == nil {
				return
			} else if failure.kind == ErrUnreachable && pauses.wait(ctx, failure) {
				continue
			} else if ctx.Err() != nil {
				failure = newError(nil, "wait_timeout", "job %s has not settled (see: stepctl job why %[1]s): %w", id, ctx.Err())
			}
			failure.Job = id
			yield(Update{}, failure)
			return
		}
	}
}

type watch struct {
	client            *Client
	id, query, cursor string
	yield             func(Update, error) bool
}

// read yields the server-sent events of one response. It returns no error if the iteration is over.
func (w *watch) read(parent context.Context) (connected bool, _ error) {
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)
	silence := time.AfterFunc(silenceMax, func() { cancel(errSilent) })
	defer silence.Stop()
	response, failure := w.client.open(ctx, get(jobPath(w.id)+w.query+url.QueryEscape(w.cursor)))
	if failure != nil {
		return false, failure
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusNoContent {
		job, err := w.client.exchange(parent, get(jobPath(w.id)))
		if err == nil {
			_, err = w.deliver(Update{Kind: "settled", Data: job})
		}
		return false, err
	}
	lines := bufio.NewReader(response.Body)
	for event := map[string]string{}; ; silence.Reset(silenceMax) {
		line, err := lines.ReadString('\n')
		if err != nil {
			return true, w.client.lost(ctx, err)
		}
		if line = strings.TrimRight(line, "\r\n"); line != "" {
			name, value, _ := strings.Cut(line, ":")
			event[name] = strings.TrimPrefix(value, " ")
		} else if event["data"] != "" {
			w.cursor = cmp.Or(event["id"], w.cursor)
			if more, err := w.deliver(Update{Kind: event["event"], Data: []byte(event["data"])}); !more {
				return true, err
			}
			clear(event)
		}
	}
}

func (w *watch) deliver(update Update) (more bool, _ error) {
	update.Cursor = w.cursor
	if update.Kind == "settled" {
		if err := w.client.decode(update.Data, &update.Job); err != nil {
			return false, err
		}
	}
	return w.yield(update, nil) && update.Job == nil, nil
}

// Value decodes into target what the job's function has last set under this name. It needs no
// worker. If the name has no value, it returns [ErrNotFound].
func (c *Client) Value(ctx context.Context, id, name string, target any) error {
	return c.call(ctx, get(valuePath(id, name)), &struct{ Value any }{target})
}

// WaitValue is like [Client.Value], but waits until the name has a value or the context ends.
func (c *Client) WaitValue(ctx context.Context, id, name string, target any) error {
	return c.await(ctx, valuePath(id, name)+"&", target,
		fmt.Sprintf("job %s has not set %q (see: stepctl job why %[1]s)", id, name))
}

// Reply waits for a function's reply to the event with this id, and decodes it into target. If the
// function has replied with an error, it returns [ErrRefused] with that code and message.
func (c *Client) Reply(ctx context.Context, id string, target any) error {
	return c.reply(ctx, id, "", target)
}

func (c *Client) reply(ctx context.Context, id, job string, target any) error {
	command := "message show " + id
	if job != "" {
		command = "job why " + job
	}
	return c.await(ctx, "/v1/messages/"+url.PathEscape(id)+"/reply?", target,
		fmt.Sprintf("the event %s has had no reply (see: stepctl %s)", id, command))
}

func valuePath(id, name string) string {
	return jobPath(id) + "/value?" + encodeQuery(url.Values{"name": {name}})
}

func (c *Client) await(ctx context.Context, path string, target any, late string) error {
	for {
		r := get(path)
		r.hold, r.retryPath = valueHoldMax, path[:len(path)-1]
		r.path += "wait=" + durationText(r.hold)
		err := c.call(ctx, r, &struct{ Value any }{target})
		if failure, hasFailed := errors.AsType[*Error](err); !hasFailed || (failure.Code != "value_not_set" && ctx.Err() == nil) {
			return err
		}
		if !sleep(ctx, 100*time.Millisecond) {
			return newError(nil, "wait_timeout", "%s: %w", late, ctx.Err())
		}
	}
}
