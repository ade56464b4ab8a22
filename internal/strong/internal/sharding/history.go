package sharding

import (
	"time"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// lagGrace is how long a copy may lack an entry before it counts as behind. Sampling can double that.
const lagGrace = 2 * time.Second

// history is what a node has observed of disks and shards over time. Every node keeps one, so that a
// new planner can act at once. It is never modified.
type history struct {
	// began is the start of the current uninterrupted observation.
	began, now time.Duration
	disks      map[uint64]presence
	shards     map[shard.ID]observation
	// recent is the map at the time sampled, and older the one of the sample before.
	recent, older *shardMap
	sampled       time.Duration
}

// presence is the latest interval during which a disk was connected. hadRoom is when it was last
// seen not to be full, or else the start of the interval.
type presence struct{ from, to, hadRoom time.Duration }

// observation says since when a shard has been in a certain condition.
type observation struct {
	condition

	since time.Duration
}

type condition struct {
	epoch, offer uint64
	phase        phase
	isDropped    bool
}

func (h *history) next(m *shardMap, now time.Duration, delays sharddelay.Delays) *history {
	next := *h
	next.now, next.disks, next.shards = now, map[uint64]presence{}, make(map[shard.ID]observation, len(m.all))
	if now-h.now > delays.Short {
		next.began = now
	}
	if now-h.sampled >= lagGrace {
		next.recent, next.older, next.sampled = m, h.recent, now
	}
	for disk, last := range h.disks {
		if now-last.to <= delays.Long {
			next.disks[disk] = last
		}
	}
	for _, n := range m.nodes {
		last, ok := h.disks[n.Disc]
		if !ok || now-last.to > delays.Short {
			last.from, last.hadRoom = now, now
		}
		if m.hasRoom(n.Disc, 0) {
			last.hadRoom = now
		}
		next.disks[n.Disc] = presence{last.from, now, last.hadRoom}
	}
	for _, s := range m.all {
		seen := observation{conditionOf(s), now}
		if last, ok := h.shards[s.id]; ok && last.condition == seen.condition {
			seen = last
		}
		next.shards[s.id] = seen
	}
	return &next
}

func (h *history) presentFor(disk uint64) time.Duration {
	if p, ok := h.disks[disk]; ok {
		return p.to - p.from
	}
	return 0
}

func (h *history) fullFor(disk uint64) time.Duration { return h.disks[disk].to - h.disks[disk].hadRoom }

func (h *history) absentFor(disk uint64) time.Duration { return h.now - max(h.began, h.disks[disk].to) }

// unchangedFor returns for how long a shard has had its present condition.
func (h *history) unchangedFor(s *info) time.Duration {
	if seen, ok := h.shards[s.id]; ok && seen.condition == conditionOf(s) {
		return h.now - seen.since
	}
	return 0
}

func conditionOf(s *info) condition {
	return condition{s.Epoch, s.offer, s.phase, s.Table.Revision == Dropped}
}

// due returns an index that every copy of a shard should have reached by now.
func (h *history) due(s *info) uint64 {
	if h.older == nil || h.older.byID[s.id] == nil {
		return 0
	}
	return min(h.older.byID[s.id].status.Applied, s.status.Applied)
}
