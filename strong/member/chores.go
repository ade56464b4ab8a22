package member

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/shard"
)

// choreInterval is the pause between two rounds of chores. What fails in one is tried in the next.
const choreInterval = 250 * time.Millisecond

func repeat(ctx context.Context, chore func(context.Context)) {
	tick := time.NewTicker(choreInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			chore(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// look finds out where the member stands, and tells the others. It waits for no other node.
func (m *Member) look(ctx context.Context) {
	status, err := m.status(ctx)
	if err != nil {
		return
	}
	origin := status.Shards[strong.Data].Group.Origin
	if origin != 0 {
		m.hasReplica.Store(true)
	}
	m.network.announce(hello{status.Address, origin})
	if names, err := m.Names(kv.WithTerms(ctx, kv.Terms{Local: true})); err == nil {
		m.names.Store(&names)
	}
}

// lead does the chores of the groups that the member leads.
func (m *Member) lead(ctx context.Context) {
	status, _ := m.status(ctx) // without one it leads nothing
	for id, s := range status.Shards {
		// A voter in memory stays alone: copies on other discs would wait for it for ever.
		if seats, isNew := withLearners(s, m.network.present()); isNew && s.Leads() && m.cfg.Dir != "" {
			m.note("admit nodes", strong.Client{Node: m.node, Shard: id}.Reseat(ctx, s.Roster.Epoch, seats))
		}
	}
	if status.Shards[strong.Data].Leads() {
		m.note("tidy", m.Tidy(ctx))
	}
}

func (m *Member) note(chore string, err error) {
	if err != nil {
		m.cfg.Logger.Debug("chore of consistent tables put off", "chore", chore, "error", err)
	}
}

// withLearners seats new discs without a vote, each in place of a learner of the same name. Voters
// stay as they are.
func withLearners(s shard.Status, present []hello) (seats []shard.Seat, isNew bool) {
	for _, member := range s.Roster.Members {
		if !member.IsLeaving {
			seats = append(seats, member.Seat)
		}
	}
	for _, h := range present {
		isSeated := slices.ContainsFunc(seats, func(seat shard.Seat) bool { return seat.Disc == h.Disc })
		if isSeated || h.isStrangerTo(s.Group.Origin) {
			continue
		}
		seats = slices.DeleteFunc(seats, func(seat shard.Seat) bool { return seat.Node == h.Node && !seat.Votes })
		seats, isNew = append(seats, shard.Seat{Address: h.Address}), true
	}
	return seats, isNew
}
