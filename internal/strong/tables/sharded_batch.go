package tables

// Requests for many keys of a sharded table. They are carried out shard by shard, so a write is atomic
// for each key group. All limits apply to the whole request, because what it may do must not depend on
// where the boundaries are.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// eachPart calls do once for each shard that has some of the keys, with their indexes. It returns for
// how many keys that has succeeded.
func (t shardedTable) eachPart(ctx context.Context, keys []string, do func(s *Store, part []int) error) (numDone int, err error) {
	if len(keys) > kv.MaxBatch {
		return 0, kv.ErrTxnTooLarge
	}
	rest := make([]int, len(keys))
	for i, key := range keys {
		rest[i], err = i, cmp.Or(err, tablerules.CheckKey(key))
	}
	if err == nil && t.isOneGroup(keys) {
		return 0, t.inGroup(ctx, keys[0], func(s *Store) error {
			s.scope.numKeys = len(keys)
			return do(s, rest)
		})
	}
	slices.SortStableFunc(rest, func(a, b int) int { return cmp.Compare(keys[a], keys[b]) })
	for n := 0; err == nil && len(rest) > 0; rest = rest[n:] {
		numDone, n = len(keys)-len(rest), 0
		err = t.at(ctx, sharding.Position{Key: keys[rest[0]]}, func(sc *scope) error {
			n = sort.Search(len(rest), func(i int) bool { return !sc.hint.Has(keys[rest[i]]) })
			sc.last.Key, sc.numKeys = keys[rest[n-1]], n
			return do(&sc.store, rest[:n])
		})
	}
	return numDone, err
}

func (t shardedTable) isOneGroup(keys []string) bool {
	if len(keys) < 2 {
		return len(keys) == 1
	}
	group := sharding.GroupOf(keys[0], t.Separator)
	return !slices.ContainsFunc(keys, func(key string) bool { return !group.Has(key) })
}

func pick[T any](all []T, indexes []int) []T {
	part := make([]T, len(indexes))
	for i, at := range indexes {
		part[i] = all[at]
	}
	return part
}

// spread undoes pick. It allocates the n elements of all when it first gets any.
func spread[T any](all *[]T, n int, part []T, indexes []int) {
	if *all == nil && len(part) > 0 {
		*all = make([]T, n)
	}
	for i, x := range part {
		(*all)[indexes[i]] = x
	}
}

func (t shardedTable) getMany(ctx context.Context, keys []string) ([]kv.Entry, error) {
	var total outcome
	entries := make([]kv.Entry, len(keys))
	_, err := t.eachPart(ctx, keys, func(s *Store, part []int) error {
		rows, err := s.getMany(ctx, t.Name, pick(keys, part), func(record) error { return nil })
		for i := 0; err == nil && i < len(rows); i++ {
			entries[part[i]], err = s.entry(rows[i]), total.count(rows[i])
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

func (t shardedTable) put(ctx context.Context, kvs []kv.KV, o kv.WriteOptions) (kv.Written, error) {
	keys, err := keysOf(kvs)
	r, unreadable := t.store.recordOf(&sharding.Descriptor{Table: t.Definition})
	err = cmp.Or(err, unreadable)
	bytes := 0
	for _, item := range kvs { // a bad item must fail the batch before any shard is written
		if err = cmp.Or(err, r.checkValues(item)); !item.Expires.IsZero() {
			err = cmp.Or(err, tablerules.CheckTTL(new(min(max(time.Until(item.Expires), kv.MinTTL), kv.MaxTTL+1))))
		}
		for _, value := range valuesOf(item) {
			if bytes += len(value); len(value) > kv.MaxValueBytes {
				err = cmp.Or(err, kv.ErrValueTooLarge)
			}
		}
	}
	if err != nil {
		return kv.Written{}, err
	}
	return t.write(ctx, keys, bytes, o, func(s *Store, part []int) (kv.Written, error) { return s.put(ctx, t.Name, pick(kvs, part), o) })
}

func (t shardedTable) delete(ctx context.Context, keys []string, o kv.WriteOptions) (kv.Written, error) {
	return t.write(ctx, keys, 0, o, func(s *Store, part []int) (kv.Written, error) { return s.delete(ctx, t.Name, pick(keys, part), o) })
}

// write carries out a put or delete whose values have the given size.
func (t shardedTable) write(ctx context.Context, keys []string, bytes int, o kv.WriteOptions, do func(*Store, []int) (kv.Written, error)) (kv.Written, error) {
	if !t.isOneGroup(keys) {
		if err := checkAcrossGroups(ctx, keys, bytes, o); err != nil {
			return kv.Written{}, err
		}
	}
	all, answered := kv.Written{Acked: 1}, 0
	numDone, err := t.eachPart(ctx, keys, func(s *Store, part []int) error {
		if answered > kv.MaxBatchBytes {
			return errLargeAnswer
		}
		w, err := do(s, part)
		for _, e := range w.Previous {
			answered += len(e.Value)
		}
		spread(&all.Previous, len(keys), w.Previous, part)
		spread(&all.Contexts, len(keys), w.Contexts, part)
		return err
	})
	switch {
	case err == nil:
		return all, nil
	case numDone > 0: // not wrapped, because err would claim that nothing was written
		err = fmt.Errorf("%w: %d of %d keys were written; repeat the call for the rest (%s)", kv.ErrOutcomeUnknown, numDone, len(keys), err.Error())
	}
	return kv.Written{}, err
}

func checkAcrossGroups(ctx context.Context, keys []string, bytes int, o kv.WriteOptions) error {
	for _, key := range keys {
		bytes += 2 * (len(sharding.Rows.Key("")) + len(key)) // a request names it as a read and as a write
	}
	if bytes+len(sharding.DescriptorKey) > shard.MaxBytes {
		return kv.ErrTxnTooLarge
	}
	return cmp.Or(checkCondition(o, nil), refuseIdempotencyKey(ctx, "a write to several key groups of a sharded table"))
}
