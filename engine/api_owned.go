package engine

// Owned tables.
//
// The engine stores and replicates an owned table like any other, but refuses its ordinary writes.
// Package internal/features/owned decides what to write, and does so through OwnedStore.
//
// Owners and the cleanup delete keys that nobody owns, so the keys of an ordinary table must never
// enter an owned one. That could happen if both sides of a network split create the name, since
// keys may arrive before the catalogue does. The two kinds therefore never have the same epoch, and
// so exchange no keys. When a node learns of both, it moves its table to a later, ordinary epoch,
// where they merge (see catalogue_drop.go).

import (
	"context"
	"errors"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/owned"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// The epoch of a table is a multiple of ownedEpochs if and only if the table is owned.
const ownedEpochs = 1_000_000

var errOwnedClash = errors.New("this name was created both as an owned table and as an ordinary one: " +
	"they are merged into an ordinary table, without repair or cleanup; create the owned table under another name")

// firstEpochFrom returns the first epoch from least on that a table with these options may have.
func firstEpochFrom(least uint64, o kv.TableOptions) uint64 {
	switch isOwned, isOwnedEpoch := kinds.Has(o, kinds.OwnedKeys), least%ownedEpochs == 0; {
	case isOwned && !isOwnedEpoch:
		return (least/ownedEpochs + 1) * ownedEpochs
	case !isOwned && isOwnedEpoch:
		return least + 1
	}
	return least
}

// unowned returns the table for a verb that writes. It refuses an owned table.
func (e *Engine) unowned(ctx context.Context, name string) (*table, error) {
	t, err := e.routedTable(ctx, name)
	if err == nil && t.hasOwnedKeys() {
		return nil, owned.ErrPutOrDelete
	}
	return t, err
}

// writeOwned writes to an owned table without checking ownership.
func (e *Engine) writeOwned(ctx context.Context, t *table, w owned.Write) (kv.Written, error) {
	ws := make([]replica.Write, len(w.Rows))
	for i, row := range w.Rows {
		ws[i] = replica.Write{Key: row.Key, Value: row.Value, Delete: w.IsDelete}
	}
	if err := validWrites(ws, w.Options); err != nil {
		return kv.Written{}, err
	}
	return e.writeTo(ctx, t, ws, operationFor(t, w.Options))
}

// OwnedStore returns the access to the owned tables of the engine that current returns, which is
// nil during a restart. It is for package kvnode.
func OwnedStore(current func() *Engine) owned.Store { return ownedStore(current) }

type ownedStore func() *Engine

func (current ownedStore) Tables() (all []owned.Table, _ error) {
	e := current()
	if e == nil || !e.Ready() {
		return nil, kv.ErrNotReady
	}
	for _, t := range e.shared.store.tablesWhere((*table).hasOwnedKeys) {
		if grace, err := t.options.Owned.Duration(); err == nil && !e.shared.store.isRenamed(t) {
			all = append(all, owned.Table{Name: t.name, ID: t.epoch, Grace: grace})
		}
	}
	if e.ctx.Err() != nil {
		return nil, kv.ErrClosed // the next incarnation may have set the tables aside
	}
	return all, nil
}

func (current ownedStore) Version(id owned.Table) any {
	_, t, err := current.find(id)
	if err != nil {
		return nil
	}
	return digestOf(t.name, t.epoch, t.parts[:])
}

func (current ownedStore) Scan(ctx context.Context, id owned.Table, q kv.Query, visit func(kv.Entry) bool) error {
	e, _, err := current.find(id)
	if err != nil {
		return err
	}
	q.Deleted = true // a conflict that a handler hides has to be removed too
	return e.scan(ctx, id.Name, q, visit)
}

func (current ownedStore) Write(ctx context.Context, id owned.Table, w owned.Write) (kv.Written, error) {
	e, t, err := current.find(id)
	if err != nil {
		return kv.Written{}, err
	}
	return e.writeOwned(ctx, t, w)
}

func (current ownedStore) find(id owned.Table) (*Engine, *table, error) {
	e := current()
	if e == nil || !e.Ready() {
		return nil, nil, kv.ErrNotReady
	}
	t, err := e.shared.store.tableAt(id.Name, id.ID)
	return e, t, err
}
