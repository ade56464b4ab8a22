package eventualkind

import (
	"context"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// Deduplicate keeps the last item for each key, in the order in which the keys first occur. indexes
// maps each of the given items to its key's position in the result; it is nil if there were no
// duplicates.
func Deduplicate[T any](items []T, key func(T) string) (unique []T, indexes []int) {
	if len(items) < 2 {
		return items, nil
	}
	indexOf := make(map[string]int, len(items))
	for _, item := range items {
		if i, isDuplicate := indexOf[key(item)]; isDuplicate {
			unique[i] = item
			continue
		}
		indexOf[key(item)] = len(unique)
		unique = append(unique, item)
	}
	if len(unique) == len(items) {
		return items, nil
	}
	for _, item := range items {
		indexes = append(indexes, indexOf[key(item)])
	}
	return unique, indexes
}

// WriteBatch runs the write of a deduplicated batch, and expands its result to one element for each
// item that the caller gave. For an empty batch it only checks that the table exists.
func WriteBatch(ctx context.Context, e *engine.Engine, table string, numKeys int, indexes []int, write func() (kv.Written, error)) (kv.Written, error) {
	if numKeys == 0 {
		_, err := e.Table(ctx, table)
		return kv.Written{Acked: 1}, err
	}
	w, err := write()
	return Expand(w, indexes), err
}

// Expand gives the result of a deduplicated batch one element for each of the indexes from Deduplicate.
func Expand(w kv.Written, indexes []int) kv.Written {
	if indexes != nil && len(w.Contexts) > 0 {
		w.Previous, w.Contexts, w.Replaced = expand(w.Previous, indexes), expand(w.Contexts, indexes), expand(w.Replaced, indexes)
	}
	return w
}

// expand returns the results at the indexes, or nil if results is nil.
func expand[T any](results []T, indexes []int) (out []T) {
	if results == nil {
		return nil
	}
	for _, i := range indexes {
		out = append(out, results[i])
	}
	return out
}
