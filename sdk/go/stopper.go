package stepd

import (
	"context"
	"net/http/httptrace"
	"sync"
	"time"
)

// A stopper ends a call's context when the call is asked to stop.
//
// A service may finish a request after its client has hung up, and so after the compensation. A
// rollback therefore leaves the context alone while a request of net/http awaits its response.
type stopper struct {
	cancel   context.CancelCauseFunc
	patience time.Duration

	mu           sync.Mutex
	reason       StopReason
	openRequests int
	hasSpared    bool
}

// sparingRequests returns a context whose requests delay a rollback.
func (s *stopper) sparingRequests(ctx context.Context) context.Context {
	count := func(change int) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.openRequests += change; s.openRequests <= 0 && s.reason != "" {
			s.cancel(s.reason)
		}
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		WroteHeaders:         func() { count(1) },
		GotFirstResponseByte: func() { count(-1) }})
}

func (s *stopper) stop(word string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	reason := StopReason(word)
	if s.reason == "" {
		s.reason = reason
	}
	if s.openRequests > 0 && (reason == StopCancel || reason == StopAbandon || reason == StopTurnedBack) {
		s.hasSpared = true
		time.AfterFunc(s.patience, func() { s.cancel(reason) })
	} else {
		s.cancel(s.reason)
	}
}

// state returns the reason of the stop, if any, and whether the stop has waited for a request.
func (s *stopper) state() (reason StopReason, hasSpared bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason, s.hasSpared
}
