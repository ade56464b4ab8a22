package engine

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
)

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

// evictor is the step's part of eviction; see evict.go.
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
