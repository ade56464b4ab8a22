package history

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

const (
	// A table's history may have minTableBytes, or dataFactor times the size of its data.
	minTableBytes, dataFactor = 1 << 30, 2
	// quotaFactor times its quota bounds the history of an end user's prefix.
	quotaFactor = 4
	// maxSweptRows ends a batch of removals, which delays the writes of clients.
	maxSweptRows = 4096
	// numAges is the number of steps in which an eviction tells older entries from newer ones.
	numAges = 256
)

// sweep is one scan of a table's history.
type sweep struct {
	store    *Store
	table    *Table
	maxBytes int64
	// owner returns the end user's prefix to which a key belongs, and its quota. The other keys have the prefix "".
	owner    func(key string) (prefix string, quota int64)
	isAbsent func(key string) bool
}

// usage is the size of one owner's entries.
type usage struct {
	bytes, quota int64
	oldest       clock.Timestamp
}

// run removes the obsolete entries, and then those beyond the bounds.
func (s *sweep) run(ctx context.Context) error {
	if err := s.change(ctx, "", s.isDue, (*keyHistory).removeObsolete); err != nil {
		return err
	}
	owners, err := s.measure(ctx)
	if err != nil {
		return err
	}
	share, hasEvicted := shareOf(s.maxBytes, owners), false
	for _, prefix := range slices.Sorted(maps.Keys(owners)) {
		if u := owners[prefix]; u.bytes > min(share, u.allowed()) {
			hasEvicted = true
			err = cmp.Or(err, s.evict(ctx, prefix, u.oldest, u.bytes-min(share, u.allowed())))
		}
	}
	if hasEvicted && err == nil {
		_, err = s.measure(ctx)
	}
	return err
}

func (s *sweep) isDue(key string, sum *summary) bool {
	return sum.hasObsolete(s.table, key) || sum.hasObsoleteExpiry(s.table, key)
}

// hasObsolete reports whether the key may have an obsolete entry.
func (s *summary) hasObsolete(t *Table, key string) bool {
	earliest := Head{Accepted: s.Oldest, Creation: s.Creation}
	return s.Edits > 0 && !t.keeps(key, &earliest, s.Expired)
}

// hasObsoleteExpiry reports whether all entries before the key's expiry are obsolete for another reason too.
func (s *summary) hasObsoleteExpiry(t *Table, key string) bool {
	return s.Expired != 0 && (t.isTooOld(s.Expired) || t.IsErased(key, s.Expired.Time().UnixMilli(), s.Expired))
}

func (k *keyHistory) hasErased() bool { return k.table.IsErased(k.key, k.Creation, k.Oldest) }

func (k *keyHistory) removeObsolete() {
	k.removeIf(k.items(), func(it *item) bool { return !k.keeps(&it.Head) })
	if k.hasObsoleteExpiry(k.table, k.key) {
		k.forgetExpiry()
	}
}

// measure adds up each owner's entries, and corrects the table's oldest time.
func (s *sweep) measure(ctx context.Context) (map[string]usage, error) {
	owners := map[string]usage{}
	var oldest clock.Timestamp
	err := s.eachKey(ctx, "", func(key string, sum *summary) error {
		prefix, quota := s.owner(key)
		u := owners[prefix]
		owners[prefix] = usage{u.bytes + sum.Bytes, quota, earliest(u.oldest, sum.Oldest)}
		oldest = earliest(oldest, sum.Oldest)
		return nil
	})
	if err != nil || oldest == 0 {
		return owners, err
	}
	return owners, s.store.update(s.table.ID, func(b *batch) { b.totals[s.table.ID].Oldest = oldest })
}

// allowed returns what an owner may keep by its own bound.
func (u usage) allowed() int64 {
	if u.quota > 0 && u.bytes/quotaFactor >= u.quota {
		return afterTrim(quotaFactor * u.quota)
	}
	return u.bytes
}

