package sim

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// operator bootstraps a cluster, changes its members and replaces disks, one action at a time.
type operator struct {
	w *world
	// seats is the membership that was last requested, and epoch that of the resulting
	// configuration.
	seats []shard.Seat
	epoch uint64
}

func shards() []shard.ID { return []shard.ID{strong.Meta, strong.Data} }

// bootstrap asks several nodes concurrently to bootstrap the groups with all nodes.
func (o *operator) bootstrap(ctx context.Context, rules shard.Rules, coordinators ...*node) {
	w, req := o.w, &strong.Bootstrap{Rules: rules, Sites: o.w.sites}
	for _, n := range w.nodes {
		req.Nodes = append(req.Nodes, n.name)
	}
	var asking []*actor
	for _, n := range coordinators {
		asking = append(asking, w.spawn(func() {
			for n.Call(ctx, strong.Call{Birth: req}).Err != nil {
				w.sleep(100 * ms)
			}
		}))
	}
	w.join(asking...)
	first := coordinators[0].status(strong.Data)
	for _, n := range coordinators {
		if n.status(strong.Data).Group != first.Group {
			w.fail("%s and %s have bootstrapped two clusters", coordinators[0].name, n.name)
		}
	}
	o.epoch, o.seats = first.Roster.Epoch, first.Roster.Seating().Seats
}

// member returns a random node that has a seat.
func (o *operator) member() *node { return o.w.named(pick(o.w, o.seats...).Node) }

func (o *operator) work(ctx context.Context, t *injector) {
	w, kinds := o.w, t.among(Members, LostDisk, CopiedDisk, rollingFault)
	for w.sleep(w.upTo(3 * time.Second)); !t.isOver && len(kinds) > 0; w.sleep(w.upTo(3 * time.Second)) {
		f, n := pick(w, kinds...), o.member()
		switch {
		case f == Members:
			o.reseat(ctx, o.drawSeats())
		case f == rollingFault:
			if !o.replaceInTurn(ctx, t) {
				continue
			}
		case !o.canSpare(n):
			continue
		case f == LostDisk:
			n.swapDisk(store.NewMemory(), false)
			o.replace(ctx, n)
		case o.restoreCopy(n):
			o.replace(ctx, n)
		default:
			continue
		}
		w.counts[string(f)]++
	}
}

func (o *operator) drawSeats() (seats []shard.Seat) {
	voters := pick(o.w, 1, 2, 3, 3, 3, 5)
	for i, at := range o.w.rand.Perm(len(o.w.nodes)) {
		if i < voters || o.w.chance(0.6) {
			seats = append(seats, shard.Seat{Address: o.address(o.w.nodes[at]), Votes: i < voters})
		}
	}
	return seats
}

// address returns a node's address, after waiting until its disk ID would survive a crash.
func (o *operator) address(n *node) shard.Address {
	o.w.within(timeLimit, func() bool { return n.hasWritten })
	return n.core.Status().Address
}

func (o *operator) reseat(ctx context.Context, seats []shard.Seat) {
	w := o.w
	w.tracef("seats %v", seats)
	for _, id := range shards() {
		for !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.isGone && n.status(id).Roster.Epoch > o.epoch }) {
			if clientWithTimeout(o.member(), id, time.Second).Reseat(ctx, shard.Seating{Epoch: o.epoch, Seats: seats}) != nil {
				w.sleep(50 * ms)
			}
		}
	}
	o.seats = seats
	o.epoch++
}

// canSpare reports whether a majority would remain without a node's disk, whatever crashes follow.
func (o *operator) canSpare(victim *node) bool {
	for _, seat := range o.seats {
		status := o.w.named(seat.Node).afterCrash()
		for _, id := range shards() {
			r := status.Shards[id].Roster
			if r.Epoch != o.epoch || !r.IsSettled() || seat.Node == victim.name && seat.Votes && len(r.Voters) < 3 {
				return false
			}
		}
	}
	return true
}

// restoreCopy copies a disk, lets the node run until all members know of a later start, and then
// puts the copy back. It reports whether it got that far.
func (o *operator) restoreCopy(n *node) bool {
	w := o.w
	n.crash()
	backup := n.disk.synced()
	n.start()
	status := n.core.Status()
	isUnaware := func(s shard.Seat) bool {
		return w.named(s.Node).afterCrash().Starts[status.Address.Disc] < status.Starts[status.Address.Disc]
	}
	if w.sleep(time.Second); slices.ContainsFunc(o.seats, isUnaware) {
		return false
	}
	w.tracef("%s gets a copy of its disk", n.name)
	n.swapDisk(backup, true)
	if w.chance(0.5) { // let its start count overtake the one that the others know
		w.net.isolate(n, 200*ms)
		w.sleep(200 * ms)
		n.crash()
		n.start()
	}
	if !w.within(time.Minute, func() bool { return !n.disk.isCopy }) {
		w.fail("%s keeps running with a copied disk", n.name)
	}
	return true
}

