package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
	"github.com/kvnode/kvnode/kv"
)

const (
	// quiesceTimeout is how long a cluster may take to quiesce.
	quiesceTimeout = 90 * time.Second
	// quietPeriod is how long the cluster must then stay idle. It is long enough for the membership
	// to stabilize, for a round of repair, and for a restart.
	quietPeriod = 6 * time.Second
)

// quiesce stops all faults, waits until the nodes are equal, reads every key on every node, waits
// again, and runs the final checks.
func (w *world) quiesce() {
	w.faultsStopped, w.faultsStoppedAt = true, w.now
	w.net.heal()
	w.liftLimits()
	w.note("faults stop")
	w.awaitQuiescence()
	w.checkResolved()
	for _, n := range w.staying() {
		w.readAll(n)
	}
	w.awaitQuiescence()
	if w.options.Indexes {
		w.checkAllIndexes()
	}
	if w.options.Restores {
		w.checkRestoresEnded()
	}
	w.checkEqual()
	w.checkBases()
	w.checkWatches()
	w.checkAcknowledged()
}

// awaitQuiescence advances time until the nodes have been idle for quietPeriod.
func (w *world) awaitQuiescence() {
	since := w.now
	for end := w.now.Add(quiesceTimeout); w.err == nil; w.run(250 * time.Millisecond) {
		w.forgetRemoved()
		w.stepWatchers()
		switch why := w.pendingWork(); {
		case why == "" && w.now.Sub(since) >= quietPeriod:
			return
		case why != "" && w.now.After(end):
			w.fail("not quiescent after %v: %s", quiesceTimeout, why)
		case why != "":
			since = w.now
		}
	}
}

// pendingWork describes what keeps the cluster from being quiescent, or returns "".
func (w *world) pendingWork() string {
	var first []string
	for _, n := range w.staying() {
		switch {
		case !n.isUp():
			return n.name + " is down"
		case !n.driver.Ready():
			return n.name + " is not ready"
		case n.isTwinned():
			return n.name + " has a twin"
		case n.driver.NumStaged() > 0:
			return n.name + " has a staged table"
		case n.stopping, n.paused:
			return n.name + " is about to go down, or pauses"
		}
		d := n.driver.Digests()
		if first == nil {
			first = d
		}
		if !slices.Equal(first, d) {
			return fmt.Sprintf("%s has %v, %s has %v", w.staying()[0].name, first, n.name, d)
		}
		if n.driver.Unstable() > 0 {
			return fmt.Sprintf("%s has %d mutations that are not fully replicated", n.name, n.driver.Unstable())
		}
	}
	w.releaseForgotten() // every member that can return has done so
	for _, n := range w.staying() {
		if n.driver.Lone() > 0 {
			return fmt.Sprintf("%s has only tombstones at %d keys", n.name, n.driver.Lone())
		}
	}
	return ""
}

// readAll reads every key on a node.
func (w *world) readAll(n *node) {
	for _, table := range tables() {
		for _, key := range keys() {
			if w.err == nil && n.isUp() { // a fault that was already scheduled may still take the node down
				_, _, _ = n.read(table, key) // the node is ready, and read checks everything else
			}
		}
	}
	w.run(100 * time.Millisecond)
}

// checkResolved checks that the merger has resolved every conflict, even if no client has read it.
// The exception is a handler whose module is missing: the only node with its bytes died after the
// activation had been replicated. An operator would have to install the module again.
func (w *world) checkResolved() {
	seen := map[string]kv.State{}
	for _, n := range w.staying() {
		for _, c := range n.conflicts() {
			if c.Open && (seen[c.ID] == "" || seen[c.ID] == kv.Pending) {
				seen[c.ID] = c.State
			}
		}
	}
	for _, n := range w.staying() {
		for _, c := range n.conflicts() {
			active := n.table(c.Table).Active
			switch {
			case !c.Open || active == nil || active.Disabled || seen[c.ID] != kv.Pending:
			case !n.hasModule(active.SHA256):
				w.counts[CountModuleLost]++
			default:
				w.fail("no node has resolved conflict %s of %s/%s, merger %s", c.ID, c.Table, c.Key, c.Merger)
			}
		}
	}
}

// hasModule reports whether the node has all bytes of a module.
func (n *node) hasModule(sha256 string) bool {
	return slices.ContainsFunc(n.plugins(), func(p kv.PluginInfo) bool { return p.SHA256 == sha256 && p.Here })
}

