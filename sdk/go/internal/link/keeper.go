package link

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	retryMin = 100 * time.Millisecond
	retryMax = 2 * time.Second
)

// A keeper keeps one session at a time in touch with stepd: it connects, resumes, renews the lease
// and says "bye". It then begins the next session, unless it is retired.
type keeper struct {
	link        *Link
	session     *session
	connection  *connection
	isRetired   bool // Its session only finishes its calls, and another offers the free slots.
	connectAt   time.Duration
	retry       time.Duration
	lastProblem string
}

// keep adds a keeper for new calls, or a retired one for a session whose jobs are on other hosts.
func (l *Link) keep(s *session) {
	k := &keeper{link: l, session: s, isRetired: s != nil, retry: retryMin}
	if s != nil {
		s.wake = k.wake
		s.drain()
	}
	l.keepers = append(l.keepers, k)
}

func (k *keeper) takesCalls() bool {
	return k.isWelcomed() && k.session != nil && !k.session.isDraining
}

func (k *keeper) isWelcomed() bool { return k.connection != nil && k.connection.isWelcomed }

func (k *keeper) wake() {
	if k.connection != nil {
		k.connection.wake()
	}
}

func (k *keeper) lease() time.Duration {
	if k.session == nil {
		return 20 * time.Second
	}
	return k.session.lease
}

func (k *keeper) retire() {
	if !k.isRetired && !k.link.isLeaving() {
		k.link.keep(nil)
	}
	k.isRetired = true
	k.session.drain()
}

func (k *keeper) tick(at time.Duration) {
	l, s := k.link, k.session
	if s != nil {
		for _, c := range s.calls {
			if at-c.receivedAt >= slotWait {
				c.withdraw()
			}
		}
	}
	switch c := k.connection; {
	case c != nil && at-c.confirmedAt >= k.lease()/4:
		k.disconnect(errors.New("it does not answer"))
	case c != nil:
		if k.takesCalls() {
			k.announceCapacity(s)
		}
		c.wake()
	case (k.isRetired && s == nil) || (l.isLeaving() && (s == nil || !s.hasWork())):
		l.keepers = slices.DeleteFunc(slices.Clone(l.keepers), func(o *keeper) bool { return o == k })
	case at >= k.connectAt:
		k.connect()
	}
}

// disconnect logs the problem, unless it only repeats.
func (k *keeper) disconnect(problem error) {
	if k.connection == nil {
		return
	}
	if problem != nil && problem.Error() != k.lastProblem && !k.connection.hasSaidBye {
		k.lastProblem = problem.Error()
		k.link.config.Logger.Warn("stepd: cannot reach the daemon; trying again",
			"server", k.link.config.Server, "error", problem)
	}
	k.connection.close()
	k.connection = nil
	k.connectAt = now() + k.retry/2 + rand.N(k.retry/2)
	// A session gets several attempts before its calls stop, however short the lease is.
	k.retry = max(min(2*k.retry, retryMax, k.lease()/10), tickPeriod)
}

// abandon drops the session with its results, and stops its calls.
func (k *keeper) abandon() {
	if k.session != nil {
		for _, c := range k.session.calls {
			c.disown()
		}
	}
	k.session = nil
}

func (k *keeper) hello() []byte {
	config := k.link.config
	hello := Fields{"protocol": 1, "name": config.Name, "build": config.Build,
		"labels": config.Labels, "slots": config.Slots, "turn_slots": config.TurnSlots,
		"steps": config.Steps, "stop_limit_ms": config.StopLimit.Milliseconds(),
		"age_ms": (now() - k.link.startedAt).Milliseconds(), "process": ownProcess(),
		"keeps_calls": true, "call_leases": true, "keeps_stuck_calls": true, "fragments": true,
		"draining": k.isRetired}
	if s := k.session; s != nil {
		hello["session"], hello["received"] = s.id, s.received
		hello["calls"], hello["last_call"] = s.claims(), s.lastCall
	}
	return hello.line("hello")
}

func (k *keeper) receive(m *message) {
	switch s := k.session; {
	case m.Type == "welcome":
		k.welcomed(m)
	case m.Type == "error":
		k.refused(m.Code, m.Message)
	case s == nil || !k.isWelcomed():
	case m.Type == "pong":
		s.leaseStart = k.connection.pong(m.Ping)
		s.acknowledge(m.Received)
		if s.isDraining {
			k.wake()
		}
	case m.Type == "fetch":
		k.connection.reply(s.fragment(m.Number, m.From, m.To))
	default:
		s.received, s.incomplete = s.received+1, nil
		k.receiveCounted(s, m)
	}
}

