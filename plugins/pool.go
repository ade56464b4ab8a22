package plugins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
)

// pool keeps the idle instances of one module, last in first out, and limits how many are in use.
type pool struct {
	size int
	// hot is an idle instance that keeps its slot, so that the next call can take it without the
	// lock. slow disables this fast path while a goroutine waits or the pool is closed.
	//
	// A goroutine that waits or closes the pool first sets slow and then checks hot. A goroutine
	// that releases an instance first sets hot and then checks slow. So at least one of them sees
	// the other.
	hot  atomic.Pointer[instance]
	slow atomic.Bool

	// mu guards all below.
	mu   sync.Mutex
	idle []*instance
	busy int // slots in use, including hot's; at most size
	// waiters is the queue for a slot. Each is sent true when it gets one, or false when the pool
	// closes.
	waiters []chan bool
	closed  bool
	// drained is closed when the pool has closed and no slot is taken.
	drained chan struct{}
}

func newPool(size int) *pool {
	return &pool{size: size, drained: make(chan struct{})}
}

// acquire waits for a slot. It returns an idle instance, or nil if the caller must create one.
// Errors: ErrClosed, or ctx's error wrapped in ErrHost.
func (p *pool) acquire(ctx context.Context) (*instance, error) {
	if i := p.hot.Swap(nil); i != nil {
		return i, nil
	}
	p.mu.Lock()
	switch {
	case p.closed:
		p.mu.Unlock()
		return nil, ErrClosed
	case p.busy < p.size:
		p.busy++
		i := p.popLocked()
		p.mu.Unlock()
		return i, nil
	}
	waiter := make(chan bool, 1)
	p.waiters = append(p.waiters, waiter)
	p.disableFastPathLocked()
	p.mu.Unlock()
	return p.wait(ctx, waiter)
}

// wait is the slow path of acquire.
func (p *pool) wait(ctx context.Context, waiter chan bool) (*instance, error) {
	select {
	case granted := <-waiter:
		if !granted {
			return nil, ErrClosed
		}
		return p.pop(), nil
	case <-ctx.Done():
		if !p.withdraw(waiter) && <-waiter {
			p.release(nil)
		}
		return nil, fmt.Errorf("%w: wait for an instance: %w", ErrHost, ctx.Err())
	}
}

// withdraw removes a waiter from the queue. It returns false if the waiter has already been
// answered.
func (p *pool) withdraw(waiter chan bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.Index(p.waiters, waiter)
	if at < 0 {
		return false
	}
	p.waiters = slices.Delete(p.waiters, at, at+1)
	p.slow.Store(p.closed || len(p.waiters) > 0)
	return true
}

// disableFastPathLocked forces callers to take the lock, and releases the hot instance's slot.
func (p *pool) disableFastPathLocked() {
	p.slow.Store(true)
	if i := p.hot.Swap(nil); i != nil {
		p.releaseLocked(i)
	}
}

func (p *pool) pop() *instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.popLocked()
}

// popAny is like pop, but also considers the hot instance.
func (p *pool) popAny() *instance {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := p.hot.Swap(nil); i != nil {
		p.releaseLocked(i)
	}
	return p.popLocked()
}

func (p *pool) popLocked() *instance {
	last := len(p.idle) - 1
	if last < 0 {
		return nil
	}
	i := p.idle[last]
	p.idle[last] = nil
	p.idle = p.idle[:last]
	return i
}

// release frees a slot and returns i, which may be nil, to the pool.
func (p *pool) release(i *instance) {
	if i != nil && p.hot.CompareAndSwap(nil, i) {
		if !p.slow.Load() {
			return
		}
		if i = p.hot.Swap(nil); i == nil {
			return // another goroutine took it, with its slot
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.releaseLocked(i)
}

func (p *pool) releaseLocked(i *instance) {
	if i != nil {
		p.idle = append(p.idle, i)
	}
	if len(p.waiters) > 0 {
		p.waiters[0] <- true
		p.waiters[0], p.waiters = nil, p.waiters[1:]
		p.slow.Store(p.closed || len(p.waiters) > 0)
		return
	}
	p.busy--
	if p.closed && p.busy == 0 {
		close(p.drained)
	}
}

func (p *pool) put(i *instance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, i)
}

// close refuses new calls, waits for running ones, and closes every instance. It must be called
// only once.
func (p *pool) close(ctx context.Context) error {
	p.shut()
	<-p.drained
	var errs []error
	for i := p.pop(); i != nil; i = p.pop() {
		errs = append(errs, i.close(ctx))
	}
	return errors.Join(errs...)
}

// shut fails all current and future waiters.
func (p *pool) shut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, waiter := range p.waiters {
		waiter <- false
	}
	p.waiters = nil
	if p.busy == 0 {
		close(p.drained)
	}
	p.disableFastPathLocked()
}
