package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// recoveryTime bounds the wait for a recovery.
const recoveryTime = 30 * time.Second

// Recover implements the method of [kv.Recoverer]. The slot must be awake.
//
// It picks the most advanced replica among the present nodes. If lost is empty it only returns that
// plan. Otherwise it asks the chosen node, through hellos, to force a new generation, and waits
// until that node's hellos show that it has.
// It then recovers the sharded tables. Either part is skipped if it is not needed.
func (s *Slot) Recover(ctx context.Context, lost []string) (kv.Recovery, error) {
	ctx, cancel := context.WithTimeout(ctx, recoveryTime)
	defer cancel()
	plan, from, err := s.Member().planRecovery(ctx)
	if err != nil && !errors.Is(err, strong.ErrHasMajority) {
		return plan, err
	}
	shards, failure := s.Member().planShards(ctx)
	isBroken := s.Member().shardsFailure.Load() != nil // that must not keep the other tables down
	if failure != nil && !isBroken || err != nil && !shards.IsNeeded {
		return plan, cmp.Or(failure, err)
	}
	if plan = joinPlans(plan, err == nil, shards); len(lost) == 0 {
		if len(plan.Lost) == 0 { // an operator confirms a recovery by naming something
			plan.Lost = []string{noLostNode}
		}
		return plan, nil
	}
	if err = checkLost(plan, lost); err == nil && plan.Node != "" {
		err = s.recoverMain(ctx, plan, from)
	}
	switch {
	case err != nil:
	case failure != nil:
		err = errShardsUnfinished(failure)
	case shards.IsNeeded || len(shards.Lost) > 0:
		plan.Ranges, err = s.recoverShards(ctx, shards.Lost)
	}
	plan.Done = err == nil
	return plan, err
}

func (m *Member) planShards(ctx context.Context) (sharding.RecoveryPlan, error) {
	h, err := m.host(ctx)
	if h == nil {
		return sharding.RecoveryPlan{}, err
	}
	return h.cluster.PlanRecovery(ctx)
}

// noLostNode stands for the lost nodes if all nodes answer, as when an earlier recovery is unfinished.
const noLostNode = "none"

func joinPlans(plan kv.Recovery, mainNeedsIt bool, shards sharding.RecoveryPlan) kv.Recovery {
	if !mainNeedsIt {
		plan = kv.Recovery{Lost: []string{}}
	}
	for _, disk := range shards.Lost {
		plan.Lost = append(plan.Lost, disk.Node)
	}
	slices.Sort(plan.Lost)
	plan.Lost, plan.Ranges = slices.Compact(plan.Lost), shards.Ranges
	return plan
}

// checkLost is like seats.CheckLost. If only shards are left to recover it accepts further names, so
// that a command that has failed halfway can be repeated as it was.
func checkLost(plan kv.Recovery, named []string) error {
	if len(plan.Lost) == 0 {
		return nil
	}
	if plan.Node == "" {
		named = slices.DeleteFunc(slices.Clone(named), func(name string) bool { return !slices.Contains(plan.Lost, name) })
	}
	return seats.CheckLost(plan, named)
}

func (s *Slot) recoverShards(ctx context.Context, lost []shard.Address) (ranges []kv.RecoveredRange, err error) {
	var h *shardHost
	if err = errNoHost; s.awaitCopy(ctx) == nil && poll(ctx, func() bool { h = s.Member().shards.Load(); return h != nil }) {
		ranges, err = h.cluster.Recover(ctx, lost)
	}
	if err != nil {
		err = errShardsUnfinished(err)
	}
	return ranges, err
}

func errShardsUnfinished(cause error) error {
	return reword.As("the recovery of sharded tables is unfinished: repeat the command ("+cause.Error()+")", kv.ErrOutcomeUnknown)
}

