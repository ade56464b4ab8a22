package readreplica

import (
	"context"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var _ kv.HistoryStore = (*Replica)(nil)

// History asks the core; see [kv.HistoryStore]. It lacks a device's pending writes, and fails offline.
func (r *Replica) History(ctx context.Context, table, key string, q kv.HistoryQuery) (kv.HistoryPage, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.HistoryPage, error) { return c.History(ctx, table, key, q) })
}

// Revision asks the core; see [kv.HistoryStore].
func (r *Replica) Revision(ctx context.Context, table, key, id string) (kv.Revision, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.Revision, error) { return c.Revision(ctx, table, key, id) })
}

// Undo takes an edit back at the core, and waits until the copy shows that; see [kv.HistoryStore]. A device first
// delivers the key's pending writes, and fails offline.
func (r *Replica) Undo(ctx context.Context, table, key, id string) (kv.Undone, error) {
	if err := r.awaitKeys(ctx, table, key); err != nil {
		return kv.Undone{}, err
	}
	return change(ctx, r, table, func(c *rest.Client) (kv.Undone, error) { return c.Undo(ctx, table, key, id) })
}

// UndoAll is like Undo for many edits; see [kv.BulkUndoer]. A device first delivers the table's pending writes.
func (r *Replica) UndoAll(ctx context.Context, table string, q kv.UndoQuery) (kv.UndoPage, error) {
	if err := r.awaitTable(ctx, table); err != nil {
		return kv.UndoPage{}, err
	}
	return change(ctx, r, table, func(c *rest.Client) (kv.UndoPage, error) { return c.UndoAll(ctx, table, q) })
}

// Version asks the core; see [kv.VersionStore].
func (r *Replica) Version(ctx context.Context, table, key string, q kv.VersionQuery) ([]byte, error) {
	return forward(ctx, r, func(c *rest.Client) ([]byte, error) { return c.Version(ctx, table, key, q) })
}

// GoBack is like Undo for a version; see [kv.VersionStore].
func (r *Replica) GoBack(ctx context.Context, table, key string, q kv.VersionQuery) (changed bool, _ error) {
	if err := r.awaitKeys(ctx, table, key); err != nil {
		return false, err
	}
	return change(ctx, r, table, func(c *rest.Client) (bool, error) { return c.GoBack(ctx, table, key, q) })
}

// RestoreEdit is like Undo for an edit that has lost; see [kv.EditRestorer].
func (r *Replica) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, _ error) {
	if err := r.awaitKeys(ctx, report.Table, report.Key); err != nil {
		return false, err
	}
	return change(ctx, r, report.Table, func(c *rest.Client) (bool, error) { return c.RestoreEdit(ctx, report) })
}

// Trash asks the core; see [kv.HistoryStore].
func (r *Replica) Trash(ctx context.Context, table string, q kv.TrashQuery) (kv.TrashPage, error) {
	return forward(ctx, r, func(c *rest.Client) (kv.TrashPage, error) { return c.Trash(ctx, table, q) })
}

// Edits asks the core, and waits until the copy has the page's edits; see [kv.EditFeed]. It returns kv.ErrNotReady if the copy
// does not get them in time.
func (r *Replica) Edits(ctx context.Context, table string, q kv.EditFeedQuery) (kv.EditFeedPage, error) {
	core, client, err := r.awaitCore(ctx, anyTable)
	if err != nil {
		return kv.EditFeedPage{}, err
	}
	page, err := client.Edits(ctx, table, q)
	if err == nil {
		err = r.follower.SyncEdits(ctx, core, table)
	}
	if err != nil {
		return kv.EditFeedPage{}, err
	}
	return page, nil
}
