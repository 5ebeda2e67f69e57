package stepd

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"stepd.invalid/stepd/api"
	"stepd.invalid/stepd/internal/link"
	"stepd.invalid/stepd/internal/values"
)

// A request is repeated until stepd answers.
type request struct {
	method, path string
	body         any           // It is encoded, unless it is jsonLines or encoded.
	key          string        // It makes a repeat harmless. Without one, only a GET is repeated.
	timeout      time.Duration // It replaces the client's.
	hold         time.Duration // stepd may delay its response for so long.
	retryPath    string        // It asks for no delay, because a proxy would end each like the first.
	isTyped      bool
}

// jsonLines is a body with an object on each line.
type jsonLines []byte

// encoded is a body that is JSON already.
type encoded []byte

func encodeRequest(body any) (json.RawMessage, error) {
	if text, isEncoded := body.(encoded); isEncoded {
		return json.RawMessage(text), nil
	}
	text, err := values.Encode(body)
	if err != nil {
		return nil, newError(ErrRefused, "not_json", "the value cannot be sent as JSON: %w", err)
	}
	return text, nil
}

// answerTo returns the decoded response.
func answerTo[T any](ctx context.Context, c *Client, r request) (*T, error) {
	answer := new(T)
	if err := c.call(ctx, r, answer); err != nil {
		return nil, err
	}
	return answer, nil
}

// call decodes the response into answer, unless that is nil.
func (c *Client) call(ctx context.Context, r request, answer any) error {
	text, err := c.exchange(ctx, r)
	if err != nil || answer == nil {
		return err
	}
	return c.decode(text, answer)
}

func (c *Client) decode(text []byte, answer any) error {
	if err := values.Decode(text, answer); err != nil {
		return newError(nil, "bad_response", "cannot read the response from %s: %w", c.route.server, err)
	}
	return nil
}

func (c *Client) exchange(ctx context.Context, r request) (text []byte, err error) {
	if _, isLines := r.body.(jsonLines); r.body != nil && !isLines {
		if r.body, err = encodeRequest(r.body); err != nil {
			return nil, err
		}
	}
	pauses := newBackoff(cmp.Or(r.timeout, c.config.Timeout))
	lastDeadline := pauses.deadline.Add(r.hold)
	for isUnsure := false; ; r.path = cmp.Or(r.retryPath, r.path) {
		began := time.Now()
		text, failure := c.attempt(ctx, r, pauses.deadline.Add(r.hold))
		switch {
		case failure == nil:
			return text, nil
		case failure.kind == ErrNotFound && isUnsure && r.method == http.MethodDelete:
			return nil, nil // An earlier attempt has deleted it.
		case failure.kind == ErrUnreachable:
			isLost := failure.Code == "connection_lost" || failure.Code == "unsure"
			isUnsure = isUnsure || (isLost && r.method != http.MethodGet)
			pauses.deadline = pauses.deadline.Add(min(time.Since(began), lastDeadline.Sub(pauses.deadline)))
			if (r.key != "" || !isUnsure) && pauses.wait(ctx, failure) {
				continue
			}
			failure.cause = cmp.Or(ctx.Err(), failure.cause)
		case failure.Status < 500 && failure.kind != ErrNotAllowed:
			return nil, failure // stepd refuses these before it looks for the key.
		}
		if isUnsure {
			return nil, unsure(failure, r.key)
		}
		return nil, failure
	}
}

func unsure(failure *Error, key string) *Error {
	err := &Error{Code: "unsure", Message: failure.Message + "; the request may have been recorded",
		Status: failure.Status, Key: key, kind: ErrUnsure, cause: failure.cause}
	if key != "" {
		err.Message += fmt.Sprintf(": repeat it with the key %s to find out", key)
	}
	return err
}

func (c *Client) attempt(ctx context.Context, r request, deadline time.Time) ([]byte, *Error) {
	ctx, cancel := context.WithDeadlineCause(ctx, deadline, errSilent)
	defer cancel()
	response, failure := c.open(ctx, r)
	if failure != nil {
		return nil, failure
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, c.lost(ctx, err)
	}
	return text, nil
}

var errSilent = errors.New("it does not answer")

