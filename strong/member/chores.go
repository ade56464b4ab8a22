package member

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

// taskInterval is the period of the background tasks. Whatever fails in one round is retried in the
// next.
const taskInterval = 250 * time.Millisecond

func repeat(ctx context.Context, task func(context.Context)) {
	tick := time.NewTicker(taskInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			task(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// refresh updates the member's cached state from the local replica, and broadcasts a hello. It
// waits for no other node.
func (m *Member) refresh(ctx context.Context) {
	if names, err := m.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true})); err == nil {
		m.names.Store(&names)
	}
	if adoption, err := m.Lineage(ctx); err == nil {
		m.adoption.Store(&adoption)
	}
	m.announce(ctx)
	m.dominant.Store(m.network.dominant())
}

func (m *Member) announce(ctx context.Context) {
	status, err := m.status(ctx)
	if err != nil {
		return
	}
	data := status.Shards[strong.Data]
	m.hasLeader.Store(data.Reign.Leader != 0)
	if data.Group.Origin != 0 {
		m.isBootstrapped.Store(true)
	}
	own := hello{
		Address: status.Address, origin: data.Group.Origin, logEnd: data.Reach, version: data.Version, isVolatile: m.cfg.Dir == "",
		isOrphaned: status.Standing == strong.Orphaned, adopted: m.adoption.Load().Adopted, weight: m.weight(status),
	}
	if data.Reign.Leader == 0 {
		own.adopted = append(slices.Clip(own.adopted), noLeader)
	}
	if slices.ContainsFunc(m.network.all(), func(h hello) bool { return h.isForeignTo(&own) }) {
		own.tables = *m.names.Load()
	}
	m.network.announce(own)
}

// weight returns the weight for the member's hellos.
func (m *Member) weight(status strong.Status) int {
	data := status.Shards[strong.Data]
	if m.adoption.Load().IsCeded || status.Standing != strong.Current || data.IsConcluding {
		return 0
	}
	return len(data.Roster.Voters)
}

// runAutopilot feeds the autopilot, and proposes its changes for the groups that this member leads.
func (m *Member) runAutopilot(ctx context.Context, autopilot *seats.Autopilot) {
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout) // the autopilot must observe without long gaps
	defer cancel()
	autopilot.See(m.node.Now(), m.nodes())
	if all := m.network.all(); all[0].weight == 0 || slices.ContainsFunc(all, func(h hello) bool { return h.outweighs(&all[0]) }) {
		return // leave new disks to the group that will survive
	}
	status, _ := m.status(ctx) // on error it leads nothing
	m.findRenamed(ctx, status.Shards[strong.Data].Roster)
	for id, s := range status.Shards {
		if next, ok := autopilot.Next(status, id); ok && !m.isSingleInMemory(s.Roster) {
			m.logFailure("change seats", strong.Client{Node: m.node, Shard: id}.Reseat(ctx, next))
		}
	}
}

// findRenamed greets members that have come back under another node name. They may not know this
// node's current name either.
func (m *Member) findRenamed(ctx context.Context, r shard.Configuration) {
	for _, h := range m.network.present() {
		if h.Node != m.cfg.Name && slices.ContainsFunc(r.Members, func(m shard.Member) bool { return m.Disc == h.Disc && m.Node != h.Node }) {
			m.node.Sight(ctx, h.Address)
		}
	}
}

// sweep calls Tidy if the member is the leader.
func (m *Member) sweep(ctx context.Context) {
	if status, err := m.status(ctx); err == nil && status.Shards[strong.Data].Leads() {
		m.logFailure("tidy", m.Tidy(ctx))
	}
}

func (m *Member) logFailure(task string, err error) {
	if err != nil {
		m.cfg.Logger.Debug("chore of consistent tables put off", "chore", task, "error", err)
	}
}
