package sharding

// The handover.
//
// Splits and merges are one protocol. A split hands the upper part of a shard (the source) to a new,
// empty group (the destination). A merge hands a whole shard to its left neighbour. The rows travel
// through the destination's Raft log, so the two groups need no node in common.
//
//  1. Offer. The source records the offer, with a random ID. The destination accepts it if it is new,
//     or is idle and still the left neighbour.
//  2. Copy. The source keeps serving, while its rows and then their changes are copied (copy.go).
//  3. Fence. When the rest fits into one step, the source stops serving the range. Until then it may
//     withdraw. The destination gives up only once a linearizable read shows that it has.
//  4. Activate. The last step, read from a view that includes the fence, makes the destination serve the
//     range, with a version and an epoch above the source's. Requests wait between steps 3 and 4.
//  5. Clean up. A fenced source whose destination no longer has the offer knows of the activation, and
//     deletes its rows.
//
// Each shard's leader takes that shard's steps, and the source's leader also writes to the destination.
// Every step is conditional on the descriptor and the state that it has read. So any successor can
// resume, and it does no harm if a former leader is still at work.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxRestarts is how often a copy may fall behind the change log before the source withdraws.
	maxRestarts = 3
	// seatTimeout is how long a new, empty shard may take to get its voters.
	seatTimeout = 10 * time.Second
)

// errNothingToDo ends a driver until the next Step.
var errNothingToDo = errors.New("the handover waits for another node")

// drive takes a shard's steps for as long as there are any, and this node leads it.
func (c *Cluster) drive(ctx context.Context, id shard.ID) error {
	for {
		if pause := c.cfg.Delays.Step; pause > 0 {
			c.cfg.Scheduler.Await(ctx, nil, pause)
		}
		if m := c.shards.Load(); m.byID[id] == nil || m.byID[id].leader != m.self() {
			return nil
		}
		switch err := c.inspect(ctx, id, func(s *snapshot) error { return c.step(ctx, s) }); {
		case errors.Is(err, errNothingToDo):
			return nil
		case err != nil && !errors.Is(err, kv.ErrConflict):
			return err
		}
	}
}

func (c *Cluster) step(ctx context.Context, s *snapshot) error {
	if s.awaitsRepair() {
		return errNothingToDo
	}
	switch s.phase {
	case splitting:
		return c.offerUpperPart(ctx, s)
	case offering:
		return c.stepOffering(ctx, s)
	case fenced:
		return c.stepFenced(ctx, s)
	case receiving:
		return c.stepReceiving(ctx, s)
	case cleaning:
		if s.IsServing {
			return c.deleteUnserved(ctx, s, state{offer: s.offer})
		}
		return c.deleteUnserved(ctx, s, state{phase: emptied})
	case idle, emptied:
	}
	return errNothingToDo
}

// offerUpperPart chooses the cut of a split, and creates its destination on the source's nodes. If
// that is repeated, the destination that the source does not name gives up.
func (c *Cluster) offerUpperPart(ctx context.Context, s *snapshot) error {
	cut, err := s.chooseCut()
	known := c.shards.Load().byID[s.client.Shard]
	if err != nil || known == nil {
		return cmp.Or(err, errNothingToDo)
	}
	if cut == "" {
		return s.setState(ctx, state{offer: s.offer, cause: s.cause})
	}
	next := s.state
	next.phase, next.moving = offering, backend.Range{From: cut, To: s.Range.To}
	d := Descriptor{Table: s.Table, Range: backend.Range{From: cut}, Repair: s.Repair}
	if next.peer, err = c.createShard(ctx, d, next.accepted(s.client.Shard), FirstVersion, known.config().Seating().Seats); err != nil {
		return c.withdraw(ctx, s, err.Error())
	}
	return s.setState(ctx, next)
}

// accepted returns the state of the destination that accepts this offer.
func (s *state) accepted(source shard.ID) state {
	return state{phase: receiving, cause: s.cause, offer: s.offer, peer: source, moving: s.moving}
}

func (s *state) hasAccepted(offer uint64) bool { return s.phase == receiving && s.offer == offer }

// inspectPeer is like inspect, for the other shard of a handover. It reports an emptied shard as
// retired, since that need not have a majority any more.
func (c *Cluster) inspectPeer(ctx context.Context, s *snapshot, do func(*snapshot) error) error {
	if known := c.shards.Load().byID[s.peer]; known != nil && known.phase == emptied && !known.isSuspended {
		return multiraft.ErrRetired
	}
	return c.inspect(ctx, s.peer, func(peer *snapshot) error {
		if peer.awaitsRepair() { // it may have gone back in time
			return errNothingToDo
		}
		return do(peer)
	})
}

func (c *Cluster) stepOffering(ctx context.Context, s *snapshot) error {
	err := c.inspectPeer(ctx, s, func(dest *snapshot) error {
		switch full := c.Shard(s.peer).CheckSpace(); {
		case s.Table.Revision >= Ceded:
			return c.withdraw(ctx, s, "the table is closed")
		case full != nil:
			return c.withdraw(ctx, s, full.Error())
		case dest.hasAccepted(s.offer):
			return c.copyOrFence(ctx, s, dest)
		case dest.mayHandOver() && dest.Next == s.client.Shard:
			return dest.setState(ctx, s.accepted(s.client.Shard))
		}
		return c.withdraw(ctx, s, "the other shard is busy, or is no longer the neighbour")
	})
	if errors.Is(err, multiraft.ErrRetired) || errors.Is(err, kv.ErrNoQuorum) {
		return c.withdraw(ctx, s, err.Error())
	}
	return err
}

