package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/coder/websocket"
)

// CertificateRemedy ends the message about a certificate that cannot be verified.
const CertificateRemedy = " (check the host name, or trust the certificate with STEPD_CA_FILE)"

// Both sides keep each message until a ping covers it, so a busy worker pings more often.
const trafficPerPing = 1 << 19

// A connection is one WebSocket, with one goroutine that reads and one that writes.
type connection struct {
	keeper     *keeper
	close      context.CancelFunc
	wakes      chan struct{}
	token      string
	isWelcomed bool
	hasSaidBye bool

	confirmedAt   time.Duration // The last answered ping or "hello" was sent then.
	pingedAt      time.Duration
	pings         map[int64]time.Duration // The unanswered pings were sent at these times.
	lastPing      int64
	writtenAtPing int64
	traffic       int
	replies       [][]byte // These uncounted frames go before the session's messages.
}

func (k *keeper) connect() {
	ctx, cancel := context.WithCancel(context.Background())
	c := &connection{keeper: k, close: cancel, wakes: make(chan struct{}, 1), confirmedAt: now(),
		pingedAt: now(), pings: map[int64]time.Duration{}}
	k.connection = c
	go func() {
		err := c.serve(ctx)
		c.whileCurrent(func() {
			if refusal, ok := errors.AsType[*Refusal](err); ok {
				k.refused(refusal.Code, refusal.Message)
			} else {
				k.disconnect(err)
			}
		})
	}()
}

// whileCurrent takes the mutex, and calls f unless the keeper has dropped this connection.
func (c *connection) whileCurrent(f func()) {
	c.keeper.link.mu.Lock()
	defer c.keeper.link.mu.Unlock()
	if c.keeper.connection == c {
		f()
	}
}

func (c *connection) wake() {
	select {
	case c.wakes <- struct{}{}:
	default:
	}
}

func (c *connection) hasStaleToken() bool {
	return c.keeper.link.config.Header().Get("Authorization") != c.token
}

// serve runs without the mutex until the connection ends.
func (c *connection) serve(ctx context.Context) error {
	config := c.keeper.link.config
	header := config.Header()
	c.token = header.Get("Authorization")
	socket, response, err := websocket.Dial(ctx, config.URL,
		&websocket.DialOptions{HTTPClient: config.HTTP, HTTPHeader: header})
	if err != nil {
		return dialFailure(response, err)
	}
	defer socket.CloseNow()
	socket.SetReadLimit(-1)
	// Closing is cheaper than a context that each read and write would have to watch.
	context.AfterFunc(ctx, func() { socket.CloseNow() })
	go c.write(ctx, socket)
	for {
		_, frame, err := socket.Read(context.Background())
		if err != nil {
			return err
		}
		if bytes.HasPrefix(frame, []byte(fragmentOpening)) {
			if frame, err = c.receiveFragment(frame); err != nil {
				return err
			}
		}
		messages, err := parse(frame)
		if err != nil {
			return err
		}
		c.whileCurrent(func() { c.receive(messages, len(frame)) })
	}
}

// receiveFragment takes the mutex, and returns the message that the fragment completes, or nil.
func (c *connection) receiveFragment(frame []byte) (line []byte, _ error) {
	first, text, _ := bytes.Cut(frame, []byte("\n"))
	heads, err := parse(first)
	c.whileCurrent(func() {
		if s := c.keeper.session; err == nil && c.isWelcomed && s != nil {
			if line = s.assemble(heads[0], text); line == nil {
				c.reply(Fields{}.line("fetch"))
			}
		}
	})
	return line, err
}

func (c *connection) reply(frame []byte) {
	c.replies = append(c.replies, frame)
	c.wake()
}

func dialFailure(response *http.Response, err error) error {
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return fmt.Errorf("%w%s", err, CertificateRemedy)
	}
	if response == nil || response.Body == nil {
		return err
	}
	problem := struct{ Code, Detail string }{"unauthorized", response.Status}
	json.NewDecoder(response.Body).Decode(&problem) // A proxy may have sent something else.
	if response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden {
		return &Refusal{problem.Code, problem.Detail}
	}
	return errors.New(problem.Detail)
}

func parse(frame []byte) (messages []*message, _ error) {
	for line := range bytes.Lines(frame) {
		if len(bytes.TrimSpace(line)) == 0 {
			continue
		}
		m := &message{line: line}
		// A message of an unknown type may use a field's name for a value of another type.
		if _, isSyntax := json.Unmarshal(line, m).(*json.SyntaxError); isSyntax {
			return nil, &Refusal{"protocol_error", "it has sent a line that is not JSON: check that " +
				"this is the address of stepd"}
		}
		messages = append(messages, m)
	}
	return messages, nil
}

func (c *connection) receive(messages []*message, size int) {
	k := c.keeper
	for _, m := range messages {
		if k.connection == c {
			k.receive(m)
		}
	}
	if c.traffic += size; c.traffic >= trafficPerPing {
		c.wake()
	}
	k.link.startWaiting(&k.link.turns)
	k.link.startWaiting(&k.link.steps)
}

// write runs without the mutex. All that comes up during one write goes into the next frame.
func (c *connection) write(ctx context.Context, socket *websocket.Conn) {
	var frame []byte
	c.whileCurrent(func() { frame, c.confirmedAt = c.keeper.hello(), now() })
	for isLast := false; ; {
		if frame == nil {
			select {
			case <-c.wakes:
			case <-ctx.Done():
				return
			}
		} else if socket.Write(context.Background(), websocket.MessageText, frame) != nil {
			return // The reader still gets stepd's last words, and then ends the connection.
		} else if isLast {
			socket.Close(websocket.StatusNormalClosure, "")
			return
		}
		frame = nil
		c.whileCurrent(func() { frame, isLast = c.nextFrame(), c.hasSaidBye })
	}
}

// nextFrame returns nil if nothing is due.
func (c *connection) nextFrame() []byte {
	s := c.keeper.session
	if !c.isWelcomed || s == nil {
		return nil
	}
	if now()-c.pingedAt >= s.lease/20 || c.traffic >= trafficPerPing {
		return c.ping(s)
	}
	if len(c.replies) > 0 {
		reply := c.replies[0]
		c.replies = slices.Delete(c.replies, 0, 1)
		return reply
	}
	frame := s.nextFrame()
	c.traffic += len(frame)
	switch {
	case frame != nil || !s.isDraining || len(s.calls) > 0:
		return frame
	case !s.owesResults():
		c.keeper.session, c.hasSaidBye = nil, true
		return Fields{}.line("bye")
	case c.writtenAtPing != s.sent:
		return c.ping(s) // The pong acknowledges the last results.
	}
	return nil
}

func (c *connection) ping(s *session) []byte {
	c.lastPing++
	c.pingedAt, c.traffic, c.writtenAtPing = now(), 0, s.sent
	c.pings[c.lastPing] = c.pingedAt
	return Fields{"ping": c.lastPing, "received": s.received}.line("ping")
}

// pong returns the time from which the lease counts.
func (c *connection) pong(ping int64) time.Duration {
	c.confirmedAt = max(c.confirmedAt, c.pings[ping])
	delete(c.pings, ping)
	return c.confirmedAt
}
