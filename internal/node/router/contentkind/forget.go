package contentkind

// A member that is down may have the last copy of a chunk. Once it is forgotten, reads report the value
// as lost, and nothing reminds the operator to keep its disk. So it is forgotten only by force, or if
// it is known to have no such copy.

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/kv"
)

// lastCopyAdvice ends the errors about last copies.
const lastCopyAdvice = "start the members that are down and move their chunks, delete the keys that are lost permanently, " +
	"or accept the loss with 'kvnode cluster forget --force'"

// CheckForget returns an error that wraps kv.ErrContentUnavailable if a member is down, and may have the
// last copy of a chunk.
func (k *Kind) CheckForget(ctx context.Context, member string) error {
	if !k.InUse(nil) {
		return nil
	}
	l, err := k.readyLink(ctx)
	if err != nil {
		return err
	}
	if !l.mayBeDownWithChunks(member) {
		return nil
	}
	c, err := l.clearances.result(ctx, l.await)
	switch {
	case err != nil:
		return fmt.Errorf("the check whether %s has the last copy of a value has not finished; repeat the request: %w", member, err)
	case c.err != nil:
		return reword.As(fmt.Sprintf("%s may have the last copy of a value: %v; %s", member, c.err, lastCopyAdvice), kv.ErrContentUnavailable)
	}
	return nil
}

// mayBeDownWithChunks is false for a member without a disk, which leaves nothing that could be kept.
func (l *Link) mayBeDownWithChunks(member string) bool {
	n := l.node.Load()
	return slices.ContainsFunc(l.source.Members(), func(m source.Member) bool {
		return m.Name == member && !m.IsConnected && m.HasDisk && (n == nil || !n.IsEmpty(m))
	})
}

func (l *Link) checkReachable(ctx context.Context) error {
	if len(l.source.Tables()) == 0 {
		return nil
	}
	n, err := l.start()
	if err != nil {
		return err
	}
	return n.CheckReachable(ctx)
}

// MayForget is engine.Config.MayForget. It never waits: it starts a check, and agrees once that has passed.
func (k *Kind) MayForget(member string) bool {
	l := k.link.Load()
	if l == nil || isClosed(l.engine.Done()) {
		return false
	}
	if !l.source.IsInUse() || !l.mayBeDownWithChunks(member) {
		return true
	}
	c := l.clearances.current(true)
	return isClosed(c.done) && c.err == nil && c.covers(l.source.Members())
}

// serveClearances makes the checks, and raises an alarm when they begin to hold up --forget-after.
func (l *Link) serveClearances(ctx context.Context) {
	hasAlarmed := false
	l.clearances.serve(ctx, l.kind.cfg.Interval, func(ctx context.Context, isAutomatic bool) error {
		err := l.checkReachable(ctx)
		switch {
		case err == nil:
			hasAlarmed = false
		case isAutomatic && !hasAlarmed && !isClosed(l.engine.Done()):
			hasAlarmed = true
			const text = "the members that are down are not forgotten automatically, because they may have the last copy of a value: %w; %s"
			l.kind.cfg.Alarm(fmt.Errorf(text, err, lastCopyAdvice))
		}
		return err
	})
}
