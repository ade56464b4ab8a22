package engine

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/recency"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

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
//     how much room that leaves for replicated caches, so that all know the smallest room.
//   - Who. A writer that finds no room evicts for itself, on its own goroutine, and not much more than
//     it writes. So eviction keeps up with any number of writers at any number of nodes. An excess
//     with another cause, such as the end of a network split, is evicted by one member, since each
//     would choose other keys. Only a node that is above its whole share does not wait for that one.
//   - Which keys. Each node records reads and writes in a sketch, and tells its peers what was read.
//     It takes a uniform sample of the keys of all caches, and evicts the oldest eighth.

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

const (
	// sampleKeys is the least size of a sample, if there are that many keys.
	sampleKeys = 256
	// samplesPerVictim is the number of keys that are examined for each that is evicted.
	samplesPerVictim = 8
)

// sampler chooses the keys to evict. A sample is the keys of all caches within a range of hashes, so
// each key is equally likely to be in it, whatever the size of its table. The ranges follow one another,
// so no key escapes for long.
type sampler struct {
	// from is the first hash of the next range.
	from uint64
	// victims is what remains of the last sample's oldest keys, oldest first.
	victims []victim
	buffer  []sampledKey
}

// sampledKey shares the memory of a stored key, so it must not be retained.
type sampledKey struct {
	t        *table
	key      string
	versions []replica.Version
	age      uint32
}

// victim is a key as it was when it was chosen.
type victim struct {
	t     *table
	key   string
	dots  []clock.Dot
	age   uint32
	bytes int64
	// hasValue is false for a tombstone, which would otherwise stay for as long as a member is down.
	hasValue bool
}

// next returns a key that has not been used for long, unless the tables are empty.
func (s *sampler) next(tables []*table, uses *recency.Sketch) (_ victim, found bool) {
	if len(s.victims) == 0 {
		s.choose(tables, uses)
	}
	if len(s.victims) == 0 {
		return victim{}, false
	}
	v := s.victims[0]
	s.victims = s.victims[1:]
	return v, true
}

func (s *sampler) choose(tables []*table, uses *recency.Sketch) {
	keys := s.sample(tables, uses)
	slices.SortFunc(keys, func(a, b sampledKey) int {
		if a.age != b.age {
			return cmp.Compare(b.age, a.age)
		}
		return cmp.Compare(a.versions[0].Stamp, b.versions[0].Stamp) // after a start, no use is known
	})
	s.victims = make([]victim, (len(keys)+samplesPerVictim-1)/samplesPerVictim)
	for i := range s.victims {
		s.victims[i] = keys[i].victim()
	}
	clear(keys)
	s.buffer = keys[:0]
}

// sample returns the keys of the next range. It grows with the number of partitions, which it must
// all lock.
func (s *sampler) sample(tables []*table, uses *recency.Sketch) []sampledKey {
	numRanges := numCachedKeys(tables) / max(sampleKeys, len(tables)*Partitions)
	mask := uint64(math.MaxUint64) >> max(bits.Len(uint(numRanges))-1, 0)
	first, last, keys := s.from&^mask, s.from|mask, s.buffer
	s.from = last + 1
	for _, t := range tables {
		visit := func(hash uint64, key string, versions []replica.Version) bool {
			if hash <= last && len(versions) > 0 {
				keys = append(keys, sampledKey{t, key, versions, uses.Age(useHash(t.name, key))})
			}
			return hash <= last
		}
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { r.FromHash(first, visit) })
		}
	}
	return keys
}

func (k sampledKey) victim() victim {
	v := victim{t: k.t, key: strings.Clone(k.key), age: k.age, bytes: int64(len(k.key)) + cachedKeyBytes, hasValue: !replica.IsAbsent(k.versions)}
	for _, version := range k.versions {
		v.dots, v.bytes = append(v.dots, version.Dot), v.bytes+int64(len(version.Value))
	}
	return v
}

// numCachedKeys counts the keys of the tables, including those that have only tombstones.
func numCachedKeys(tables []*table) (n int) {
	for _, t := range tables {
		for _, p := range t.parts {
			p.view(func(r *replica.Replica) { n += r.Len() + r.NumLone() })
		}
	}
	return n
}

const (
	// cacheReportInterval is how often a node repeats its room, since frames may be lost.
	cacheReportInterval = time.Second
	// maxReportedReads bounds the keys in one report. Those that are read often still get into one soon.
	maxReportedReads = 8192
	// maxEvictedKeys bounds the keys that one tick evicts, so that heartbeats are not delayed.
	maxEvictedKeys = 8192
)

// cacheFrame is what a node tells its peers while there are replicated caches.
type cacheFrame struct {
	_ struct{} `cbor:",toarray"`
	// Room is how much memory the sender has for replicated caches in all, however much they take now.
	Room int64
	// Reads has the useHash of the keys that were read at the sender since its last frame.
	Reads []uint64
}

// recentReads collects the reads for the next cacheFrame. It is safe for concurrent use.
type recentReads struct {
	// since is the sketch's time at the last frame, or 0 if there is nobody to tell.
	since atomic.Uint32

	mu     sync.Mutex
	hashes []uint64
}

