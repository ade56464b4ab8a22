package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// Deletes in Redis tables. Package redis/value explains what they leave in place of a tombstone.

// deletionIn returns how a Redis table deletes. Nothing is concurrent with the writes of a sole member.
func (sh *sharedState) deletionIn(t *table) value.Deletion {
	switch {
	case sh.published.Load().isOnlyMember():
		return value.LeaveTombstone
	case t.isPerSite():
		// Each site has its own home. One site deletes a counter that it has drained while another increments it, and
		// a delete that ended the whole counter would lose that increment.
		return value.RemoveSeen
	}
	return value.EndGenerations
}

// noteMissing records in a grant which acknowledged writes this node may lack.
func (hs *tableHandoffs) noteMissing(t *table, g *grant) {
	missing := redis.MissingNowhere
	switch {
	case t.isWhole():
		// Its handler would see a delete of an absent key as no change.
	case hs.shared.isNearlyFull():
		// Deletes are never refused for memory, so those of absent keys would add data without a bound.
	case g.isForced && !t.isPerSite():
		// The home serves before it has caught up, so even a connected member may have a key that it lacks. With a home
		// in each site this case does not apply, because other sites must keep their increments.
		missing = redis.MissingAnywhere
	case g.isForced, !hs.members.reachesAllMembers():
		// A client sets a key at the old home, which is cut off before it has sent that. The client then deletes the
		// key here. If this home stored nothing because it finds no key, the key would come back with the old home.
		missing = redis.MissingAtUnreachable
	}
	g.missing.Store(uint32(missing))
}

// Deletes of absent keys cannot be removed while a member is unreachable, and a cache gets them all the time. So a home
// stores at most maxAbsentDeleteBytes of them in a table, or less with little memory, until it reaches all members again.
const (
	maxAbsentDeleteBytes = 4 << 20
	// absentDeleteOverhead is the approximate memory of one, apart from its key and its value.
	absentDeleteOverhead = 256
)

// missingWrites returns what noteMissing has recorded, if there is room for deletes of absent keys. It is safe for
// concurrent use.
func (sh *sharedState) missingWrites(t *table) redis.Missing {
	if g := t.batches.grant.Load(); g != nil && t.batches.absentDeleteBytes.Load() < sh.cfg.Memory.Scale(maxAbsentDeleteBytes) {
		return redis.Missing(g.missing.Load())
	}
	return redis.MissingNowhere
}

// noteAbsentDelete counts a removal of a key that has no versions.
func (s *batchState) noteAbsentDelete(w *replica.Write) {
	s.absentDeleteBytes.Add(int64(absentDeleteOverhead + len(w.Key) + len(w.Value)))
}

// renewAbsentDeletes restores a table's room for deletes of absent keys, once its home can remove them.
func (c *redisCleaner) renewAbsentDeletes(t *table) {
	g := t.batches.grant.Load()
	isCatchingUp := g != nil && g.isForced
	mayRenew := t.batches.absentDeleteBytes.Load() > 0 && !isCatchingUp
	if mayRenew && c.members.reachesAllMembers() {
		t.batches.absentDeleteBytes.Store(0)
	}
}

// asRedisCommandsLocked returns the writes of the ordinary verbs with each delete as DEL would store
// it, and each put of a zero as SET would. It leaves ws unchanged, since the request may be decided again.
func (sh *sharedState) asRedisCommandsLocked(t *table, ws []replica.Write) []replica.Write {
	hasRedisValues := t.hasTypedValues() && !t.hasReferences()
	if !hasRedisValues || sh.deletionIn(t) == value.LeaveTombstone {
		return ws
	}
	ws = slices.Clone(ws)
	for i := range ws {
		w := &ws[i]
		// Both sides of a split set a counter to 0, and increment it. As two strings, one side's count would be lost.
		emptiesKey := w.Delete || string(w.Value) == "0"
		if w.Fork == nil && emptiesKey {
			sh.emptyLocked(t, w)
		}
	}
	return ws
}

// emptyLocked turns a delete, or the put of a zero, into the put of a value that says what it has removed.
func (sh *sharedState) emptyLocked(t *table, w *replica.Write) {
	p := t.partition(w.Key)
	versions := p.rep.Get(w.Key)
	if w.Context != nil {
		versions = slices.DeleteFunc(slices.Clone(versions), func(v replica.Version) bool { return !w.Context.Covers(v.Dot) })
	}
	v := value.Merge(redisValues(versions))
	change := sh.changeOf(t, w, &v)
	if change == nil {
		return
	}
	by := sh.authorLocked(t, p, versions, v.Created)
	if w.Context != nil {
		// A horizon promises that the value includes every earlier write. The versions that this client has not read
		// are not in it, and may be older.
		by.Horizon = 0
	}
	change(by)
	w.Value, w.IsRemoval, w.Delete = v.Encode().Bytes, w.Delete, false
	if w.IsRemoval && len(versions) == 0 {
		t.batches.noteAbsentDelete(w)
	}
}

