package torture

import (
	"context"
	"slices"
	"sync"
	"time"
)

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

// leader returns the first node that claims to be the leader. It asks all concurrently, because
// some may be suspended.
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
	return err == nil && status.Consistent != nil && status.Consistent.Leader == n.name
}
