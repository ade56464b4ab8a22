package engine

// Creation times that a later erasure must exceed; see erase.go.
//
// A node whose clock is ahead creates a key during a network split, and Anna opens it. Then the key is merged with an
// older one, or deleted, so no version has the creation time that her form has. A node that was down meanwhile erases
// the key. If its mark were dated by its own clock, she could save the erased value.
//
// So a node that stores such a creation time records it in the catalogue, which outlasts restarts and reaches every
// member. While the clocks are right, that happens only in one case; see creationTimes.toRecord.

import (
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// keyCreationTimes is the whole key of the record, which is a list of eventTime. Levels before 17 ignore it.
const keyCreationTimes = "z/created"

// creationSlack is how far the cluster times of two nodes may differ although their clocks are right.
const creationSlack = time.Second

func creationEvent(t *table) uint64 { return xxh3.HashStringSeed(t.name, t.epoch) }

// creationTimes has the replica.Creations of all partitions of a table, for readers that hold no lock.
type creationTimes struct {
	latest, beside atomic.Int64
	// recorded is a time that the catalogue is known to have. It belongs to the step.
	recorded erasure.Time
}

func (c *creationTimes) add(stored replica.Creations) {
	raiseTime(&c.latest, stored.Latest)
	raiseTime(&c.beside, stored.BesideOlder)
}

func raiseTime(held *atomic.Int64, to erasure.Time) {
	for old := held.Load(); old < int64(to) && !held.CompareAndSwap(old, int64(to)); {
		old = held.Load()
	}
}

// toRecord returns the latest creation time that may be ahead of another node's clock, or 0.
func (c *creationTimes) toRecord(now erasure.Time, isClockReliable bool) erasure.Time {
	latest := erasure.Time(c.latest.Load())
	switch {
	case latest > now+erasure.Time(creationSlack.Milliseconds()):
		return latest
	case !isClockReliable:
		// This node's own clock may be the fast one. If it merges two creations and restarts before the split ends,
		// no other node sees the later time. A delete is safe, since its tombstone stays until all members have it.
		return erasure.Time(c.beside.Load())
	}
	return 0
}

// recordCreations runs at each tick.
func (er *eraser) recordCreations() {
	sh := er.shared
	if !er.boot.ready || er.boot.standalone || sh.frozen.Load() {
		return
	}
	now, isReliable := sh.erasureTime(), sh.store.clusterTime.Load().isReliable
	isDue := func(t *table) bool { return t.creations.toRecord(now, isReliable) > t.creations.recorded }
	for _, t := range sh.store.tablesWhere(isDue) {
		at := t.creations.toRecord(now, isReliable)
		if int64(at) > sh.eventTime(keyCreationTimes, creationEvent(t)) {
			if err := sh.setEventTime(keyCreationTimes, creationEvent(t), int64(at)); err != nil {
				return // the engine is closed
			}
		}
		t.creations.recorded = at
	}
}

// latestCreation returns the latest creation time in a table that this node has stored, or any has recorded.
func (sh *sharedState) latestCreation(t *table) erasure.Time {
	return erasure.Time(max(t.creations.latest.Load(), sh.eventTime(keyCreationTimes, creationEvent(t))))
}
