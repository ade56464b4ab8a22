package kvnode

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

var _ kv.Electorate = (*Node)(nil)

// Voters says who votes for the consistent tables; see [kv.Electorate].
func (n *Node) Voters(ctx context.Context) (kv.Voters, error) {
	m := n.consistent.Member()
	if m == nil {
		return kv.Voters{Seats: []kv.Seat{}}, nil
	}
	return m.Voters(ctx)
}

// SetVoters chooses who votes for the consistent tables; see [kv.Electorate].
func (n *Node) SetVoters(ctx context.Context, names []string) error {
	m, err := n.member(ctx)
	if m == nil {
		return cmp.Or(err, member.ErrNoVoters)
	}
	return m.SetVoters(ctx, names)
}

// seatMembers tells of each member what it is to the consistent tables.
func (n *Node) seatMembers(ctx context.Context, members []Member) {
	voters, _ := n.Voters(ctx) // members are listed also where those tables have failed
	for _, seat := range voters.Seats {
		if i := slices.IndexFunc(members, func(m Member) bool { return m.Name == seat.Node }); i >= 0 && !seat.Lost {
			members[i].Seat = &seat
		}
	}
}

// unseat takes a node's copy of the consistent tables off the list, and reports whether it had one.
func (n *Node) unseat(ctx context.Context, name string) (bool, error) {
	voters, err := n.Voters(ctx)
	if !slices.ContainsFunc(voters.Seats, func(s kv.Seat) bool { return s.Node == name }) {
		return false, err
	}
	members, err := n.Members(ctx)
	switch {
	case err != nil:
		return true, err
	case slices.ContainsFunc(members, func(m Member) bool { return m.Name == name && m.Connected }):
		return true, fmt.Errorf("%w (%s)", ErrMemberConnected, name)
	}
	return true, n.consistent.Member().Unseat(ctx, name)
}
