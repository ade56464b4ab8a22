package sharding

// Repairing the ranges of a table.
//
// After a recovery the shards of a table may be at different points of their handovers, so some keys
// may be claimed twice and others not at all.
//
//  1. The repair stops all handovers, by writing its ID into the state of every shard. IDs rise, and
//     every later write is conditional on the ID, so two repairs cannot mix.
//  2. It divides the keys by the shards' claims; see tiles. The higher epoch wins. Versions cannot
//     decide, because a recovered copy has applied its uncommitted entries and jumped ahead.
//  3. It creates an empty shard for each range that is left, and then checks that no later repair has
//     begun. Any that begins afterwards finds those shards.
//  4. One entry in each shard ends its handover, and sets its range, its neighbour and the table's
//     options. It also raises the epoch and the version above those of all shards, lost ones included,
//     and empties the change log, so that watchers start again.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// versionGap and epochGap are how far a repair jumps, since nobody knows how far a lost shard got.
const versionGap, epochGap = 1 << 40, 1 << 20

var errOvertaken = errors.New("another recovery has begun")

// repair is one attempt to repair one table.
type repair struct {
	cluster *Cluster
	id      shard.Version
	// table is the latest definition, and epoch and version are the highest ones, in any shard so far.
	// version starts at that of the main shard.
	table   Definition
	epoch   uint64
	version shard.Version
	// stopped are the shards that have the repair's ID.
	stopped []*info
}

func (r *repair) run(ctx context.Context) ([]kv.RecoveredRange, error) {
	if err := r.stopAll(ctx); err != nil {
		return nil, err
	}
	all := tiles(r.stopped)
	ranges := recoveredRanges(r.table.Name, all)
	if err := r.fillGaps(ctx, all); err != nil {
		return nil, err
	}
	if err := r.checkIsLatest(ctx); err != nil {
		return nil, err
	}
	if _, err := RaiseMain(ctx, r.cluster.main, r.version+versionGap); err != nil {
		return nil, err
	}
	// A repeated repair would no longer know about the ranges that have resumed.
	for _, x := range ranges {
		r.cluster.cfg.Report(Event{Kind: Recovered, Table: x.Table, Detail: describeRecovered(x)})
	}
	for _, s := range r.stopped {
		if err := r.resume(ctx, s.id, all); err != nil {
			return ranges, fmt.Errorf("resume shard %s: %w", FormatID(s.id), err)
		}
	}
	return ranges, nil
}

// stopAll recovers and stops shards until a complete map shows no other. A handover may create one
// until its source is stopped.
func (r *repair) stopAll(ctx context.Context) error {
	c := r.cluster
	for b := c.newBackoff(ctx, recoveryTimeout); ; {
		_, m, err := c.completeMap(ctx)
		if err != nil {
			return err
		}
		rest := filter(m.byTable[r.table.ID], func(s *info) bool {
			return s.phase != emptied && !slices.ContainsFunc(r.stopped, func(done *info) bool { return done.id == s.id })
		})
		if len(rest) == 0 {
			return nil
		}
		for _, s := range rest {
			err = errors.Join(err, r.recoverOrStop(ctx, s))
		}
		if errors.Is(err, errOvertaken) || !b.wait(ctx) {
			return fmt.Errorf("stop shard %s: %w", FormatID(rest[0].id), cmp.Or(err, errTimeout))
		}
	}
}

func (r *repair) recoverOrStop(ctx context.Context, s *info) (err error) {
	switch {
	case slices.ContainsFunc(s.replicas, func(x replica) bool { return x.Group != s.status.Group }):
		// A late order could still recover that copy. It deletes itself in a moment.
	case !s.hasMajority():
		_, err = r.cluster.survey(ctx, s.id, multiraft.Command{Op: multiraft.Recover, At: s.mostAdvanced().at, Generation: s.status.Group.Generation})
	case s.hasLeader():
		_, err = r.stop(ctx, *s)
	}
	return err
}

// stop writes the repair's ID into a shard, and returns the shard as it then stays.
func (r *repair) stop(ctx context.Context, known info) (*info, error) {
	return &known, r.cluster.inspect(ctx, known.id, func(s *snapshot) error {
		if max(s.repair, s.Repair) > r.id {
			return errOvertaken
		}
		next := s.state
		next.repair = r.id
		if err := s.control(ctx, &shard.Adjustment{IsRepair: true}, next.write()); err != nil {
			return err
		}
		known.summary, r.stopped = s.summary, append(r.stopped, &known)
		r.table, r.epoch, r.version = newer(r.table, s.Table), max(r.epoch, s.Epoch), max(r.version, s.view.Version())
		return nil
	})
}

// fillGaps gives each range without an owner a new shard, which serves nothing yet. It reuses those of
// earlier attempts, or each attempt would take longer than the one before.
func (r *repair) fillGaps(ctx context.Context, all []tile) error {
	for i, t := range all {
		isSpare := func(s *info) bool {
			return s.Epoch == 0 && !s.IsServing && s.phase == idle && s.Range.From == t.keys.From
		}
		if all[i].owner = cmp.Or(t.owner, first(r.stopped, isSpare)); all[i].owner != nil {
			continue
		}
		id, err := r.cluster.createShard(ctx, Descriptor{Table: r.table, Range: t.keys}, state{repair: r.id}, r.version, r.cluster.initialSeats(ctx, r.table))
		if err == nil {
			all[i].owner, err = r.stop(ctx, info{id: id})
		}
		if err != nil {
			return fmt.Errorf("create a shard for the %s: %w", describeRange(t.keys), err)
		}
	}
	return nil
}

func (r *repair) checkIsLatest(ctx context.Context) error {
	view, _, err := r.cluster.main.View(ctx, strong.Read{})
	if err != nil {
		return err
	}
	defer view.Close()
	if e, err := view.Get(markerTable.Key("repair")); err != nil || e.Version != r.id {
		return cmp.Or(err, errOvertaken)
	}
	return nil
}

// resume gives a shard its range. It then deletes any other rows, and retires if it has no range.
func (r *repair) resume(ctx context.Context, id shard.ID, all []tile) error {
	return r.cluster.inspect(ctx, id, func(s *snapshot) error {
		if s.repair != r.id {
			return errOvertaken
		}
		d := Descriptor{Table: newer(s.Table, r.table), Range: s.Range, Epoch: r.epoch + epochGap, Repair: r.id}
		i := slices.IndexFunc(all, func(t tile) bool { return t.owner.id == id })
		if d.IsServing = i >= 0; d.IsServing {
			d.Range = all[i].keys
		}
		if d.IsServing && i+1 < len(all) {
			d.Next = all[i+1].owner.id
		}
		return s.setRange(ctx, d, state{phase: cleaning}, shard.Adjustment{MinVersion: r.version + versionGap, IsRepair: true, EmptiesChangeLog: true})
	})
}