func (s *Slot) recoverMain(ctx context.Context, plan kv.Recovery, from shard.Generation) error {
	s.network.requestRecovery(plan.Node)
	defer s.network.requestRecovery("")
	hasSucceeded := func(h hello) bool { return h.Node == plan.Node && h.logEnd.Generation > from && h.weight > 0 }
	if !poll(ctx, func() bool { return slices.ContainsFunc(s.network.all(), hasSucceeded) }) {
		return fmt.Errorf("%w: %s was asked to recover, but has not confirmed it: see its log, and 'kvnode cluster voters' there", kv.ErrOutcomeUnknown, plan.Node)
	}
	soon, stop := context.WithTimeout(ctx, strong.DefaultTimeout)
	defer stop()
	_ = s.awaitCopy(soon) // a large replica takes longer; the recovered node serves meanwhile
	return nil
}

func (m *Member) planRecovery(ctx context.Context) (kv.Recovery, shard.Generation, error) {
	m.refresh(ctx)
	status, err := m.status(ctx)
	meta, data := status.Shards[strong.Meta], status.Shards[strong.Data]
	hasMajority := meta.Reign.Leader != 0 && data.Reign.Leader != 0 && m.reachesMajority(ctx)
	var copies []seats.Copy // list them after that wait, to exclude nodes that have just gone
	for _, h := range m.network.present() {
		if h.logEnd.Index > 0 {
			copies = append(copies, seats.Copy{Node: h.node(), Reach: h.logEnd, Version: h.version})
		}
	}
	switch {
	case err != nil:
		return kv.Recovery{}, 0, err
	case status.Standing == strong.Obsolete:
		return kv.Recovery{}, 0, fmt.Errorf("%w: they were recovered from another copy, which this node will join once it is reachable", kv.ErrNotReady)
	case status.Standing != strong.Current:
		return kv.Recovery{}, 0, strong.ErrSuperseded
	case len(copies) == 0 && m.network.hasDirectories():
		return kv.Recovery{}, 0, errNoCopies(strong.ErrNoReplica)
	case data.Applied == 0 || len(copies) == 0:
		return kv.Recovery{}, 0, fmt.Errorf("%w: this node has no copy of the strong tables: connect to a node that has one", kv.ErrUnsupported)
	case hasMajority:
		return kv.Recovery{}, 0, strong.ErrHasMajority
	}
	plan, err := seats.PlanRecovery([]shard.Configuration{meta.Roster, data.Roster}, copies)
	return plan, data.Group.Generation, err
}

// reachesMajority tries a linearizable read, because a node may still believe in a leader that is
// gone.
func (m *Member) reachesMajority(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(kv.WithCallOptions(ctx, kv.CallOptions{}), 2*presenceTimeout)
	defer cancel()
	_, err := m.Names(ctx)
	return err == nil
}

// handleRecovery recovers the groups if a hello asks this member to, and greets nodes that have
// missed a recovery.
func (m *Member) handleRecovery(ctx context.Context) {
	all := m.network.all()
	own := all[0]
	for _, h := range all {
		switch {
		case h.origin != own.origin:
		case h.logEnd.Generation < own.logEnd.Generation:
			m.node.Sight(ctx, h.Address)
		case h.logEnd.Generation == own.logEnd.Generation && h.recoverer == own.Node:
			m.logFailure("recover", m.node.Call(ctx, strong.Call{Recovery: &strong.Recovery{From: h.logEnd.Generation}}).Err)
		}
	}
}

// awaitCopy waits until this node can serve a linearizable read.
func (s *Slot) awaitCopy(ctx context.Context) (err error) {
	poll(ctx, func() bool {
		_, err = s.Member().Names(kv.WithCallOptions(ctx, kv.CallOptions{}))
		return err == nil
	})
	return err
}

// poll waits until cond is true, and reports whether that happened before the context was done.
func poll(ctx context.Context, cond func() bool) bool {
	for !cond() {
		if !wait.Sleep(ctx, shard.TickInterval) {
			return false
		}
	}
	return true
}
