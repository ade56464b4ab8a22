package engine

import (
	"context"

	"github.com/kvnode/kvnode/engine/internal/merge"
)

// ValueRead returns the value that a client got or wrote with a causal context, if the table is three-way and this
// node still has it, and otherwise nil. It asks no member. The value is only a candidate for the source of a patch, so
// the caller must verify it by a checksum, and must not change it. It is for package kvnode.
func (e *Engine) ValueRead(ctx context.Context, table, key, token string) []byte {
	t, err := e.shared.store.table(table)
	if err != nil || !t.isThreeWay() {
		return nil
	}
	return e.valueRead(ctx, t, key, token)
}

func (e *Engine) valueRead(ctx context.Context, t *table, key, token string) []byte {
	seen, err := e.shared.readEdited(t, key, token)
	if err != nil {
		return nil
	}
	switch edit := seen.Edit; {
	case edit.Base.Kind == merge.Absent, len(edit.Parents) == 0:
		return nil
	case edit.MergedID != merge.ID{}:
		if !e.shared.store.mergedValues.fill(t.partition(key), edit) { // the client has read at another node
			e.mergeAgain(ctx, t, key, edit)
		}
		return edit.Base.Bytes
	}
	// The only version, the client's own write, or the sibling that an unresolved key has shown.
	version := seen.Edit.Parents[0]
	value := t.partition(key).ValueOf(key, version)
	if wasRebased := seen.Edit.Read == merge.PartialRead && seen.Info.Contradicts(value); wasRebased {
		return e.shared.sentValue(t, key, version, seen.Info.Hash)
	}
	return value
}

// FindValue returns a value of a key of a three-way table for which isWanted is true, or nil. It looks at the key's
// versions, and at the result of ValueRead. It is for the node's feed.
func (e *Engine) FindValue(ctx context.Context, table, key, token string, isWanted func([]byte) bool) []byte {
	t, err := e.shared.store.table(table)
	if err != nil || !t.isThreeWay() {
		return nil
	}
	return e.findValue(ctx, t, key, token, isWanted)
}

func (e *Engine) findValue(ctx context.Context, t *table, key, token string, isWanted func([]byte) bool) []byte {
	for _, v := range t.partition(key).versions(key) {
		if !v.Deleted && isWanted(v.Value) {
			return v.Value
		}
	}
	if value := e.valueRead(ctx, t, key, token); value != nil && isWanted(value) {
		return value
	}
	return nil
}
