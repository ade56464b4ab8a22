package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// While keys have no homes, because some member is of an earlier release, a condition is decided where it is sent.
// A client may read a key at one node and write it at another that lacks what was read. That one asks the connected members for the key before it refuses
// the condition.

// keyFetchTimeout bounds how long the members' answers are waited for.
const keyFetchTimeout = time.Second

// keyFetch is a writer who waits for what the connected members have of a key.
type keyFetch struct {
	id       catalogue.PartitionID
	key      string
	left     []clock.Actor // who has not answered yet
	deadline time.Time
	// news says that somebody has answered. It is closed when nobody is waited for any more.
	news chan struct{}
}

// applyConditional is applyBounded for writes that may be conditional.
func (e *Engine) applyConditional(ctx context.Context, t *table, ws []replica.Write) ([]replica.Written, error) {
	done, err := e.applyBounded(ctx, t, ws)
	if !errors.Is(err, replica.ErrBehind) || t.options.Local {
		return done, err
	}
	l := &keyFetch{id: t.partition(ws[0].Key).id, key: ws[0].Key, news: make(chan struct{}, 1)}
	e.post(l)
	for more := true; more && errors.Is(err, replica.ErrBehind); {
		select {
		case _, more = <-l.news:
			done, err = e.applyBounded(ctx, t, ws)
		case <-ctx.Done():
			return nil, err
		case <-e.ctx.Done():
			return nil, ErrClosed
		}
	}
	return done, err
}

// apply implements Input: it asks the members.
func (l *keyFetch) apply(c *Core) {
	for _, p := range c.members.sorted {
		l.left = append(l.left, p.actor)
	}
	if len(l.left) == 0 {
		close(l.news)
		return
	}
	l.deadline = c.now.Add(keyFetchTimeout)
	c.conflicts.keyFetches = append(c.conflicts.keyFetches, l)
	c.members.broadcast(c.codec.frame(frameAskObjects, askObjectsFrame{ID: l.id, Keys: [][]byte{[]byte(l.key)}}))
}

// noteAnswer tells the writers who wait for these objects.
func (c *conflictManager) noteAnswer(from clock.Actor, f objectsFrame) {
	if !slices.ContainsFunc(c.keyFetches, func(l *keyFetch) bool { return l.id == f.ID }) {
		return
	}
	delta, err := replica.ParseDelta(f.Delta)
	if err != nil {
		return
	}
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		isFor := l.id == f.ID && slices.ContainsFunc(delta.Objects, func(p replica.Packed) bool { return p.Key == l.key })
		return isFor && l.answered(from)
	})
}

// answered takes note of an answer, and reports whether it was the last one.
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

// expireKeyFetches ends the waits for members that say nothing.
func (c *conflictManager) expireKeyFetches() {
	c.keyFetches = slices.DeleteFunc(c.keyFetches, func(l *keyFetch) bool {
		if c.now.Before(l.deadline) {
			return false
		}
		close(l.news)
		return true
	})
}
