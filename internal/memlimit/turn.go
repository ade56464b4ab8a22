package memlimit

import (
	"sync"
	"time"
)

// maxTurnWait bounds the wait for a turn. The work ahead may never end, for example if its disk has failed.
const maxTurnWait = time.Second

// AwaitTurn is for background work that needs this much memory and cannot be refused, such as a compaction.
// If there is no room for two of that size, it waits up to a second until earlier such work has called done.
// It reserves nothing, so the work must report its memory with a gauge.
func (l *Limit) AwaitTurn(bytes int64) (done func()) {
	if bytes <= l.Room()/2 {
		return func() {}
	}
	turn := make(chan struct{})
	l.mu.Lock()
	previous := l.lastTurn
	l.lastTurn = turn
	l.mu.Unlock()
	if previous != nil {
		select {
		case <-previous:
		case <-time.After(maxTurnWait):
		}
	}
	return sync.OnceFunc(func() { close(turn) })
}
