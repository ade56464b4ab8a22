// Package keytree lists the keys of a table as a tree, one level at a time.
//
// The children of a prefix are the keys that start with it, each cut after the next ':' or '/'. A child
// that ends in such a separator is a folder, and is the prefix of the next level.
//
// A table that keeps its keys in order is read with one seek for each folder, whatever the folder's
// size. In any other table each seek would look at all keys, so it is read in a single pass that keeps
// only the smallest children. Both take memory in proportion to the page.
package keytree

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

const separators = ":/"

// Store is what a listing needs from a node.
type Store interface {
	Table(ctx context.Context, name string) (kv.TableInfo, error)
	Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error]
}

// Level selects a page of the children of Prefix.
type Level struct {
	Table, Prefix string
	// From is the inclusive lower bound of the keys.
	From string
	// Limit is the maximum number of children. It must be positive.
	Limit int
}

// List returns the children in byte order. Each includes the prefix.
func (l Level) List(ctx context.Context, store Store) ([]string, error) {
	if l.isOrdered(ctx, store) {
		return l.listOrdered(ctx, store)
	}
	return l.listUnordered(ctx, store)
}

// Read passes the entry of each child that is a key to take, with its index in children, which List has
// returned. It scans, because a get would load the chunks of a content table, and count as a use in a cache.
func (l Level) Read(ctx context.Context, store Store, children []string, take func(int, kv.Entry)) error {
	for _, q := range l.rangesOfKeys(children, l.isOrdered(ctx, store)) {
		for e, err := range store.Scan(ctx, l.Table, q) {
			if err != nil {
				return err
			}
			if i, found := slices.BinarySearch(children, e.Key); found && !l.IsFolder(e.Key) {
				take(i, e)
			}
		}
	}
	return nil
}

// IsFolder reports whether a child is the prefix of a further level.
func (l Level) IsFolder(child string) bool {
	return strings.ContainsAny(child[len(l.Prefix):], separators)
}

func (l Level) isOrdered(ctx context.Context, store Store) bool {
	// A read replica without a core cannot describe a table, but can scan it. Other errors recur.
	t, err := store.Table(ctx, l.Table)
	return err == nil && (kinds.Has(t.Options, kinds.Linearizable) || t.Options.Type == kv.OrderedSet)
}

// rangesOfKeys returns queries that cover the children that are keys: with skipsFolders one for each run of
// them, and otherwise one for all.
func (l Level) rangesOfKeys(children []string, skipsFolders bool) (ranges []kv.Query) {
	for i, child := range children {
		if l.IsFolder(child) {
			continue
		}
		if len(ranges) == 0 || skipsFolders && l.IsFolder(children[i-1]) {
			ranges = append(ranges, kv.Query{Prefix: l.Prefix, From: child, AnyOrder: true})
		}
		ranges[len(ranges)-1].To = child + "\x00"
	}
	return ranges
}

func (l Level) listOrdered(ctx context.Context, store Store) (children []string, _ error) {
	q := kv.Query{Prefix: l.Prefix, From: l.From, KeysOnly: true}
	for hasMore := true; hasMore && len(children) < l.Limit; {
		hasMore, q.Limit = false, l.Limit-len(children)
		for e, err := range store.Scan(ctx, l.Table, q) {
			if err != nil {
				return nil, err
			}
			child := l.childOf(e.Key)
			children = append(children, child)
			if l.IsFolder(child) {
				hasMore, q.From = true, keyAfter(child)
				break
			}
		}
	}
	return children, nil
}

func (l Level) listUnordered(ctx context.Context, store Store) (children []string, _ error) {
	for e, err := range store.Scan(ctx, l.Table, kv.Query{Prefix: l.Prefix, From: l.From, KeysOnly: true, AnyOrder: true}) {
		if err != nil {
			return nil, err
		}
		child := l.childOf(e.Key)
		if i, found := slices.BinarySearch(children, child); !found && i < l.Limit {
			children = slices.Insert(children[:min(len(children), l.Limit-1)], i, child)
		}
	}
	return children, nil
}

func (l Level) childOf(key string) string {
	if i := strings.IndexAny(key[len(l.Prefix):], separators); i >= 0 {
		return key[:len(l.Prefix)+i+1]
	}
	return key
}

// keyAfter returns the smallest key that follows all keys of a folder.
func keyAfter(folder string) string {
	key := []byte(folder)
	key[len(key)-1]++
	return string(key)
}
