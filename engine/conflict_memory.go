package engine

import (
	"sync"
	"time"
)

// A handler's call for which this node has no memory fails with ErrOverloaded. That says nothing about
// the conflict, so it is not cached, and the key is unavailable only here. The merger, watchers and
// indexes try again after a pause. The pause grows while calls keep failing, since one that never fits
// costs processor time until it is aborted.

// maxMemoryRetry is the longest of those pauses.
const maxMemoryRetry = 8 * handlerRetry

// memoryRetries holds the conflicts whose handler has lacked memory. Safe for concurrent use.
type memoryRetries struct {
	mu    sync.Mutex // guards the fields below
	keys  map[tableKey]struct{}
	last  Event // describes the latest failure
	at    time.Time
	pause time.Duration
}

// add records that the handler of a conflict has lacked memory.
func (r *memoryRetries) add(id tableKey, err error, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		if now.Sub(r.at) > maxMemoryRetry {
			r.pause = 0
		}
		r.pause = min(max(2*r.pause, handlerRetry), maxMemoryRetry)
		r.keys, r.at = map[tableKey]struct{}{}, now.Add(r.pause)
	}
	r.keys[id] = struct{}{}
	r.last = Event{Kind: EventError, Table: id.table, Key: id.key, Err: err}
}

// takeDue returns the conflicts once their pause is over, with one event for all of them.
func (r *memoryRetries) takeDue(now time.Time) (keys map[tableKey]struct{}, last Event) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !now.Before(r.at) {
		keys, r.keys = r.keys, nil
	}
	return keys, r.last
}

// retryForMemory has the conflicts whose handler has lacked memory resolved again.
func (c *conflictManager) retryForMemory() {
	keys, last := c.shared.store.runs.lackedMemory.takeDue(c.now)
	if keys == nil {
		return
	}
	c.shared.report(last)
	for id := range keys {
		if t, err := c.shared.store.table(id.table); err == nil {
			t.log.Rejudge(id.key)
			c.enqueue(id)
		}
	}
}
