package sim

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

const (
	// trapNewsDelay is how long connected members may remain unaware of a trap.
	trapNewsDelay = 3 * time.Second
	// One module may cause at most maxRestarts restarts within window.
	window      = time.Minute
	maxRestarts = 3
	// trustedSkew is how old a restart's timestamp must look before a node treats the restart as
	// old. A smaller difference could be clock skew.
	trustedSkew = 10 * time.Minute
	// settleTime is how long after a start the nodes may still disagree about the membership.
	settleTime = 10 * time.Second
)

// ledger checks the invariants that span the whole cluster: limits on restarts, one merger per
// conflict, and equal results for equal siblings.
type ledger struct {
	traps []trapRestart
	// views maps a set of siblings and the table's handler to what readers saw of them.
	views map[string]string
	// mergers holds the node that ran each job as the merger.
	mergers map[string]string
	// tags maps sets of versions to their tags, and versions is the inverse.
	tags, versions map[string]string
}

// trapRestart is one restart caused by a trap.
type trapRestart struct {
	what, module, node string
	island             []holder
	at                 time.Time
	// skew is how far the node's clock was off.
	skew time.Duration
}

func newLedger() ledger {
	return ledger{views: map[string]string{}, mergers: map[string]string{}, tags: map[string]string{}, versions: map[string]string{}}
}

// checkTag checks that version tags, on all nodes and at all times, correspond one to one to sets of
// versions.
func (l *ledger) checkTag(n *node, key tableKey, epoch uint64, versions []replica.Version, context string) {
	tag := kv.Tag(context)
	if tag == context {
		return
	}
	if replica.IsAbsent(versions) {
		versions = nil
	}
	these := fmt.Sprint(key, epoch, ghost.Name(versions))
	if was, known := l.tags[these]; known && was != tag {
		n.w.fail("%s calls %s %s, elsewhere it was %s", n.name, these, tag, was)
	}
	if was, known := l.versions[tag]; known && was != these {
		n.w.fail("%s calls %s %s, which is %s", n.name, these, tag, was)
	}
	l.tags[these], l.versions[tag] = tag, these
}

// traps records a trap for which the node intends to restart. It checks that the node has itself
// just run the handler on that key, as the merger.
func (n *node) traps(e engine.Event) {
	if !slices.ContainsFunc(e.Attrs, func(a slog.Attr) bool { return a.Equal(slog.Bool("restart", true)) }) {
		return
	}
	info := n.table(e.Table)
	n.trapped = trapRestart{
		what: fmt.Sprintf("%s/%d/%s %s %s", e.Table, info.Epoch, e.Key, n.siblings(e.Table, e.Key), record(info)),
		node: n.name, module: e.Table + " " + record(info),
	}
	catalogueChanged := n.catalogue != n.driver.Mark("", "") // the trap may predate a handler from the same step
	if _, ran := n.outcomes[tableKey{e.Table, e.Key}]; !ran && info.Active != nil && !catalogueChanged {
		n.w.fail("%s means to restart for %s, which it has not run as the merger", n.name, n.trapped.what)
	}
}

// checkRestart records a restart after a trap, and checks three rules:
//
//   - A node does not restart for the same siblings and handler as an earlier restart that it must
//     have known of.
//   - Without other faults, no two nodes restart at once.
//   - Without other faults, one module causes at most maxRestarts restarts within window.
func (l *ledger) checkRestart(n *node) {
	r := n.trapped
	r.island, r.at, r.skew = n.w.net.island(n), n.w.now, n.skew
	n.w.note("%s restarts because of %s", n.name, r.what)
	for _, before := range l.traps {
		switch {
		case before.what == r.what && l.knewOf(n, before):
			n.w.fail("%s restarts for %s, as %s did at %v", n.name, r.what, before.node, before.at.Sub(n.w.begin))
		case n.w.profile.isFaultFree() && n.w.node(before.node).isRestarting:
			n.w.fail("%s restarts while %s does", n.name, before.node)
		}
	}
	n.isRestarting = true
	l.traps = append(l.traps, r)
	if n.w.profile.isFaultFree() && l.recent(n, r) > maxRestarts {
		n.w.fail("%d restarts within %v because of %s", l.recent(n, r), window, r.module)
	}
}

