package torture

import (
	"context"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/dev/ledger"
)

// play runs an episode. When it returns, all its faults have healed.
func (r *run) play(ctx context.Context, e episode) {
	began := time.Now()
	var lanes sync.WaitGroup
	for _, lane := range e.lanes {
		lanes.Go(func() {
			for _, a := range lane {
				if !wait.Sleep(ctx, time.Until(began.Add(a.at))) || !r.inject(ctx, a) {
					return
				}
			}
		})
	}
	wait.Sleep(ctx, e.lasts)
	lanes.Wait()
}

// backOff waits before a retry.
func backOff(ctx context.Context) { wait.Sleep(ctx, pollEvery) }

// inject injects one fault and undoes it after its duration. It reports whether the remaining
// actions of its lane (see episode) may run.
func (r *run) inject(ctx context.Context, a action) bool {
	a = r.aim(ctx, a)
	n := r.cluster.nodes[a.nodes[0]]
	if a.fault == Stop && n.running() == nil {
		return true
	}
	if a.fault == DestroySite && r.o.Consistent {
		var ok bool
		if a, ok = r.aimAtExpendableSite(ctx, a); !ok {
			return true
		}
	}
	r.count(a)
	defer r.stopwatch.beginFault()()
	switch a.fault {
	case Kill, Leave, LostDisk, MoveNode:
		return r.restartNode(ctx, n, a)
	case Power:
		return r.powerCycle(ctx, a)
	case Stop:
		r.suspend(ctx, n, a.lasts)
	case BitFlip:
		r.content.flipBits(n)
	case Trap:
		r.edits.history.ExpectRestarts(r.cluster.httpAddrs())
		r.poison(ctx, n, r.cluster.nodes[a.others[0]])
		wait.Sleep(ctx, a.lasts)
	case Cut, Split, OneWay, CutLinks:
		r.cut(ctx, a)
	case CutSite:
		r.cutSite(ctx, a)
	case SlowLink:
		r.slowLink(ctx, a)
	case Replace, DestroySite:
		return r.replace(ctx, a)
	case ChangeScope:
		r.changeScope(ctx, n, a)
	case hangUp, usualEpisodes: // restores interrupt their own client, and the other is not a fault
	}
	return ctx.Err() == nil
}

// count records the start of a fault.
func (r *run) count(a action) {
	r.note("%s", a)
	r.edits.history.NoteFault(string(a.fault))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.faults[a.fault]++; a.isAimed {
		r.aimed[a.fault]++
	}
}

// restartNode stops a node's process and starts it again. It reports whether the node has caught
// up, after which it is safe to stop another.
func (r *run) restartNode(ctx context.Context, n *node, a action) bool {
	p := n.takeDown()
	if p == nil {
		return false
	}
	l, endLoss := r.ledger.BeginLoss(), r.edits.history.BeginLoss(n.http)
	if a.fault != Leave && a.fault != MoveNode {
		p.Kill()
	} else if !p.Leave() {
		r.ledger.Fail("node %s did not stop gracefully within %s of SIGTERM", n.name, child.LeaveTimeout)
	}
	r.ledger.EndLoss(l)
	endLoss()
	if a.isAimed && a.fault != Leave {
		r.stopwatch.start(time.Now())
	}
	r.note("%s is down", n.name)
	if a.fault == MoveNode {
		r.cluster.moveNode(n, a.site)
	}
	if a.fault == LostDisk {
		if err := os.RemoveAll(n.data); err != nil {
			r.ledger.Fail("the directory of node %s cannot be removed: %v", n.name, err)
		}
	}
	// Committed writes to strong tables are on a majority's disks, so there is no need to wait.
	return wait.Sleep(ctx, a.lasts) && r.revive(ctx, n) && (r.o.Consistent || n.awaitReady(ctx, child.StartTimeout))
}

// revive starts a node again, and reports whether that succeeded.
func (r *run) revive(ctx context.Context, n *node) bool {
	if err := r.cluster.start(ctx, n); err != nil {
		if ctx.Err() == nil {
			r.ledger.Fail("node %s did not restart: %v", n.name, err)
		}
		return false
	}
	r.note("%s is running again", n.name)
	return true
}