// replace gives a node's seat to its new disk.
func (o *operator) replace(ctx context.Context, n *node) {
	seats := slices.Clone(o.seats)
	seats[slices.IndexFunc(seats, func(s shard.Seat) bool { return s.Node == n.name })].Address = o.address(n)
	o.reseat(ctx, seats)
}

// isConverged reports whether all members are up, have their seats, and have the same state.
func (o *operator) isConverged() bool {
	for _, id := range shards() {
		first := o.w.named(o.seats[0].Node).status(id)
		for _, seat := range o.seats {
			n := o.w.named(seat.Node)
			s := n.status(id)
			if !n.isUp || s.Reign.Leader == 0 || s.Roster.Epoch != o.epoch || !s.Roster.IsSettled() || s.Applied != first.Applied || s.Hash != first.Hash {
				return false
			}
		}
	}
	return true
}

// timeoutCaller is a strong.Caller that caps the timeout of each call.
type timeoutCaller struct {
	strong.Caller
	timeout time.Duration
}

func clientWithTimeout(n *node, id shard.ID, timeout time.Duration) strong.Client {
	return strong.Client{Node: timeoutCaller{n.process, timeout}, Shard: id}
}

func (h timeoutCaller) Call(ctx context.Context, call strong.Call) strong.Reply {
	call.Timeout = min(call.Timeout, h.timeout)
	return h.Caller.Call(ctx, call)
}

// replaceInTurn wipes the disks of the voters one after the other, and waits for the health check
// to pass in between. It verifies that every voter is present whenever the check passes. It reports
// whether it wiped any disk.
func (o *operator) replaceInTurn(ctx context.Context, t *injector) (hasBegun bool) {
	w := o.w
	isGreen := func() bool {
		if !o.isHealthy(ctx) {
			return false
		}
		if name := o.missingVote(); name != "" {
			w.fail("health is green while the vote of %s is missing", name)
		}
		w.counts["health green"]++
		return true
	}
	for _, seat := range o.seats {
		n := w.named(seat.Node)
		if !seat.Votes {
			continue
		}
		if t.isOver || !w.within(2*time.Second, isGreen) || !o.canSpare(n) {
			break
		}
		n.swapDisk(store.NewMemory(), false)
		hasBegun = true
		w.within(w.upTo(time.Second), isGreen)
		o.replace(ctx, n)
	}
	return hasBegun
}

// isHealthy runs the check of `kvnode cluster health` over the nodes that have seats. It queries
// only one of them, as if the others served no HTTP, which gives the check the least information.
func (o *operator) isHealthy(ctx context.Context) bool {
	n := o.member()
	if !n.reads(ctx, strong.Data) || !n.reads(ctx, strong.Meta) {
		return false
	}
	status, view := kv.Status{Name: n.name, Ready: true, Consistent: &kv.ReplicaStatus{}}, voters.View{Status: n.core.Status()}
	for _, seat := range o.seats {
		m := o.w.named(seat.Node)
		status.Members = append(status.Members, kv.Member{Name: m.name, Self: m == n, Connected: m.isUp, Ready: true, Disc: true})
		if m.isUp {
			view.Peers = append(view.Peers, voters.Peer{Address: m.core.Status().Address})
		}
	}
	return health.Check(health.Report{Status: status, Voters: view.Voters()}, nil).Err() == nil
}

// missingVote names a voter whose disk is gone, according to the latest configuration of either
// group.
func (o *operator) missingVote() string {
	for _, id := range shards() {
		var latest shard.Status
		for _, n := range o.w.nodes {
			if s := n.status(id); s.Applied > latest.Applied {
				latest = s
			}
		}
		isGone := func(m shard.Member) bool {
			return latest.Roster.Votes(m.ID) && o.w.named(m.Node).core.Status().Address.Disc != m.Disc
		}
		if i := slices.IndexFunc(latest.Roster.Members, isGone); i >= 0 {
			return latest.Roster.Members[i].Node
		}
	}
	return ""
}
