package engine

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine/catalogue"
)

// handOverTimeout bounds the wait until a ready member has everything that a node has which leaves for good.
const handOverTimeout = 10 * time.Second

var (
	// errResignUnnoticed is about a node that stays on the lists of the others.
	errResignUnnoticed = errors.New("no other member was there to take note")
	// errNotHandedOver is about a node that has left.
	errNotHandedOver = errors.New("it has left, but no ready member had everything in time: what only this node had is lost")
)

// Resign takes this node out of the members for good, as Forget does for one that is gone: no quorum counts it any more, and nothing waits for it. First a
// ready member gets everything that is here; from then on writes are refused with ErrClosed. It ends when the connected members know; Close the engine then.
//
// Errors: ErrNotReady, ErrClosed; others say that no member was there to take note, so that they have to Forget it, or that nobody had everything in time.
func (e *Engine) Resign(ctx context.Context) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil { // once begun, it cannot be called off
		return fmt.Errorf("resign: %w", err)
	}
	over := make(chan error, 1)
	e.post(resign{done: func(err error) { over <- err }})
	select {
	case err := <-over:
		return err
	case <-ctx.Done():
		return fmt.Errorf("resign: %w", ctx.Err())
	case <-e.ctx.Done():
		return ErrClosed
	}
}

// resign begins a departure for good; done is called once, in the step.
type resign struct{ done func(error) }

func (r resign) apply(c *Core) {
	if c.stopped || c.leaving != nil && (c.leaving.gone || c.leaving.resigned != nil) {
		r.done(ErrClosed) // the others do not hear it any more, or it resigns already
		return
	}
	c.leaving = &leaving{isAnnounced: true, resigned: r.done, deadline: c.now.Add(handOverTimeout)}
	c.nextHello = c.now
	c.conflicts.checkLeaving()
}

// deregister deletes this node's record once a ready member has all that is here, or none can have it.
func (c *conflictManager) deregister(l *leaving) {
	safe := !c.boot.anyMayDonate() || c.freezeAndCheckMirrored()
	if l.isDeregistered || !safe && c.now.Before(l.deadline) {
		return
	}
	l.isDeregistered = true
	c.frozen.Store(true)
	alone := len(c.published.Load().known) < 2
	dot, events, err := c.deleteCatalogue(catalogue.KeyMember+c.cfg.Name, c.stamp())
	c.report(events...)
	if err != nil {
		l.resigned(fmt.Errorf("catalogue: %w", err))
		return
	}
	c.ackTracker.await(&waiter{
		dots: []waitDot{{p: c.store.catalogue, dot: dot}}, level: AckAll, timeout: leaveTimeout,
		done: func(acked int, _ error) {
			switch {
			case acked < 2 && !alone:
				l.resigned(errResignUnnoticed)
			case !safe:
				l.resigned(errNotHandedOver)
			default:
				l.resigned(nil)
			}
		},
	})
}
