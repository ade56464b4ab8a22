package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
	"github.com/kvnode/kvnode/strong/tables"
)

func (n *Node) createConsistent(ctx context.Context, name string, o TableOptions) (TableInfo, error) {
	if err := tables.Check(name, o); err != nil {
		return TableInfo{}, err
	}
	if isEventual, err := n.isEventual(ctx, name); isEventual || err != nil {
		return TableInfo{}, cmp.Or(err, fmt.Errorf("%w: it has consistency=%s", ErrTableExists, Eventual))
	}
	m, err := n.found(ctx)
	if err == nil {
		err = m.CreateTable(ctx, name, o)
	}
	if err != nil {
		return TableInfo{}, err
	}
	n.tellCensus(ctx, m)
	return describeConsistent(locally(ctx), m, name)
}

// isEventual reports whether a table is there, and always writable.
func (n *Node) isEventual(ctx context.Context, name string) (bool, error) {
	_, e, err := n.keeper(ctx, name)
	if e == nil {
		return false, err
	}
	isOwn, _ := e.Whose(name)
	return isOwn, nil
}

func describeConsistent(ctx context.Context, m *member.Member, name string) (TableInfo, error) {
	info, err := m.Table(ctx, name)
	if err != nil {
		return info, err
	}
	voters, err := m.Voters(ctx)
	info.Voters = voters.Names()
	return info, err
}

// withConsistent adds the consistent tables to the others. A node without a copy knows only their names.
func (n *Node) withConsistent(ctx context.Context, all []TableInfo) []TableInfo {
	for _, name := range n.consistentNames(ctx) {
		info := TableInfo{Name: name, Options: TableOptions{Consistency: Strong}}
		if m := n.consistent.Member(); m != nil {
			switch described, err := describeConsistent(locally(ctx), m, name); {
			case err == nil:
				info = described
			case errors.Is(err, ErrNoTable):
				continue
			}
		}
		all = append(slices.DeleteFunc(all, func(t TableInfo) bool { return t.Name == name }), info)
	}
	slices.SortFunc(all, func(a, b TableInfo) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func locally(ctx context.Context) context.Context { return kv.WithCallOptions(ctx, Terms{Local: true}) }
