package engine

import (
	"context"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

// Decision is a write or an increment that a home is about to decide.
type Decision struct {
	Ticket
	Table string
	Keys  []string
	Level kv.AckLevel
}

// Observer is told the outcome of a Decision.
type Observer interface {
	// Decided is called at once. A nil error means that the operation was applied.
	Decided(err error)
	// Confirmed is called later if something was written, with the answer that the requester gets.
	Confirmed(nodes int, err error)
}

type noObserver struct{}

func (noObserver) Decided(error) {}

func (noObserver) Confirmed(int, error) {}

// WatchDecisions calls watch before each decision that this node makes as a home, in the middle of
// a Step. During that call MadeAgain, Reaped and Moved return what the step has done so far, and
// they do not return it again later.
func (d *Driver) WatchDecisions(watch func(Decision) Observer) {
	c := d.core
	c.home.observe = func(r *request) Observer {
		d.reissued, d.reaped = append(d.reissued, c.reissued...), append(d.reaped, c.reaped...)
		earlier := d.moved
		d.moved = slices.Concat(earlier, c.moved, c.shared.store.moved)
		defer func() { d.moved, d.numMovesSeen = earlier, len(d.moved) }()
		observer := watch(Decision{Ticket: r.Ticket, Table: r.Table, Keys: keysOf(r.ws), Level: r.Level})
		d.reissued, d.reaped, c.reissued, c.reaped = nil, nil, nil, nil
		return observer
	}
}

// Home returns the home of a key in this node's view, or the zero Actor if the table's keys have
// none.
func (d *Driver) Home(table, key string) clock.Actor {
	c := d.core
	if t, err := c.shared.store.table(table); err == nil && t.isReplicated() && d.Ready() {
		return c.members.homeOf(t, key)
	}
	return clock.Actor{}
}

// Go runs a call that may wait for homes as a coroutine. The call runs until its first wait now,
// and Resume continues it from there. The callback sent is called for each request that it makes.
// If the call would wait for acknowledgements at this node, it ends as in Call. The node must be
// ready.
func (d *Driver) Go(call func(ctx context.Context, e *Engine), sent func(Ticket)) {
	c := &coroutine{parking: parking{d: d, acked: func(int, error) {}}, sent: sent}
	c.resume, c.stop = iter.Pull(func(yield func(struct{}) bool) {
		c.yield = yield
		call(c, d.engine)
	})
	if _, waits := c.resume(); waits {
		d.coroutines = append(d.coroutines, c)
	}
}

// Resume continues the calls that have their answers, and reports whether there were any.
func (d *Driver) Resume() (some bool) {
	d.coroutines = slices.DeleteFunc(d.coroutines, func(c *coroutine) bool {
		if c.isWaiting() {
			return false
		}
		_, waits := c.resume()
		some = true
		return !waits
	})
	return some
}

// Cancel cancels the contexts of the calls that are still waiting. It must be called after the last
// Go.
func (d *Driver) Cancel() {
	for _, c := range d.coroutines {
		c.stop()
	}
	d.coroutines = nil
}

// coroutine is the context of a call that Go runs.
type coroutine struct {
	parking

	sent func(Ticket)
	call *forwardedCall
	// fetch is set if the call has since asked its own site for records.
	fetch  *keyFetch
	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

// Done implements context.Context. It suspends the coroutine until the call that it has just
// forwarded is finished, or until its whole site has answered a fetch.
func (c *coroutine) Done() <-chan struct{} {
	before := len(c.d.pending)
	over := c.parking.Done()
	for _, in := range c.d.pending[before:] {
		if e, ok := in.(*forwardedCall); ok {
			c.call, c.fetch, e.sent = e, nil, c.sent
			return c.suspend()
		}
		if l, ok := in.(*keyFetch); ok && l.isPerSite {
			c.fetch = l
			return c.suspend()
		}
	}
	return over
}

func (c *coroutine) suspend() <-chan struct{} {
	c.parked = !c.yield(struct{}{})
	return c.parking.Done()
}

// isWaiting reports whether what the coroutine was last suspended for is still outstanding.
func (c *coroutine) isWaiting() bool {
	if c.fetch == nil {
		return c.call.open > 0
	}
	return c.d.isFetching(c.fetch)
}

func (d *Driver) isFetching(l *keyFetch) bool {
	return slices.Contains(d.core.conflicts.keyFetches, l) || slices.Contains(d.pending, Input(l))
}
