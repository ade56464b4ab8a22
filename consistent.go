package kvnode

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

const lacksConflicts = "has no conflicts and no handler"

// keeper returns either of the two that may have a table. Verbs on keys hand the first one copies of
// their arguments, which would otherwise escape to the heap for all tables.
//
// Neither kind of table waits for the other, unless a name is known as both. Then the consistent one counts.
func (n *Node) keeper(ctx context.Context, table string) (*member.Member, *engine.Engine, error) {
	if m := n.consistent.Member(); m != nil && m.Knows(table) && !n.Ready() && isAgreed(ctx, m, table) {
		return m, nil, nil
	}
	e, err := n.readyEngine(ctx)
	if err != nil {
		return nil, nil, err
	}
	if n.hasConsistent(e) {
		if m, err := n.consistentKeeper(ctx, e, table); m != nil || err != nil {
			return m, nil, err
		}
	}
	if kv.CallOptionsOf(ctx).AtLeast > 0 {
		return nil, nil, fmt.Errorf("%w: at-least: only a consistent table has a version: leave it out", ErrUnsupported)
	}
	return nil, e, nil
}

// consistentKeeper returns nil for a table of the engine. Whether any other exists, only the voters can say.
func (n *Node) consistentKeeper(ctx context.Context, e *engine.Engine, table string) (*member.Member, error) {
	m := n.consistent.Member()
	isOwn, isTaken := e.Whose(table)
	isKnown := m != nil && m.Knows(table)
	switch {
	case isOwn && isTaken && !n.isConsistent(ctx, strings.Clone(table)):
		return nil, nil
	case isOwn && !isTaken && (!isKnown || !m.HasLeader() || !isAgreed(ctx, m, table)): // the copy here may be old
		return nil, nil
	case isKnown:
		return m, nil
	}
	return n.wake(e)
}

func (n *Node) readyEngine(ctx context.Context) (*engine.Engine, error) {
	e, err := n.engine(ctx)
	if err == nil && !e.Ready() {
		err = e.AwaitReady(ctx)
	}
	return e, err
}

// engineFor returns the engine for a verb that consistent tables lack.
func (n *Node) engineFor(ctx context.Context, table, lack string) (*engine.Engine, error) {
	c, e, err := n.keeper(ctx, table)
	switch {
	case c == nil:
		return e, err
	case n.isConsistent(ctx, table):
		return nil, fmt.Errorf("%w: %s is a consistent table, which %s", ErrUnsupported, strings.Clone(table), lack)
	}
	return n.engine(ctx)
}

func (n *Node) isConsistent(ctx context.Context, table string) bool {
	return slices.Contains(n.consistentNames(ctx), table)
}

// freeName keeps the engine from taking the name of a consistent table.
func (n *Node) freeName(ctx context.Context, e *engine.Engine, name string) error {
	if isOwn, _ := e.Whose(name); isOwn && !slices.Contains(e.Contested(), name) {
		return nil
	}
	if n.isConsistent(ctx, name) {
		return fmt.Errorf("%w: it has consistency=%s", ErrTableExists, Strong)
	}
	return e.Vacate(ctx, name)
}