// powerCycle kills all processes at once, and restarts them together or one by one. It reports
// whether they are all running; they may not be ready yet.
func (r *run) powerCycle(ctx context.Context, a action) bool {
	var killed []*child.Process
	var losses []*ledger.Loss
	for _, n := range r.cluster.nodes {
		if p := n.takeDown(); p != nil {
			killed, losses = append(killed, p), append(losses, r.ledger.BeginLoss())
		}
	}
	for _, p := range killed {
		p.Signal(syscall.SIGKILL)
	}
	for i, p := range killed {
		p.Kill() // waits for the process to exit
		r.ledger.EndLoss(losses[i])
	}
	r.note("all nodes are down")
	var starts sync.WaitGroup
	for _, i := range a.nodes {
		starts.Go(func() { r.revive(ctx, r.cluster.nodes[i]) })
		wait.Sleep(ctx, a.lasts)
	}
	starts.Wait()
	return !slices.ContainsFunc(r.cluster.nodes, func(n *node) bool { return n.running() == nil })
}

// suspend suspends a node's process for a time.
func (r *run) suspend(ctx context.Context, n *node, lasts time.Duration) {
	if p := n.running(); p != nil {
		p.Signal(stopSignal)
		wait.Sleep(ctx, lasts)
		p.Signal(continueSignal)
	}
}

// cut cuts the network for a time.
func (r *run) cut(ctx context.Context, a action) {
	if a.fault == OneWay {
		r.cluster.links.CutOneWay(r.name(a.nodes[0]), r.name(a.others[0]))
	} else {
		r.cluster.links.Cut(r.names(a.nodes), r.names(a.others))
	}
	wait.Sleep(ctx, a.lasts)
	r.cluster.links.Heal()
	r.note("the network heals")
}

func (r *run) name(i int) string { return r.cluster.nodes[i].name }

func (r *run) names(nodes []int) []string {
	out := make([]string, 0, len(nodes))
	for _, i := range nodes {
		out = append(out, r.name(i))
	}
	slices.Sort(out)
	return out
}

// aimTimeout is how long a fault waits for a leader before it falls back to its planned target.
const aimTimeout = time.Second

// aim redirects an aimed action to the current leader of the strong tables. If there is no leader,
// it clears isAimed.
func (r *run) aim(ctx context.Context, a action) action {
	if !a.isAimed {
		return a
	}
	leader, ok := r.cluster.leader(ctx)
	if a.isAimed = ok; !ok {
		return a
	}
	return a.swapped(a.nodes[0], leader)
}

// swapped returns the action with the roles of two nodes exchanged.
func (a action) swapped(x, y int) action {
	a.nodes, a.others = slices.Clone(a.nodes), slices.Clone(a.others)
	for _, side := range [][]int{a.nodes, a.others} {
		for i, n := range side {
			switch n {
			case x:
				side[i] = y
			case y:
				side[i] = x
			}
		}
	}
	return a
}

// leader returns the first node that claims to be the leader, or false if none does within
// aimTimeout. It asks all nodes concurrently, because some may be suspended.
func (c *cluster) leader(ctx context.Context) (int, bool) {
	var asks sync.WaitGroup
	defer asks.Wait()
	ctx, cancel := context.WithTimeout(ctx, aimTimeout)
	defer cancel()
	found := make(chan int, len(c.nodes))
	for i, n := range c.nodes {
		asks.Go(func() {
			if poll(ctx, func() bool { return n.leads(ctx) }) {
				found <- i
			}
		})
	}
	select {
	case i := <-found:
		return i, true
	case <-ctx.Done():
		return 0, false
	}
}

func (n *node) leads(ctx context.Context) bool {
	api, err := n.awaitClient(ctx)
	if err != nil {
		return false
	}
	status, err := api.Status(ctx)
	return err == nil && status.Consistent != nil && status.Consistent.Leader == n.memberName()
}
