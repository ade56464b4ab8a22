package torture

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// settleTimeout bounds how long the nodes may take to reconnect and converge once all faults have
// healed.
const settleTimeout = 90 * time.Second

// errDiverged means that nodes differ when they should not.
var errDiverged = errors.New("nodes differ")

// keyView is what a node returns for a key.
type keyView struct {
	ids    []string
	state  kv.State
	value  string
	reason string
}

// snapshot is the full state that a node returns.
type snapshot struct {
	digest   string
	restarts int
	keys     map[ledger.Place]keyView
}

// checkpoint pauses the clients, waits until all nodes have converged, and checks their data.
func (r *run) checkpoint(ctx context.Context, e episode, checkReplicas func()) {
	r.clientGate.Lock()
	defer r.clientGate.Unlock()
	r.edits.finishSaves(ctx)
	r.awaitDevices(ctx)
	if agreed, ok := r.awaitConvergence(ctx); ok {
		r.ledger.Checkpoint(agreed)
		r.edits.checkpoint(r.snapshots[0])
		if r.counters != nil {
			r.counters.checkpoint(ctx, e)
		}
		r.checkWatchers(ctx, agreed)
		r.checkRestarts(ctx, e)
	}
	checkReplicas()
	if r.content != nil && len(r.ledger.Violations()) == 0 {
		r.content.checkpoint(ctx)
	}
}

// awaitConvergence returns the data on which all nodes agree. If they do not converge in time, it
// records a violation and returns false. It also returns false if the run is interrupted.
func (r *run) awaitConvergence(ctx context.Context) (map[ledger.Place][]string, bool) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	var snapshots []snapshot
	var differ error
	if poll(ctx, func() bool {
		var err error
		if snapshots, err = r.snapshotAll(ctx); err == nil {
			err = compare(snapshots)
		}
		if ctx.Err() == nil {
			differ = err
		}
		return err == nil
	}) {
		r.snapshots = snapshots
		return idsOf(snapshots[0]), true
	}
	if r.ctx.Err() == nil {
		r.ledger.Fail("the nodes have not converged after %s without faults: %v", settleTimeout, differ)
	}
	return nil, false
}

// idsOf returns the versions of the keys that the ledger checks.
func idsOf(p snapshot) map[ledger.Place][]string {
	out := make(map[ledger.Place][]string, len(p.keys))
	for at, s := range p.keys {
		if !isEdited(at.Table) {
			out[at] = s.ids
		}
	}
	return out
}

// snapshotAll takes a snapshot of every node.
func (r *run) snapshotAll(ctx context.Context) ([]snapshot, error) {
	var out []snapshot
	for _, n := range r.cluster.nodes {
		p, err := r.snapshotNode(ctx, n)
		if err != nil {
			return nil, fmt.Errorf("node %s: %w", n.name, err)
		}
		out = append(out, p)
	}
	return out, nil
}

// snapshotNode takes a snapshot of a node, which must be ready and connected to all others.
func (r *run) snapshotNode(ctx context.Context, n *node) (snapshot, error) {
	api, err := n.awaitClient(ctx)
	if err != nil {
		return snapshot{}, err
	}
	status, err := api.Status(ctx)
	if err != nil {
		return snapshot{}, fmt.Errorf("status: %w", err)
	}
	if err := r.checkConnected(status); err != nil {
		return snapshot{}, err
	}
	out := snapshot{digest: status.Digest, restarts: status.Restarts, keys: map[ledger.Place]keyView{}}
	tables := slices.AppendSeq(tableNames(), maps.Keys(r.edits.handlers))
	if r.o.Content {
		tables = append(tables, contentTable)
	}
	for _, table := range tables {
		for entry, err := range api.Match(ctx, table, kv.Pattern{}) {
			if err != nil {
				return snapshot{}, fmt.Errorf("match %s: %w", table, err)
			}
			out.keys[ledger.Place{Table: table, Key: entry.Key}] = keyView{
				ids: ids(entry), state: entry.State, value: string(entry.Value), reason: entry.Reason,
			}
		}
	}
	return out, nil
}

// awaitConnected waits until the first node is connected to all others, and reports whether that
// happened in time.
func (r *run) awaitConnected(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	return poll(ctx, func() bool {
		status, err := r.cluster.nodes[0].api().Status(ctx)
		return err == nil && r.checkConnected(status) == nil
	})
}

