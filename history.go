package kvnode

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

var _ kv.HistoryStore = (*Node)(nil)

// History lists the edits of a key, newest first. The table needs the option History; see [kv.HistoryStore].
func (n *Node) History(ctx context.Context, table, key string, q HistoryQuery) (HistoryPage, error) {
	h, err := partsOf(n).History(ctx, table)
	if err != nil {
		return HistoryPage{}, err
	}
	return h.History(ctx, table, key, q)
}

// Revision returns what the author of an edit saw and saved. An edit that is not kept is ErrNotFound.
func (n *Node) Revision(ctx context.Context, table, key, id string) (Revision, error) {
	h, err := partsOf(n).History(ctx, table)
	if err != nil {
		return Revision{}, err
	}
	return h.Revision(ctx, table, key, id)
}

// Undo takes one edit back, and keeps the later ones. It returns ErrConflict, and writes nothing, if that would discard
// a later edit or change nothing, or if the edit is already undone. So it is safe to repeat. To redo, undo the undo.
func (n *Node) Undo(ctx context.Context, table, key, id string) (Undone, error) {
	h, err := partsOf(n).History(ctx, table)
	if err != nil {
		return Undone{}, err
	}
	return h.Undo(ctx, table, key, id)
}

// UndoAll takes back a group of edits, or all that a user has made under a prefix since a time; see [kv.BulkUndoer].
func (n *Node) UndoAll(ctx context.Context, table string, q UndoQuery) (UndoPage, error) {
	h, err := partsOf(n).History(ctx, table)
	if err != nil {
		return UndoPage{}, err
	}
	return h.UndoAll(ctx, table, q)
}

// Trash lists the deleted keys in order, each with the delete to undo.
func (n *Node) Trash(ctx context.Context, table string, q TrashQuery) (TrashPage, error) {
	h, err := partsOf(n).History(ctx, table)
	if err != nil {
		return TrashPage{}, err
	}
	return h.Trash(ctx, table, q)
}
