package engine

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Settling quiet conflicts, so that their values can leave memory; see the overview in spill.go.
//
// Such a settlement keeps the overlaps, so readers are told of them as before. Two members that settled the same key at
// once would only make new siblings, so they take turns by the cluster's time.

const (
	// quietTime is how long nobody must have written a key.
	quietTime = time.Minute
	// settleTurn is the length of a member's turn. It starts to settle in the first quarter, and stops after another.
	settleTurn = 4 * time.Second
)

// settleQuiet is the effect that settles for one turn.
type settleQuiet struct{}

func (settleQuiet) effect() {}

// maybeSettleQuiet starts this node's turn. While a member is absent, the records would stay in memory anyway.
func (c *Core) maybeSettleQuiet() {
	s, now := &c.shared.store.spill, c.shared.time().UnixMilli()
	turn := now / settleTurn.Milliseconds()
	isBeginning := now%settleTurn.Milliseconds() < settleTurn.Milliseconds()/4 && turn != c.lastSettleTurn
	if !isBeginning || !s.isOn.Load() || !c.boot.ready {
		return
	}
	c.lastSettleTurn = turn
	actors := c.members.connectedActors()
	isOwn := actors[turn%int64(len(actors))] == c.shared.cfg.Actor
	if isOwn && !c.members.isAnyAbsent(c.members.knownActors()) && !s.isSettling.Swap(true) {
		c.do(settleQuiet{})
	}
}

// settleQuiet performs the effect. It continues after the last turn's keys, since some may never get a result.
func (e *Engine) settleQuiet() {
	sh, s := e.shared, &e.shared.store.spill
	defer s.isSettling.Store(false)
	deadline, last := sh.cfg.Now().Add(settleTurn/4), s.lastSettled
	for _, t := range sh.store.tablesWhere(func(t *table) bool { return t.hasSpilled() && t.name >= last.table }) {
		for _, key := range slices.Sorted(slices.Values(t.conflicts())) {
			if e.ctx.Err() != nil || sh.cfg.Now().After(deadline) {
				return
			}
			isVisited := t.name == last.table && key <= last.key
			if !isVisited && sh.isQuietConflict(t, key) {
				s.lastSettled = tableKey{t.name, t.epoch, key}
				e.settleBefore(e.ctx, t, &replica.Write{Key: key})
				e.post(conflictNoticed{t, key})
			}
		}
	}
	s.lastSettled = tableKey{}
}

// isQuietConflict reports whether a key has old siblings whose result is probably large enough to leave memory.
func (sh *sharedState) isQuietConflict(t *table, key string) bool {
	if !t.shouldSpill() || !t.hasNotes() || !sh.store.isReady() || sh.published.Load().diskState != 0 {
		return false
	}
	versions, since := t.partition(key).versions(key), clock.TimestampOf(sh.cfg.Now().Add(-quietTime))
	isRecent := func(v replica.Version) bool { return v.Stamp > since }
	isLarge := func(v replica.Version) bool { return len(v.Value) >= replica.MinSpilledBytes }
	return len(versions) > 1 && !slices.ContainsFunc(versions, isRecent) && slices.ContainsFunc(versions, isLarge)
}
