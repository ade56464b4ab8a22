package nodesource

// The core's sums for a comparison.
//
// Most devices come back to few changes or none. So the core keeps the sums of each set of keys that it has
// compared, with a bookmark in the table's change log. The next comparison computes only the buckets that have
// changed since, and those with an entry that can change without a write: one that has siblings or expires.

import (
	"cmp"
	"context"
	"slices"

	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/summary"
	"github.com/kvnode/kvnode/internal/users/access"
)

// tableSums has the sums of some keys of a table.
type tableSums struct {
	// at was made before any key was read.
	at      summary.Bookmark
	numKeys int
	buckets []uint64
	// isStale marks the buckets that the next comparison must compute.
	isStale []bool
}

// Count implements feed.TableReader.
func (r tableReader) Count(keys access.Keys) (n int) {
	now := r.Bookmark(feed.PrefixesOf(keys)...)
	defer now.Close()
	if cached, isChanged := r.cache.get(sumsIDOf(r.name, keys), now); cached != nil && !slices.Contains(isChanged[:], true) {
		return cached.numKeys
	}
	for range r.Keys(keys) {
		n++
	}
	return n
}

// Sums implements feed.TableReader.
func (r tableReader) Sums(ctx context.Context, keys access.Keys, buckets int) ([]uint64, error) {
	id := sumsIDOf(r.name, keys)
	s := &tableSums{at: r.Bookmark(feed.PrefixesOf(keys)...), buckets: make([]uint64, buckets), isStale: slices.Repeat([]bool{true}, buckets)}
	if cached, isChanged := r.cache.get(id, s.at); cached != nil && len(cached.buckets) == buckets {
		s.reuse(cached, isChanged[:])
	}
	if err := r.computeStale(ctx, keys, s); err != nil {
		s.at.Close()
		return nil, err
	}
	r.cache.put(id, s)
	return s.buckets, nil
}

// reuse copies the earlier sums that are still right. Buckets are ranges of the same hashes as those of isChanged.
func (s *tableSums) reuse(earlier *tableSums, isChanged []bool) {
	s.numKeys = earlier.numKeys
	for i, sum := range earlier.buckets {
		first := i * len(isChanged) / len(s.buckets)
		last := ((i+1)*len(isChanged) - 1) / len(s.buckets)
		s.isStale[i] = earlier.isStale[i] || slices.Contains(isChanged[first:last+1], true)
		if !s.isStale[i] {
			s.buckets[i] = sum
		}
	}
}

// computeStale fills in the stale buckets, whose sums must be zero.
func (r tableReader) computeStale(ctx context.Context, keys access.Keys, s *tableSums) error {
	if !slices.Contains(s.isStale, true) {
		return nil
	}
	isDue := s.isStale
	s.isStale = make([]bool, len(isDue))
	s.numKeys = 0
	var scratch summary.Entry
	for key := range r.Keys(keys) {
		s.numKeys++
		bucket := feed.BucketOf(key, len(s.buckets))
		if !isDue[bucket] {
			continue
		}
		hash, isConstant, err := r.hashOf(ctx, key, &scratch)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		s.buckets[bucket] += hash
		s.isStale[bucket] = s.isStale[bucket] || !isConstant
	}
	_, err := r.Get(ctx, "") // a table that was dropped meanwhile must not look empty
	return err
}

// hashOf returns what a key adds to the sum of its bucket, and whether only a write can change that.
func (r tableReader) hashOf(ctx context.Context, key string, s *summary.Entry) (hash uint64, isConstant bool, _ error) {
	r.cache.numHashed.Add(1)
	if r.Summary(key, s) {
		if s.Exists {
			hash = feed.HashOfSingle(key, s.Tag, s.Persistent, s.ValueHash)
		}
		return hash, true, nil
	}
	e, err := r.Get(ctx, key)
	if e.Exists() {
		hash = feed.HashOf(&e)
	}
	return hash, false, err
}