// checkMerger checks that only one node acts as the merger of a conflict while the membership is stable.
func (l *ledger) checkMerger(n *node, job string) {
	before, ok := l.mergers[job]
	isQuiet := n.w.profile.isFaultFree() && n.w.now.Sub(n.w.booted) > settleTime && len(l.traps) == 0
	if ok && before != n.name && isQuiet {
		n.w.fail("%s runs the handler for %s, as %s did", n.name, job, before)
	}
	if ok && before != n.name {
		n.w.counts[CountMergerChange]++
	}
	l.mergers[job] = n.name
}

// recent counts the restarts for r's module in the window that ends with r. It skips a restart that
// node n would take to be old: one from before n started, on a node whose clock has since jumped
// far ahead.
func (l *ledger) recent(n *node, r trapRestart) int {
	count := 0
	for _, before := range l.traps {
		seemsOld := before.at.Before(n.bootedAt) && n.w.node(before.node).mostSkew(before.at)-before.skew > trustedSkew-window
		if before.module == r.module && r.at.Sub(before.at) < window && !seemsOld {
			count++
		}
	}
	return count
}

// knewOf reports whether node n must have known of the restart r. It must if it restarted itself
// and has kept its data. It also must if it was connected to the restarting node at least
// trapNewsDelay ago, while the network was stable and lost no frames. It need not if all nodes that
// were connected then may have lost their data since.
func (l *ledger) knewOf(n *node, r trapRestart) bool {
	v := n.w.profile
	remembers := func(h holder) bool { return n.w.node(h.name).memory == h.memory }
	if v.crashes > 0 || n.w.counts[CountRebuild] > 0 || v.upgrade > 0 || !slices.ContainsFunc(r.island, remembers) {
		return false
	}
	hasMemory := slices.Contains(r.island, holder{name: n.name, memory: n.memory})
	if r.node == n.name && hasMemory {
		return true
	}
	calm := v.loss == 0 && v.pauses == 0 && (hasMemory || v.slows == 0) && !n.w.net.changedWithin(r.at.Add(-trapNewsDelay), r.at.Add(trapNewsDelay))
	wasThere := slices.ContainsFunc(r.island, func(h holder) bool { return h.name == n.name })
	return calm && wasThere && n.w.now.Sub(r.at) > trapNewsDelay
}

// record returns a string that identifies the activation of a table's handler, or the table's
// policy if it has no handler.
func record(info kv.TableInfo) string {
	if info.Active == nil {
		return string(info.Options.Unresolved)
	}
	return fmt.Sprintf("%s %.8s epoch %d %d", info.Active.Plugin, info.Active.SHA256, info.Active.Epoch, info.Active.Time.UnixMilli())
}

// table describes a table as the node sees it.
func (n *node) table(name string) kv.TableInfo {
	var info kv.TableInfo
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		info, err = e.Table(ctx, name)
		return err
	}, nil)
	if err != nil {
		return kv.TableInfo{Name: name}
	}
	return info
}

// siblings identifies a key's versions by their dots.
func (n *node) siblings(table, key string) string {
	held, err := n.driver.Held(table, key)
	if err != nil {
		return "[]"
	}
	var out []string
	for _, v := range held.Versions {
		out = append(out, v.Dot.String())
	}
	return "[" + strings.Join(out, " ") + "]"
}

// checkView checks that the same siblings, under the same activation of a handler, always give
// readers the same result on every node. It skips reads for which the handler could not be run.
func (l *ledger) checkView(n *node, table string, e kv.Entry) {
	info := n.table(table)
	if len(e.Siblings) < 2 || e.State == kv.Quarantined || e.State == kv.Disabled || e.State == kv.Unavailable {
		return
	}
	what := fmt.Sprintf("%s/%d/%s %s %s %s", table, info.Epoch, e.Key, n.siblings(table, e.Key), info.Options.Deletes, record(info))
	seen := fmt.Sprintf("%s %.300q deleted %v %s", e.State, e.Value, e.Deleted, e.Reason)
	if slices.ContainsFunc(e.Siblings, func(v kv.Version) bool { return v.Deleted }) {
		n.w.counts[CountBoth]++
	}
	if before, ok := l.views[what]; ok && before != seen {
		n.w.fail("%s sees of %s %s, others saw %s", n.name, what, seen, before)
	}
	l.views[what] = seen
}
