package engine

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// partition is one replica with its lock. Whoever alters what it knows or holds does so by change, or updateAll; others only look.
type partition struct {
	id catalogue.PartitionID
	// mu guards rep and waiting. Several partitions are locked in the order of their index.
	mu  sync.RWMutex
	rep *replica.Replica
	// listener hears of what the replica learns; nil for the catalogue.
	listener replica.Listener
	// backlogBytes is how much of the space's backlog is this partition's.
	backlogBytes int
	hasOutgoing  atomic.Bool
	// expires says that some key ends.
	expires atomic.Bool
	// dirtySet takes what changes, where the partition is to outlive the process.
	dirtySet atomic.Pointer[dirtySet]
	isNew    bool // nothing on disc is of it; guarded by mu
	// isMoved says that its keys continue in another epoch, so that it takes no writes; guarded by mu.
	isMoved bool
	// isPartial says that the disc has yet to get some of its keys.
	isPartial atomic.Bool
	// storageStamp is the stamp of the shift that has brought it to disc, lingers that of a shift to memory of which the disc does not know yet; 0 for none.
	storageStamp, leavingDisk atomic.Uint64
	// syncDelay is how long what changes may wait to be written there, a time.Duration.
	syncDelay atomic.Int64
}

// view runs do on the replica, while nobody changes it.
func (p *partition) view(do func(r *replica.Replica)) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	do(p.rep)
}

// update runs do on the replica, with nobody else at it.
func (p *partition) update(do func(r *replica.Replica)) {
	p.mu.Lock()
	defer p.unlock()
	do(p.rep)
}

// unlock ends a change. All changes of data pass here: what is to be kept elsewhere too is told in this place.
func (p *partition) unlock() {
	if s := p.dirtySet.Load(); s != nil && p.rep.IsUnkept() {
		s.add(p)
	}
	if expires := p.rep.HasEndings(); expires != p.expires.Load() {
		p.expires.Store(expires)
	}
	p.mu.Unlock()
}

// replace puts another replica in the place of this one, which it returns.
func (p *partition) replace(by *replica.Replica) (was *replica.Replica) {
	p.update(func(r *replica.Replica) {
		if was, p.rep = r, by; p.isPersistent() {
			by.BeginKeeping()
			p.isNew = true
		}
	})
	return was
}

// read returns the versions of a key, and what is known of it.
func (p *partition) read(key string) ([]replica.Version, clock.Context) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key), p.rep.Context(key)
}

// readDots is read without a map: it appends the last known dot of each actor to seen.
func (p *partition) readDots(key string, seen []clock.Dot) ([]replica.Version, []clock.Dot) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key), p.rep.AppendContext(seen, key)
}

func (p *partition) versions(key string) []replica.Version {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Get(key)
}

// sole returns the version of a key that has exactly one.
func (p *partition) sole(key string) (replica.Version, bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Sole(key)
}

// abandon gives up what waits to be sent, and returns its size.
func (p *partition) abandon() (size int) {
	p.update(func(*replica.Replica) { size, p.backlogBytes = p.backlogBytes, 0 })
	return size
}

// persistTo has the partition kept from now on, whole.
func (p *partition) persistTo(s *dirtySet) {
	p.update(func(r *replica.Replica) {
		p.dirtySet.Store(s)
		p.isPartial.Store(false)
		p.isNew = true
		r.BeginKeeping()
	})
}

// resumeFrom takes the replica that is on disc, and has it kept from there on.
func (p *partition) resumeFrom(r *replica.Replica, s *dirtySet) {
	p.update(func(*replica.Replica) {
		p.rep, p.isNew = r, false
		r.Listen(p.listener)
		p.dirtySet.Store(s)
	})
}

// isPersistent says whether the partition may outlive the process. It takes no lock: every write asks.
func (p *partition) isPersistent() bool { return p.dirtySet.Load() != nil || p.leavingDisk.Load() != 0 }

// takeChangesLocked returns what of a partition has changed since it was kept last.
func (p *partition) takeChangesLocked() (out []DiskChange) {
	prefix := partitionKey(p.id)
	if p.isNew {
		p.isNew = false
		out = append(out, DiskChange{Key: prefix, Until: prefixEnd(prefix)})
	}
	kept, changed := p.rep.Keep()
	if !changed {
		return out
	}
	for _, o := range kept.Objects {
		out = append(out, DiskChange{Key: objectKey(prefix, o.Key), Value: o.Object})
	}
	if p.isPartial.Load() {
		kept.State = []byte(partialState)
	}
	return append(out, DiskChange{Key: stateKey(prefix), Value: kept.State})
}

// isLazySync says whether writers do not wait for the disc.
func (p *partition) isLazySync() bool { return p.syncDelay.Load() > 0 }

// isBlank says whether nothing is known of the partition.
func (p *partition) isBlank() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return len(p.rep.Actors()) == 0
}

func (p *partition) isOrdered() bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.IsOrdered()
}

func (p *partition) hasKeys() bool { return p.numKeys() > 0 }

func (p *partition) numKeys() int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Len()
}

func (p *partition) allKeys() []string {
	p.mu.RLock()
	defer p.mu.RUnlock()
	keys := make([]string, 0, p.rep.Len())
	for key := range p.rep.All() {
		keys = append(keys, key)
	}
	return keys
}

func (p *partition) clock() clock.Clock {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Clock()
}

// digest hashes what the partition knows, and what it holds.
func (p *partition) digest() (clocks, sum uint64) {
	p.mu.Lock() // it remembers the hash
	defer p.mu.Unlock()
	return p.digestLocked()
}