func (k *keeper) receiveCounted(s *session, m *message) {
	switch c := s.calls[m.Number]; {
	case m.Type == "call":
		k.admit(s, m.Request)
	case m.Type == "drain":
		k.retire()
	case m.Type == "forget" && k.link.config.Forget != nil:
		go k.link.config.Forget(m.Key)
	case m.Type == "stop" && c != nil:
		c.stop(cmp.Or(m.Reason, "cancel"))
	case m.Type == "answer" && c != nil && c.asks[m.Ask].answer != nil:
		c.asks[m.Ask].answer <- m.line
		delete(c.asks, m.Ask)
	}
}

func (k *keeper) admit(s *session, request Request) {
	l := k.link
	c := &Call{Request: request, Limits: s.limits, link: l, lane: &l.steps, session: s,
		receivedAt: now()}
	if request.Workflow != nil && l.turns.slots > 0 {
		c.lane = &l.turns
	}
	s.calls[c.Number], s.lastCall = c, max(s.lastCall, c.Number)
	switch {
	case s.isDraining:
		c.withdraw()
	case c.Ahead:
		c.lane.ahead = append(c.lane.ahead, c)
	default:
		c.lane.waiting = append(c.lane.waiting, c)
	}
}

func (k *keeper) welcomed(m *message) {
	l, earlier := k.link, k.session
	if !slices.Contains(m.Features, "1.5") {
		k.refused("bad_hello", "the Go package needs stepd 1.5: upgrade the daemon")
		return
	}
	l.config.Logger.Info("stepd: connected", "server", l.config.Server, "worker", l.config.Name,
		"resumed", m.Resumed)
	for _, warning := range m.Warnings {
		l.config.Logger.Warn("stepd: " + warning)
	}
	if earlier == nil || !m.Resumed {
		k.session = &session{id: m.Session, calls: map[int64]*Call{}, wake: k.wake,
			capacity: [2]int{l.steps.slots, l.turns.slots}}
	}
	s := k.session
	if earlier != nil && earlier != s {
		s.lastCall = earlier.lastCall
		earlier.handOver(s, setOf(m.Adopted), setOf(m.Elsewhere))
		if len(m.Elsewhere) > 0 {
			l.keep(earlier)
		}
	}
	s.acknowledge(m.Received)
	s.sent, s.limits = s.acknowledged, m.Limits
	s.lease, s.leaseStart = milliseconds(m.LeaseMs), k.connection.confirmedAt
	k.connection.isWelcomed, k.retry, k.lastProblem = true, retryMin, ""
	if l.isLeaving() {
		s.leave()
	} else if k.isRetired {
		s.drain()
	} else {
		k.announceCapacity(s)
	}
	k.wake()
}

// refused handles an "error" message, or the status 401 or 403.
func (k *keeper) refused(code, text string) {
	l, s := k.link, k.session
	switch {
	case code == "unavailable":
		k.disconnect(errors.New(text))
	case code == "unknown_session" && s != nil && s.hasWork():
		k.disconnect(errors.New(text)) // A load balancer may lead the next attempt to its host.
		if now()-s.leaseStart >= s.lease {
			k.retire()
		}
	case code == "unknown_session" || code == "session_ended":
		l.config.Logger.Info("stepd: the session is over", "reason", text)
		k.abandon()
		k.disconnect(nil)
	case (code == "revoked" || code == "unauthorized") && k.connection.hasStaleToken():
		k.disconnect(nil)
	default:
		k.abandon()
		k.disconnect(nil)
		l.fail(&Refusal{code,
			fmt.Sprintf("stepd at %s refuses this worker (%s): %s", l.config.Server, code, text)})
	}
}

// announceCapacity offers the slots that no call of another session holds.
func (k *keeper) announceCapacity(s *session) {
	var capacity [2]int
	for at, lane := range []*lane{&k.link.steps, &k.link.turns} {
		capacity[at] = lane.slots
		for c := range lane.running {
			if c.session != s {
				capacity[at]--
			}
		}
	}
	if capacity != s.capacity {
		s.capacity = capacity
		s.write(entry{line: Fields{"slots": capacity[0], "turn_slots": capacity[1]}.line("capacity")})
	}
}

func setOf(numbers []int64) map[int64]bool {
	set := map[int64]bool{}
	for _, number := range numbers {
		set[number] = true
	}
	return set
}
