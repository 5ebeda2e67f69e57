package stepd

import (
	"bytes"
	"runtime"
	"sync/atomic"
)

// A coroutine is the goroutine of one workflow function. It runs only while another goroutine waits
// in advance, so the two share memory without a lock.
type coroutine struct {
	resume   chan struct{} // It is closed to unwind the goroutine.
	paused   chan struct{} // It is closed when the goroutine has ended.
	id       atomic.Uint64
	isEnding bool // The goroutine only runs its deferred calls.
}

// newCoroutine returns a coroutine that calls body at the first advance.
func newCoroutine(body func()) *coroutine {
	c := &coroutine{resume: make(chan struct{}), paused: make(chan struct{})}
	go func() {
		defer close(c.paused)
		c.id.Store(goroutineID())
		if _, ok := <-c.resume; ok {
			body()
		}
	}()
	return c
}

// advance runs the coroutine until it pauses or ends, and reports whether it has paused.
func (c *coroutine) advance() bool {
	c.resume <- struct{}{}
	_, hasPaused := <-c.paused
	return hasPaused
}

// unwind ends a paused coroutine, and returns when its deferred calls have run.
func (c *coroutine) unwind() {
	close(c.resume)
	<-c.paused
}

// isCurrent reports whether the caller is the coroutine. Any goroutine may call it.
func (c *coroutine) isCurrent() bool { return c.id.Load() == goroutineID() }

// pause is called by the coroutine, and returns at the next advance.
func (c *coroutine) pause() {
	c.paused <- struct{}{}
	if _, ok := <-c.resume; !ok {
		c.exit()
	}
}

// exit is called by the coroutine. Unlike a panic, the function's code cannot recover from it.
func (c *coroutine) exit() {
	c.isEnding = true
	runtime.Goexit()
}

// goroutineID reads the number from the stack's first line, such as "goroutine 7 [running]:".
func goroutineID() (id uint64) {
	var line [32]byte
	for _, digit := range bytes.TrimPrefix(line[:runtime.Stack(line[:], false)], []byte("goroutine ")) {
		if digit == ' ' {
			break
		}
		id = id*10 + uint64(digit-'0')
	}
	return id
}
