package kvnode

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

const (
	// consistentFolder is where the data directory has the consistent tables. They do not share the
	// engine's store: that is set aside or written anew from memory, and a voter must forget nothing.
	consistentFolder = "consistent"
	// The ports of the bus that they use.
	consistentFrames = "strong"
	consistentHellos = "strong-hello"
)

var errConsistentOff = fmt.Errorf("%w: consistent tables are unfinished, and off at this node: start every member with --consistent-tables (Config.ConsistentTables)", ErrUnsupported)

func (n *Node) openConsistent() (err error) {
	if !n.cfg.ConsistentTables {
		return nil
	}
	cfg := member.Config{Name: n.cfg.Name, Logger: n.cfg.Logger.With("node", n.cfg.Name), Alarm: func(err error) {
		n.event(engine.Event{Kind: engine.EventAlarm, Err: fmt.Errorf("consistent tables: %w", err)})
	}}
	if n.cfg.DataDir != "" {
		cfg.Dir = filepath.Join(n.cfg.DataDir, consistentFolder)
	}
	if n.consistent, err = member.Open(cfg); err != nil {
		return fmt.Errorf("%w: %w", ErrStore, err)
	}
	return nil
}

func (i *incarnation) attachConsistent(m *member.Slot) error {
	if m == nil {
		return nil
	}
	frames, err := i.bus.Port(consistentFrames)
	hellos, helloErr := i.bus.Port(consistentHellos)
	if err := errors.Join(err, helloErr); err != nil {
		return fmt.Errorf("network of consistent tables: %w", err)
	}
	m.Attach(frames, hellos)
	return nil
}

func (n *Node) closeConsistent() error {
	if n.consistent == nil {
		return nil
	}
	return n.consistent.Close()
}

func (n *Node) consistentHealth(ctx context.Context) *kv.CopyStatus {
	if n.consistent == nil {
		return nil
	}
	return n.consistent.Health(ctx)
}

// keeper returns either of the two that may have a table. Verbs on keys hand the first one copies of
// their arguments, which would otherwise escape to the heap for all tables.
func (n *Node) keeper(ctx context.Context, table string) (*member.Member, *engine.Engine, error) {
	if n.consistent != nil {
		return n.chooseKeeper(ctx, strings.Clone(table))
	}
	i, err := n.incarnation(ctx)
	if err != nil {
		return nil, nil, err
	}
	return nil, i.engine, nil
}

// chooseKeeper lets neither kind of table wait for the other, unless a name is known as both. Then the
// consistent one counts.
func (n *Node) chooseKeeper(ctx context.Context, table string) (*member.Member, *engine.Engine, error) {
	isKnown := n.consistent.Member().Knows(table)
	if isKnown && !n.Ready() {
		return n.consistent.Member(), nil, nil
	}
	e, err := n.engineWith(ctx, table)
	switch {
	case errors.Is(err, ErrNoTable), isKnown && n.isConsistent(ctx, table):
		return n.consistent.Member(), nil, nil
	case err == nil && kv.TermsOf(ctx).AtLeast > 0:
		return nil, nil, fmt.Errorf("%w: at-least: a table that is always writable has no version: leave it out", ErrUnsupported)
	}
	return nil, e, err
}

// engineWith returns ErrNoTable unless the engine has a table.
func (n *Node) engineWith(ctx context.Context, table string) (*engine.Engine, error) {
	e, err := n.engine(ctx)
	if err == nil {
		_, err = e.GetMany(ctx, table, nil)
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
