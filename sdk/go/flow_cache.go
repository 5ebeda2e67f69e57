package stepd

import (
	"container/list"
	"crypto/rand"
	"sync"
	"time"
)

// cachedBytesMax bounds the JSON that the cached functions have received and sent. It stands for
// their memory, which cannot be measured.
const cachedBytesMax = 128 << 20

// A function counts with at most so many bytes. One with a very long history thus leaves room for
// small ones, so none displaces it.
const cachedShareMax = 96 << 20

// A flowCache keeps a worker's blocked functions, so that their next turns need no replay. It is
// safe for concurrent use.
type flowCache struct {
	countMax  int
	unwinding sync.WaitGroup

	mu       sync.Mutex
	byKey    map[string]*list.Element // The key is the function's idempotency key.
	byAge    list.List                // It has a cachedFlow for each key, the oldest first.
	bytes    int
	isClosed bool
}

type cachedFlow struct {
	flow  *Flow
	name  string // This is the field "cache" of its last answer.
	bytes int
}

// take removes the function, and returns it if stepd has recorded its last answer.
func (c *flowCache) take(key string, next turn) *Flow {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.remove(key)
	if entry.flow != nil && entry.name == next.Cache && entry.flow.run.sent == next.Operations {
		return entry.flow
	}
	c.unwind(entry)
	return nil
}

// put keeps a blocked function, and returns the name for its answer.
func (c *flowCache) put(flow *Flow) string {
	entry := cachedFlow{flow, rand.Text(), min(flow.run.bytes, cachedShareMax)}
	key := flow.identity.idempotencyKey
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwind(c.remove(key))
	setEntry(&c.byKey, key, c.byAge.PushBack(entry))
	c.bytes += entry.bytes
	c.trim()
	return entry.name
}

// forget frees a function that stepd rolls back.
func (c *flowCache) forget(key string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unwind(c.remove(key))
}

// close frees all functions, and waits for their goroutines, unless a deferred call blocks.
func (c *flowCache) close() {
	c.mu.Lock()
	c.isClosed = true
	c.trim()
	c.mu.Unlock()
	ended := make(chan struct{})
	go func() {
		c.unwinding.Wait()
		close(ended)
	}()
	select {
	case <-ended:
	case <-time.After(time.Second):
	}
}

func (c *flowCache) trim() {
	for count := c.byAge.Len(); count > 0; count-- {
		if !c.isClosed && count <= c.countMax && c.bytes <= cachedBytesMax {
			return
		}
		oldest := c.byAge.Front().Value.(cachedFlow)
		c.unwind(c.remove(oldest.flow.identity.idempotencyKey))
	}
}

func (c *flowCache) remove(key string) cachedFlow {
	element := c.byKey[key]
	if element == nil {
		return cachedFlow{}
	}
	delete(c.byKey, key)
	entry := c.byAge.Remove(element).(cachedFlow)
	c.bytes -= entry.bytes
	return entry
}

// unwind does not wait, because the function's deferred calls may block.
func (c *flowCache) unwind(entry cachedFlow) {
	if entry.flow != nil {
		c.unwinding.Go(entry.flow.run.coroutine.unwind)
	}
}