// checkConnected returns an error unless the node is ready and connected to all others.
func (r *run) checkConnected(s kv.Status) error {
	var lacks []string
	for _, m := range s.Members {
		if !m.Connected || !m.Ready {
			lacks = append(lacks, fmt.Sprintf("%s (connected %t, ready %t)", m.Name, m.Connected, m.Ready))
		}
	}
	switch {
	case !s.Ready:
		return fmt.Errorf("%w: it is not ready", errDiverged)
	case len(lacks) > 0 || len(s.Members) != len(r.cluster.nodes):
		return fmt.Errorf("%w: it knows %d members and is not connected to %s", errDiverged, len(s.Members), strings.Join(lacks, ", "))
	default:
		return nil
	}
}

// compare returns the first difference between the nodes.
func compare(snapshots []snapshot) error {
	first := snapshots[0]
	for i, p := range snapshots {
		for at := range maps.Keys(first.keys) {
			if err := compareKey(at, i, first.keys[at], p.keys[at]); err != nil {
				return err
			}
		}
		switch {
		case len(p.keys) != len(first.keys):
			return fmt.Errorf("%w: n0 has %d keys, n%d %d", errDiverged, len(first.keys), i, len(p.keys))
		case p.digest != first.digest:
			return fmt.Errorf("%w: n0 and n%d show the same data but have different mutations", errDiverged, i)
		}
	}
	return nil
}

func compareKey(at ledger.Place, i int, a, b keyView) error {
	switch {
	case !slices.Equal(a.ids, b.ids):
		return fmt.Errorf("%w: for %s n0 has %v, n%d %v", errDiverged, at, a.ids, i, b.ids)
	case a.state != b.state || a.value != b.value:
		return fmt.Errorf("%w: for %s n0 shows %s %.60q, n%d %s %.60q %s", errDiverged, at, a.state, a.value, i, b.state, b.value, cmp.Or(a.reason, b.reason))
	case b.state == kv.Unavailable:
		return fmt.Errorf("%w: the handler of %s cannot run at n%d", errDiverged, at, i)
	case at.Table == handlerTable && b.state == kv.Resolved && !isUnion(b):
		return fmt.Errorf("%w: for %s n%d shows %.60q, which is not the union of %v", errDiverged, at, i, b.value, b.ids)
	default:
		return nil
	}
}

// isUnion reports whether the handler's result is correct: one line for each version.
func isUnion(s keyView) bool {
	var lines []string
	for line := range strings.SplitSeq(s.value, "\n") {
		lines = append(lines, idOf(line))
	}
	slices.Sort(lines)
	return slices.Equal(lines, s.ids)
}

// checkWatchers checks that every unbroken watch has seen every change.
func (r *run) checkWatchers(ctx context.Context, agreed map[ledger.Place][]string) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, w := range r.watchers {
		if !poll(ctx, func() bool { _, differs := w.differs(agreed); return !differs }) && r.ctx.Err() == nil {
			key, _ := w.differs(agreed)
			r.ledger.Fail("the watch of %s at %s was not told of the last change of %s: it is %v", w.table, w.node.name, key, agreed[ledger.Place{Table: w.table, Key: key}])
		}
		if w.rebase(agreed) {
			r.report.Watches++
		}
	}
}

// checkStable checks that the nodes drop their bookkeeping for mutations that all members have.
func (r *run) checkStable(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for _, n := range r.cluster.nodes {
		var left string
		if !poll(ctx, func() bool { left = r.unstable(ctx, n); return left == "" }) && r.ctx.Err() == nil {
			r.ledger.Fail("all nodes have converged, but %s still waits for confirmations: %s", n.name, left)
		}
	}
}

// unstable describes the unconfirmed mutations that a node still keeps, or returns "".
func (r *run) unstable(ctx context.Context, n *node) string {
	api, err := n.awaitClient(ctx)
	if err != nil {
		return err.Error()
	}
	tables, err := api.Tables(ctx)
	if err != nil {
		return err.Error()
	}
	for _, t := range tables {
		if t.Unstable > 0 {
			return fmt.Sprintf("%d mutations of table %s", t.Unstable, t.Name)
		}
	}
	return ""
}
