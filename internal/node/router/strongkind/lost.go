package strongkind

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

// If no member has a copy of the strong tables, their directory stays in the catalogue. Calls and health checks then fail,
// instead of treating the tables as never created. That lasts until the operator brings a copy back, drops the tables, or
// bootstraps new groups by creating or restoring one.

// areAllCopiesLost reports whether the catalogue names strong tables, and no member has a replica of any group.
func (k *Kind) areAllCopiesLost(e *engine.Engine, members []kv.Member) bool {
	if m := k.slot.Member(); m == nil || m.IsFounded() {
		return false
	}
	all := e.Censuses()
	hasTables := func(d backend.TableDirectory) bool { return len(d.Names) > 0 }
	survives := func(d backend.TableDirectory) bool { return !k.slot.IsExtinct(d.Group, namesOf(members)) }
	return slices.ContainsFunc(all, hasTables) && !slices.ContainsFunc(all, survives)
}

// engineIfAllCopiesAreLost returns nil unless areAllCopiesLost.
func (k *Kind) engineIfAllCopiesAreLost(ctx context.Context) *engine.Engine {
	if e := k.host.Engine(); e != nil && e.Ready() {
		if members, err := e.Members(ctx); err == nil && k.areAllCopiesLost(e, members) {
			return e
		}
	}
	return nil
}

// memberToRestoreInto is like Member, but also returns nil if the restore will bootstrap new groups in place of lost ones.
func (k *Kind) memberToRestoreInto(ctx context.Context) (*member.Member, error) {
	m, err := k.Member(ctx)
	if m != nil && k.engineIfAllCopiesAreLost(ctx) != nil {
		return nil, nil
	}
	return m, err
}

// dropLostTable removes a table without any copy from its directory.
func dropLostTable(ctx context.Context, e *engine.Engine, table string) error {
	for _, d := range e.Censuses() {
		if at := slices.Index(d.Names, table); at >= 0 {
			d.Names = slices.Delete(d.Names, at, at+1)
			return e.NoteCensus(ctx, d)
		}
	}
	return kv.ErrNoTable
}
