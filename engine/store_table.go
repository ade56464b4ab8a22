package engine

import (
	"container/heap"
	"iter"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Partitions is the number of partitions of every table. It is the same in the whole cluster.
const Partitions = changes.Partitions

// table is one open table, identified by its name and epoch. Its fields never change: altering a
// table replaces the struct with a copy that shares the partitions.
type table struct {
	name     string
	epoch    uint64
	options  kv.TableOptions
	traits   kinds.Traits   // of the options
	schema   *schema.Schema // nil if the options have none
	parts    [Partitions]*partition
	views    *viewCache
	log      *changes.Log
	indexSet *indexSet
	counts   *tableCounts
	meters   *meterCache
	checks   *tableChecks
	busy     *busyDocuments
	activity *tableActivity
	// creations has the creation times that this node has stored; see erase_creations.go.
	creations *creationTimes
	// batches is used only by a Redis table.
	batches *batchState
	// storageChange is the last change of the table's storage. isPersistent is set if the table is
	// on disk or being moved there.
	storageChange catalogue.StorageChange
	isPersistent  bool
	// isStaged is set while a restore fills the table; see restore_staging.go.
	isStaged   bool
	completion *completion
}

func newTable(name string, epoch uint64, o kv.TableOptions, self clock.Actor) *table {
	t := &table{name: name, epoch: epoch, options: o, views: newViewCache(), log: &changes.Log{}, batches: &batchState{}, indexSet: &indexSet{}}
	t.traits, t.counts, t.completion = kinds.TraitsOf(&o), &tableCounts{}, &completion{}
	t.schema = schema.New(o.Schema)
	t.meters, t.checks = &meterCache{}, &tableChecks{}
	t.busy = &busyDocuments{}
	t.creations = &creationTimes{}
	t.activity = &tableActivity{}
	t.log.OnRejudge(t.reindex)
	for i := range t.parts {
		t.parts[i] = &partition{
			id:        catalogue.PartitionID{Table: name, Epoch: epoch, Index: i},
			rep:       replica.New(self, replicaOptions(o)),
			listener:  t.log.Listener(i),
			creations: t.creations,
			activity:  t.activity,
		}
		t.parts[i].rep.Listen(t.parts[i].listener)
	}
	return t
}

// replicaOptions returns the options for a table's replicas.
func replicaOptions(o kv.TableOptions) replica.Options {
	options := replica.Options{Ordered: o.Type == kv.OrderedSet, HasTags: true}
	if kinds.Has(o, kinds.TypedValues) {
		options.Contending = contendingInRedis{}
	}
	return options
}

func (t *table) isReplicated() bool   { return !t.traits.Has(kinds.Unreplicated) }
func (t *table) hasOwnedKeys() bool   { return t.traits.Has(kinds.OwnedKeys) }
func (t *table) hasReferences() bool  { return t.traits.Has(kinds.References) }
func (t *table) hasTypedValues() bool { return t.traits.Has(kinds.TypedValues) }
func (t *table) hasSingleHome() bool  { return t.traits.Has(kinds.SingleHome) }

// ordersAtHome reports whether every write goes to a home node.
func (t *table) ordersAtHome() bool { return t.options.Order == kv.HomeOrder || t.hasSingleHome() }

func (t *table) partition(key string) *partition {
	return t.parts[xxh3.HashString(key)%Partitions]
}

// partitionsOf returns the distinct partitions of the writes' keys.
func (t *table) partitionsOf(ws []replica.Write) []*partition {
	if len(ws) == 1 {
		i := t.partition(ws[0].Key).id.Index
		return t.parts[i : i+1 : i+1]
	}
	var parts []*partition
	for _, w := range ws {
		if p := t.partition(w.Key); !slices.Contains(parts, p) {
			parts = append(parts, p)
		}
	}
	return parts
}

// siblings returns the versions of a key that a merge gets, in canonical order; see mergeable.
func (t *table) siblings(key string) []replica.Version {
	versions := t.partition(key).versions(key)
	if len(versions) < 2 {
		return t.visible(versions)
	}
	return t.mergeable(replica.Canonical(versions))
}

// visible returns the versions that handlers and readers may see, keeping their order. It returns
// nil if only deletes remain. A table that hides deletes can still have some, written by the other
// side of a network split with other options; they are filtered out, except as in deletesAsZeros.
// It may modify its argument.
func (t *table) visible(versions []replica.Version) []replica.Version {
	switch {
	case replica.IsAbsent(versions):
		return nil
	case t.options.Deletes == kv.VisibleDeletes:
		return versions
	}
	if zeroed, ok := t.deletesAsZeros(versions); ok {
		return zeroed
	}
	return slices.DeleteFunc(versions, func(v replica.Version) bool { return v.Deleted })
}

// shown is visible without modifying its argument.
func (t *table) shown(versions []replica.Version) []replica.Version {
	if t.options.Deletes == kv.VisibleDeletes || !slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Deleted }) {
		return versions
	}
	return t.visible(slices.Clone(versions))
}

