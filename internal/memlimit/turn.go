package memlimit

import (
	"sync"
	"time"
)

// maxTurnWait bounds the wait for a turn. The work ahead may never end, for example if its disk has failed.
const maxTurnWait = time.Second

// AwaitTurn is for background work that needs this much memory and cannot be refused, such as a compaction.
// If there is no room for two of that size, it waits up to a second until earlier such work has called done, and
// the process is not short of memory. It reserves nothing, so the work must report its memory with a gauge.
func (l *Limit) AwaitTurn(bytes int64) (done func()) {
	if bytes <= l.Room()/2 {
		return func() {}
	}
	turn := make(chan struct{})
	l.mu.Lock()
	previous := l.lastTurn
	l.lastTurn = turn
	l.mu.Unlock()
	began := time.Now()
	if previous != nil {
		select {
		case <-previous:
		case <-time.After(maxTurnWait):
		}
	}
	// The memory of the earlier work is free only once it has been collected.
	for l.process != nil && time.Since(began) < maxTurnWait && l.process.IsShortOfMemory() {
		<-time.After(recheckInterval)
	}
	return sync.OnceFunc(func() { close(turn) })
}
