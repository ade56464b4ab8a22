package sharding

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// planner is everything on which the plans of policy.go and placement.go depend.
type planner struct {
	*mainState

	shards  *shardMap
	history *history
	delays  sharddelay.Delays
	// placed are the shards whose copies the planner looks after, and usable the disks that may get one.
	placed []*info
	usable []disk
	copies map[tableAt]int
	// mainSite is the site with the majority of the main shard, if hasMainSite is set.
	mainSite    string
	hasMainSite bool
}

// tableAt is the key under which a disk's copies of a table are counted. Table 0 stands for all.
type tableAt struct{ table, disk uint64 }

func (c *Cluster) newPlanner(m *shardMap) *planner {
	return newPlanner(c.mainState.Load(), m, c.history.Load(), c.cfg.Delays)
}

func newPlanner(main *mainState, m *shardMap, h *history, delays sharddelay.Delays) *planner {
	p := &planner{mainState: main, shards: m, history: h, delays: delays, copies: map[tableAt]int{}}
	p.findMainSite()
	p.placed = filter(m.all, func(s *info) bool { return main.has(s.Table) && (s.IsServing || s.phase == fenced) })
	p.usable = filter(main.disks, func(d disk) bool {
		return d.status == usable && m.node(d.Disc) != nil && !slices.Contains(main.Full, d.Node)
	})
	for _, s := range p.placed {
		for _, member := range s.config().Members {
			if !member.IsLeaving {
				p.copies[tableAt{s.Table.ID, member.Disc}]++
				p.copies[tableAt{0, member.Disc}]++
			}
		}
	}
	return p
}

// standsInFor reports whether this node plans in place of a leader whose store of shards is not open.
// That falls to the connected node with the lowest disk ID.
func (m *shardMap) standsInFor(leader string) bool {
	return leader != "" && !slices.ContainsFunc(m.nodes, func(n *multiraft.Inventory) bool { return n.Node == leader || n.Disc < m.self().Disc })
}

// plan makes at most one change of each kind. The leader of the main shard runs it.
func (c *Cluster) plan(ctx context.Context) error {
	p := c.newPlanner(c.shards.Load())
	_, wantsHandover := p.nextHandover()
	if _, wantsMove := p.nextMove(); !wantsHandover && !wantsMove {
		return errors.Join(c.catchUpDefinitions(ctx, p), c.removeUnusedDisks(ctx, p))
	}
	m, err := c.freshMap(ctx) // it must show what the previous round has begun
	if err != nil {
		return fmt.Errorf("ask the nodes for their shards: %w", err)
	}
	p = c.newPlanner(m)
	next, wantsMove := p.nextMove()
	if wantsMove {
		err = c.move(ctx, next)
	}
	if h, ok := p.nextHandover(); ok && (next.seats == nil || next.shard != h.source && next.shard != h.into) {
		err = errors.Join(err, c.begin(ctx, &h))
	}
	return err
}

func (c *Cluster) move(ctx context.Context, m move) error {
	s := m.shard
	if m.seats == nil {
		_, err := c.survey(ctx, s.id, multiraft.Command{Op: multiraft.TransferLeadership, At: s.leader, To: m.leader})
		return err
	}
	err := strong.Client{Node: c.node, Shard: s.id}.Reseat(ctx, shard.Seating{Epoch: s.config().Epoch, Seats: m.seats})
	if err == nil {
		detail := fmt.Sprintf("from %s to %s, because %s", describeSeats(s.config().Seating().Seats), describeSeats(m.seats), m.why)
		c.cfg.Report(Event{Moving, s.Table.Name, s.id, detail})
	}
	return err
}

// checkReady returns ErrMisplaced if a handover has to wait for another change, and another error if it
// is certain to be withdrawn.
func (h *handover) checkReady() error {
	switch s := h.source; {
	case h.into != nil && !h.into.mayHandOver(), !s.config().IsSettled(), !s.hasLeader():
		return ErrMisplaced
	case h.into == nil && !s.isComplete():
		return reword.As("a shard splits only while all its voters are connected: see 'kvnode table shards "+s.Table.Name+"'", kv.ErrNotReady)
	}
	return nil
}

// begin records a handover in its source, whose leader does the rest. The error is ErrMisplaced if the
// source is busy, or its range is not what the plan assumed.
func (c *Cluster) begin(ctx context.Context, h *handover) error {
	h.offer = c.cfg.Random()
	err := c.inspect(ctx, h.source.id, func(s *snapshot) error {
		if !s.mayHandOver() || s.Epoch != h.source.Epoch {
			return ErrMisplaced
		}
		next := state{phase: splitting, cause: h.cause, offer: h.offer}
		if next.moving.From = h.cut; h.into != nil {
			next.phase, next.peer, next.moving = offering, h.into.id, s.Range
		}
		return s.setState(ctx, next)
	})
	if errors.Is(err, kv.ErrConflict) {
		return ErrMisplaced
	}
	return err
}

// catchUpDefinitions alters the shards that a repair has recovered or created while an alteration was
// in progress.
func (c *Cluster) catchUpDefinitions(ctx context.Context, p *planner) (err error) {
	for _, t := range p.tables {
		isBehind := func(s *info) bool { return s.IsServing && s.hasLeader() && s.Table.Revision < t.Revision }
		if slices.ContainsFunc(p.shards.byTable[t.ID], isBehind) && c.IsAvailable(t.ID) {
			err = errors.Join(err, c.Alter(ctx, t.Definition))
		}
	}
	return err
}