// distinct returns the versions that are in conflict. Equal ones are, if they are edits.
func (t *table) distinct(key string, versions []replica.Version) (_ []replica.Version, arePlanned bool) {
	if t.isPlanned(key, versions) {
		return t.shown(versions), true
	}
	return collapse(t.shown(versions)), false
}

// conflicts lists the keys with siblings.
func (t *table) conflicts() []string {
	if !t.activity.hasHadConflicts.Load() {
		return nil
	}
	var out []string
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { out = append(out, slices.Sorted(r.Conflicts())...) })
	}
	return out
}

// numConflicts counts the keys of a replica that have two or more visible versions.
func (t *table) numConflicts(r *replica.Replica) int {
	if t.options.Deletes == kv.VisibleDeletes {
		return r.NumConflicts()
	}
	return r.NumContested()
}

// state returns the versions of a key as siblings does, and the precondition under which
// a write replaces exactly those.
func (t *table) state(key string, now replica.Instant) ([]replica.Version, []replica.Precondition) {
	versions, seen := t.partition(key).read(key)
	versions, unchanged := t.stateOf(versions, seen, now)
	return t.mergeable(versions), unchanged
}

// stateOf is state for versions that were read with the context seen, but keeps the hidden deletes, which
// readable needs.
func (t *table) stateOf(versions []replica.Version, seen clock.Context, now replica.Instant) ([]replica.Version, []replica.Precondition) {
	versions = t.expiryRule().Unexpired(versions, now)
	current := replica.VersionTagOf(versions)
	return replica.Canonical(versions), []replica.Precondition{{Context: seen, Standing: &current}}
}

// describeKey returns the dots of a key's local versions, and its causal context.
func (t *table) describeKey(key string) replyFrame {
	versions, seen := t.partition(key).read(key)
	reply := replyFrame{Knows: true}
	for _, v := range t.visible(slices.Clone(versions)) {
		reply.Versions = append(reply.Versions, v.Dot)
	}
	for _, a := range clock.SortedActors(seen) {
		reply.Seen = append(reply.Seen, clock.Dot{Actor: a, Counter: seen[a]})
	}
	return reply
}

// needsStorageChange reports whether the table must be moved to get the given storage. A table that
// is still moving to disk has neither.
func (t *table) needsStorageChange(to kv.Storage) bool {
	return to == kv.OnDisk && t.options.Storage != kv.OnDisk || to == kv.InMemory && t.isPersistent
}

func (t *table) hasAllFinalized() bool {
	has := true
	for _, p := range t.parts {
		p.view(func(r *replica.Replica) { has = has && r.HasAllOfTheDead() })
	}
	return has
}

// A cursor reads a partition's keys in pages, each under the lock. Pages start small, so that a
// short scan is cheap, and then grow.
const (
	firstKeys = 2
	mostKeys  = 256
)

// keys yields the candidate keys of a selection, in its order. The caller must filter them: they
// may include keys that do not match or have no visible value. No lock is held while it yields.
func (t *table) keys(s backend.Selection) iter.Seq[string] {
	switch {
	case t.options.Type != kv.OrderedSet && s.Order == backend.AnyOrder:
		return t.placedKeys(s.Last)
	case t.parts[0].isOrdered():
		return t.mergedKeys(s.Range.After(s.Last, s.Order), s.Order)
	}
	return t.sortedKeys(s.Range.After(s.Last, s.Order), s.Order)
}

// allKeys yields all keys, in key order if the table is ordered.
func (t *table) allKeys() iter.Seq[string] { return t.keys(backend.Selection{Order: backend.AnyOrder}) }

// placedKeys yields the keys after last in storage order: by partition, then by key hash.
func (t *table) placedKeys(last string) iter.Seq[string] {
	return func(yield func(string) bool) {
		parts := t.parts[:]
		if last != "" {
			parts = parts[t.partition(last).id.Index:]
		}
		for _, p := range parts {
			c := cursor{p: p, last: last, walk: (*replica.Replica).Behind}
			for c.more() {
				if !yield(c.take()) {
					return
				}
			}
			last = ""
		}
	}
}