// changeOf returns the method of v that implements a delete or the put of a zero, or nil if a tombstone does.
func (sh *sharedState) changeOf(t *table, w *replica.Write, v *value.Value) func(value.Author) {
	missing := redis.MissingNowhere
	if w.Context == nil && w.If == nil { // otherwise the client has said which versions it deletes
		missing = sh.missingWrites(t)
	}
	switch {
	case !w.Delete:
		return v.SetZero
	case missing == redis.MissingAnywhere:
		// The key may have been written through a connected member, with which this home has not caught up.
		return v.DeleteAllEarlier
	case missing == redis.MissingAtUnreachable && !v.Exists():
		// An earlier SET at the unreachable member loses, but a counter, hash or set that was created there stays.
		return v.DeleteUnseen
	case v.IsMergeable():
		// The empty value says what the delete has seen, so it spares a key that the other side of a split creates.
		return v.Delete
	}
	return nil
}

// Cleanup of Redis tables.
//
// Two kinds of key read as absent and would still be stored for ever: an empty value, which remembers
// what was removed, and siblings that merge to something deleted or expired. The table's home walks
// through the keys, and removes these without a tombstone.
//
// That is safe once the key's versions are causally stable, so that no concurrent one can arrive any more.
// A grant does not show that, since it may cover only one site. The home therefore keeps advancing the
// horizon of each partition (see package replica), by which its writes also discard the metadata of
// earlier incarnations. Repair usually brings the members' clocks for that. The home asks for them only
// when it has just become the home, or there is garbage.

const (
	// A tick examines cleanupKeys keys, and keysPerGarbage more for each that has become empty or a conflict
	// since the last one. So at any rate of writes, only about one key in keysPerGarbage is garbage.
	cleanupKeys, keysPerGarbage, maxCleanupKeys = 256, 8, 16 << 10
	// cleanupMergeBytes bounds the siblings that one tick merges.
	cleanupMergeBytes = 1 << 20
	// The pause between two walks is short if there may be garbage.
	shortCleanupPause, longCleanupPause = 2 * time.Second, 10 * time.Minute
	// horizonInterval is the time between two attempts to advance the horizons.
	horizonInterval = 500 * time.Millisecond
)

// redisCleaner holds the walks of the tables whose home this node is.
type redisCleaner struct {
	piggyback
	home *home

	walks map[*batchState]*cleanupWalk
}

type cleanupWalk struct {
	// cursor is 0 between two walks.
	cursor uint64
	nextAt time.Time
	// grant is the one under which the last walk began. Once it is lost, another node may leave garbage.
	grant *grant
	// nextHorizonAt is when the horizons are advanced next. Before asksUntil, the home asks for clocks.
	nextHorizonAt, asksUntil time.Time
}

func (w *cleanupWalk) dueBy(at time.Time) {
	if at.Before(w.nextAt) {
		w.nextAt = at
	}
}

// tick continues the walks. They start again whenever a member has been unreachable.
func (c *redisCleaner) tick() {
	before := c.walks
	c.walks = nil
	for _, t := range c.shared.store.tablesWhere((*table).hasTypedValues) {
		c.renewAbsentDeletes(t)
		isHome := c.members.mayBeHome() && !c.shared.frozen.Load() && c.members.homeOf(t, "") == c.shared.cfg.Actor
		if !isHome || !c.members.reachesAllMembers() {
			continue
		}
		w := before[t.batches]
		if w == nil {
			w = &cleanupWalk{nextAt: c.now.Add(shortCleanupPause), asksUntil: c.now.Add(shortCleanupPause)}
		}
		if c.walks == nil {
			c.walks = map[*batchState]*cleanupWalk{}
		}
		c.walks[t.batches] = w
		c.advanceHorizons(t, w)
		c.advance(t, w)
	}
}

func (c *redisCleaner) advanceHorizons(t *table, w *cleanupWalk) {
	if c.now.Before(w.nextHorizonAt) {
		return
	}
	w.nextHorizonAt = c.now.Add(horizonInterval)
	known, isWaiting := c.members.knownActors(), false
	for _, p := range t.parts {
		p.update(func(r *replica.Replica) { isWaiting = r.AdvanceHorizon(c.shared.stamp(), known) || isWaiting })
	}
	if isWaiting && c.now.Before(w.asksUntil) {
		for _, member := range known {
			c.members.repair.askClocks(member, probeOf(t.name, t.epoch, t.parts[:]))
		}
	}
}

