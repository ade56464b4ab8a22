package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
)

// keyFetchTimeout bounds the wait for the peers' answers.
const keyFetchTimeout = time.Second

// keyFetch is a call that waits for the peers' versions and records of its key; see edit_fetch.go.
type keyFetch struct {
	id       catalogue.PartitionID
	key      string
	left     []clock.Actor // peers that have not answered yet
	deadline time.Time
	// news signals each answer. It is closed when no more are expected.
	news chan struct{}
	// isPerSite limits the fetch to this node's site.
	isPerSite bool

	// number identifies the answers, and base is set by one that has the wanted value.
	want   wantedBase
	number uint64
	asked  time.Time
	base   atomic.Pointer[[]byte]
	// needsWholeValues is set once an answer had patches that this node could not expand.
	needsWholeValues bool
	// attempt is set if the members are also asked for a repeated write; see edit_repeat.go.
	attempt *attemptQuestion
}

// apply implements Input. It asks the peers.
func (l *keyFetch) apply(c *Core) {
	for _, p := range c.members.sorted {
		if c.isInScope(p, l.isPerSite) {
			l.left = append(l.left, p.actor)
		}
	}
	if len(l.left) == 0 || c.boot.standalone {
		close(l.news)
		return
	}
	l.deadline = c.now.Add(keyFetchTimeout + c.members.answerDelay(l.left...))
	c.conflicts.keyFetches = append(c.conflicts.keyFetches, l)
	c.conflicts.lastFetch++
	l.number = c.conflicts.lastFetch
	c.conflicts.askHistory(l)
}

// answered records an answer, and reports whether it was the last one.
func (l *keyFetch) answered(from clock.Actor) (over bool) {
	if l.left = slices.DeleteFunc(l.left, func(a clock.Actor) bool { return a == from }); len(l.left) == 0 {
		close(l.news)
		return true
	}
	select {
	case l.news <- struct{}{}:
	default:
	}
	return false
}

// expireKeyFetches ends the fetches whose deadline has passed, and repeats unanswered questions.
func (c *conflictManager) expireKeyFetches() {
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		if c.now.Before(l.deadline) {
			if c.now.Sub(l.asked) >= askHistoryInterval+c.members.answerDelay(l.left...) {
				c.askHistory(l)
			}
			return false
		}
		close(l.news)
		return true
	})
}