// mergedKeys merges the key-ordered indexes of the partitions.
func (t *table) mergedKeys(within backend.Range, o backend.Order) iter.Seq[string] {
	walk := func(r *replica.Replica, last string) iter.Seq[string] {
		left := within.After(last, o)
		return r.Between(left.From, left.To, o == backend.Descending)
	}
	return func(yield func(string) bool) {
		var cursors []*cursor
		for _, p := range t.parts {
			if c := (&cursor{p: p, walk: walk}); c.more() {
				cursors = append(cursors, c)
			}
		}
		for len(cursors) > 0 {
			c := slices.MinFunc(cursors, func(a, b *cursor) int { return o.Compare(a.page[0], b.page[0]) })
			if !yield(c.take()) {
				return
			}
			if !c.more() {
				cursors = slices.DeleteFunc(cursors, func(d *cursor) bool { return d == c })
			}
		}
	}
}

// sortedKeys collects all keys in a heap, so that it sorts only as many as the caller consumes.
func (t *table) sortedKeys(within backend.Range, o backend.Order) iter.Seq[string] {
	return func(yield func(string) bool) {
		left := &keyHeap{order: o}
		for _, p := range t.parts {
			left.keys = append(left.keys, slices.DeleteFunc(p.allKeys(), func(key string) bool { return !within.Has(key) })...)
		}
		for heap.Init(left); left.Len() > 0 && yield(left.keys[0]); {
			heap.Pop(left)
		}
	}
}

// sortedInPasses is sortedKeys in bounded memory. Each pass through the table finds the next keys, at most
// maxKeys. The first finds only as many as a page needs.
func (t *table) sortedInPasses(within backend.Range, o backend.Order, maxKeys int) iter.Seq[string] {
	const firstPassKeys = 4096
	return func(yield func(string) bool) {
		for left, n := within, min(firstPassKeys, maxKeys); ; n = maxKeys {
			keys := t.nextKeys(left, o, n)
			if slices.ContainsFunc(keys, func(key string) bool { return !yield(key) }) || len(keys) < n {
				return
			}
			left = left.After(keys[n-1], o)
		}
	}
}

// nextKeys returns the first n keys of a range, sorted. It holds at most twice as many.
func (t *table) nextKeys(within backend.Range, o backend.Order, n int) []string {
	keys, last := make([]string, 0, 2*n), ""
	for key := range t.placedKeys("") {
		if !within.Has(key) || last != "" && o.Compare(key, last) > 0 {
			continue
		}
		if keys = append(keys, key); len(keys) == 2*n {
			slices.SortFunc(keys, o.Compare)
			keys, last = keys[:n], keys[n-1]
		}
	}
	slices.SortFunc(keys, o.Compare)
	return keys[:min(n, len(keys))]
}

// keyHeap implements heap.Interface.
type keyHeap struct {
	keys  []string
	order backend.Order
}

func (h *keyHeap) Len() int { return len(h.keys) }

func (h *keyHeap) Less(i, j int) bool { return h.order.Compare(h.keys[i], h.keys[j]) < 0 }

func (h *keyHeap) Swap(i, j int) { h.keys[i], h.keys[j] = h.keys[j], h.keys[i] }

func (h *keyHeap) Push(key any) { h.keys = append(h.keys, key.(string)) }

func (h *keyHeap) Pop() (key any) {
	h.keys, key = h.keys[:h.Len()-1], h.keys[h.Len()-1]
	return key
}

// cursor iterates over the keys of one partition, page by page.
type cursor struct {
	p *partition
	// walk yields the keys after last, or all keys if last is empty.
	walk func(r *replica.Replica, last string) iter.Seq[string]
	last string
	page []string
	size int
}

// more refills an empty page, and reports whether a key is available.
func (c *cursor) more() bool {
	if len(c.page) > 0 {
		return true
	}
	c.size = min(max(firstKeys, 4*c.size), mostKeys)
	c.page = make([]string, 0, c.size)
	c.p.view(func(r *replica.Replica) {
		c.walk(r, c.last)(func(key string) bool {
			c.page = append(c.page, key)
			return len(c.page) < c.size
		})
	})
	return len(c.page) > 0
}

func (c *cursor) take() string {
	c.last, c.page = c.page[0], c.page[1:]
	return c.last
}