func (n *node) conflicts() []kv.Conflict {
	if n.w.err != nil || !n.isUp() {
		return nil
	}
	var out []kv.Conflict
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		out, err = e.Conflicts(ctx)
		return err
	}, nil)
	if err != nil {
		n.w.fail("conflicts of %s: %w", n.name, err)
	}
	return out
}

// checkEqual checks that all nodes describe the tables alike, and that readers see the same everywhere.
func (w *world) checkEqual() {
	var first string
	for _, n := range w.staying() {
		if w.err != nil {
			return
		}
		visibleState := n.visibleState()
		if first == "" {
			first = visibleState
		}
		if visibleState != first {
			w.fail("%s and %s see different things:\n%s\n%s", w.staying()[0].name, n.name, first, visibleState)
		}
	}
	w.trace.add([]byte(first))
}

// visibleState describes everything that readers can see on a node.
func (n *node) visibleState() string {
	var b strings.Builder
	for _, table := range tables() {
		info := n.table(table)
		active := "none"
		if info.Active != nil {
			active = fmt.Sprintf("%+v", *info.Active)
			info.Undecided = 0 // like Status.Unresolved, it lags by a minute after a lost verdict, which is longer than a history
		}
		if info.Shadow != nil {
			active += fmt.Sprintf(" shadow %+v", *info.Shadow)
		}
		info.Active, info.Shadow = nil, nil
		info.Indexes, info.Jobs = nil, nil // each node builds its own; see checkAllIndexes
		if isLocal(table) {
			fmt.Fprintf(&b, "%+v epoch %d active %s\n", info.Options, info.Epoch, active)
			continue
		}
		fmt.Fprintf(&b, "%+v active %s\n", info, active)
		for _, key := range keys() {
			e, story, err := n.read(table, key)
			if story == nil {
				continue
			}
			fmt.Fprintf(&b, "%s: %v %.300q deleted %v %s %s siblings", key, err, e.Value, e.Deleted, e.State, e.Reason)
			for _, v := range e.Siblings {
				fmt.Fprintf(&b, " %s=%.12q at %v", v.Dot, v.Value, v.Stamp)
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// checkAcknowledged checks durability. Every node must now know every acknowledged write, unless
// its table was dropped or all of its holders have lost their data.
func (w *world) checkAcknowledged() {
	for _, id := range w.storyIDs() {
		for _, e := range w.stories[id].Events {
			if !w.survives(e) {
				continue
			}
			for _, n := range w.staying() {
				if w.err == nil && !n.kept(w.stories[id], e) && (id.at == "" || id.at == n.memoryID()) {
					w.fail("%s lacks the acknowledged write %v of %v, which %v had", n.name, e.Dot, id, w.holders[e])
				}
			}
		}
	}
}

// kept reports whether a write has survived on the node. Normally the node must know the write
// itself. For a lost put, it is enough to know its reissue or another write that replaced it. For a
// lost delete, it is enough that none of the versions that it removed is current.
func (n *node) kept(s *story, e *ghost.Event) bool {
	if by, ok := n.w.replayed[e]; ok {
		return n.kept(by.story, by.event)
	}
	if held, err := n.driver.Held(s.ID.table, s.ID.key); err == nil && held.Epoch == s.ID.epoch && held.Lost(e.Dot) {
		e.Lost = true // observe misses this if the node knew the write only through later ones
	}
	switch {
	case n.has(s.ID, e), e.Over: // the retirement record may have been deleted
		return true
	case !e.Lost:
		return false
	case e.Deleted:
		return !slices.ContainsFunc(s.Shown(n.known[s.ID]), func(f *ghost.Event) bool { return e.Past.Has(f.Index) })
	}
	return slices.ContainsFunc(s.Events, func(f *ghost.Event) bool { return f.Past.Has(e.Index) && n.kept(s, f) })
}

func (w *world) survives(e *ghost.Event) bool { return w.remembers(w.holders[e]) }

// remembers reports whether one of the holders has kept its data. A twin does not count: it may
// briefly act as a home, but is then rejected and its data is lost.
func (w *world) remembers(holders []holder) bool {
	return slices.ContainsFunc(holders, func(h holder) bool { return !isTwin(h.name) && w.node(h.name).memory == h.memory })
}

func (w *world) storyIDs() []storyID {
	var out []storyID
	for id := range w.stories {
		out = append(out, id)
	}
	slices.SortFunc(out, func(a, b storyID) int {
		return strings.Compare(fmt.Sprint(a.table, a.epoch, a.key), fmt.Sprint(b.table, b.epoch, b.key))
	})
	return out
}
