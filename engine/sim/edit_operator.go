package sim

import (
	"context"
	"crypto/sha256"
	"fmt"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// hasTable reports whether a node has the three-way table. If not, it usually creates it, as a
// program does when it starts, with or without naming the mode.
func (x *editors) hasTable(n *node) bool {
	if _, exists := n.driver.TableEpoch(editTable); exists {
		return true
	}
	o, module := x.table, editModule
	switch {
	case x.switches, x.w.bug.siblings:
		module = siblingsEditModule
	case x.w.chance(0.5):
		o.Merge = kv.MergeThreeWay
	}
	if n.install(editTable, module) == nil {
		_ = n.create(editTable, o) // create checks the outcome itself
	}
	return false
}

// isThreeWay reports whether the table must merge three-way at a node. Unless the history switches
// the mode, it always must, whatever the node says.
func (x *editors) isThreeWay(n *node) bool {
	if !x.switches {
		return true
	}
	active := n.table(editTable).Active
	return active != nil && active.Merge == kv.MergeThreeWay
}

func (x *editors) hidesDeletes() bool { return x.table.Deletes == kv.HiddenDeletes }

// operate makes an operator's calls at random intervals.
func (x *editors) operate() {
	x.later(x.w.about(x.operates), func() {
		if n := x.nodeFor(0, 1); n != nil && x.hasTable(n) {
			x.operateAt(n)
		}
		x.operate()
	})
}

func (x *editors) operateAt(n *node) {
	switch {
	case !x.isThreeWay(n):
		if x.w.now.Sub(x.w.begin) > x.switchAfter {
			x.activate(n, editModule)
		}
	case !x.breaksHandler || x.w.chance(0.3):
		x.settle(n, pick(x.w, x.keys))
	case !x.hasSoundHandler(n):
		x.activate(n, editModule)
	case x.w.profile.traps && x.w.chance(0.7):
		x.activate(n, trappingEditModule)
	default:
		n.disable(editTable)
	}
}

// hasSoundHandler reports whether the table is three-way at a node, with a handler that is enabled
// and does not trap.
func (x *editors) hasSoundHandler(n *node) bool {
	active := n.table(editTable).Active
	return x.isThreeWay(n) && active != nil && !active.Disabled && active.SHA256 == moduleHash(editModule) && n.hasModule(active.SHA256)
}

func moduleHash(module string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(module))) }

// activate installs a module, and makes it the table's three-way handler.
func (x *editors) activate(n *node, module string) {
	if n.install(editTable, module) != nil {
		return
	}
	var refusals []error
	if active := n.table(editTable).Active; active == nil || active.Merge != kv.MergeThreeWay {
		refusals = append(refusals, kv.ErrNoQuorum) // a member may be absent
	}
	_ = n.alter("activate "+module+" as three-way", func(ctx context.Context, e *engine.Engine) error { // alter checks the outcome itself
		_, err := e.ActivateAs(ctx, editTable, moduleHash(module), kv.MergeThreeWay)
		return err
	}, refusals...)
}
