package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// keyFetchTimeout bounds the wait for the peers' answers.
const keyFetchTimeout = time.Second

// keyFetch is a call or a parked frame that waits for the peers' versions and records of its key; see edit_fetch.go.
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
	c.conflicts.startFetch(l)
}

// maxFetchesForFrames is the number of running fetches from which parked frames start no more. After a long network
// split there can be thousands of such keys, which repair brings faster.
const maxFetchesForFrames = 64

// fetchFrom asks one peer for a key, with the records that this node lacks. It reports false if it has to wait for
// other fetches.
func (c *conflictManager) fetchFrom(p *peer, id catalogue.PartitionID, key string) bool {
	asksSame := func(l *keyFetch) bool { return l.id == id && l.key == key && slices.Contains(l.left, p.actor) }
	if len(c.keyFetches) >= maxFetchesForFrames || slices.ContainsFunc(c.keyFetches, asksSame) {
		return false
	}
	c.startFetch(&keyFetch{id: id, key: key, left: []clock.Actor{p.actor}, news: make(chan struct{}, 1)})
	return true
}

func (c *conflictManager) startFetch(l *keyFetch) {
	l.deadline = c.now.Add(keyFetchTimeout + c.members.answerDelay(l.left...))
	c.keyFetches = append(c.keyFetches, l)
	c.lastFetch++
	l.number = c.lastFetch
	c.askHistory(l)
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
