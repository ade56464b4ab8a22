package engine

// Deletes in Redis tables. Package redis/value explains what they leave in place of a tombstone.

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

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
