package link

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"time"
)

// Interrupted is the reason of a stop that comes from the worker, and not from stepd.
const Interrupted = "interrupted"

// Beyond these sizes of a session's backlog, chunks and log lines are left out.
const (
	backlogForChunks = 8 << 20
	backlogForLogs   = 16 << 20
)

type callState int

const (
	waiting callState = iota
	running
	ended
)

// An ask waits for its answer.
type ask struct {
	line   []byte
	answer chan []byte
}

// A Call is a request from its arrival to its result. Its methods are safe for concurrent use, and
// do nothing once it has ended.
type Call struct {
	Request
	Limits Limits

	link       *Link
	lane       *lane
	session    *session // It changes with an adoption, and is nil if stepd has given the call up.
	state      callState
	receivedAt time.Duration
	goneBy     time.Duration // A call without a session must have ended by then.

	stopReason string
	stoppedAt  time.Duration
	onStop     func(reason string)
	stuck      *Stuck

	beat         Fields // These fields have not been sent yet.
	nextBeatAt   time.Duration
	asks         map[int64]ask
	lastAsk      int64
	chunks       int
	heldChunk    []byte
	droppedLines int
}

// OnStop has f called when the call is asked to stop, and again if it is interrupted later.
// f runs under the link's mutex.
func (c *Call) OnStop(f func(reason string)) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	c.onStop = f
	if c.stopReason != "" {
		f(c.stopReason)
	}
}

// Beat sends a heartbeat. Beats that follow each other closely are merged.
func (c *Call) Beat(fields Fields) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	if c.beat == nil {
		c.beat = Fields{}
	}
	maps.Copy(c.beat, fields)
	c.sendBeat(now())
}

// Log sends a line of the job's log, unless stepd is far behind.
func (c *Call) Log(fields Fields) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	if c.session != nil && c.session.backlogBytes >= backlogForLogs {
		c.droppedLines++
		return
	}
	if c.droppedLines > 0 {
		fields["dropped"], c.droppedLines = c.droppedLines, 0
	}
	c.write(c.line("log", fields))
}

// Chunk sends the next chunk of the call's stream. Without data, stepd shows a gap.
func (c *Call) Chunk(data json.RawMessage) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	fields := Fields{"index": c.chunks}
	c.chunks++
	if data != nil {
		fields["data"] = data
	}
	c.heldChunk = c.line("chunk", fields)
	if c.session != nil && c.session.backlogBytes < backlogForChunks {
		c.write(c.heldChunk)
		c.heldChunk = nil
	}
}

// Ask returns stepd's answer, or nil if the context ends first or no answer can come any more.
func (c *Call) Ask(ctx context.Context, fields Fields) []byte {
	c.link.mu.Lock()
	if c.session == nil || c.state == ended {
		c.link.mu.Unlock()
		return nil
	}
	if _, saves := fields["checkpoint"]; saves { // An older one must not overwrite this one.
		delete(c.beat, "checkpoint")
	}
	c.lastAsk++
	fields["ask"] = c.lastAsk
	asked := ask{c.line("ask", fields), make(chan []byte, 1)}
	if c.asks == nil {
		c.asks = map[int64]ask{}
	}
	c.asks[c.lastAsk] = asked
	c.session.write(entry{line: asked.line, call: c.Number, ask: c.lastAsk})
	c.link.mu.Unlock()
	select {
	case answer := <-asked.answer:
		return answer
	case <-ctx.Done():
		return nil
	}
}

// End sends the line of the result, and frees the call's slot.
func (c *Call) End(result []byte) {
	c.link.mu.Lock()
	defer c.link.mu.Unlock()
	if c.heldChunk != nil {
		c.write(c.heldChunk)
	}
	c.end(result)
	delete(c.lane.running, c)
	c.link.startWaiting(c.lane)
}

func (c *Call) end(result []byte) {
	c.state = ended
	c.dropAsks()
	if c.session != nil {
		delete(c.session.calls, c.Number)
		c.session.write(entry{line: result, call: c.Number, isResult: true, claim: c.claim()})
	}
}

// withdraw returns the call to stepd, unless it has begun.
func (c *Call) withdraw() {
	if c.state == waiting {
		c.end(fmt.Appendf(nil, `{"type":"result","call":%d,"outcome":"not_started"}`, c.Number))
	}
}

func (c *Call) stop(reason string) {
	c.withdraw()
	isNews := c.stopReason == "" || (reason == Interrupted && c.stopReason != Interrupted)
	if c.state != running || !isNews {
		return
	}
	if c.stopReason == "" {
		c.stoppedAt = now()
	}
	c.stopReason = reason
	if c.onStop != nil {
		c.onStop(reason)
	}
}

// disown stops a call that stepd has given up. Nothing more is sent about it.
func (c *Call) disown() {
	c.goneBy = c.leaseEnd()
	delete(c.session.calls, c.Number)
	c.session = nil
	c.stop(Interrupted)
	c.dropAsks()
}

func (c *Call) dropAsks() {
	for _, asked := range c.asks {
		close(asked.answer)
	}
	c.asks = nil
}

// leaseEnd is the time by which the call must have ended, unless the lease is renewed.
func (c *Call) leaseEnd() time.Duration {
	if s := c.session; s != nil {
		return s.leaseStart + max(milliseconds(c.LeaseMs), s.lease) - s.lease/4
	}
	return c.goneBy
}

func (c *Call) claim() claim {
	return claim{c.Number, c.Ticket, (now() - c.receivedAt).Milliseconds()}
}

func (c *Call) line(kind string, fields Fields) []byte {
	fields["call"] = c.Number
	return fields.line(kind)
}

func (c *Call) write(line []byte) {
	if c.session != nil && c.state != ended {
		c.session.write(entry{line: line, call: c.Number})
	}
}

func (c *Call) sendBeat(at time.Duration) {
	if c.beat == nil || at < c.nextBeatAt {
		return
	}
	c.write(c.line("beat", c.beat))
	c.beat, c.nextBeatAt = nil, at+time.Second
	if c.HeartbeatMs > 0 {
		c.nextBeatAt = at + min(time.Second, milliseconds(c.HeartbeatMs)/4)
	}
}

// tick watches a running call.
func (c *Call) tick(at time.Duration) {
	c.sendBeat(at)
	if at >= c.link.graceEnd {
		c.stop(Interrupted)
	}
	if c.session != nil && at >= c.leaseEnd()-c.session.lease/4 {
		c.stop(Interrupted)
		c.dropAsks()
	}
	// A call gets a moment to return if its lease was over before it could be stopped.
	leaseEnded := at >= max(c.leaseEnd(), c.stoppedAt+slotWait)
	ignoresStop := c.stopReason != "" && at-c.stoppedAt >= c.link.config.StopLimit
	if (c.stuck == nil && ignoresStop) || (leaseEnded && (c.stuck == nil || !c.stuck.LeaseEnded)) {
		c.stuck = &Stuck{c.StepType, c.Job, leaseEnded}
		go c.link.config.Stuck(*c.stuck)
	}
}

func milliseconds(count int64) time.Duration { return time.Duration(count) * time.Millisecond }