// shareOf returns the most that one owner may keep of a table's bound. Only the largest lose entries, so nobody can push
// out the history of a smaller prefix.
func shareOf(bound int64, owners map[string]usage) int64 {
	var sizes []int64
	var total int64
	for _, u := range owners {
		sizes = append(sizes, u.allowed())
		total += u.allowed()
	}
	if total <= bound {
		return math.MaxInt64
	}
	return fairShare(afterTrim(bound), sizes)
}

// fairShare returns the size to which the largest must be cut for all to fit. Their sum must exceed room.
func fairShare(room int64, sizes []int64) int64 {
	slices.Sort(sizes)
	for sizes[0] <= room/int64(len(sizes)) {
		room -= sizes[0]
		sizes = sizes[1:]
	}
	return room / int64(len(sizes))
}

// evict frees bytes among the entries of an owner. Those may be too many to sort in memory. So a first pass adds up their
// sizes by author, priority and age, which says how much the second must remove of each such class.
func (s *sweep) evict(ctx context.Context, prefix string, oldest clock.Timestamp, excess int64) error {
	step := (max(clock.TimestampOf(s.table.Now), oldest)-oldest)/numAges + 1
	classOf := func(it *item) class {
		return class{it.User, int(it.priority)*numAges + int(min((max(it.Accepted, oldest)-oldest)/step, numAges-1))}
	}
	isOwned := func(key string) bool {
		owner, _ := s.owner(key)
		return owner == prefix
	}
	toFree := classBytes{}
	err := s.eachKey(ctx, prefix, func(key string, sum *summary) error {
		b := s.store.newBatch()
		if isOwned(key) {
			for _, it := range b.open(s.table, key).inOrderOfRemoval(s.isInTrash(key, sum)) {
				toFree[classOf(it)] += it.freedBytes
			}
		}
		return b.err
	})
	if err != nil {
		return err
	}
	toFree.limitTo(excess)
	isInTrash := map[string]bool{} // found before the store is locked, since it may take a merge
	selects := func(key string, sum *summary) bool {
		if !isOwned(key) {
			return false
		}
		isInTrash[key] = s.isInTrash(key, sum)
		return true
	}
	return s.change(ctx, prefix, selects, func(k *keyHistory) {
		defer delete(isInTrash, k.key)
		k.evict(k.inOrderOfRemoval(isInTrash[k.key]), toFree, classOf)
	})
}

func (s *sweep) isInTrash(key string, sum *summary) bool {
	return sum.Trash != nil && s.isAbsent(key)
}

// eachKey visits the keys with a prefix, without holding a lock.
func (s *sweep) eachKey(ctx context.Context, prefix string, visit func(key string, _ *summary) error) error {
	for after := ""; ctx.Err() == nil; {
		b := s.store.newBatch()
		keys, summaries := keysAfter[summary](b, s.table.ID, summaryTag, prefix, after)
		if len(keys) == 0 || b.err != nil {
			return b.err
		}
		for i, key := range keys {
			if err := visit(key, &summaries[i]); err != nil {
				return err
			}
		}
		after = keys[len(keys)-1]
	}
	return ctx.Err()
}

// change applies do to the selected keys with a prefix, in small batches.
func (s *sweep) change(ctx context.Context, prefix string, selects func(string, *summary) bool, do func(*keyHistory)) error {
	const rowsPerEntry = 4
	var keys []string
	var numRows int64
	flush := func() error {
		err := s.store.update(s.table.ID, func(b *batch) {
			for _, key := range keys {
				k := b.open(s.table, key)
				do(k)
				k.save()
			}
		})
		keys, numRows = nil, 0
		return err
	}
	err := s.eachKey(ctx, prefix, func(key string, sum *summary) error {
		if selects(key, sum) {
			keys = append(keys, key)
			numRows += rowsPerEntry * (sum.Edits + 1)
		}
		if numRows < maxSweptRows {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}
