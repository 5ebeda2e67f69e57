package link

import (
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"
)

const (
	frameBytes = 1 << 20
	claimsMax  = 50_000

	fragmentOpening = `{"type":"fragment",`
)

// An entry is a counted message to stepd.
type entry struct {
	line      []byte
	call, ask int64
	isResult  bool
	claim     claim // A result has this as long as its call may be adopted.
}

// counted returns the line that is sent for the entry. A large result is only announced, and stepd
// fetches it in fragments.
func (e entry) counted() []byte {
	if e.isResult && len(e.line) > frameBytes {
		return Fields{"call": e.call, "bytes": len(e.line)}.line("large_result")
	}
	return e.line
}

// A session outlives a broken connection. It has calls, a lease, and the messages that stepd may
// lack.
type session struct {
	id                string
	limits            Limits
	lease, leaseStart time.Duration
	calls             map[int64]*Call
	lastCall          int64
	received          int64
	capacity          [2]int // stepd believes that the session can hold so many steps and turns.
	isDraining        bool
	hasSentDrain      bool
	wake              func() // It tells the connection that there is something to send.
	incomplete        []byte // These are the fragments of stepd's next message so far.

	backlog      []entry
	backlogBytes int
	// These count messages from the start of the session.
	acknowledged, sent, lastResult int64
}

func (s *session) written() int64    { return s.acknowledged + int64(len(s.backlog)) }
func (s *session) owesResults() bool { return s.lastResult > s.acknowledged }
func (s *session) hasWork() bool     { return len(s.calls) > 0 || s.owesResults() }

// isSilent reports whether the lease is too old for a call to start.
func (s *session) isSilent(at time.Duration) bool { return at-s.leaseStart >= s.lease/2 }

func (s *session) write(e entry) {
	s.backlog = append(s.backlog, e)
	s.backlogBytes += len(e.counted())
	if e.isResult {
		s.lastResult = s.written()
	}
	s.wake()
}

func (s *session) acknowledge(count int64) {
	for ; s.acknowledged < count && len(s.backlog) > 0; s.acknowledged++ {
		s.backlogBytes -= len(s.backlog[0].counted())
		s.backlog[0], s.backlog = entry{}, s.backlog[1:]
	}
	s.sent = max(s.sent, s.acknowledged)
}

// nextFrame takes the next unsent messages. A long message gets a frame of its own.
func (s *session) nextFrame() (frame []byte) {
	for ; s.sent < s.written(); s.sent++ {
		line := s.backlog[s.sent-s.acknowledged].counted()
		if len(frame) > 0 {
			if len(frame)+len(line) > frameBytes {
				break
			}
			frame = append(frame, '\n')
		}
		frame = append(frame, line...)
	}
	return frame
}

// fragment returns the frame with these bytes of a result, and the rest of the last character. It
// returns nil if there are none.
func (s *session) fragment(call int64, from, to int) []byte {
	at := slices.IndexFunc(s.backlog, func(e entry) bool { return e.isResult && e.call == call })
	if at < 0 || from < 0 || from >= min(to, len(s.backlog[at].line)) {
		return nil
	}
	line := s.backlog[at].line
	for to = min(to, len(line)); to < len(line) && !utf8.RuneStart(line[to]); {
		to++
	}
	head := fmt.Appendf(nil, fragmentOpening+`"from":%d,"bytes":%d}`+"\n", from, len(line))
	return append(head, line[from:to]...)
}

// assemble returns the message once it is complete. After a broken connection, stepd may repeat the
// last fragment, so the others stay until the message is counted.
func (s *session) assemble(head *message, text []byte) []byte {
	before := s.incomplete[:max(0, min(head.From, len(s.incomplete)))]
	if s.incomplete = append(before, text...); len(s.incomplete) < head.Bytes {
		return nil
	}
	line := s.incomplete
	s.incomplete = slices.Clip(line[:len(before)]) // A repeat must not write into the line.
	return line
}

// claims lists the calls without an acknowledged result.
func (s *session) claims() []claim {
	claims := []claim{}
	for _, e := range s.backlog {
		claims = append(claims, e.claim)
	}
	for _, c := range s.calls {
		claims = append(claims, c.claim())
	}
	claims = slices.DeleteFunc(claims, func(c claim) bool { return c.Ticket == "" })
	return claims[max(0, len(claims)-claimsMax):]
}

// handOver moves the adopted calls to the session of a restarted stepd or of another host, keeps
// those whose jobs are elsewhere, and disowns the rest. This session keeps its messages, because
// its own host may still resume it.
func (s *session) handOver(next *session, adopted, elsewhere map[int64]bool) {
	isInBacklog := map[[2]int64]bool{}
	for _, e := range s.backlog {
		isInBacklog[[2]int64{e.call, e.ask}] = true
	}
	for number, c := range s.calls {
		if adopted[number] {
			delete(s.calls, number)
			next.calls[number], c.session = c, next
			for _, ask := range slices.Sorted(maps.Keys(c.asks)) {
				if !isInBacklog[[2]int64{number, ask}] {
					next.write(entry{line: c.asks[ask].line, call: number, ask: ask})
				}
			}
		} else if !elsewhere[number] {
			c.disown()
		}
	}
	for at, e := range s.backlog {
		if adopted[e.call] {
			next.write(e)
		}
		if !elsewhere[e.call] {
			s.backlog[at].claim = claim{}
		}
	}
}

// drain returns the calls that have not begun, and takes no more.
func (s *session) drain() {
	s.isDraining = true
	for _, c := range s.calls {
		c.withdraw()
	}
	s.wake()
}

// leave drains the session and says so, which stepd takes to mean that the worker is leaving.
func (s *session) leave() {
	if !s.hasSentDrain {
		s.hasSentDrain = true
		s.write(entry{line: Fields{}.line("drain")})
	}
	s.drain()
}
