package kvnode

import (
	"context"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// Put writes values and returns what they replaced; see [engine.Engine.Put]. Of a key that comes several times the last value counts, and no keys at all are
// nothing to do.
func (n *Node) Put(ctx context.Context, table string, kvs []KV, opts ...WriteOption) (Written, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Put(ctx, strings.Clone(table), slices.Clone(kvs), kv.GatherOptions(opts...))
	}
	if err != nil {
		return Written{}, err
	}
	last, places := lastOfEach(kvs, func(item KV) string { return item.Key })
	return writeKeys(ctx, e, table, len(last), places, func() (Written, error) { return e.Put(ctx, table, last, opts...) })
}

// Set is Put for one key, without a result, and faster for it; see [engine.Engine.Set].
func (n *Node) Set(ctx context.Context, table, key string, value []byte, opts ...WriteOption) error {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Set(ctx, strings.Clone(table), key, value, kv.GatherOptions(opts...))
	}
	if err != nil {
		return err
	}
	return e.Set(ctx, table, key, value, opts...)
}

// Delete removes keys and returns what was there; see [engine.Engine.Delete]. A key may come several times, and there may be none.
func (n *Node) Delete(ctx context.Context, table string, keys []string, opts ...WriteOption) (Written, error) {
	c, e, err := n.keeper(ctx, table)
	if c != nil {
		return c.Delete(ctx, strings.Clone(table), keys, kv.GatherOptions(opts...))
	}
	if err != nil {
		return Written{}, err
	}
	last, places := lastOfEach(keys, func(key string) string { return key })
	return writeKeys(ctx, e, table, len(last), places, func() (Written, error) { return e.Delete(ctx, table, last, opts...) })
}

// writeKeys writes so many keys, and tells of them at the places where they were given; nil is as they are written.
func writeKeys(ctx context.Context, e *engine.Engine, table string, keys int, places []int, write func() (Written, error)) (Written, error) {
	if keys == 0 {
		_, err := e.Table(ctx, table)
		return Written{Acked: 1}, err
	}
	w, err := write()
	if places == nil || len(w.Contexts) == 0 {
		return w, err
	}
	return Written{Previous: from(w.Previous, places), Contexts: from(w.Contexts, places), Acked: w.Acked, Replaced: from(w.Replaced, places)}, err
}

// from returns what stands at the places; nothing of nothing.
func from[T any](things []T, places []int) (out []T) {
	if things == nil {
		return nil
	}
	for _, place := range places {
		out = append(out, things[place])
	}
	return out
}

// lastOfEach returns the last of the things with each key, in the order in which the keys come first, and for each thing the place of its key there; the
// places are nil when no key comes again.
func lastOfEach[T any](given []T, key func(T) string) (last []T, places []int) {
	if len(given) < 2 {
		return given, nil
	}
	at := make(map[string]int, len(given))
	for _, one := range given {
		if place, again := at[key(one)]; again {
			last[place] = one
			continue
		}
		at[key(one)] = len(last)
		last = append(last, one)
	}
	if len(last) == len(given) {
		return given, nil
	}
	for _, one := range given {
		places = append(places, at[key(one)])
	}
	return last, places
}
