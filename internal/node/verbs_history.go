package node

import (
	"context"

	"github.com/kvnode/kvnode/kv"
)

// History implements the method of kvnode.Node.
func (n *Node) History(ctx context.Context, table, key string, q kv.HistoryQuery) (kv.HistoryPage, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.HistoryPage{}, err
	}
	return h.History(ctx, table, key, q)
}

// Revision implements the method of kvnode.Node.
func (n *Node) Revision(ctx context.Context, table, key, id string) (kv.Revision, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.Revision{}, err
	}
	return h.Revision(ctx, table, key, id)
}

// Undo implements the method of kvnode.Node.
func (n *Node) Undo(ctx context.Context, table, key, id string) (kv.Undone, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.Undone{}, err
	}
	return h.Undo(ctx, table, key, id)
}

// UndoAll implements the method of kvnode.Node.
func (n *Node) UndoAll(ctx context.Context, table string, q kv.UndoQuery) (kv.UndoPage, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.UndoPage{}, err
	}
	return h.UndoAll(ctx, table, q)
}

// Trash implements the method of kvnode.Node.
func (n *Node) Trash(ctx context.Context, table string, q kv.TrashQuery) (kv.TrashPage, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.TrashPage{}, err
	}
	return h.Trash(ctx, table, q)
}
