package sharding

// When shards split and merge. These functions are pure, and safety never depends on them.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

const (
	// maxHandovers bounds the splits and merges that the policy runs at a time, in the whole cluster.
	maxHandovers = 4
	// largeShardBytes is the size from which a shard's handover is the only one on its nodes, because the
	// moving keys are stored twice until it ends.
	largeShardBytes = 16 << 20
)

// handover is a planned split or, if into is set, a merge.
type handover struct {
	source, into *info
	cause        cause
	// cut is where to split, or is empty if the source's leader is to find the median.
	cut string
	// offer is set once the handover has begun.
	offer uint64
}

// shardCount is the range within which the number of shards stays, however the running handovers end.
type shardCount struct{ least, most int }

func countShards(all []*info) shardCount {
	ts := tiles(all)
	n := shardCount{len(ts), len(ts)}
	for _, t := range ts {
		switch s := t.owner; {
		case s == nil || !s.isSource():
		case s.isMerging():
			n.least--
		case s.phase == splitting || t.keys.Has(s.moving.From):
			n.most++
		}
	}
	return n
}

func (s *summary) isSource() bool {
	return s.phase == splitting || s.phase == offering || s.phase == fenced
}

// isMerging tells a merge from a split, in a source.
func (s *summary) isMerging() bool { return s.phase != splitting && s.moving.From == s.Range.From }

// nextHandover returns the split or merge that should begin now, if any.
func (p *planner) nextHandover() (handover, bool) {
	if count(p.shards.all, func(s *info) bool { return s.isSource() && s.hasLeader() }) >= maxHandovers {
		return handover{}, false
	}
	for i := range p.tables {
		t := &p.tables[i]
		if h := cmp.Or(p.nextSplit(t), p.nextMerge(t)); h.source != nil {
			return h, true
		}
	}
	return handover{}, false
}

// nextSplit chooses the shard that is furthest above a limit.
func (p *planner) nextSplit(t *Table) (h handover) {
	all, worst := p.shards.byTable[t.ID], 1.0
	for _, s := range all {
		if use, why := p.use(t.Policy, s); use > worst && s.size.Keys > 1 && p.canReceive(s, s.size.Bytes/2) && p.isReadyForHandover(t, s) {
			h, worst = handover{source: s, cause: why, cut: medianOf(s.loads)}, use
		}
	}
	if h.source == nil || countShards(all).most >= t.Policy.Max || len(p.shards.all) >= maxClusterShards {
		return handover{}
	}
	return h
}

// nextMerge chooses the two neighbours that together are furthest below half of every limit. A table
// that has more shards than its maximum merges whatever their size.
func (p *planner) nextMerge(t *Table) (h handover) {
	all := p.shards.byTable[t.ID]
	n, lowest := countShards(all).least, 0.0
	for _, left := range all {
		s := p.shards.byID[left.Next]
		if n <= t.Policy.Min || s == nil {
			continue
		}
		switch use, _ := p.use(t.Policy, left, s); {
		case h.source != nil && use >= lowest, use >= 0.5 && n <= t.Policy.Max, !p.canReceive(left, s.size.Bytes), !p.isReadyForHandover(t, left), !p.isReadyForHandover(t, s):
		case use < 0.5:
			h, lowest = handover{source: s, into: left, cause: byLowUse}, use
		default:
			h, lowest = handover{source: s, into: left, cause: byMaximum}, use
		}
	}
	return h
}

// use returns the highest share of a limit that some shards together take, and which limit that is.
func (p *planner) use(policy kv.ShardPolicy, shards ...*info) (share float64, which cause) {
	var keys, bytes, load int64
	for _, s := range shards {
		keys, bytes, load = keys+s.size.Keys, bytes+s.size.Bytes, load+s.loadOver(p.delays.LoadWindow)
	}
	for _, m := range []struct {
		cause        cause
		value, limit int64
	}{{byKeys, keys, policy.Keys}, {byBytes, bytes, policy.Bytes}, {byLoad, load, policy.Load}} {
		if s := float64(m.value) / float64(m.limit); m.limit > 0 && s > share {
			share, which = s, m.cause
		}
	}
	return share, which
}

// isReadyForHandover reports whether the policy may use a shard in a handover.
func (p *planner) isReadyForHandover(t *Table, s *info) bool {
	cooldown := p.delays.Cooldown
	if t.Policy.Load > 0 {
		cooldown = p.delays.LoadWindow // until then, the load includes keys that have left
	}
	isInTheWay := func(other *info) bool {
		return other.peer == s.id && other.isSource() || other.isInLargeHandover() && other.sharesDiskWith(s)
	}
	return s.mayHandOver() && s.isComplete() && p.history.unchangedFor(s) >= cooldown &&
		len(s.fullVoters(p.mainState)) == 0 && !slices.ContainsFunc(p.shards.all, isInTheWay)
}

// canReceive reports whether all disks of a shard have room for the rows of a handover.
func (p *planner) canReceive(s *info, bytes int64) bool {
	return !slices.ContainsFunc(s.replicas, func(r replica) bool { return !p.shards.hasRoom(r.at.Disc, bytes) })
}

func (s *info) isInLargeHandover() bool {
	return s.phase != idle && s.size.Bytes+s.unserved.Bytes >= largeShardBytes && s.hasLeader() && !s.awaitsRepair()
}

func (s *info) sharesDiskWith(other *info) bool {
	return slices.ContainsFunc(s.replicas, func(r replica) bool { return other.hasMember(r.at.Disc) })
}
