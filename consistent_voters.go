package kvnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/member"
)

// handOverTimeout leaves time for the rest of a graceful stop.
const handOverTimeout = 7 * time.Second

var _ kv.VoterManager = (*Node)(nil)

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
	if err = m.SetVoters(ctx, names); errors.Is(err, ErrBadOption) {
		return cmp.Or(n.errNotJoined(ctx, names), err)
	}
	return err
}

// errNotJoined is about the first of the names that is not connected to the strong tables, if that is a member
// that could vote: it is down or still starting, so the same choice may succeed later.
func (n *Node) errNotJoined(ctx context.Context, names []string) error {
	members, _ := n.Members(ctx) // without them the first error stands
	var absent error
	for _, name := range names {
		switch i := slices.IndexFunc(members, func(m Member) bool { return m.Name == name }); {
		case i < 0, members[i].Connected && !members[i].Disc:
			return nil
		case !members[i].Connected || members[i].Seat == nil || !members[i].Seat.Connected:
			absent = cmp.Or(absent, error(&member.ExplainedError{Text: name + " cannot vote while it is down or starting: try again when it runs", As: []error{ErrNotReady}}))
		}
	}
	return absent
}

// handOverVote is the first step of a node that leaves permanently.
func (n *Node) handOverVote() {
	ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
	defer cancel()
	if err := n.consistent.Leave(ctx); err != nil {
		n.cfg.Logger.Warn("leaving without having handed over the seat in the strong tables: see 'kvnode cluster health' at another node", "node", n.cfg.Name, "error", err)
	}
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
