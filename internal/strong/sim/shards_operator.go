package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/sharding"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// changeNodes carries out an operator's procedures, one at a time, until a deadline.
func (s *shardHistory) changeNodes(ctx context.Context, end time.Duration) {
	w, kinds := s.w, s.injector.among(Members, Members, LostDisk, CopiedDisk)
	losesNodes := s.allows(LostDisk) && len(w.nodes) >= 3 && w.chance(0.35)
	if losesNodes {
		end -= 3*time.Second + w.upTo(shardFaultTime/2)
	}
	for w.now < end {
		if w.sleep(min(w.upTo(6*time.Second), end-w.now)); w.now < end && len(kinds) > 0 {
			s.changeNode(ctx, pick(w, kinds...), s.cluster.any())
		}
	}
	if losesNodes {
		s.loseNodes(ctx)
	}
}

func (s *shardHistory) changeNode(ctx context.Context, f Fault, h *shardHost) {
	w := s.w
	canSpare := func() bool { return s.cluster.isGreen() && len(h.environment().Voters) >= 3 }
	switch {
	case f == Members && w.chance(0.3):
		s.reseatMain(ctx, s.cluster.all, pick(w, 1, 3, 3, 5))
	case f == Members:
		s.drain(ctx, h)
	case !w.within(time.Second, canSpare) || !s.operator.canSpare(h.node):
	case f == LostDisk:
		w.tracef("fault: %s loses its disk", h.name)
		s.cluster.count("disk lost")
		h.wipe()
		h.start()
		s.operator.replace(ctx, h.node)
	default:
		s.restoreCopy(h, canSpare)
	}
}

// reseatMain gives each host a seat in the main shard.
func (s *shardHistory) reseatMain(ctx context.Context, hosts []*shardHost, numVoters int) {
	var seats []shard.Seat
	for i, at := range s.w.rand.Perm(len(hosts)) {
		seats = append(seats, shard.Seat{Address: s.operator.address(hosts[at].node), Votes: i < numVoters})
	}
	s.operator.reseat(ctx, seats)
}

