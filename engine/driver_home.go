package engine

import (
	"context"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Decision is a write or a count that a home is about to decide.
type Decision struct {
	Ticket
	Table string
	Keys  []string
	Level AckLevel
}

// Observer is told what comes of a Decision.
type Observer interface {
	// Decided follows at once: with nil it is applied.
	Decided(err error)
	// Confirmed follows for what was written, with what the asking node is told.
	Confirmed(nodes int, err error)
}

type noObserver struct{}

func (noObserver) Decided(error) {}

func (noObserver) Confirmed(int, error) {}

// WatchDecisions has watch called before each decision of this node as a home, in the midst of a
// Step. Reissued and Reaped tell then what the step has done so far, and do not tell that again.
func (d *Driver) WatchDecisions(watch func(Decision) Observer) {
	c := d.engine.core
	c.home.observe = func(r *request) Observer {
		d.reissued, d.reaped = append(d.reissued, c.reissued...), append(d.reaped, c.reaped...)
		observer := watch(Decision{Ticket: r.Ticket, Table: r.Table, Keys: keysOf(r.ws), Level: r.Level})
		d.reissued, d.reaped, c.reissued, c.reaped = nil, nil, nil, nil
		return observer
	}
}

// Home names the member that the node takes for the home of a key; the zero Actor where the keys of
// the table have none.
func (d *Driver) Home(table, key string) clock.Actor {
	c := d.engine.core
	if t, err := c.store.table(table); err == nil && c.store.hasHomes(t) {
		return c.members.homeOf(t, key)
	}
	return clock.Actor{}
}

// Go runs a call that may wait for homes, as a coroutine: up to where it waits, and on from there in
// Resume. sent is told of each request that is made for it. Where it would wait for acknowledgements
// at this node it ends as in Call. The node must be ready.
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

// Resume lets the calls go on that have their answers, and says whether there were any.
func (d *Driver) Resume() (some bool) {
	d.coroutines = slices.DeleteFunc(d.coroutines, func(c *coroutine) bool {
		if c.call.open > 0 {
			return false
		}
		_, waits := c.resume()
		some = true
		return !waits
	})
	return some
}

// Cancel ends the contexts of the calls that still wait. It must follow the last Go.
func (d *Driver) Cancel() {
	for _, c := range d.coroutines {
		c.stop()
	}
	d.coroutines = nil
}

// coroutine is the context of a call that Go runs.
type coroutine struct {
	parking

	sent   func(Ticket)
	call   *forwardedCall
	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	stop   func()
}

// Done implements context.Context. It returns when the errand is over that the call has just begun.
func (c *coroutine) Done() <-chan struct{} {
	before := len(c.d.pending)
	over := c.parking.Done()
	for _, in := range c.d.pending[before:] {
		if e, ok := in.(*forwardedCall); ok {
			c.call, e.sent = e, c.sent
			c.parked = !c.yield(struct{}{})
			return c.parking.Done()
		}
	}
	return over
}
