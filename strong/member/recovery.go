package member

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

// recoveryTime is how long a recovery is waited for, unless the context ends sooner.
const recoveryTime = 30 * time.Second

// Recover is that of [kv.Rescuer], for a slot that is awake.
func (s *Slot) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTime)
	defer cancel()
	plan, from, err := s.Member().planRecovery(ctx)
	if err != nil || len(lost) == 0 {
		return plan, err
	}
	if err := seats.CheckLost(plan, lost); err != nil {
		return plan, err
	}
	s.network.nameHeir(plan.Node)
	defer s.network.nameHeir("")
	hasSucceeded := func(h hello) bool { return h.Node == plan.Node && h.reach.Generation > from && h.weight > 0 }
	if !until(ctx, func() bool { return slices.ContainsFunc(s.network.all(), hasSucceeded) }) {
		return plan, fmt.Errorf("%w: %s was asked to recover, and has not said that it has: see its log, and 'kvnode cluster voters' there", kv.ErrOutcomeUnknown, plan.Node)
	}
	plan.Done = true
	soon, stop := context.WithTimeout(ctx, strong.DefaultTimeout)
	defer stop()
	_ = s.awaitCopy(soon) // a large one takes longer, and meanwhile the heir serves
	return plan, nil
}

func (m *Member) planRecovery(ctx context.Context) (kv.Recovery, shard.Generation, error) {
	m.look(ctx)
	status, err := m.status(ctx)
	meta, data := status.Shards[strong.Meta], status.Shards[strong.Data]
	hasMajority := meta.Reign.Leader != 0 && data.Reign.Leader != 0 && m.reachesMajority(ctx)
	var copies []seats.Copy // after that wait: those who have just gone are not among them
	for _, h := range m.network.present() {
		if h.reach.Index > 0 {
			copies = append(copies, seats.Copy{Node: h.node(), Reach: h.reach, Version: h.version})
		}
	}
	switch {
	case err != nil:
		return kv.Recovery{}, 0, err
	case status.Standing == strong.Obsolete:
		return kv.Recovery{}, 0, fmt.Errorf("%w: they were recovered from another copy, which this node joins once it hears it", kv.ErrNotReady)
	case status.Standing != strong.Current:
		return kv.Recovery{}, 0, strong.ErrSuperseded
	case len(copies) == 0 && m.network.recallsGroups():
		return kv.Recovery{}, 0, errNoCopies(strong.ErrNoReplica)
	case data.Applied == 0 || len(copies) == 0:
		return kv.Recovery{}, 0, fmt.Errorf("%w: this node has no copy of consistent tables: ask one that has", kv.ErrUnsupported)
	case hasMajority:
		return kv.Recovery{}, 0, strong.ErrHasMajority
	}
	plan, err := seats.PlanRecovery([]shard.Configuration{meta.Roster, data.Roster}, copies)
	return plan, data.Group.Generation, err
}

// reachesMajority tries it: a node may believe in a leader that is gone.
func (m *Member) reachesMajority(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, kv.CallOptions{}), 2*presence)
	defer cancel()
	_, err := m.Names(ctx)
	return err == nil
}

// mind recovers the groups if somebody has named the member for that, and greets those who have missed a recovery.
func (m *Member) mind(ctx context.Context) {
	all := m.network.all()
	own := all[0]
	for _, h := range all {
		switch {
		case h.origin != own.origin:
		case h.reach.Generation < own.reach.Generation:
			m.node.Sight(ctx, h.Address)
		case h.reach.Generation == own.reach.Generation && h.heir == own.Node:
			m.note("recover", m.node.Call(ctx, strong.Call{Recovery: &strong.Recovery{From: h.reach.Generation}}).Err)
		}
	}
}

// awaitCopy returns when the node serves the tables.
func (s *Slot) awaitCopy(ctx context.Context) (err error) {
	until(ctx, func() bool {
		_, err = s.Member().Names(kv.WithCallOptions(ctx, kv.CallOptions{}))
		return err == nil
	})
	return err
}

// until waits for something to hold, and reports whether it did before the context ended.
func until(ctx context.Context, holds func() bool) bool {
	for !holds() {
		select {
		case <-time.After(shard.TickInterval):
		case <-ctx.Done():
			return false
		}
	}
	return true
}