// drain moves a node's copies away, and then restarts it, so that it may get new ones.
func (s *shardHistory) drain(ctx context.Context, h *shardHost) {
	at := s.cluster.any()
	if !at.isOpen() || len(s.w.nodes) <= 3 {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.w.after(4*time.Second, cancel)
	_, err := at.cluster.Drain(ctx, h.name)
	if s.w.tracef("drain %s: error %v", h.name, err); err == nil {
		s.cluster.count("drained")
	}
	s.injector.inject(Restart, h.node, 0)
}

// restoreCopy is like the operator's method, for the store of shards.
func (s *shardHistory) restoreCopy(h *shardHost, canSpare func() bool) {
	n := h.shards
	n.crash()
	backup, status := n.disk.synced(), n.core.Status()
	isUnaware := func(other *shardHost) bool {
		return other != h && other.shards.afterCrash().Starts[status.Address.Disc] <= status.Starts[status.Address.Disc]
	}
	if s.w.sleep(time.Second); !canSpare() || slices.ContainsFunc(s.cluster.all, isUnaware) {
		return
	}
	s.w.tracef("fault: %s gets a copy of its disk", n)
	s.cluster.count("disk copied")
	n.crash()
	n.disk.Memory, n.disk.isCopy = backup, true
	s.awaitReplaced(h)
}

func (s *shardHistory) awaitReplaced(h *shardHost) {
	if !s.w.within(time.Minute, func() bool { return !h.shards.disk.isCopy }) {
		s.w.fail("%s keeps running with a store that is a copy, or was named as lost", h.name)
	}
}

// loseNodes stops two or three nodes, recovers the cluster without them, and brings them back.
func (s *shardHistory) loseNodes(ctx context.Context) {
	w, hosts := s.w, slices.Clone(s.cluster.all)
	w.within(timeLimit, s.hasSettledMain)
	w.rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
	if w.chance(0.6) {
		s.sortByCopies(ctx, hosts)
	}
	numLost := min(pick(w, 2, 3, 3), len(hosts)-1)
	lost, left := hosts[:numLost], hosts[numLost:]
	if lag := w.upTo(maxOutage); w.chance(0.5) { // its copies may miss whole handovers
		w.net.isolate(left[0].node, lag)
		w.sleep(lag)
	}
	for i, h := range hosts {
		if h.joinsAt = 0; i < numLost {
			w.tracef("fault: %s is lost", h.name)
			h.isGone, h.isAvoided = true, true
			h.crash()
		}
	}
	s.ledger.lostAt = w.nextSeq()
	w.sleep(time.Second)
	hasNewMain := s.maybeRecoverMain(ctx, left)
	s.recoverShards(ctx)
	s.bringBack(ctx, lost, hasNewMain)
}

// sortByCopies moves the hosts of a random shard to the front.
func (s *shardHistory) sortByCopies(ctx context.Context, hosts []*shardHost) {
	all, _ := s.cluster.any().tables().Shards(ctx, shardedTable) // without them, the order stays
	if len(all) == 0 {
		return
	}
	for i, c := range pick(s.w, all...).Copies {
		if j := slices.IndexFunc(hosts, func(h *shardHost) bool { return h.name == c.Node }); j > i {
			hosts[i], hosts[j] = hosts[j], hosts[i]
		}
	}
}

// hasSettledMain reports whether every node durably has its seat in the main shard.
func (s *shardHistory) hasSettledMain() bool {
	s.w.sleep(shardStepInterval)
	return s.operator.canSpare(new(node))
}

// maybeRecoverMain recovers the main shard if it has lost its majority, and reports whether it did.
func (s *shardHistory) maybeRecoverMain(ctx context.Context, left []*shardHost) bool {
	w, o, lead := s.w, &s.operator, 0
	for _, seat := range o.seats {
		if seat.Votes && w.named(seat.Node).isGone {
			lead--
		} else if seat.Votes {
			lead++
		}
	}
	if lead > 0 {
		return false
	}
	s.forgetOptions()
	best := slices.MaxFunc(left, func(a, b *shardHost) int { return a.status(strong.Data).Reach.Compare(b.status(strong.Data).Reach) })
	w.within(timeLimit, func() bool {
		best.Call(ctx, strong.Call{Recovery: &strong.Recovery{}})
		status := best.status(strong.Data)
		return status.Group.Generation != 0 && status.Leads()
	})
	s.cluster.count("main shard recovered")
	config := best.status(strong.Data).Roster
	o.epoch, o.seats = config.Epoch, config.Seating().Seats
	for _, h := range s.cluster.all {
		if h != best { // the stores of shards stay
			h.swapDisk(store.NewMemory(), false)
		}
	}
	s.reseatMain(ctx, left, 1)
	return true
}

// forgetOptions allows for the alterations that a recovery of the main shard may lose.
func (s *shardHistory) forgetOptions() {
	s.defaultTTL = 0
	for _, a := range s.ledger.writes {
		if a.IsUnknown || a.numInFlight > 0 { // it may still be applied, or be repeated without its receipt
			a.minTTL = 0
		}
	}
}

// recoverShards repeats the recovery, sometimes at two nodes at once, until none is needed.
func (s *shardHistory) recoverShards(ctx context.Context) {
	w, attempt := s.w, func() error { return s.recoverAt(ctx, s.cluster.any()) }
	for w.chance(0.4) { // either may overtake the other, and so they cannot compete forever
		s.cluster.count("two repairs")
		rival := w.spawn(func() { _ = attempt() })
		w.sleep(w.upTo(500 * ms))
		_ = attempt()
		w.join(rival)
	}
	// A recovery needs all remaining nodes at once, so it is certain to finish only when the faults stop.
	if !w.within(convergeTimeout, func() bool { return attempt() == nil }) {
		s.cluster.count("recovery outlasted the faults")
		s.injector.end()
		s.eventually("recover", attempt)
	}
}

func (s *shardHistory) recoverAt(ctx context.Context, h *shardHost) error {
	ranges, err := h.recoverShards(ctx)
	s.w.tracef("recovery at %s: %v, error %v", h.name, ranges, err)
	// The ranges of a failed attempt are in the node's log.
	s.ledger.recovered = append(s.ledger.recovered, slices.DeleteFunc(ranges, func(r kv.RecoveredRange) bool { return r.Table != shardedTable })...)
	for _, r := range ranges {
		if r.Node != "" {
			s.cluster.count("range recovered")
		} else if r.Table != "" {
			s.cluster.count("range lost")
		}
	}
	if err != nil {
		s.w.sleep(s.w.upTo(2 * time.Second))
	}
	return err
}

// recoverShards makes a plan, and confirms it unless it would give up a disk that still exists.
func (h *shardHost) recoverShards(ctx context.Context) ([]kv.RecoveredRange, error) {
	if !h.isOpen() {
		return nil, kv.ErrNotReady
	}
	cluster := h.cluster
	plan, err := cluster.PlanRecovery(ctx)
	for _, a := range plan.Lost {
		if n := h.w.named(a.Node); !n.isGone && n.shards.afterCrash().Address == a {
			err = errors.Join(err, fmt.Errorf("%s does not answer", a.Node))
		}
	}
	if err != nil {
		return nil, err
	}
	return cluster.Recover(ctx, plan.Lost)
}

// bringBack starts the lost nodes, some with their old stores. Until they have noticed the recovery
// they may accept writes, so clients stay away.
func (s *shardHistory) bringBack(ctx context.Context, lost []*shardHost, hasNewMain bool) {
	var named []uint64
	s.eventually("read the lost disks", func() error {
		view, _, err := s.cluster.any().client().View(ctx, strong.Read{})
		if err != nil {
			return err
		}
		defer view.Close()
		config, err := sharding.HostConfig(view)
		named = config.Lost
		return err
	})
	for _, h := range lost {
		h.isGone, h.shards.disk.isCopy = false, slices.Contains(named, h.shards.afterCrash().Address.Disc)
		if s.w.chance(0.3) {
			h.shards.wipe()
		} else {
			s.cluster.count("lost node returned")
		}
		h.start()
	}
	if hasNewMain {
		s.reseatMain(ctx, s.cluster.all, 3)
	}
	for _, h := range lost {
		s.awaitReplaced(h)
		h.isAvoided = false
	}
	s.w.sleep(time.Second)
}