func (p *partition) digestLocked() (clocks, sum uint64) {
	s := p.rep.Sum()
	return p.rep.ClockHash(), s[0] ^ s[1]
}

// equals says whether the partition's clock hashes like another's, and is all that is known.
func (p *partition) equals(clocks uint64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rep.ClockHash() == clocks && !p.rep.IsVague()
}

func (p *partition) actors() []clock.Actor {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Actors()
}

// entry is what is known of an incarnation's mutations.
func (p *partition) entry(a clock.Actor) clock.Entry {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Entry(a)
}

// hasRemainsOf says whether something is left of an incarnation.
func (p *partition) hasRemainsOf(a clock.Actor) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return !p.rep.IsOver(a)
}

func (p *partition) isCoveredBy(member clock.Actor) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Covers(member, p.rep.Clock())
}

func (p *partition) knows(member clock.Actor, d clock.Dot) bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Knows(member, d)
}

func (p *partition) plan(to clock.Actor, theirs clock.Clock, full bool) *replica.Plan {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Plan(to, theirs, full)
}

func (p *partition) survey(s replica.Span) (out surveyed) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	found := p.rep.Survey(s)
	out.Sums = found.Sums
	for _, k := range found.Keys {
		out.Keys, out.Sums = append(out.Keys, []byte(k.Key)), append(out.Sums, k.Sum)
	}
	return out
}

func (p *partition) differences(s replica.Span, theirs replica.Survey) ([]replica.Span, []string) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.Differences(s, theirs)
}

func (p *partition) numAncestries() int {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.rep.NumPasts()
}

// pruneAncestries forgets pasts of some thousand keys, and reports whether there may be more.
func (p *partition) pruneAncestries() (more bool) {
	p.update(func(r *replica.Replica) { more = r.CollectAged(nil) > 0 })
	return more
}

func (p *partition) pruneHistory(now, before clock.Timestamp, room int64) (left int64) {
	p.update(func(r *replica.Replica) {
		r.ForgetTrails(now, before, room)
		left = r.TrailBytes()
	})
	return left
}

func (p *partition) witnessDots(member clock.Actor, dots []clock.Dot) {
	p.update(func(r *replica.Replica) { r.WitnessDots(member, dots) })
}

// stripContexts gives room back that the keys of a transfer took while its clock was not known. Others get the lock in between.
func (p *partition) stripContexts() {
	for more := true; more; {
		p.update(func(r *replica.Replica) { more = r.Tidy() })
	}
}

// witness notes that a member has what its clock says.
func (p *partition) witness(member clock.Actor, has clock.Clock) {
	p.update(func(r *replica.Replica) { r.Witness(member, has) })
}

// persistWithBackfill has the partition kept from now on, and what it holds written little by little.
func (p *partition) persistWithBackfill(s *dirtySet) {
	p.update(func(r *replica.Replica) {
		p.isPartial.Store(true)
		p.dirtySet.Store(s)
		p.isNew = true
		r.NoteChanges()
	})
	s.addBackfill(p)
}

// reopen reads a partition, unless it is partial. What cannot be read makes it write all that could be anew.
func (p *partition) reopen(d Disk, self clock.Actor, o replica.Options, s *dirtySet) error {
	prefix := partitionKey(p.id)
	var state []byte
	unread := d.Scan(stateKey(prefix), prefixEnd(stateKey(prefix)), func(_, value []byte) bool {
		state = slices.Clone(value)
		return false
	})
	if string(state) == partialState {
		p.persistTo(s)
		return unread
	}
	objects := func(yield func(string, []byte) bool) {
		first := objectKey(prefix, "")
		unread = errors.Join(unread, d.Scan(first, prefixEnd(first), func(key, value []byte) bool { return yield(string(key[len(first):]), value) }))
	}
	if state == nil && unread == nil {
		isEmpty := true
		objects(func(string, []byte) bool {
			isEmpty = false
			return false
		})
		if isEmpty && unread == nil {
			p.persistTo(s)
			return nil
		}
	}
	rep, err := replica.Restore(self, o, state, iter.Seq2[string, []byte](objects))
	p.resumeFrom(rep, s)
	if err = errors.Join(unread, err); err != nil {
		p.persistTo(s)
	}
	return err
}

// stopPersisting keeps the partition in memory alone from now on.
func (p *partition) stopPersisting() {
	before := p.dirtySet.Load()
	if before == nil {
		return
	}
	p.update(func(r *replica.Replica) {
		p.dirtySet.Store(nil)
		p.isPartial.Store(false)
		r.StopKeeping()
	})
	before.removeBackfill(p)
	before.markStale(p.id)
}

// updateAll runs do with nobody else at the replicas of these partitions.
func updateAll(parts []*partition, do func()) {
	slices.SortFunc(parts, func(p, q *partition) int { return p.id.Index - q.id.Index })
	for _, p := range parts {
		p.mu.Lock()
	}
	defer func() {
		for _, p := range parts {
			p.unlock()
		}
	}()
	do()
}

// dropReplicationState drops what a table that is not replicated has for others.
func dropReplicationState(r *replica.Replica) {
	r.Discard()
	r.Collect(nil)
}

// sortedPartitions puts partitions in a fixed order, so that a simulation replays.
func sortedPartitions[T any](ps map[*partition]T) []*partition {
	if len(ps) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(ps), func(a, b *partition) int { return catalogue.ComparePartitions(a.id, b.id) })
}
