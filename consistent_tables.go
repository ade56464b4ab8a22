package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/tables"
)

// namesPatience is how long a verb that works without a majority waits for one.
const namesPatience = time.Second

func (n *Node) createConsistent(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	if n.consistent == nil {
		return TableInfo{}, errConsistentOff
	}
	if err := tables.Check(name, o); err != nil {
		return TableInfo{}, err
	}
	if c, _, err := n.keeper(ctx, name); c == nil {
		return TableInfo{}, cmp.Or(err, fmt.Errorf("%w: it has consistency=%s", ErrTableExists, Eventual))
	}
	if err := n.maybeFound(ctx); err != nil {
		return TableInfo{}, err
	}
	if err := n.consistent.Member().CreateTable(ctx, name, o); err != nil {
		return TableInfo{}, err
	}
	return n.consistentTable(locally(ctx), name)
}

// maybeFound founds the groups with all known members, unless somebody has.
func (n *Node) maybeFound(ctx context.Context) error {
	if n.consistent.Member().IsFounded() {
		return nil
	}
	members, err := n.Members(ctx)
	if err != nil {
		return err
	}
	var names []string
	joined := slices.Compact(slices.Sorted(slices.Values(n.cfg.Join)))
	unmet := slices.Clone(joined)
	for _, m := range members {
		names, unmet = append(names, m.Name), slices.DeleteFunc(unmet, func(addr string) bool { return addr == m.Route })
	}
	// A member may have been joined by another address than the one that it tells, so they are counted.
	if len(unmet) > 0 && len(members) < max(len(joined), 2) {
		return fmt.Errorf("%w (%w: no member is known at %q: start it, or start this node without that --join)", ErrNoQuorum, strong.ErrNotFounded, unmet)
	}
	if err = n.consistent.Member().Found(ctx, names); errors.Is(err, strong.ErrNotFounded) {
		return fmt.Errorf("%w (%w; every member must run with --consistent-tables, and one of several with --data; "+
			"'kvnode cluster forget NODE' goes on without one that is gone)", ErrNoQuorum, err)
	}
	return err
}

func (n *Node) consistentTable(ctx context.Context, name string) (TableInfo, error) {
	info, err := n.consistent.Member().Table(ctx, name)
	if err != nil {
		return info, err
	}
	voters, err := n.consistent.Member().Voters(ctx)
	info.Voters = voters.Names()
	return info, err
}

// consistentNames returns what a majority says, or else what the copy here has said last.
func (n *Node) consistentNames(ctx context.Context) []string {
	if n.consistent == nil {
		return nil
	}
	hurried, cancel := context.WithTimeout(kv.WithTerms(ctx, Terms{}), namesPatience)
	defer cancel()
	names, err := n.consistent.Member().Names(hurried)
	if err != nil {
		return n.consistent.Member().Known()
	}
	return names
}

// withConsistent adds the consistent tables to the others.
func (n *Node) withConsistent(ctx context.Context, all []TableInfo) ([]TableInfo, error) {
	for _, name := range n.consistentNames(ctx) {
		switch info, err := n.consistentTable(locally(ctx), name); {
		case err == nil:
			all = append(slices.DeleteFunc(all, func(t TableInfo) bool { return t.Name == name }), info)
		case !errors.Is(err, ErrNoTable):
			return nil, err
		}
	}
	slices.SortFunc(all, func(a, b TableInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

func locally(ctx context.Context) context.Context { return kv.WithTerms(ctx, Terms{Local: true}) }
