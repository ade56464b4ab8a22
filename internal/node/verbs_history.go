package node

import (
	"context"
	"encoding/json"
	"reflect"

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

// Edits implements the method of kvnode.Node.
func (n *Node) Edits(ctx context.Context, table string, q kv.EditFeedQuery) (kv.EditFeedPage, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return kv.EditFeedPage{}, err
	}
	return h.Edits(ctx, table, q)
}

// Version implements the method of kvnode.Node.
func (n *Node) Version(ctx context.Context, table, key string, q kv.VersionQuery) ([]byte, error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return nil, err
	}
	return h.Version(ctx, table, key, q)
}

// GoBack implements the method of kvnode.Node.
func (n *Node) GoBack(ctx context.Context, table, key string, q kv.VersionQuery) (changed bool, _ error) {
	h, err := n.historyOf(ctx, table)
	if err != nil {
		return false, err
	}
	return h.GoBack(ctx, table, key, q)
}

// RestoreEdit implements the method of kvnode.Node.
func (n *Node) RestoreEdit(ctx context.Context, report kv.OverlapReport) (changed bool, _ error) {
	h, err := n.historyOf(ctx, report.Table)
	if err != nil {
		return false, err
	}
	stored, err := n.OverlapReports(ctx, report.Loser.Person)
	if err != nil {
		return false, err
	}
	// A client in JavaScript has rounded any large number, so the node prefers its own copy of the report.
	for _, own := range stored {
		isSamePlace := own.Table == report.Table && own.Key == report.Key && areEqualIfRounded(own.Place, report.Place)
		if isSamePlace && own.Outcome == kv.OverlapLost && own.Loser.Time.Equal(report.Loser.Time) {
			return h.RestoreEdit(ctx, own)
		}
	}
	return h.RestoreEdit(ctx, report)
}

// areEqualIfRounded compares JSON as JavaScript reads it.
func areEqualIfRounded(a, b []byte) bool {
	var first, second any
	return json.Unmarshal(a, &first) == nil && json.Unmarshal(b, &second) == nil && reflect.DeepEqual(first, second)
}