// open returns a successful response. Its error is ErrUnreachable if a retry may help.
func (c *Client) open(ctx context.Context, r request) (*http.Response, *Error) {
	header := c.route.header()
	token := header.Get("Authorization")
	var content []byte
	switch body := r.body.(type) {
	case json.RawMessage:
		content, header["Content-Type"] = body, []string{"application/json"}
	case jsonLines:
		content, header["Content-Type"] = body, []string{"application/x-ndjson"}
	}
	if c.config.Tenant != "" {
		header.Set("X-Stepd-Tenant", c.config.Tenant)
	}
	if r.isTyped {
		header.Set("X-Stepd-Checked", "true")
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	outgoing, err := http.NewRequestWithContext(ctx, r.method, c.route.url+r.path, bytes.NewReader(content))
	if err != nil {
		return nil, newError(ErrRefused, "bad_request", "%w", err)
	}
	outgoing.Header = header
	if r.method == http.MethodPost {
		// An older stepd refuses this parameter, and so the request, before anything has happened.
		outgoing.URL.RawQuery = strings.TrimPrefix(outgoing.URL.RawQuery+"&needs_stepd_1.5", "&")
	}
	response, err := c.transport.RoundTrip(outgoing)
	switch {
	case err != nil && connected.Load():
		return nil, c.lost(ctx, err)
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return nil, newError(ErrNotAllowed, "cannot_connect", "cannot connect to stepd at %s: %w%s",
			c.route.server, err, link.CertificateRemedy)
	case errors.Is(err, fs.ErrPermission):
		return nil, newError(ErrNotAllowed, "cannot_connect", "cannot connect to stepd at %s: %w", c.route.server, err)
	case err != nil:
		return nil, newError(ErrUnreachable, "unreachable",
			"cannot connect to stepd at %s: %w (start stepd, or set STEPD_SERVER)", c.route.server, err)
	case response.StatusCode < 300:
		return response, nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	failure := errorIn(response.StatusCode, text, response.Header.Get("Retry-After"))
	if failure.kind == ErrNotAllowed && c.route.header().Get("Authorization") != token {
		return nil, newError(ErrUnreachable, "token_replaced", "the token was replaced during the request")
	}
	return nil, failure
}

// lost prefers the context's cause, which HTTP/2 would report as if the caller's own had ended.
func (c *Client) lost(ctx context.Context, cause error) *Error {
	cause = cmp.Or(context.Cause(ctx), cause)
	return newError(ErrUnreachable, "connection_lost", "no response from stepd at %s: %w", c.route.server, cause)
}

var (
	kindOfStatus = map[int]error{400: ErrRefused, 401: ErrNotAllowed, 403: ErrNotAllowed, 404: ErrNotFound,
		409: ErrWrongState, 413: ErrRefused, 422: ErrRefused, 503: ErrUnreachable, 507: ErrNotStored}
	kindOfQuota = map[string]error{"priority_quota": ErrRefused, "unsettled_jobs_quota": ErrUnreachable,
		"connections_quota": ErrUnreachable}
)

// errorIn reads a problem document, or whatever a proxy has sent in its place.
func errorIn(status int, body []byte, retryAfter string) *Error {
	var problem struct {
		Status           any
		Code, Detail, ID string
		Errors           []api.Remark
	}
	json.Unmarshal(body, &problem)
	_, isHealth := problem.Status.(string)
	isOwn := (problem.Code != "" && problem.Status == float64(status)) || (status == 503 && isHealth)
	if !isOwn && (status == 429 || status == 500 || (status >= 502 && status <= 504)) {
		err := &Error{Code: "connection_lost", Status: status, kind: ErrUnreachable,
			Message: fmt.Sprint("no response from stepd: a proxy answered with status ", status)}
		if status == 429 { // The proxy has not passed the request on.
			err.Code = "unreachable"
		}
		if seconds, bad := strconv.ParseInt(retryAfter, 10, 32); bad == nil && status <= 500 {
			err.retryAfter = time.Duration(seconds) * time.Second
		} else if at, bad := http.ParseTime(retryAfter); bad == nil && status <= 500 {
			err.retryAfter = time.Until(at)
		}
		return err
	}
	var remarks []string
	for _, remark := range problem.Errors {
		remarks = append(remarks, cmp.Or(remark.Pointer, remark.Code)+" "+remark.Message)
	}
	err := &Error{Code: problem.Code, Status: status, Job: problem.ID, Remarks: problem.Errors,
		kind: cmp.Or(kindOfQuota[problem.Code], kindOfStatus[status]), Message: cmp.Or(
			strings.Join(remarks, "; "), problem.Detail, fmt.Sprint("stepd or a proxy answered with status ", status))}
	if status == 409 && strings.HasSuffix(problem.Code, "_taken") {
		err.kind = ErrKeyTaken
	}
	return err
}

// A backoff has the pauses between attempts, which double up to a second, and their deadline.
type backoff struct {
	pause    time.Duration
	deadline time.Time
}

func newBackoff(timeout time.Duration) backoff {
	return backoff{20 * time.Millisecond, time.Now().Add(timeout)}
}

// wait returns false if the context ends, and at once if the pause would pass the deadline.
func (b *backoff) wait(ctx context.Context, failure *Error) bool {
	pause := max(b.pause, failure.retryAfter)
	b.pause = min(2*b.pause, time.Second)
	return pause < time.Until(b.deadline) && sleep(ctx, pause)
}

func sleep(ctx context.Context, duration time.Duration) bool {
	select {
	case <-time.After(duration):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}
