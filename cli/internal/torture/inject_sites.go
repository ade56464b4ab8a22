package torture

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/kvnode/kvnode/cli/internal/child"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

// cutSite cuts a site off for a time. Before the network heals, it checks that both sides work and
// still know each other.
func (r *run) cutSite(ctx context.Context, a action) {
	r.cluster.links.Cut(r.names(a.nodes), r.names(a.others))
	defer r.note("the network heals")
	defer r.cluster.links.Heal()
	if !wait.Sleep(ctx, a.lasts) {
		return
	}
	for _, n := range r.cluster.nodes {
		members, err := n.api().Members(ctx)
		if err == nil && len(members) < len(r.cluster.nodes) {
			r.ledger.Fail("node %s knows only %d members after a site was cut off for %s", n.name, len(members), a.lasts)
		}
		if r.counters != nil {
			r.counters.checkAvailable(ctx, n)
		}
	}
}

// slowLink changes the link between the sites for a time.
func (r *run) slowLink(ctx context.Context, a action) {
	r.cluster.changeLink(a.link)
	wait.Sleep(ctx, a.lasts)
	r.cluster.changeLink(usualLink())
}

// changeScope gives each table its other scope for a time.
func (r *run) changeScope(ctx context.Context, n *node, a action) {
	tables := slices.Concat(tableNames(), slices.Sorted(maps.Keys(r.edits.handlers)), slices.Sorted(maps.Keys(counterTables())))
	alter := func(scopes map[kv.Scope]kv.Scope) {
		for _, table := range tables {
			if _, err := n.api().AlterTable(ctx, table, kv.TableOptions{Scope: scopes[r.o.scopeOf(table)]}); err != nil && ctx.Err() == nil {
				r.ledger.Fail("the scope of table %s cannot be changed: %v", table, err)
			}
		}
	}
	alter(map[kv.Scope]kv.Scope{kv.SiteScope: kv.ClusterScope, kv.ClusterScope: kv.SiteScope})
	wait.Sleep(ctx, a.lasts)
	alter(map[kv.Scope]kv.Scope{kv.SiteScope: kv.SiteScope, kv.ClusterScope: kv.ClusterScope})
}

// aimAtExpendableSite redirects an action to a site of which the cluster says that it may be lost. It
// prefers the planned one, and returns false if there is none.
func (r *run) aimAtExpendableSite(ctx context.Context, a action) (action, bool) {
	sites, err := r.cluster.nodes[a.others[0]].api().Sites(ctx)
	sites = slices.DeleteFunc(sites, func(s kv.SiteStatus) bool { return !s.MayBeLost })
	if len(sites) == 0 {
		r.note("no site may be lost: %v", err)
		return a, false
	}
	planned := r.cluster.nodes[a.nodes[0]].siteName()
	i := max(0, slices.IndexFunc(sites, func(s kv.SiteStatus) bool { return s.Name == planned }))
	a.nodes, a.others = divide(r.cluster.sites(), sites[i].Name)
	return a, true
}

// replace destroys some nodes of one site, and starts others under new names. It reports whether those
// are running.
func (r *run) replace(ctx context.Context, a action) bool {
	var nodes []*node
	var former []string
	for _, i := range a.nodes {
		nodes, former = append(nodes, r.cluster.nodes[i]), append(former, r.cluster.nodes[i].memberName())
	}
	survivor := r.cluster.nodes[slices.IndexFunc(r.cluster.nodes, func(n *node) bool { return !slices.Contains(nodes, n) })]
	if a.fault == DestroySite {
		r.cluster.links.Cut(r.names(a.nodes), r.names(a.others))
		wait.Sleep(ctx, a.lasts)
	}
	r.destroy(nodes)
	r.cluster.links.Reset(r.names(a.nodes), r.names(a.others)) // discards what the proxies hold back
	r.cluster.links.Heal()
	var starts sync.WaitGroup
	for _, n := range nodes {
		starts.Go(func() { r.revive(ctx, n) })
	}
	starts.Wait()
	for _, member := range former {
		r.forget(ctx, survivor, member)
	}
	return !slices.ContainsFunc(nodes, func(n *node) bool { return n.running() == nil })
}

// destroy kills nodes of one site at once, deletes their data, and gives them new names.
func (r *run) destroy(nodes []*node) {
	var names, addrs []string
	var killed []*child.Process
	for _, n := range nodes {
		names, addrs = append(names, n.name), append(addrs, n.http)
		if p := n.takeDown(); p != nil {
			killed = append(killed, p)
		}
	}
	loss, endLoss := r.ledger.BeginDestruction(names...), r.edits.history.BeginDestruction(addrs)
	for _, p := range killed {
		p.Signal(syscall.SIGKILL)
	}
	for _, p := range killed {
		p.Kill() // waits for the process to exit
	}
	r.ledger.EndLoss(loss)
	endLoss()
	for _, n := range nodes {
		if err := os.RemoveAll(n.data); err != nil {
			r.ledger.Fail("the directory of node %s cannot be removed: %v", n.name, err)
		}
		n.mu.Lock()
		n.replacements++
		n.mu.Unlock()
	}
	r.note("%v are destroyed", names)
}

// forget does what an operator does about a member that will not return.
func (r *run) forget(ctx context.Context, at *node, member string) {
	waiting, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var lastErr error
	isForgotten := poll(waiting, func() bool {
		err := at.api().Forget(waiting, member)
		if waiting.Err() == nil {
			lastErr = err
		}
		return err == nil || errors.Is(err, kv.ErrNoMember)
	})
	if isForgotten {
		r.note("%s is forgotten", member)
	} else if ctx.Err() == nil {
		r.ledger.Fail("the dead member %s cannot be forgotten: %v", member, lastErr)
	}
}