func (c *Cluster) copyOrFence(ctx context.Context, s, dest *snapshot) error {
	if dest.numRestarts >= maxRestarts {
		return c.withdraw(ctx, s, "the shard is written faster than it can be copied")
	}
	return c.copyStep(ctx, s, dest, func(rest *batch) error {
		if dest.cursor.next != allCopied { // leave as little as possible for the pause
			return dest.setState(ctx, rest.state, rest.rows...)
		}
		// With fewer voters than the source, one disk could hold the only copy.
		m := c.shards.Load()
		if from, to := m.byID[s.client.Shard], m.byID[s.peer]; from == nil || to == nil || len(to.config().Voters) < len(from.config().Voters) {
			return c.withdraw(ctx, s, "the other shard lacks copies")
		}
		return s.fence(ctx, dest.unserved)
	})
}

func (s *snapshot) fence(ctx context.Context, size shard.Size) error {
	d, next := s.Descriptor, s.state
	next.phase, next.next, next.unserved = fenced, d.Next, size
	d.Range.To, d.Next, d.Epoch, d.Change = s.moving.From, s.peer, d.Epoch+1, RangeChange{}
	if d.IsServing = d.Range.From < s.moving.From; d.IsServing {
		d.Change.SplitTo = s.peer
	}
	return s.setRange(ctx, d, next, shard.Adjustment{})
}

func (c *Cluster) withdraw(ctx context.Context, s *snapshot, why string) error {
	err := s.setState(ctx, state{offer: s.offer})
	if err == nil {
		c.cfg.Report(Event{Withdrawn, s.Table.Name, s.client.Shard, why})
	}
	return err
}

func (c *Cluster) stepFenced(ctx context.Context, s *snapshot) error {
	cleanUp := func() error { return s.setState(ctx, state{phase: cleaning, offer: s.offer, unserved: s.unserved}) }
	err := c.inspectPeer(ctx, s, func(dest *snapshot) error {
		if dest.hasAccepted(s.offer) {
			return c.copyStep(ctx, s, dest, func(rest *batch) error { return c.activate(ctx, s, dest, rest.rows) })
		}
		// Afterwards a recovery from any connected copy of the destination finds the rows.
		if _, err := c.await(ctx, time.Second, func(m *shardMap) bool {
			to := m.byID[s.peer]
			return to != nil && !slices.ContainsFunc(to.replicas, func(r replica) bool { return r.Version < dest.descriptorVersion })
		}); err != nil {
			return fmt.Errorf("wait for the copies of shard %s: %w", FormatID(s.peer), err)
		}
		return cleanUp()
	})
	if errors.Is(err, multiraft.ErrRetired) {
		return cleanUp()
	}
	return err
}

func (c *Cluster) activate(ctx context.Context, s, dest *snapshot, rows []shard.CopiedRow) error {
	d, kind := dest.Descriptor, Split
	if d.Change = (RangeChange{}); d.IsServing {
		d.Change, kind = RangeChange{MergedFrom: s.client.Shard, Fence: s.stateVersion}, Merged
	}
	d.Range.To, d.Next, d.IsServing = s.moving.To, s.next, true
	d.Epoch = max(d.Epoch, s.Epoch) + 1
	d.Table = newer(d.Table, s.Table)
	err := dest.setRange(ctx, d, state{offer: s.offer}, shard.Adjustment{Rows: rows, MinVersion: s.view.Version()})
	if err == nil {
		c.cfg.Report(Event{kind, s.Table.Name, s.client.Shard, fmt.Sprintf("%s went to shard %s, because %s", describeRange(s.moving), FormatID(s.peer), s.cause)})
	}
	return err
}

// retireIfUnwanted retires a shard that cannot empty itself, because it has no majority: the destination
// of a withdrawn split, or the source of a merge. If another shard serves its first key and has not
// offered it, it will never serve again.
func (c *Cluster) retireIfUnwanted(ctx context.Context, stuck *info) error {
	at := Position{Key: stuck.Range.From}
	other := owner(c.shards.Load().byTable[stuck.Table.ID], at)
	if other == nil || other.id == stuck.id {
		return nil
	}
	return c.inspect(ctx, other.id, func(s *snapshot) error {
		if s.Serves(at) && s.phase == idle && !s.awaitsRepair() {
			c.retire(ctx, stuck.id)
		}
		return nil
	})
}

// stepReceiving deletes the copied rows if the copy must start again, or the source has withdrawn.
func (c *Cluster) stepReceiving(ctx context.Context, s *snapshot) error {
	if s.mustClear {
		next := s.accepted(s.peer)
		next.numRestarts = s.numRestarts
		return c.deleteUnserved(ctx, s, next)
	}
	err := c.inspectPeer(ctx, s, func(source *snapshot) error {
		if source.offer == s.offer && (source.phase == splitting || source.peer == s.client.Shard) {
			return errNothingToDo
		}
		return nil
	})
	if err != nil && !errors.Is(err, multiraft.ErrRetired) {
		return err
	}
	return s.setState(ctx, state{phase: cleaning, offer: s.offer, unserved: s.unserved})
}
