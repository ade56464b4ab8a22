package member

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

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
	// The leader gives a seat to every node that it hears, so go silent first, for long enough that
	// it notices.
	s.network.isLeaving.Store(true)
	select {
	case <-time.After(presenceTimeout + taskInterval):
	case <-ctx.Done():
	}
	// Give up the vote first: a node can learn that this has succeeded only while it still has a
	// seat.
	err = m.reseat(ctx, func(r shard.Configuration) (shard.Seating, error) { return withoutVote(r, m.nodes(), status.Address) })
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout)
	defer cancel()
	for err = kv.ErrConflict; errors.Is(err, kv.ErrConflict); {
		_, err = m.propose(ctx, func(r shard.Configuration) (shard.Seating, error) { return seats.Without(r, m.nodes(), m.cfg.Name) })
	}
	m.logFailure("give up the seat", err) // a leftover learner does not affect availability
	return nil
}

// withoutVote turns a voter into a learner. If nobody can take over its vote, a fixed number of
// voters cannot be maintained, so the number is unfixed.
func withoutVote(r shard.Configuration, present []seats.Node, self shard.Address) (shard.Seating, error) {
	if next, err := seats.Without(r, present, self.Node); err == nil {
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
