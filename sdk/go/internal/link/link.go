// Package link is the worker's side of docs/reference/worker-protocol.md. It keeps one session for
// new calls beside those that drain, gives each call a slot, and stops calls whose lease ends.
//
// One mutex guards all state. Exported methods take it, and the others expect it to be held unless
// they say otherwise. No step's code runs under it, so no step can delay a ping.
package link

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	tickPeriod = 25 * time.Millisecond
	slotWait   = 100 * time.Millisecond
	windUp     = 4 * time.Second // A worker has five seconds after its grace period.
	never      = time.Duration(math.MaxInt64 / 2)
)

// Config describes a worker and the way to its stepd.
type Config struct {
	Server, URL      string
	HTTP             *http.Client
	Header           func() http.Header
	Name, Build      string
	Labels           []string
	Slots, TurnSlots int
	Steps            json.RawMessage
	StopLimit        time.Duration
	Logger           *slog.Logger

	Run    func(*Call)      // It has a goroutine of its own, and must end the call.
	Stuck  func(Stuck)      // It has a goroutine of its own.
	Forget func(key string) // It is optional, and has a goroutine of its own.
}

// A Refusal is the reason for which stepd does not let this worker work.
type Refusal struct{ Code, Message string }

func (r *Refusal) Error() string { return r.Message }

// Stuck names a call that has ignored its stop for too long.
type Stuck struct {
	StepType, Job string
	LeaseEnded    bool
}

// A lane has the slots of steps or of turns, and the calls that wait for them.
type lane struct {
	slots          int
	running        map[*Call]struct{}
	waiting, ahead []*Call
}

// A Link runs until it has left or stepd has refused it.
type Link struct {
	config    Config
	startedAt time.Duration
	done      chan struct{}

	mu           sync.Mutex
	keepers      []*keeper // At most one of them is not retired.
	steps, turns lane
	graceEnd     time.Duration
	failure      error
}

// Start begins to connect.
func Start(config Config) *Link {
	l := &Link{config: config, startedAt: now(), done: make(chan struct{}), graceEnd: never,
		steps: lane{slots: config.Slots, running: map[*Call]struct{}{}},
		turns: lane{slots: config.TurnSlots, running: map[*Call]struct{}{}}}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep(nil)
	go func() {
		ticker := time.NewTicker(tickPeriod)
		defer ticker.Stop()
		for l.tick() {
			<-ticker.C
		}
	}()
	return l
}

// Done is closed when the link has ended.
func (l *Link) Done() <-chan struct{} { return l.done }

// Leave takes no more calls, and interrupts those that still run after the grace period.
func (l *Link) Leave(grace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.leave(grace)
}

// State is a snapshot of a link.
type State struct {
	TakesCalls bool
	Running    int
	Stuck      []Stuck
	Failure    error
}

// State returns what the link is doing now.
func (l *Link) State() State {
	l.mu.Lock()
	defer l.mu.Unlock()
	state := State{Failure: l.failure, TakesCalls: slices.ContainsFunc(l.keepers, (*keeper).takesCalls)}
	for c := range l.running {
		state.Running++
		if c.stuck != nil {
			state.Stuck = append(state.Stuck, *c.stuck)
		}
	}
	return state
}

// running iterates over the calls whose code runs, also those that no session has any more.
func (l *Link) running(yield func(*Call) bool) {
	for _, each := range []*lane{&l.steps, &l.turns} {
		for c := range each.running {
			if !yield(c) {
				return
			}
		}
	}
}

func (l *Link) isLeaving() bool { return l.graceEnd < never }

func (l *Link) leave(grace time.Duration) {
	l.graceEnd = min(l.graceEnd, now()+min(grace, never/2))
	for _, k := range l.keepers {
		if k.session != nil {
			k.session.leave()
		}
	}
}

func (l *Link) fail(failure error) {
	if l.failure == nil {
		l.config.Logger.Error("stepd: the worker stops", "error", failure)
		l.failure = failure
	}
	l.leave(0)
}

// startWaiting fills the lane's free slots, with the calls that were sent ahead last.
func (l *Link) startWaiting(lane *lane) {
	for _, queue := range []*[]*Call{&lane.waiting, &lane.ahead} {
		for len(*queue) > 0 && ((*queue)[0].state != waiting || len(lane.running) < lane.slots) {
			c := (*queue)[0]
			(*queue)[0], *queue = nil, (*queue)[1:]
			// A process that was frozen finds old calls in its socket.
			if c.state == waiting && c.session.isSilent(now()) {
				c.withdraw()
			} else if c.state == waiting {
				c.state, lane.running[c] = running, struct{}{}
				go l.config.Run(c)
			}
		}
	}
}

// tick takes the mutex, does all that depends on time, and reports whether the link goes on.
func (l *Link) tick() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := now()
	for _, k := range l.keepers {
		k.tick(at)
	}
	var last *Call
	for last = range l.running {
		last.tick(at)
	}
	if !l.isLeaving() || (at < l.graceEnd+windUp && (last != nil || len(l.keepers) > 0)) {
		return true
	}
	if last != nil {
		l.fail(fmt.Errorf("stepd: the worker has stopped, but %s of job %s still runs: "+
			"make it return when its context ends", last.StepType, last.Job))
	}
	for _, k := range l.keepers {
		if k.session != nil && k.session.owesResults() {
			l.config.Logger.Warn("stepd: the daemon may lack some results, and repeat their calls")
		}
		k.abandon()
		k.disconnect(nil)
	}
	l.keepers = nil
	close(l.done)
	return false
}
