package kvnode

import (
	"context"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/node/handlers"
	"github.com/kvnode/kvnode/kv"
)

var (
	_ kv.PluginExporter    = (*Node)(nil)
	_ kv.MergeActivator    = (*Node)(nil)
	_ kv.HandlerConfigurer = (*Node)(nil)
)

// Builtins lists the names of the handlers that are built into every node.
func Builtins() []string { return handlers.BuiltinNames() }

// InstallPlugin validates a WebAssembly module and replicates it to all nodes; see
// [engine.Engine.InstallPlugin].
func (n *Node) InstallPlugin(ctx context.Context, name string, module []byte, l Limits, opts ...InstallOption) (PluginInfo, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return PluginInfo{}, err
	}
	return e.InstallPlugin(ctx, name, module, l, opts...)
}

// Plugins lists the installed modules, grouped by name. Both the names and the modules of each name
// are in the order of their installation.
func (n *Node) Plugins(ctx context.Context) ([]PluginInfo, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugins(ctx)
}

// Plugin describes in detail all modules of a name, or the one module that NAME@NUMBER or a SHA-256
// identifies; see [engine.Engine.Plugin].
func (n *Node) Plugin(ctx context.Context, plugin string) ([]PluginInfo, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugin(ctx, plugin)
}

// ExportPlugin returns the bytes of a module exactly as they were installed.
func (n *Node) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.ExportPlugin(ctx, plugin)
}

// RemovePlugin removes a module from all nodes; see [engine.Engine.RemovePlugin].
func (n *Node) RemovePlugin(ctx context.Context, plugin string) error {
	e, err := partsOf(n).AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.RemovePlugin(ctx, plugin)
}

// Activate makes a plugin the conflict handler of an eventual table; see [engine.Engine.Activate].
func (n *Node) Activate(ctx context.Context, table, plugin string) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.Activate(ctx, table, plugin)
}

// ActivateAs is Activate with a merge mode; see [kv.MergeActivator].
func (n *Node) ActivateAs(ctx context.Context, table, plugin string, mode MergeMode) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.ActivateAs(ctx, table, plugin, mode)
}

// ActivateWith is Activate or ActivateShadow with a handler configuration; see [kv.HandlerConfigurer].
func (n *Node) ActivateWith(ctx context.Context, table, plugin string, a Activation) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.ActivateWith(ctx, table, plugin, a)
}

// Rollback reactivates an eventual table's previous handler; see [engine.Engine.Rollback].
func (n *Node) Rollback(ctx context.Context, table string) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.Rollback(ctx, table)
}

// Disable switches off an eventual table's handler until the next Activate or Rollback; see
// [engine.Engine.Disable].
func (n *Node) Disable(ctx context.Context, table string) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.Disable(ctx, table)
}

// ActivateShadow runs a plugin on an eventual table's conflicts beside the active handler. Its
// verdicts are compared but have no effect; see [engine.Engine.ActivateShadow].
func (n *Node) ActivateShadow(ctx context.Context, table, plugin string) (Handler, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return Handler{}, err
	}
	return e.ActivateShadow(ctx, table, plugin)
}

// Shadow reports how the verdicts of a table's shadow handler differ from those of the active one.
func (n *Node) Shadow(ctx context.Context, table string) (ShadowReport, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return ShadowReport{}, err
	}
	return e.Shadow(ctx, table)
}

// EndShadow stops a table's shadow handler on all nodes, and returns its final report.
func (n *Node) EndShadow(ctx context.Context, table string) (ShadowReport, error) {
	e, err := routerOf(n).HandlerEngine(ctx, table)
	if err != nil {
		return ShadowReport{}, err
	}
	return e.EndShadow(ctx, table)
}

// HandlerLog yields the latest lines that this node's handlers have printed, and the reasons for
// their traps, oldest first. plugin selects modules as in [Node.Plugin], or all if it is empty; an
// unknown plugin yields only ErrNoPlugin. With follow the sequence continues with new lines until
// ctx is done. The log survives restarts in place.
func (n *Node) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[LogLine, error] {
	if plugin == "" {
		return partsOf(n).HandlerLog.Lines(ctx, follow, func(LogLine) bool { return true })
	}
	modules, err := n.Plugin(ctx, plugin)
	if err != nil {
		return failedSeq[LogLine](err)
	}
	return partsOf(n).HandlerLog.Lines(ctx, follow, func(line LogLine) bool {
		return slices.ContainsFunc(modules, func(p PluginInfo) bool { return p.SHA256 == line.SHA256 })
	})
}