// isNews reports whether the peers have yet to learn that a key of this age is in use.
func (r *recentReads) isNews(age, now uint32) bool {
	since := r.since.Load()
	return since != 0 && age > now-since
}

func (r *recentReads) add(hash uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.hashes) < maxReportedReads {
		r.hashes = append(r.hashes, hash)
	}
}

// take returns the collected reads, and starts again at the given time.
func (r *recentReads) take(now uint32) (hashes []uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.since.Store(now)
	hashes, r.hashes = r.hashes, nil
	return hashes
}

// evictor is the step's part of eviction.
type evictor struct {
	*env

	members  *membership
	outgoing *outgoing

	hadCaches bool
	// rooms holds the last cacheFrame.Room of each peer.
	rooms map[clock.Actor]int64
	// reportedRoom is the room in the last frame, which went to the peers in reportedTo.
	reportedRoom int64
	reportedTo   []clock.Actor
	nextReport   time.Time
}

func (e *evictor) tick() {
	c := &e.shared.store.caches
	tables := c.list()
	if len(tables) == 0 && !e.hadCaches {
		return
	}
	e.hadCaches = len(tables) > 0
	if e.hadCaches {
		c.uses.Fit(numCachedKeys(tables))
	} else {
		c.uses.Free()
	}
	c.uses.Advance()
	e.updatePeersRoom()
	e.sendReport(tables)
	e.evictExcess()
	for _, v := range c.takeConflicts() {
		e.outgoing.changed(v.t.partition(v.key), []string{v.key})
	}
}

// evictExcess evicts what no writer has.
func (e *evictor) evictExcess() {
	evictsForAll := e.evictsForAll() && !e.outgoing.isWindowFull()
	for left := maxEvictedKeys; left > 0 && (evictsForAll || e.shared.dataBytes() > e.shared.cfg.Memory.DataShare()); {
		_, numKeys := e.shared.evictRound(0)
		if left -= numKeys; numKeys == 0 {
			return
		}
		e.noteActivity()
	}
}

// takeConflicts returns the evicted keys that had siblings. It also discards the keys that were chosen
// and not evicted, which would keep a dropped table in memory.
func (c *caches) takeConflicts() (conflicts []victim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	conflicts, c.conflicts, c.sampler.victims = c.conflicts, nil, nil
	return conflicts
}

// evictsForAll reports whether this node is the one that evicts an excess at any member.
func (e *evictor) evictsForAll() bool {
	isBefore := func(p *peer) bool {
		return p.mayBeHome() && p.actor.Compare(e.shared.cfg.Actor) < 0
	}
	return e.members.mayBeHome() && !slices.ContainsFunc(e.members.sorted, isBefore)
}

// sendReport tells the peers what was read, and the room if it has changed. A node does so before it
// is ready too, because the others may have to evict before it can take their data.
func (e *evictor) sendReport(tables []*table) {
	c := &e.shared.store.caches
	var to []clock.Actor
	for _, p := range e.members.sorted {
		to = append(to, p.actor)
	}
	if len(to) == 0 || e.members.boot.standalone || !slices.ContainsFunc(tables, func(t *table) bool { return t.isReplicated() }) {
		c.reads.take(0)
		return
	}
	f := cacheFrame{Room: max(e.shared.freeBytes()+c.replicatedBytes(), 0), Reads: c.reads.take(c.uses.Now())}
	isSameRoom := max(f.Room-e.reportedRoom, e.reportedRoom-f.Room) < evictionBytes
	if len(f.Reads) == 0 && isSameRoom && slices.Equal(to, e.reportedTo) && e.now.Before(e.nextReport) {
		return
	}
	e.reportedRoom, e.reportedTo, e.nextReport = f.Room, to, e.now.Add(cacheReportInterval)
	frame := e.shared.codec.frame(frameCache, f)
	for _, member := range to {
		e.do(Transmit{To: member.String(), Lane: LaneFast, Payload: frame, early: true})
	}
}

func (e *evictor) onReport(from clock.Actor, f cacheFrame) error {
	e.rooms[from] = max(f.Room, 0)
	e.updatePeersRoom()
	for _, hash := range f.Reads {
		e.shared.store.caches.uses.Touch(hash)
	}
	return nil
}

// updatePeersRoom publishes the least room of the connected peers.
func (e *evictor) updatePeersRoom() {
	maps.DeleteFunc(e.rooms, func(member clock.Actor, _ int64) bool { return e.members.peers[member] == nil })
	var least *int64
	for _, room := range e.rooms {
		if least == nil || room < *least {
			least = &room
		}
	}
	e.shared.store.caches.peersRoom.Store(least)
}

var errThreeWayCache = fmt.Errorf("%w: a three-way table keeps the history of its edits, and cannot evict keys: "+
	"use --merge siblings before --evict lru, or --evict none", kv.ErrBadOption)

// checkAlteredEviction refuses a change of options that the table's merge mode does not allow.
func checkAlteredEviction(t *table, wanted kv.TableOptions) error {
	if wanted.Evict != "" && t.isThreeWay() {
		return errThreeWayCache
	}
	return nil
}
