package engine

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// Conditional writes without home nodes.
//
// Normally one node, the key's home, decides all conditional writes to a key (home.go). During a
// rolling upgrade some members may not support that, and each node then decides the writes that it
// receives. A client may have read the key on another node, and seen a version that has not arrived
// here yet. Instead of refusing the write at once, the node fetches the key from its peers and
// tries again.

// keyFetchTimeout bounds the wait for the peers' answers.
const keyFetchTimeout = time.Second

// keyFetch is a conditional write that waits for the peers' versions of its key.
type keyFetch struct {
	id       catalogue.PartitionID
	key      string
	left     []clock.Actor // peers that have not answered yet
	deadline time.Time
	// news signals each answer. It is closed when no more are expected.
	news chan struct{}
	// isPerSite limits the fetch to this node's site.
	isPerSite bool

	// want is set if the key's records are fetched too; see edit_fetch.go. number then identifies the
	// answers, and base is set by one that has the wanted value.
	want   *wantedBase
	number uint64
	asked  time.Time
	base   atomic.Pointer[[]byte]
	// attempt is set if the members are also asked for a repeated write; see edit_repeat.go.
	attempt *attemptQuestion
}

// applyConditional applies writes that may be conditional. If the node lacks a version that the
// client has read (replica.ErrBehind), it asks the peers for the key and retries after each answer.
func (e *Engine) applyConditional(ctx context.Context, r writeRequest, ws []replica.Write) ([]replica.Written, error) {
	t := r.table
	done, err := e.applyAfterSettlements(ctx, r, ws)
	if !errors.Is(err, replica.ErrBehind) || !t.isReplicated() {
		return done, err
	}
	l := &keyFetch{id: t.partition(ws[0].Key).id, key: ws[0].Key, news: make(chan struct{}, 1)}
	e.post(l)
	for more := true; more && errors.Is(err, replica.ErrBehind); {
		select {
		case _, more = <-l.news:
			done, err = e.applyAfterSettlements(ctx, r, ws)
		case <-ctx.Done():
			return nil, err
		case <-e.ctx.Done():
			return nil, ErrClosed
		}
	}
	return done, err
}

// apply implements Input. It asks the peers.
func (l *keyFetch) apply(c *Core) {
	for _, p := range c.members.sorted {
		if c.isInScope(p, l.isPerSite) {
			l.left = append(l.left, p.actor)
		}
	}
	if len(l.left) == 0 {
		close(l.news)
		return
	}
	l.deadline = c.now.Add(keyFetchTimeout + c.members.answerDelay(l.left...))
	c.conflicts.keyFetches = append(c.conflicts.keyFetches, l)
	if l.want != nil {
		c.conflicts.lastFetch++
		l.number = c.conflicts.lastFetch
		c.conflicts.askHistory(l)
		return
	}
	c.members.broadcast(c.codec.frame(frameAskObjects, askObjectsFrame{ID: l.id, Keys: [][]byte{[]byte(l.key)}}))
}

// noteAnswer wakes the writers that wait for these objects.
func (c *conflictManager) noteAnswer(from clock.Actor, f objectsFrame) {
	if !slices.ContainsFunc(c.keyFetches, func(l *keyFetch) bool { return l.id == f.ID && l.want == nil }) {
		return
	}
	delta, err := replica.ParseDelta(f.Delta)
	if err != nil {
		return
	}
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		isFor := l.id == f.ID && l.want == nil && slices.ContainsFunc(delta.Objects, func(p replica.Packed) bool { return p.Key == l.key })
		return isFor && l.answered(from)
	})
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

// expireKeyFetches ends the fetches whose deadline has passed, and repeats unanswered questions for
// records.
func (c *conflictManager) expireKeyFetches() {
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		if c.now.Before(l.deadline) {
			if l.want != nil && c.now.Sub(l.asked) >= askHistoryInterval+c.members.answerDelay(l.left...) {
				c.askHistory(l)
			}
			return false
		}
		close(l.news)
		return true
	})
}
