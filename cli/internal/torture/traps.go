package torture

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// poison creates two concurrent versions of the key on which the handler traps, by writing to two
// nodes with the same context.
func (r *run) poison(ctx context.Context, first, second *node) {
	p := ledger.Place{Table: handlerTable, Key: poisonKey}
	one, err := first.awaitClient(ctx)
	if err != nil {
		return
	}
	other, err := second.awaitClient(ctx)
	if err != nil {
		return
	}
	t, err := r.read(ctx, first, one, p)
	if err != nil {
		return
	}
	r.traps++
	w := write{place: p, token: &t, level: kv.AckLocal}
	r.write(ctx, first, one, w, fmt.Sprintf("poison-%d-a", r.traps), false)
	r.write(ctx, second, other, w, fmt.Sprintf("poison-%d-b", r.traps), false)
}

// restartLedger remembers which nodes restarted for which trap.
type restartLedger struct {
	// by maps a conflict and its module to the nodes that restarted because of it.
	by map[string][]string
	// limits has the number of restarts that each conflict may cause.
	limits map[string]int
	total  int
	// atActivation is the number of all restarts when the handler was last activated.
	atActivation int
}

// checkRestarts checks, for an episode in which all nodes stayed connected, that each trap caused
// at most one restart and that no node restarted without one.
func (r *run) checkRestarts(ctx context.Context, e episode) {
	connected := r.stayedConnected(e)
	fresh := 0
	for _, n := range r.cluster.nodes {
		journal, err := r.journal(ctx, n)
		if err != nil {
			if ctx.Err() == nil {
				r.ledger.Fail("the journal of %s cannot be read: %v", n.name, err)
			}
			return
		}
		for _, c := range journal {
			fresh += r.restarts.add(c, connected, len(r.cluster.nodes))
		}
	}
	for _, text := range r.restarts.tooMany() {
		r.ledger.Fail("%s", text)
	}
	total := r.numRestarts()
	// Sites that meet again do not restart, however long they were apart.
	if (connected || e.has(CutSite)) && total-r.restarts.total > fresh {
		r.ledger.Fail("%d nodes have restarted, for %d traps", total-r.restarts.total, fresh)
	}
	r.report.Restarts += max(0, total-r.restarts.total)
	r.restarts.total = total
}

// numRestarts adds up the restarts in place that the nodes have reported in their last snapshots.
func (r *run) numRestarts() (total int) {
	for _, p := range r.snapshots {
		total += p.restarts
	}
	return total
}

func (r *run) journal(ctx context.Context, n *node) ([]kv.Conflict, error) {
	api, err := n.awaitClient(ctx)
	if err != nil {
		return nil, err
	}
	journal, err := api.Conflicts(ctx)
	if err != nil {
		return nil, fmt.Errorf("conflicts: %w", err)
	}
	return slices.DeleteFunc(journal, func(c kv.Conflict) bool { return c.Restarted == "" }), nil
}

// add records a restart from a journal, and returns 1 if it is the first for its conflict.
func (l *restartLedger) add(c kv.Conflict, connected bool, nodes int) int {
	id := c.ID + " of " + c.Key + " under " + c.SHA256
	before, known := l.by[id]
	if !slices.Contains(before, c.Restarted) {
		l.by[id] = append(before, c.Restarted)
	}
	if known {
		return 0
	}
	l.limits[id] = nodes
	if connected {
		l.limits[id] = 1
	}
	return 1
}

// tooMany describes the conflicts that caused too many restarts.
func (l *restartLedger) tooMany() []string {
	var out []string
	for id, nodes := range l.by {
		if len(nodes) > l.limits[id] {
			out = append(out, fmt.Sprintf("conflict %s was the reason of %d restarts: of %v", id, len(nodes), nodes))
		}
	}
	return out
}

// stayedConnected reports whether all nodes were connected throughout the episode, apart from
// restarts after traps.
func (r *run) stayedConnected(e episode) bool {
	restarted := map[string]bool{}
	for i, p := range r.snapshots {
		restarted[r.cluster.nodes[i].memberName()] = p.restarts != r.before[i]
		r.before[i] = p.restarts
	}
	connected := !e.has(Kill, Leave, Stop, Cut, Split, OneWay, Power, CutSite, CutLinks, Replace, DestroySite, MoveNode)
	for _, n := range r.cluster.nodes {
		for _, peer := range n.takeDowns() {
			connected = connected && (restarted[peer] || restarted[n.memberName()])
		}
	}
	return connected
}
