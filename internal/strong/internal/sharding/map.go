package sharding

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// shardMap is what a node knows of all shards, from the inventories of the connected nodes. It may be
// out of date, and is never modified.
type shardMap struct {
	// number is that of its survey.
	number uint64
	// nodes starts with the local node, and notes has an element for each.
	nodes []*multiraft.Inventory
	notes []note
	// reserveBytes is as in Config.
	reserveBytes uint64
	// all is sorted by lower bound, and so is each list in byTable.
	all     []*info
	byID    map[shard.ID]*info
	byTable map[uint64][]*info
}

// info describes a shard by its most advanced connected copy.
type info struct {
	summary

	id       shard.ID
	status   *shard.Status
	replicas []replica
	// leader is zero if no connected copy leads.
	leader shard.Address
	loads  []load
}

type replica struct {
	at shard.Address
	*multiraft.Replica
}

func newMap(nodes []*multiraft.Inventory, reserveBytes uint64) *shardMap {
	m := &shardMap{nodes: nodes, notes: make([]note, len(nodes)), reserveBytes: reserveBytes, byID: map[shard.ID]*info{}, byTable: map[uint64][]*info{}}
	replicas, loads := map[shard.ID][]replica{}, map[shard.ID][]load{}
	for i, n := range nodes {
		for j := range n.Replicas {
			if r := &n.Replicas[j]; r.Summary != nil {
				replicas[r.Group.Shard] = append(replicas[r.Group.Shard], replica{n.Address, r})
			}
		}
		_ = codec.Decode(n.Note, m.notes[i].code) // a node that has just started has none
		for _, l := range m.notes[i].loads {
			loads[l.id] = append(loads[l.id], l)
		}
	}
	for id, copies := range replicas {
		if s, err := newInfo(id, copies); err == nil {
			s.loads, m.byID[id], m.all = loads[id], s, append(m.all, s)
		}
	}
	slices.SortFunc(m.all, func(a, b *info) int { return cmp.Or(cmp.Compare(a.Range.From, b.Range.From), cmp.Compare(a.id, b.id)) })
	for _, s := range m.all {
		m.byTable[s.Table.ID] = append(m.byTable[s.Table.ID], s)
	}
	return m
}

func newInfo(id shard.ID, replicas []replica) (*info, error) {
	best := slices.MaxFunc(replicas, func(a, b replica) int {
		return cmp.Or(cmp.Compare(a.Group.Generation, b.Group.Generation), cmp.Compare(a.Applied, b.Applied))
	})
	s, term := &info{id: id, status: &best.Status, replicas: replicas}, uint64(0)
	for _, r := range replicas {
		if r.Leads() && r.Group == best.Group && r.Reign.Term > term {
			s.leader, term = r.at, r.Reign.Term
		}
	}
	return s, codec.Decode(best.Summary, s.code)
}

func (m *shardMap) self() shard.Address { return m.nodes[0].Address }

// node returns the inventory of a disk, or nil if it is not connected.
func (m *shardMap) node(disk uint64) *multiraft.Inventory {
	return first(m.nodes, func(n *multiraft.Inventory) bool { return n.Disc == disk })
}

// owner returns the shard with the strongest claim to a position, or nil.
func owner(shards []*info, p Position) (found *info) {
	for _, s := range shards {
		if claim, ok := s.claim(); ok && p.isIn(claim) && (found == nil || s.Epoch > found.Epoch) {
			found = s
		}
	}
	return found
}

// tile is a range with its owner, which is nil if no known shard claims it.
type tile struct {
	keys  backend.Range
	owner *info
}

// tiles divides all keys among the shards of a table. Where claims overlap, the higher epoch wins. A
// shard keeps its keys only up to the first one that it loses, because its lower bound is fixed.
func tiles(shards []*info) (all []tile) {
	bounds := []string{""}
	for _, s := range shards {
		if claim, ok := s.claim(); ok {
			bounds = append(bounds, claim.From, claim.To)
		}
	}
	slices.Sort(bounds)
	for i, from := range slices.Compact(bounds) {
		s := owner(shards, Position{Key: from})
		if s != nil && s.Range.From != from && all[len(all)-1].owner != s {
			s = nil
		}
		if i > 0 && all[len(all)-1].owner == s {
			continue
		}
		all = append(all, tile{backend.Range{From: from}, s})
	}
	for i := 1; i < len(all); i++ {
		all[i-1].keys.To = all[i].keys.From
	}
	return all
}

func (s *info) config() *shard.Configuration { return &s.status.Roster }

func (s *info) hasLeader() bool { return s.leader.Disc != 0 }

func (s *info) hasMember(disk uint64) bool {
	return slices.ContainsFunc(s.config().Members, func(m shard.Member) bool { return m.Disc == disk })
}

// replicaOf returns the status of the member with a Raft ID, or nil if it has no connected copy.
func (s *info) replicaOf(id uint64) *multiraft.Replica {
	return first(s.replicas, func(r replica) bool { return r.ID == id && r.Group == s.status.Group }).Replica
}

// spareVotes returns by how many the connected voters that satisfy counts exceed a majority.
func (s *info) spareVotes(counts func(*multiraft.Replica) bool) int {
	spare := len(s.config().Voters)
	for _, voters := range [][]uint64{s.config().Voters, s.config().Outgoing} {
		up := count(voters, func(id uint64) bool { return s.replicaOf(id) != nil && counts(s.replicaOf(id)) })
		if len(voters) > 0 {
			spare = min(spare, up-len(voters)/2-1)
		}
	}
	return spare
}

func (s *info) hasMajority() bool {
	return s.spareVotes(func(*multiraft.Replica) bool { return true }) >= 0
}

// isComplete reports whether the shard has a leader and all its copies, and none is being moved.
func (s *info) isComplete() bool {
	return s.hasLeader() && s.config().IsSettled() && !slices.ContainsFunc(s.config().Voters, func(id uint64) bool { return s.replicaOf(id) == nil })
}

// first returns the first element that satisfies the predicate, or the zero value.
func first[T any](all []T, fits func(T) bool) (found T) {
	if i := slices.IndexFunc(all, fits); i >= 0 {
		return all[i]
	}
	return found
}

func count[T any](all []T, fits func(T) bool) (n int) {
	for _, x := range all {
		if fits(x) {
			n++
		}
	}
	return n
}

func filter[T any](all []T, fits func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !fits(x) })
}
