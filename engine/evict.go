package engine

// Eviction.
//
// A cache is a table with kv.EvictLRU. An eviction is an ordinary replicated delete of the versions
// that the evicting node knows, without a tombstone. So all nodes keep the same keys, a concurrent
// write survives, and watchers, indexes, disks and read replicas need nothing special.
//
// A node cannot drop a key by itself, because repair and the self-audit rely on replicas with equal clocks
// having equal data. The price is that the smallest member sets the size of a cache. Keys have no time of last
// use, since that would cost memory in all tables.
//
//   - How much. A node keeps its data a sixteenth below their share of its memory. It tells its peers
//     how much room that leaves for replicated caches, so that all know the smallest room
//     (evict_members.go).
//   - Who. A writer that finds no room evicts for itself, on its own goroutine, and not much more than
//     it writes. So eviction keeps up with any number of writers at any number of nodes. An excess
//     with another cause, such as the end of a network split, is evicted by one member, since each
//     would choose other keys. Only a node that is above its whole share does not wait for that one.
//   - Which keys. Each node records reads and writes in a sketch, and tells its peers what was read.
//     It takes a uniform sample of the keys of all caches, and evicts the oldest eighth (evict_choice.go).

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/recency"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

const (
	// evictionSlack is the part of the data's share that eviction keeps free, as one in this many.
	evictionSlack = 16
	// evictionBytes is how much is evicted or written between two measurements of the data.
	evictionBytes = 32 << 10
	// cachedKeyBytes is a low estimate of what a key takes besides its name and values.
	cachedKeyBytes = 64
)

// caches is the state of eviction that the step shares with readers and writers.
type caches struct {
	// tables lists the caches, sorted by name. It is nil if there are none.
	tables atomic.Pointer[[]*table]
	uses   recency.Sketch
	reads  recentReads
	// credit is how many more bytes may be written before the data are measured again.
	credit atomic.Int64
	// peersRoom is the least room that any peer has for replicated caches, or nil without a limit.
	peersRoom atomic.Pointer[int64]

	// mu is held while evicting. It is taken before store.mu and the partitions' locks.
	mu      sync.Mutex
	sampler sampler
	// conflicts lists the evicted keys that had siblings, until the step has noticed them.
	conflicts []victim
}

// tableCounts is kv.TableCounts for concurrent use.
type tableCounts struct{ hits, misses, evicted, expired, routineMerges atomic.Uint64 }

func (c *tableCounts) public() kv.TableCounts {
	return kv.TableCounts{
		Hits: c.hits.Load(), Misses: c.misses.Load(), Evicted: c.evicted.Load(), Expired: c.expired.Load(), RoutineMerges: c.routineMerges.Load(),
	}
}

func (c *tableCounts) addReads(hits, misses int) {
	if hits > 0 {
		c.hits.Add(uint64(hits))
	}
	if misses > 0 {
		c.misses.Add(uint64(misses))
	}
}

// EvictableBytes returns the memory of the tables that evict keys. It takes no lock, and is for internal use.
func (e *Engine) EvictableBytes() int64 { return e.shared.evictableBytes() }

// evicts reports whether the table loses keys instead of refusing writes.
func (t *table) evicts() bool { return t.options.Evict == kv.EvictLRU }

func (t *table) countsReads() bool { return t.evicts() || t.hasTypedValues() }

// useHash identifies a key of a table in the sketch. It is the same at all nodes.
func useHash(table, key string) uint64 { return xxh3.HashString(table) + xxh3.HashString(key) }

// alignCachesLocked lists the tables that are caches now.
func (s *store) alignCachesLocked() {
	tables := slices.DeleteFunc(s.sortedTablesLocked(), func(t *table) bool { return !t.evicts() })
	if len(tables) == 0 {
		s.caches.tables.Store(nil)
		s.caches.uses.Free()
		return
	}
	if s.caches.uses.Bytes() == 0 {
		s.caches.uses.Fit(0)
	}
	s.caches.tables.Store(&tables)
}

func (c *caches) list() []*table {
	if tables := c.tables.Load(); tables != nil {
		return *tables
	}
	return nil
}

// has reports whether a partition belongs to a cache.
func (c *caches) has(p *partition) bool {
	return slices.ContainsFunc(c.list(), func(t *table) bool { return t.parts[p.id.Index] == p })
}

func (c *caches) replicatedBytes() (n int64) {
	for _, t := range c.list() {
		if t.isReplicated() {
			n += t.memoryBytes()
		}
	}
	return n
}

// countRead counts a client's read of one key, in a table that counts them.
func (c *caches) countRead(t *table, key string, exists bool) {
	if !exists {
		t.counts.misses.Add(1)
		return
	}
	t.counts.hits.Add(1)
	c.noteRead(t, key)
}

