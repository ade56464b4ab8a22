package engine

// Where a cluster's data come from. Read replicas and devices need this to tell a cluster that an operator
// has shrunk, restored or accepted from a node that has restarted empty.

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.ClusterAccepter = (*Engine)(nil)

var errNothingToAccept = reword.As("the cluster has no tables, so the devices would lose their copies, which may be the last: "+
	"first create the tables, and import what 'kvnode scan TABLE --without-pending --output json' prints at the devices", kv.ErrNoTable)

// Lineage returns the hashes that identify the cluster, of which it has several if clusters have
// merged, and the time of its last restore in Unix milliseconds, or 0. It is for package kvnode.
func Lineage(e *Engine) (origins []uint64, restoredAt uint64) {
	s := e.shared.store
	if secrets := s.secrets(); len(secrets) > 0 {
		origins = originsOf(secrets)
	}
	return origins, catalogue.LastRestoreOf(e.shared.codec.Codec, s.catalogue.versions(catalogue.KeyLastRestore))
}

// NoteRestore records that a restore has succeeded, and waits until the connected members know. It is
// for package kvnode.
func NoteRestore(ctx context.Context, e *Engine) error {
	now := uint64(e.Time().UnixMilli())
	return e.decideWhenReady(ctx, catalogue.KeyLastRestore, func(held []replica.Version) ([]byte, error) {
		at := max(now, catalogue.LastRestoreOf(e.shared.codec.Codec, held)+1)
		return e.shared.codec.Encode(catalogue.LastRestore{Time: at}), nil
	})
}

// Ancestors returns what the cluster has been restored from. It is for package kvnode.
func Ancestors(e *Engine) catalogue.Ancestors {
	return catalogue.AncestorsOf(e.shared.codec.Codec, e.shared.store.catalogue.versions(catalogue.KeyAncestors))
}

// AcceptCluster implements [kv.ClusterAccepter]. It returns when the connected members know.
func (e *Engine) AcceptCluster(ctx context.Context) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	tables := e.shared.store.servedTables()
	hasStrongTables := slices.ContainsFunc(e.Censuses(), func(d backend.TableDirectory) bool { return len(d.Names) > 0 })
	if len(tables) == 0 && !hasStrongTables {
		return errNothingToAccept
	}
	for _, t := range e.shared.store.tablesWhere((*table).replicatesEdits) {
		if err := e.shared.noteImports(t.name, t.keys(backend.Selection{Order: backend.AnyOrder})); err != nil {
			return err
		}
	}
	for _, t := range tables {
		if err := e.acceptOldWritesIn(ctx, t); err != nil {
			return err
		}
	}
	return e.changeAncestors(ctx, func(a catalogue.Ancestors, now uint64) catalogue.Ancestors {
		a.AcceptedAt = max(now, a.AcceptedAt+1)
		return a.WithOrigins().WithTables() // merged versions may have too many
	})
}

// archivedLineage returns the lineage for the head of a backup.
func (e *Engine) archivedLineage() *archive.Lineage {
	ancestors := Ancestors(e)
	return &archive.Lineage{Origins: originsOf(e.shared.store.secrets()), Ancestors: ancestors.Origins, AcceptedAt: ancestors.AcceptedAt}
}

// noteAncestors records the cluster that a restored backup comes from, and the restored tables. The lineage of a
// backup of version 0.1.0 is nil.
func (e *Engine) noteAncestors(ctx context.Context, from *archive.Lineage, tables []string) error {
	if from == nil {
		from = &archive.Lineage{Origins: []uint64{0}}
	}
	return e.changeAncestors(ctx, func(a catalogue.Ancestors, now uint64) catalogue.Ancestors {
		a.Time, a.AcceptedAt = max(now, a.Time+1), max(a.AcceptedAt, from.AcceptedAt)
		return a.WithOrigins(slices.Concat(from.Origins, from.Ancestors)...).WithTables(tables...)
	})
}

func (e *Engine) changeAncestors(ctx context.Context, change func(held catalogue.Ancestors, now uint64) catalogue.Ancestors) error {
	now := uint64(e.Time().UnixMilli())
	return e.decide(ctx, catalogue.KeyAncestors, func(held []replica.Version) ([]byte, error) {
		return e.shared.codec.Encode(change(catalogue.AncestorsOf(e.shared.codec.Codec, held), now)), nil
	})
}

// replayLineage makes a standalone node an ancestor of the cluster that it joins, which gets its data. Otherwise its
// devices would take that for a cluster that has started empty.
func (b *boot) replayLineage(l *replaySet) {
	l.clusterAncestors = catalogue.AncestorsOf(b.shared.codec.Codec, b.shared.store.catalogue.versions(catalogue.KeyAncestors))
	hasStoredKeys := func(t *table) bool { return t.isPersistent && slices.ContainsFunc(t.parts[:], (*partition).hasKeys) }
	if len(l.facts.Secrets) == 0 || !slices.ContainsFunc(l.tables, hasStoredKeys) {
		return
	}
	var names []string
	for _, t := range l.tables {
		names = append(names, t.name)
	}
	for _, directory := range inOrder(l.facts.Censuses) {
		names = append(names, directory.Names...)
	}
	b.replayRecord(catalogue.KeyAncestors, func(held []replica.Version) ([]byte, error) {
		a := catalogue.AncestorsOf(b.shared.codec.Codec, held)
		return b.shared.codec.Encode(a.WithOrigins(originsOf(l.facts.Secrets)...).WithTables(names...)), nil
	})
}
