package plugins

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

// An end user's call waits its turn for memory, but not while it has an instance, which other calls may need. So a call
// that does not fit is aborted like any other, and repeated with memory that has been reserved in advance.

// advanceFactor is how many times more a call gets in advance than it had needed when it was aborted.
const advanceFactor = 2

// shortageError is the refusal of an instance's memory.
type shortageError struct {
	cause error
	size  int64 // that the memory was to have
}

func (e *shortageError) Error() string { return e.cause.Error() }
func (e *shortageError) Unwrap() error { return e.cause }

// advance is memory that has been reserved for a call, and that its instance has not taken yet.
type advance struct{ bytes int64 }

// take reports whether a, which may be nil, had that much left.
func (a *advance) take(bytes int64) bool {
	if a == nil || a.bytes < bytes {
		return false
	}
	a.bytes -= bytes
	return true
}

// withPristineInTurn is withPristine for a call that an end user may have caused.
func (m *Module) withPristineInTurn(ctx context.Context, frameBytes uint64, call func(*instance) error) error {
	if err := m.withPristine(ctx, frameBytes, call); err != nil {
		return m.retryInTurn(ctx, err, frameBytes, call)
	}
	return nil
}

// retryInTurn repeats an end user's call that has failed with err, if it has lacked memory.
func (m *Module) retryInTurn(ctx context.Context, err error, frameBytes uint64, call func(*instance) error) error {
	if memlimit.UserOf(ctx) == nil {
		return err
	}
	var tried int64
	for {
		shortage, isShortage := errors.AsType[*shortageError](err)
		if !isShortage {
			return err
		}
		bytes := min(advanceFactor*shortage.size, m.budget.limit.Room()/4*3)
		if bytes <= max(tried, shortage.size) {
			return err
		}
		if err := m.budget.reserve(ctx, bytes); err != nil {
			return err
		}
		a := advance{bytes}
		err = m.withAdvance(ctx, &a, frameBytes, call)
		m.budget.limit.Release(a.bytes)
		tried = bytes
	}
}

// withAdvance runs call on a new instance. It takes a slot of the pool, so that Close waits for it.
func (m *Module) withAdvance(ctx context.Context, a *advance, frameBytes uint64, call func(*instance) error) error {
	p := m.poolFor(frameBytes)
	idle, err := p.acquire(ctx)
	if err != nil {
		return err
	}
	defer p.release(idle)
	i, err := m.spawn(frameBytes, a)
	if err != nil {
		return err
	}
	defer m.closeInstance(i)
	return call(i)
}
