// Package voters describes the voters of the strong tables as one node sees them. It is pure, so
// that the simulation checks the same description that operators are shown.
package voters

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Peer is a node that is connected, or the local node.
type Peer struct {
	shard.Address
	// Version is the version of the peer's data replica, and LastIndex the last index of its log.
	Version   shard.Version
	LastIndex uint64
}

// View is what one node knows.
type View struct {
	Status strong.Status
	Peers  []Peer
	// Due is an index that this node applied some seconds ago. A peer whose log ends before it is
	// behind.
	Due uint64
}

// Voters lists the seats of the data group. A change counts as in progress until the meta group has
// made it too.
func (v View) Voters() kv.Voters {
	s := v.Status.Shards[strong.Data]
	r := s.Roster
	all := kv.Voters{Fixed: r.IsFixed, Changing: !r.IsSettled() || !Match(v.Status.Shards[strong.Meta].Roster, r.Seating()), Seats: []kv.Seat{}}
	var latest shard.Version
	for _, p := range v.Peers {
		latest = max(latest, p.Version)
	}
	for _, m := range r.Members {
		seat := kv.Seat{Node: m.Node, Votes: r.Votes(m.ID), Leads: m.ID == s.Reign.Leader}
		switch p, ok := v.peer(m.Node); {
		case !ok:
		case p.Disc != m.Disc:
			seat.Lost = true
		default:
			seat.Connected, seat.Lag, seat.Behind = true, uint64(latest-p.Version), p.LastIndex < v.Due
		}
		all.Seats = append(all.Seats, seat)
	}
	slices.SortStableFunc(all.Seats, func(a, b kv.Seat) int { return cmp.Compare(a.Node, b.Node) })
	return all
}

// Leader returns the name of a group's leader, or "" if this node knows of none.
func (v View) Leader(id shard.ID) string {
	s := v.Status.Shards[id]
	if i := slices.IndexFunc(s.Roster.Members, func(m shard.Member) bool { return m.ID == s.Reign.Leader }); i >= 0 {
		return s.Roster.Members[i].Node
	}
	return ""
}

func (v View) peer(name string) (Peer, bool) {
	if i := slices.IndexFunc(v.Peers, func(p Peer) bool { return p.Node == name }); i >= 0 {
		return v.Peers[i], true
	}
	return Peer{}, false
}

// Match reports whether a group has finished its changes, and has the voters of a seating.
func Match(r shard.Configuration, desired shard.Seating) bool {
	votersOnly := func(s shard.Seating) shard.Seating {
		return shard.Seating{Seats: slices.DeleteFunc(slices.Clone(s.Seats), func(s shard.Seat) bool { return !s.Votes })}
	}
	return r.IsSettled() && votersOnly(r.Seating()).IsLike(votersOnly(desired))
}