// noteRead records the use of a key that exists.
func (c *caches) noteRead(t *table, key string) {
	if !t.evicts() {
		return
	}
	hash := useHash(t.name, key)
	if age := c.uses.Touch(hash); t.isReplicated() && c.reads.isNews(age, c.uses.Now()) {
		c.reads.add(hash)
	}
}

func (c *caches) noteWrite(table, key string) {
	c.uses.Advance()
	c.uses.Touch(useHash(table, key))
}

// noteReceivedLocked records the use of keys that another member has written.
func (c *caches) noteReceivedLocked(p *partition, keys []string) {
	if !c.has(p) {
		return
	}
	for _, key := range keys {
		if _, isSole := p.rep.Sole(key); isSole || len(p.rep.Get(key)) > 0 {
			c.noteWrite(p.id.Table, key)
		}
	}
}

// makeRoom evicts keys if the writes, which may be to any table, would not fit otherwise. If memory is
// short, it also spares their ancestries. The caller must hold no partition's lock.
func (sh *sharedState) makeRoom(t *table, ws []replica.Write) {
	sh.omitAncestries(t, ws)
	c := &sh.store.caches
	if c.tables.Load() == nil {
		return
	}
	if t.evicts() {
		sh.prepareCacheWrites(t, ws)
	}
	var size int64
	for i := range ws {
		if !ws[i].Delete {
			size += int64(writeSize(&ws[i])) + cachedKeyBytes
		}
	}
	if size == 0 || c.credit.Add(-size) >= 0 {
		return
	}
	size += evictionBytes
	// Writers at other nodes see the same excess, so each evicts only a little more than its own part.
	for left := 2 * size; left > 0; {
		freed, _ := sh.evictRound(size)
		if left -= freed; freed == 0 {
			break
		}
	}
	c.credit.Store(evictionBytes)
}

// prepareCacheWrites records the use of the keys, before anything is evicted for them. Without a
// handler, it also spares the memory of the overwritten values, which would be kept as bases for as
// long as a member is down.
func (sh *sharedState) prepareCacheWrites(t *table, ws []replica.Write) {
	_, hasHandler := sh.store.handler(t)
	for i := range ws {
		sh.store.caches.noteWrite(t.name, ws[i].Key)
		ws[i].OmitsAncestry = ws[i].OmitsAncestry || !hasHandler
	}
}

// freeBytes returns how much this node's data may grow before it evicts. It is negative if they must shrink.
func (sh *sharedState) freeBytes() int64 {
	share := sh.cfg.Memory.DataShare()
	return share - share/evictionSlack - sh.dataBytes()
}

// evictRound evicts some keys unless all connected members have room for that many more bytes. It
// returns about how much it has freed.
func (sh *sharedState) evictRound(wanted int64) (freed int64, numKeys int) {
	return sh.store.caches.evict(wanted, sh.freeBytes, sh.evictLocked)
}

// evict chooses the keys of a round. freeBytes measures this node's room, and remove reports whether it has evicted a key.
func (c *caches) evict(wanted int64, freeBytes func() int64, remove func(victim) bool) (freed int64, numKeys int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own, peers := freeBytes(), int64(math.MaxInt64)
	if room := c.peersRoom.Load(); room != nil {
		peers = *room - c.replicatedBytes()
	}
	tables := c.list()
	if own >= wanted { // a local cache takes no room from the peers
		tables = slices.DeleteFunc(slices.Clone(tables), func(t *table) bool { return !t.isReplicated() })
	}
	goal := min(wanted-min(own, peers), evictionBytes)
	for numMissed := 0; freed < goal && numMissed < sampleKeys; {
		v, found := c.sampler.next(tables, &c.uses)
		switch {
		case !found:
			return freed, numKeys
		case remove(v):
			freed, numKeys = freed+v.bytes, numKeys+1
		default:
			numMissed++
		}
	}
	return freed, numKeys
}

// evictLocked deletes a key, unless it has been used since it was chosen.
func (sh *sharedState) evictLocked(v victim) (isEvicted bool) {
	c, p := &sh.store.caches, v.t.partition(v.key)
	p.update(func(r *replica.Replica) {
		mayEvict := c.has(p) && c.uses.Age(useHash(v.t.name, v.key)) >= v.age && sh.checkWritableLocked([]*partition{p}) == nil
		if isEvicted = mayEvict && r.Evict(v.key, v.dots); isEvicted && !v.t.isReplicated() {
			dropReplicationState(r)
		}
	})
	if !isEvicted {
		return false
	}
	if v.t.isReplicated() {
		sh.store.markToSend(p)
	}
	if v.hasValue {
		v.t.counts.evicted.Add(1)
	}
	if len(v.dots) > 1 {
		c.conflicts = append(c.conflicts, v)
	}
	return true
}
