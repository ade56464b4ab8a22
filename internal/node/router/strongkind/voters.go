package strongkind

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/kv"
)

// leaveTimeout bounds Leave, so that there is time left for the rest of a graceful stop.
const leaveTimeout = 7 * time.Second

// Voters lists the seats, which are the nodes' places in the Raft groups as voters or learners.
// There are none while the member is not running.
func (k *Kind) Voters(ctx context.Context) (kv.Voters, error) {
	m := k.slot.Member()
	if m == nil {
		return kv.Voters{Seats: []kv.Seat{}}, nil
	}
	return m.Voters(ctx)
}

// SetVoters makes the named nodes the voters.
func (k *Kind) SetVoters(ctx context.Context, names []string) error {
	m, err := k.Member(ctx)
	if m == nil {
		return cmp.Or(err, member.ErrNoVoters)
	}
	if err = m.SetVoters(ctx, names); errors.Is(err, kv.ErrBadOption) {
		return cmp.Or(k.unavailableVoterError(ctx, names), err)
	}
	return err
}

// unavailableVoterError returns ErrNotReady if all named nodes are members that could vote, and one of
// them is down or still starting. The same choice of voters may then succeed later.
func (k *Kind) unavailableVoterError(ctx context.Context, names []string) error {
	members, _ := k.Members(ctx) // if this fails, the result is nil and the caller keeps its original error
	var unavailable error
	for _, name := range names {
		switch i := slices.IndexFunc(members, func(m kv.Member) bool { return m.Name == name }); {
		case i < 0, members[i].Connected && !members[i].Disc:
			return nil
		case !members[i].Connected || members[i].Seat == nil || !members[i].Seat.Connected:
			text := name + " cannot vote while it is down or starting: try again when it runs"
			unavailable = cmp.Or(unavailable, reword.As(text, kv.ErrNotReady))
		}
	}
	return unavailable
}

// Members lists the engine's members, each with its seat if it has one.
func (k *Kind) Members(ctx context.Context) ([]kv.Member, error) {
	e, err := k.host.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	members, err := e.Members(ctx)
	voters, _ := k.Voters(ctx) // members are listed even if the strong tables have failed
	for _, seat := range voters.Seats {
		if i := slices.IndexFunc(members, func(m kv.Member) bool { return m.Name == seat.Node }); i >= 0 && !seat.Lost {
			members[i].Seat = &seat
		}
	}
	return members, err
}

// RemoveSeat removes the seat of a node that is not connected, and reports whether it had one.
// It first moves the node's copies of shards away, even if the node is connected.
func (k *Kind) RemoveSeat(ctx context.Context, name string) (hadSeat bool, err error) {
	var hadShards bool
	if m := k.slot.Member(); m != nil {
		if hadShards, err = m.DrainShards(ctx, name); err != nil {
			return false, err
		}
	}
	voters, err := k.Voters(ctx)
	if !slices.ContainsFunc(voters.Seats, func(s kv.Seat) bool { return s.Node == name }) {
		return false, err
	}
	members, err := k.Members(ctx)
	switch {
	case err != nil:
		return true, err
	case slices.ContainsFunc(members, func(m kv.Member) bool { return m.Name == name && m.Connected }):
		if hadShards {
			return true, reword.As(name+" has no copies of shards any more, but is still running: stop it now, and repeat this command", kv.ErrMemberConnected)
		}
		return true, fmt.Errorf("%w (%s)", kv.ErrMemberConnected, name)
	}
	return true, k.slot.Member().Unseat(ctx, name)
}

// Leave hands over this node's seat, as the first step of leaving the cluster permanently. A failure is
// only logged, because the node stops in any case.
func (k *Kind) Leave() {
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := k.slot.Leave(ctx); err != nil {
		k.cfg.Logger.Warn("leaving without having given up the seat in the strong tables: if 'kvnode cluster voters' still lists this node, 'kvnode cluster forget' it", "node", k.cfg.Name, "error", err)
	}
}

// Recover forces a new generation of the groups without the lost voters.
func (k *Kind) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	if m, err := k.Member(ctx); m == nil {
		return kv.Recovery{}, cmp.Or(err, member.ErrNoVoters)
	}
	return k.slot.Recover(ctx, lost)
}

// Adopt moves this node's strong tables into another group of voters.
func (k *Kind) Adopt(ctx context.Context) ([]kv.RestoredTable, error) {
	if m, err := k.Member(ctx); m == nil {
		return nil, cmp.Or(err, member.ErrNoVoters)
	}
	return k.slot.Adopt(ctx)
}
