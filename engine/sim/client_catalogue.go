package sim

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// The calls in this file change the catalogue on a node. Each passes to alter the errors that it
// expects; any other error is a violation. The simulation installs a table's plugins under the
// table's own name.

func (n *node) create(table string, o kv.TableOptions) error {
	_, existed := n.driver.TableEpoch(table)
	o = n.w.withSiteOptions(o)
	return n.alter("create "+table+" "+o.String(), func(ctx context.Context, e *engine.Engine) error {
		_, err := e.CreateTable(ctx, table, o)
		if _, exists := n.driver.TableEpoch(table); exists && !existed {
			n.noteCreated(table)
		}
		return err
	}, kv.ErrTableExists)
}

func (n *node) drop(table string) error {
	n.w.countDrop()
	n.w.noteDrop(table)
	return n.alter("drop "+table, func(ctx context.Context, e *engine.Engine) error { return e.DropTable(ctx, table) }, kv.ErrNoTable)
}

func (n *node) install(name, module string) error {
	return n.alter("install "+module+" as "+name, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.InstallPlugin(ctx, name, []byte(module), kv.Limits{})
		return err
	}, kv.ErrMemoryFull)
}

func (n *node) activate(table, plugin string) error {
	return n.alter("activate "+plugin+" for "+table, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Activate(ctx, table, plugin)
		return err
	}, kv.ErrNoTable, kv.ErrNoPlugin)
}

// changeShadow either ends the table's shadow, a handler that is tried out beside the active one,
// or makes a random one of the table's modules its shadow.
func (n *node) changeShadow(table string) {
	all := n.versions(table)
	if len(all) == 0 || n.w.chance(0.2) {
		_ = n.alter("end the shadow of "+table, func(ctx context.Context, e *engine.Engine) error {
			_, err := e.EndShadow(ctx, table)
			return err
		}, kv.ErrNoTable, kv.ErrNoShadow)
		return
	}
	ref := pick(n.w, all).SHA256
	_ = n.alter("shadow "+table+" by "+ref, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.ActivateShadow(ctx, table, ref)
		return err
	}, kv.ErrNoTable, kv.ErrNoPlugin)
}

// rollBackHandler returns the table to its previous handler, with Engine.Rollback.
func (n *node) rollBackHandler(table string) {
	err := n.alter("roll back "+table, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Rollback(ctx, table)
		return err
	}, kv.ErrNoTable, kv.ErrNoEarlier)
	if err == nil {
		n.w.counts[CountStepBack]++
	}
}

// disable disables the table's handler.
func (n *node) disable(table string) {
	err := n.alter("disable the handler of "+table, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Disable(ctx, table)
		return err
	}, kv.ErrNoTable, kv.ErrNoHandler)
	if err == nil {
		n.w.counts[CountDisable]++
	}
}

// remove tries to uninstall a random one of the table's modules. The node refuses if it is in use.
func (n *node) remove(table string) {
	all := n.versions(table)
	if len(all) == 0 {
		return
	}
	ref := pick(n.w, all).SHA256
	err := n.alter("remove "+ref, func(ctx context.Context, e *engine.Engine) error { return e.RemovePlugin(ctx, table+"@"+ref) },
		kv.ErrNoPlugin, kv.ErrPluginInUse)
	if err == nil {
		n.w.counts[CountRemove]++
	}
}

// versions returns the modules installed under the table's name, oldest first.
func (n *node) versions(table string) []kv.PluginInfo {
	return slices.DeleteFunc(n.plugins(), func(p kv.PluginInfo) bool { return p.Name != table })
}

// activateOlder activates a random one of the table's modules other than the newest.
func (n *node) activateOlder(table string) {
	all := n.versions(table)
	if len(all) < 2 {
		return
	}
	if n.activate(table, pick(n.w, all[:len(all)-1]).SHA256) == nil {
		n.w.counts[CountRollBack]++
	}
}

// plugins returns the installed modules, oldest first, or none while the node is not ready.
func (n *node) plugins() []kv.PluginInfo {
	var all []kv.PluginInfo
	_, err := n.driver.Call(func(ctx context.Context, e *engine.Engine) (err error) {
		all, err = e.Plugins(ctx)
		return err
	}, nil)
	if err != nil && !errors.Is(err, kv.ErrNotReady) {
		n.w.fail("modules of %s: %w", n.name, err)
	}
	return all
}

// alter makes a call that changes the catalogue, and checks the node afterwards. An error is a
// violation unless it is in expected, or is explained by the state of the cluster.
func (n *node) alter(what string, call func(ctx context.Context, e *engine.Engine) error, expected ...error) error {
	err := n.invoke(what, call, func(nodes int, err error) {
		n.w.answered(n, what, nodes, err)
	})
	n.observe()
	if err == nil || errors.Is(err, kv.ErrNotReady) {
		return err
	}
	isFull := func(m *node) bool { return !m.hasReliableDisk() }
	// There may be no node that could store the table.
	if errors.Is(err, kv.ErrNoQuorum) && slices.ContainsFunc(n.w.nodes, isFull) {
		return err
	}
	// A member has crashed after its registration had left it, but not the record of its level.
	if errors.Is(err, kv.ErrOldMembers) && slices.ContainsFunc(n.members(), func(m kv.Member) bool { return !m.Connected || !m.Ready }) {
		return err
	}
	for _, e := range expected {
		if errors.Is(err, e) {
			return err
		}
	}
	n.w.fail("%s: %s: %w", n.name, what, err)
	return err
}
