package sim

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/health"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/voters"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

// replaceInTurn wipes the disks of the voters one after the other, and waits for the health check
// in between. Whenever that is green, every voter must be present. It reports whether it wiped any
// disk.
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
