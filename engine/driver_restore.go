package engine

import (
	"context"
	"io"
	"iter"

	"github.com/kvnode/kvnode/kv"
)

// Restore runs Engine.Restore as a coroutine, up to its first wait. The caller continues it with next
// after each Step, which reports whether it is still running, or cancels it with stop. Either way done
// gets its outcome. The node must be ready.
func (d *Driver) Restore(backup io.ReadSeeker, mode kv.RestoreMode, done func(error)) (next func() bool, stop func()) {
	ctx := &stepping{parking: parking{d: d}}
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
