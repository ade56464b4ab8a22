package engine

import (
	"context"
	"io"
	"iter"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/push"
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
	c := &coroutine{d: d, acked: func(int, error) {}, sent: sent}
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

// Push is Engine.Push. The writes are applied at once, and a later Step, or Close, calls answered. If there
// is an error, nothing has been applied, and answered is not called.
func (d *Driver) Push(user string, writes []push.Write, answered func([]push.Answer)) error {
	b := &pushBatch{}
	for _, w := range writes { // one at a time, since nothing else empties the queue of inputs
		if _, err := d.Call(func(ctx context.Context, e *Engine) error {
			one, err := e.applyPush(ctx, user, []push.Write{w})
			if err == nil {
				b.answers, b.waiters = append(b.answers, one.answers...), append(b.waiters, one.waiters...)
			}
			return err
		}, nil); err != nil {
			return err
		}
	}
	b.done = func() { answered(b.answers) }
	d.pending = append(d.pending, b)
	return nil
}

// Restore runs Engine.Restore as a coroutine, up to its first wait. The caller continues it with next
// after each Step, which reports whether it is still running, or cancels it with stop. Either way done
// gets its outcome. The node must be ready.
func (d *Driver) Restore(backup io.ReadSeeker, mode kv.RestoreMode, done func(error)) (next func() bool, stop func()) {
	ctx := &stepping{d: d}
	resume, stop := iter.Pull(func(yield func(struct{}) bool) {
		ctx.yield = yield
		_, err := d.engine.Restore(ctx, backup, kv.RestoreAs(mode))
		done(err)
	})
	next = func() bool {
		_, isRunning := resume()
		return isRunning
	}
	next()
	return next, stop
}

// stepping is the context of a call that waits for the step many times.
type stepping struct {
	parking

	yield func(struct{}) bool
}

var _ context.Context = (*stepping)(nil)

// Done implements context.Context. It suspends the call until the step has answered what it has just asked.
func (s *stepping) Done() <-chan struct{} {
	before := len(s.d.pending)
	s.d.collect(nil)
	for _, in := range s.d.pending[before:] {
		for isAnswered := answeredBy(in); !s.parked && !isAnswered(); {
			s.parked = !s.yield(struct{}{})
		}
	}
	if !s.parked {
		return nil
	}
	over := make(chan struct{})
	close(over)
	return over
}

// answeredBy returns a function that reports whether the step has answered an input.
func answeredBy(in Input) func() bool {
	switch in := in.(type) {
	case diskRoomQuery:
		return func() bool { return len(in.answer) > 0 }
	case await:
		isAnswered, tell := false, in.w.done
		in.w.done = func(nodes int, err error) {
			isAnswered = true
			tell(nodes, err)
		}
		return func() bool { return isAnswered }
	}
	return func() bool { return true }
}

// HasPending reports whether a call has left work for the next Step.
func (d *Driver) HasPending() bool {
	d.collect(nil)
	return len(d.pending) > 0
}

// NumStaged counts the tables that restores are filling, or have left behind.
func (d *Driver) NumStaged() int { return len(d.core.shared.store.staged) }

// Subscription is a watch that is polled rather than waited for. Not safe for concurrent use.
type Subscription struct{ feed *feed }

// Watch is a non-blocking Engine.Watch. Errors: ErrNotReady, ErrNoTable, ErrBadPattern.
func (d *Driver) Watch(table string, p kv.Pattern) (*Subscription, error) {
	return d.WatchSince(table, p, kv.SinceNow, nil)
}

// WatchSince is a non-blocking Engine.WatchSince. The given members answer its queries at once.
func (d *Driver) WatchSince(table string, p kv.Pattern, since string, members []*Driver) (*Subscription, error) {
	if !d.engine.Ready() {
		return nil, kv.ErrNotReady
	}
	s, err := backend.Select(table, kv.Query{Pattern: p, AnyOrder: true})
	if err != nil {
		return nil, err
	}
	t, err := d.core.shared.store.table(table)
	if err != nil {
		return nil, err
	}
	var others []func(queryFrame) replyFrame
	for _, m := range members {
		others = append(others, func(q queryFrame) replyFrame { return m.listChanges(q, keysWithPrefixes(s.Prefix())) })
	}
	f, err := d.engine.openFeed(t, s, since, func(from changes.Position) *resumption { return t.resume(from, t.log.Resume, others) })
	if err != nil {
		return nil, err
	}
	f.narrow(p)
	return &Subscription{feed: f}, nil
}

func (d *Driver) listChanges(f queryFrame, wanted keyPrefixes) replyFrame {
	r := d.core.shared.store.listChanges(f, wanted)
	if r == nil {
		return replyFrame{}
	}
	defer r.reader.Close()
	r.gather(math.MaxInt)
	return r.reply
}

// Changes returns the changes since the last call. An error, ErrNoTable or ErrOverloaded, ends the
// subscription.
func (s *Subscription) Changes() (out []kv.Change, err error) {
	_, err = s.feed.drain(func(key string, mark kv.WatchMark) bool {
		if c, isShown := s.feed.change(context.Background(), key, mark); isShown && mark == "" {
			out = append(out, c)
		}
		return true
	})
	return out, err
}

// Keys calls take with each key that Changes would read, and with its mark and token, until take
// returns false. It runs no handler, and so leaves no trace in a simulated history.
func (s *Subscription) Keys(take func(key string, mark kv.WatchMark, token string) bool) error {
	_, err := s.feed.drain(func(key string, mark kv.WatchMark) bool { return take(key, mark, s.feed.token()) })
	return err
}

// Versions returns the versions of a key in the watched table.
func (s *Subscription) Versions(key string) []replica.Version {
	return s.feed.table.partition(key).versions(key)
}

// Close ends the subscription.
func (s *Subscription) Close() { s.feed.close() }
