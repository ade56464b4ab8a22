package member

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Voters returns the seats as the local replica knows them. It waits for no other node.
func (m *Member) Voters(ctx context.Context) (kv.Voters, error) {
	status, err := m.status(ctx)
	return m.viewOf(status).Voters(), err
}

// SetVoters implements the method of [kv.VoterManager].
func (m *Member) SetVoters(ctx context.Context, names []string) error {
	if !m.IsFounded() {
		return ErrNoVoters
	}
	return m.reseat(ctx, voters.Match, func(r shard.Configuration) (shard.Seating, error) {
		if m.isSingleInMemory(r) {
			return shard.Seating{}, fmt.Errorf("%w: the strong tables of a node without --data cannot move to other nodes: export them", kv.ErrUnsupported)
		}
		return seats.Choose(r, m.nodes(), names)
	})
}

// Unseat removes a node from the groups. If it is a voter, a learner takes over its vote.
func (m *Member) Unseat(ctx context.Context, name string) error {
	if slices.ContainsFunc(m.nodes(), func(n seats.Node) bool { return n.Node == name }) {
		awaitPresenceTimeout(ctx) // it has only just stopped
	}
	return m.reseat(ctx, lacksVoter(name), func(r shard.Configuration) (shard.Seating, error) { return m.without(r, name) })
}

func (m *Member) without(r shard.Configuration, name string) (shard.Seating, error) {
	return seats.WithoutInSites(r, m.nodes(), name, m.topology().sites)
}

// awaitPresenceTimeout waits until the leader has noticed that a node has gone silent. The leader
// gives a seat to every node that it counts as present, so it would undo an earlier removal.
func awaitPresenceTimeout(ctx context.Context) {
	wait.Sleep(ctx, presenceTimeout+taskInterval)
}

// goal reports whether a group has completed a change to the desired seats.
type goal func(r shard.Configuration, desired shard.Seating) bool

// lacksVoter is the goal of removing a node's vote. It does not ask for the desired voters, because the
// autopilot may at once spread them further.
func lacksVoter(name string) goal {
	return func(r shard.Configuration, _ shard.Seating) bool {
		return len(r.Voters) > 0 && r.IsSettled() && !slices.ContainsFunc(r.Members, func(m shard.Member) bool { return m.Node == name && m.Votes })
	}
}

// reseat commits a change of seats, and waits until both groups have completed it.
func (m *Member) reseat(ctx context.Context, isDone goal, change func(shard.Configuration) (shard.Seating, error)) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	desired, err := m.commitSeats(ctx, change)
	if err != nil {
		return err
	}
	return m.awaitVoters(ctx, isDone, desired)
}

// commitSeats proposes a change of seats, retrying on conflict.
func (m *Member) commitSeats(ctx context.Context, change func(shard.Configuration) (shard.Seating, error)) (shard.Seating, error) {
	for {
		if desired, err := m.propose(ctx, change); !errors.Is(err, kv.ErrConflict) {
			return desired, err
		}
	}
}

func (m *Member) propose(ctx context.Context, change func(shard.Configuration) (shard.Seating, error)) (shard.Seating, error) {
	if err := m.readFromLeader(ctx); err != nil { // brings the local configuration up to date
		return shard.Seating{}, err
	}
	status, err := m.status(ctx)
	if err != nil {
		return shard.Seating{}, err
	}
	desired, err := change(status.Shards[strong.Data].Roster)
	if err != nil {
		return desired, err
	}
	return desired, strong.Client{Node: gate{m}, Shard: strong.Data}.Reseat(ctx, desired)
}

// readFromLeader makes a linearizable read in the data group.
func (m *Member) readFromLeader(ctx context.Context) error {
	view, _, err := strong.Client{Node: gate{m}, Shard: strong.Data}.View(ctx, strong.Read{})
	if err == nil {
		view.Close()
	}
	return err
}

func (m *Member) awaitVoters(ctx context.Context, isDone goal, desired shard.Seating) error {
	isSettled := func() bool {
		status, _ := m.status(ctx) // on error nothing is settled
		return isDone(status.Shards[strong.Meta].Roster, desired) && isDone(status.Shards[strong.Data].Roster, desired)
	}
	if !poll(ctx, isSettled) {
		return fmt.Errorf("%w: the change is agreed, and waits until the new voters have caught up: see 'kvnode cluster voters'", kv.ErrOutcomeUnknown)
	}
	return nil
}

// isSingleInMemory reports whether this member is the only one, and has no data directory. It then
// stays alone, because replicas on other nodes would wait for it forever once it has exited.
func (m *Member) isSingleInMemory(r shard.Configuration) bool {
	return m.cfg.Dir == "" && len(r.Members) == 1 && r.Members[0].Node == m.cfg.Name
}

func (m *Member) nodes() (all []seats.Node) {
	for _, h := range m.network.present() {
		if h.Node != m.cfg.Name || !m.network.isLeaving.Load() {
			all = append(all, h.node())
		}
	}
	return all
}

// Leave gives up the node's vote and then its seat, before the node stops permanently. The vote
// goes to a connected learner with a data directory; if there is none, the group shrinks. Only
// Close may be called afterwards.
func (s *Slot) Leave(ctx context.Context) error {
	m := s.Member()
	if m == nil {
		return nil
	}
	status, err := m.status(ctx)
	if err != nil || len(status.Shards[strong.Data].Roster.Members) < 2 {
		return err
	}
	s.network.isLeaving.Store(true) // stops the hellos
	// The leader's timeout starts when the last hello arrives, which may be late. This read travels
	// behind it.
	if err := m.readFromLeader(ctx); err != nil {
		return err
	}
	awaitPresenceTimeout(ctx)
	// Give up the vote first: a node can learn that this has succeeded only while it still has a
	// seat.
	err = m.reseat(ctx, lacksVoter(m.cfg.Name), func(r shard.Configuration) (shard.Seating, error) { return m.withoutVote(r, status.Address) })
	if err != nil {
		return err
	}
	// No other node would remove the seat, and an absent learner keeps the group at its level.
	_, err = m.commitSeats(ctx, func(r shard.Configuration) (shard.Seating, error) { return m.without(r, m.cfg.Name) })
	return err
}

// withoutVote turns a voter into a learner. If no other node can take over its vote, the group
// shrinks, and the number of voters that an operator may have fixed no longer applies.
func (m *Member) withoutVote(r shard.Configuration, self shard.Address) (shard.Seating, error) {
	if next, err := m.without(r, self.Node); err == nil {
		next.Seats = append(next.Seats, shard.Seat{Address: self})
		return next, nil
	}
	next := r.Seating()
	next.IsFixed = false
	for i := range next.Seats {
		next.Seats[i].Votes = next.Seats[i].Votes && next.Seats[i].Node != self.Node
	}
	if !slices.ContainsFunc(next.Seats, func(s shard.Seat) bool { return s.Votes }) {
		return next, fmt.Errorf("%w: this is the only voter, and no connected node has --data", kv.ErrUnsupported)
	}
	return next, nil
}
