package engine

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// A device keeps causal contexts for months, so it must know when they have become invalid. A context is
// bound to its table's name and epoch, and signed with the cluster's secret. The ID of a table is a hash of
// exactly these. So it changes after a drop or a restore, in a new cluster, and when a standalone node joins
// one, but not when nodes restart or are replaced. Clusters that merge keep all their secrets, and so a
// table can have several IDs, of which the feed announces one.
//
// A pushed write that names another ID is refused, unless the table has the option AcceptOldWrites.

// idWith returns the table's ID under one secret. Its highest bit is set, so it equals no epoch.
func (t *table) idWith(secret []byte) uint64 {
	b := append(append(make([]byte, 0, 128), "table ID\x00"...), t.name...)
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint64(append(b, 0), t.epoch), secret...))
	return binary.BigEndian.Uint64(sum[:]) | 1<<63
}

// tableID returns the ID with which the feed announces a table. Devices write only three-way tables. The
// others keep their epoch, as at nodes of earlier releases, so that a read replica can resume at both.
func (s *store) tableID(t *table) uint64 {
	if t.mergeMode() != kv.MergeThreeWay || !t.isReplicated() {
		return t.epoch
	}
	secrets := s.secrets()
	if len(secrets) == 0 { // the node is not ready
		return t.epoch
	}
	return t.idWith(secrets[0])
}

// isTableID reports whether the contexts that came with an ID are valid in the table.
func (s *store) isTableID(t *table, id uint64) bool {
	return slices.ContainsFunc(s.secrets(), func(secret []byte) bool { return t.idWith(secret) == id })
}

// TableID returns the ID with which the feed announces a table that TableDefinitions has listed. It is
// for package kvnode.
func TableID(e *Engine, table kv.TableInfo) uint64 {
	t, err := e.shared.store.tableAt(table.Name, table.Epoch)
	if err != nil {
		return table.Epoch
	}
	return e.shared.store.tableID(t)
}

// EpochOf is the inverse of TableID. If the table has another ID by now, no table has the epoch that it
// returns. It is for package kvnode.
func EpochOf(e *Engine, table string, id uint64) uint64 {
	if t, err := e.shared.store.table(table); err == nil && e.shared.store.tableID(t) == id {
		return t.epoch
	}
	return 0
}

// CurrentEpoch returns the epoch of a table, or 0 if there is none.
func CurrentEpoch(e *Engine, table string) uint64 {
	if t, err := e.shared.store.table(table); err == nil {
		return t.epoch
	}
	return 0
}

// acceptOldWrites lets devices deliver what they wrote before the restore. It comes last, because an edit
// of a key that is still to be restored would have nothing to merge with.
func (o *restoration) acceptOldWrites(ctx context.Context) error {
	for _, restored := range o.order {
		t, absent := o.shared.store.table(restored.Name)
		if absent != nil {
			continue
		}
		if err := o.engine.acceptOldWritesIn(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// acceptOldWritesIn sets the option AcceptOldWrites, if devices can write the table.
func (e *Engine) acceptOldWritesIn(ctx context.Context, t *table) error {
	if t.mergeMode() != kv.MergeThreeWay || !t.isReplicated() || t.options.AcceptOldWrites {
		return nil
	}
	wanted := t.options
	wanted.AcceptOldWrites = true
	if err := e.writeAltered(ctx, t, catalogue.Differences(t.options, wanted), ""); err != nil {
		return fmt.Errorf("let table %s accept old writes: %w", t.name, err)
	}
	return nil
}
