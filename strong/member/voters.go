package member

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/voters"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

// Voters says who votes, as far as the copy here knows. It waits for no other node.
func (m *Member) Voters(ctx context.Context) (kv.Voters, error) {
	status, err := m.status(ctx)
	return m.viewOf(status).Voters(), err
}

// SetVoters is that of [kv.Electorate].
func (m *Member) SetVoters(ctx context.Context, names []string) error {
	if !m.IsFounded() {
		return ErrNoVoters
	}
	return m.reseat(ctx, func(r shard.Configuration) (shard.Seating, error) {
		if m.isLoneInMemory(r) {
			return shard.Seating{}, fmt.Errorf("%w: consistent tables of a node without --data stay with it: export them", kv.ErrUnsupported)
		}
		return seats.Choose(r, m.nodes(), names)
	})
}

// Unseat takes a node out of the groups, after another has taken its vote.
func (m *Member) Unseat(ctx context.Context, name string) error {
	return m.reseat(ctx, func(r shard.Configuration) (shard.Seating, error) { return seats.Without(r, m.nodes(), name) })
}

// reseat returns when all groups have made a change.
func (m *Member) reseat(ctx context.Context, change func(shard.Configuration) (shard.Seating, error)) error {
	ctx, cancel := limited(ctx)
	defer cancel()
	for {
		switch wish, err := m.propose(ctx, change); {
		case err == nil:
			return m.awaitVoters(ctx, wish)
		case !errors.Is(err, kv.ErrConflict):
			return err
		}
	}
}

func (m *Member) propose(ctx context.Context, change func(shard.Configuration) (shard.Seating, error)) (shard.Seating, error) {
	data := strong.Client{Node: gate{m}, Shard: strong.Data}
	view, _, err := data.View(ctx, strong.Read{}) // brings the roster here up to date
	if err != nil {
		return shard.Seating{}, err
	}
	view.Close()
	status, err := m.status(ctx)
	if err != nil {
		return shard.Seating{}, err
	}
	wish, err := change(status.Shards[strong.Data].Roster)
	if err != nil {
		return wish, err
	}
	return wish, data.Reseat(ctx, wish)
}

func (m *Member) awaitVoters(ctx context.Context, wish shard.Seating) error {
	isSettled := func() bool {
		status, _ := m.status(ctx) // without one nothing is settled
		return voters.Match(status.Shards[strong.Meta].Roster, wish) && voters.Match(status.Shards[strong.Data].Roster, wish)
	}
	if !until(ctx, isSettled) {
		return fmt.Errorf("%w: the change is agreed, and waits until the new voters have caught up: see 'kvnode cluster voters'", kv.ErrOutcomeUnknown)
	}
	return nil
}

// isLoneInMemory reports whether the member votes without a disc. Then it stays alone: copies on other
// discs would wait for it for ever.
func (m *Member) isLoneInMemory(r shard.Configuration) bool {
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
