package memlimit

import (
	"sync"
	"time"
)

// maxTurnWait bounds each wait of AwaitTurn. The earlier work may never end, for example on a disk that has failed.
const maxTurnWait = time.Second

// turn is one call of AwaitTurn. Its channels are closed when the work starts, and when it is done.
type turn struct{ started, done chan struct{} }

// AwaitTurn is for background work that needs this much memory and cannot be refused, such as a compaction.
// If there is no room for two of that size, it waits until the previous such work has called done or has run for a
// second. For up to a second after the call, it also waits while the process is short of memory.
// It reserves nothing, so the work must report its memory with a gauge.
func (l *Limit) AwaitTurn(bytes int64) (done func()) {
	if bytes <= l.Room()/2 {
		return func() {}
	}
	own := &turn{started: make(chan struct{}), done: make(chan struct{})}
	defer close(own.started)
	l.mu.Lock()
	previous := l.lastTurn
	l.lastTurn = own
	l.mu.Unlock()
	began := time.Now()
	if previous != nil {
		<-previous.started // or two flushes that wait for the same shortage would time out together
		select {
		case <-previous.done:
		case <-time.After(maxTurnWait):
		}
	}
	// The memory of the earlier work is free only once it has been collected.
	for l.process != nil && time.Since(began) < maxTurnWait && l.process.IsShortOfMemory() {
		<-time.After(recheckInterval)
	}
	return sync.OnceFunc(func() { close(own.done) })
}