// reachesAllMembers needs both directions, because a handoff leaves out a member that does not hear this node.
func (m *membership) reachesAllMembers() bool {
	return !slices.ContainsFunc(m.knownActors(), func(a clock.Actor) bool { return !m.isReachable(a) })
}

func (c *redisCleaner) advance(t *table, w *cleanupWalk) {
	newGarbage := int(t.batches.newGarbage.Swap(0))
	if newGarbage > 0 || t.batches.grant.Load() != w.grant {
		w.dueBy(c.now.Add(shortCleanupPause))
	}
	if newGarbage > 0 {
		w.asksUntil = c.now.Add(shortCleanupPause)
	}
	isPausing := w.cursor == 0 && c.now.Before(w.nextAt)
	if isPausing || !c.mayRemove(t) {
		return
	}
	if w.cursor == 0 {
		w.nextAt, w.grant = c.now.Add(longCleanupPause), t.batches.grant.Load()
	}
	const pageKeys = 16
	keys, bytes := min(cleanupKeys+keysPerGarbage*newGarbage, maxCleanupKeys), cleanupMergeBytes
	hasBudget := func() bool { return keys > 0 && bytes > 0 }
	for page := []storedKey{}; hasBudget() && w.cursor < endOfKeys; keys -= len(page) {
		page, w.cursor = t.pageAt(w.cursor, pageKeys, page[:0])
		for _, s := range page {
			bytes -= c.examine(t, w, s)
		}
	}
	w.cursor %= endOfKeys
}

// mayRemove reports whether this node has all that a removal depends on. A home that serves before its handoff is complete
// may find a set empty although the old home has added a member. The step cannot wait for room to send, as a client does.
func (c *redisCleaner) mayRemove(t *table) bool {
	if c.outgoing.isWindowFull() {
		return false
	}
	g := c.home.tables.acquire(t)
	return g != nil && !g.isForced
}

// examine removes a key if it is garbage, and returns how many bytes it had to merge.
func (c *redisCleaner) examine(t *table, w *cleanupWalk, s storedKey) (mergedBytes int) {
	isSoleValue := len(s.versions) == 1 && new(redisValue(s.versions[0])).Exists()
	if replica.IsAbsent(s.versions) || isSoleValue {
		return 0 // tombstones and expired keys are removed as in any table
	}
	for _, v := range s.versions {
		mergedBytes += len(v.Value)
	}
	outcome := value.Merge
	if _, hasHandler := c.shared.job(t, s.key, replica.Canonical(s.versions)); hasHandler {
		if !t.isWhole() {
			return mergedBytes // it may decide otherwise
		}
		outcome = value.Newest // no verdict outlives that
	}
	merged := outcome(redisValues(s.versions))
	now, isAgreed := c.process.clusterClock.agreed(c.shared.published.Load(), c.now, c.wall)
	if isAgreed {
		// Without a majority, one wrong clock could make the home remove a key that has not expired.
		merged.ExpireAt(c.process.clusterClock.settled(now, c.now).UnixMilli())
	}
	isUnstable := !merged.Exists() && !c.remove(t, s)
	if isUnstable {
		w.asksUntil = c.now.Add(shortCleanupPause)
	}
	if isUnstable || merged.RemainingExpiry() != 0 {
		left := time.Duration(max(merged.RemainingExpiry()-c.shared.time().UnixMilli(), 0)) * time.Millisecond
		w.dueBy(c.now.Add(left + shortCleanupPause))
	}
	return mergedBytes
}

func (c *redisCleaner) remove(t *table, s storedKey) (isRemoved bool) {
	p := t.partition(s.key)
	p.update(func(r *replica.Replica) {
		// An empty value remembers what a delete has seen. If it were removed while another site's concurrent write is
		// on its way, that write would bring back what was deleted.
		if !(keyRead{s.key, p, s.versions}).hasChangedLocked() && r.AreStable(s.versions) {
			w := replica.Write{Key: s.key, Delete: true, Now: c.shared.stamp()}
			if t.isThreeWay() {
				w.Edit = editReplacing(s.versions)
			}
			_, err := r.Set(w)
			isRemoved = err == nil
		}
	})
	if isRemoved {
		c.shared.store.markToSend(p)
		t.views.drop(s.key)
	}
	return isRemoved
}
