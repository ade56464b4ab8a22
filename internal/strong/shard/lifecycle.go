package shard

// Creating and deleting the replicas of sharded tables.
//
// Unlike the meta and data groups, these groups come and go, and move from node to node. One disk
// creates a group alone, and the others join by snapshot. A replica is deleted in three cases:
//
//   - Its group has removed it. Raft does not reliably tell it, so it also looks at the status that
//     its group's leader announces. It leaves a tombstone, as in membership.go.
//   - Its group has been recovered from another copy. The tombstone then names the new generation.
//   - Its group has retired. The owner of the host keeps that tombstone.

import (
	"math"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Create returns the only replica of a new group, whose initial rows, keys and version are given by
// an adjustment. The group's ID must never be used for another call, on any disk.
func Create(h *Host, g Group, rules Rules, initial *Adjustment) (*Replica, error) {
	return bootstrap(h, InitialConfig{
		Group: g, Keys: Span{Table(0).Key(""), Table(math.MaxInt64).Key("")}, Seats: []Seat{{h.Address, true}},
		Rules: rules, Version: initial.MinVersion, Time: h.Now.Wall,
	}, func(s *state) {
		s.level = level4
		s.adjust(initial)
	})
}

// Code encodes or decodes the fields of the status that other nodes need.
func (s *Status) Code(c *codec.Coder) {
	s.Group.code(c)
	c.Numbers(&s.ID, &s.Reign.Leader, &s.Reign.Term, &s.Applied)
	s.Reach.Code(c)
	codec.Number(c, &s.Version)
	s.Rules.code(c)
	s.Roster.code(c)
}

// DeleteIfObsolete deletes the replica if the status of a serving replica of the same shard shows
// that the group has continued without it.
func (r *Replica) DeleteIfObsolete(other *Status) {
	own := r.log.hardState
	switch {
	case other.Group.Generation > own.group.Generation:
		r.replaceByTombstone(hardState{group: other.Group, id: 1}) // the recovered copy has that ID
	case other.Group != own.group || !other.Leads() || own.id == 0 || own.isRemoved():
	case own.id <= other.Roster.lastID && other.Roster.member(own.id).ID == 0:
		r.replaceByTombstone(hardState{group: own.group, id: own.id, term: own.term, vote: own.vote})
	}
}

func (r *Replica) replaceByTombstone(tombstone hardState) {
	r.Delete()
	*r = *Empty(r.host, tombstone.group)
	r.receiver.r, r.log.hardState = r, tombstone
	r.log.sync()
}

// Delete removes everything that the replica has stored, in the next batch. The replica must not be
// used afterwards.
func (r *Replica) Delete() {
	r.Close()
	id, disk := r.log.group.Shard, r.host.Disc
	for _, kind := range []string{shardRows, stagedRows, stateRows} {
		disk.Queue(clearing(id.rows(kind)))
	}
	disk.QueueAhead(clearing(id.rows(logRows)))
	disk.QueueAhead(store.Op{Key: id.rows(replicaRows)})
	disk.Sync()
	if r.state.applied > 0 {
		r.emit(discarded, nil)
	}
}

// TransferLeadership asks a voter to take over, if this replica leads and that voter is caught up.
func (r *Replica) TransferLeadership(to Address) {
	defer r.recoverHalt()
	id := r.state.config.memberAt(to.Disc).ID
	if r.drain(); r.leading != nil && r.state.config.Votes(id) && r.leading.isCaughtUp(id) {
		r.raft.TransferLeader(id)
	}
}

// IsIdle reports whether Advance and Dispatch have nothing to do until the replica's next input.
func (r *Replica) IsIdle() bool {
	if ls := r.leading; ls != nil && (len(ls.sizes) > 0 || len(ls.coalescer.delayed) > 0 || r.state.nextExpiry <= r.Time().add(TickInterval)) {
		return false
	}
	return len(r.deferred) == 0 && r.receiver.has == nil && !r.IsRestarting()
}

// IsRestarting reports whether the replica will serve again once its disk has written a snapshot or
// the result of a recovery.
func (r *Replica) IsRestarting() bool {
	return r.err == nil && (r.finalized != 0 || r.receiver.isInstalling)
}
