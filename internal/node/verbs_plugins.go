package node

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// InstallPlugin implements the method of kvnode.Node.
func (n *Node) InstallPlugin(ctx context.Context, name string, module []byte, l kv.Limits, opts ...kv.InstallOption) (kv.PluginInfo, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return kv.PluginInfo{}, err
	}
	return e.InstallPlugin(ctx, name, module, l, opts...)
}

// Plugins implements the method of kvnode.Node.
func (n *Node) Plugins(ctx context.Context) ([]kv.PluginInfo, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugins(ctx)
}

// Plugin implements the method of kvnode.Node.
func (n *Node) Plugin(ctx context.Context, plugin string) ([]kv.PluginInfo, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.Plugin(ctx, plugin)
}

// ExportPlugin implements the method of kvnode.Node.
func (n *Node) ExportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.ExportPlugin(ctx, plugin)
}

// RemovePlugin implements the method of kvnode.Node.
func (n *Node) RemovePlugin(ctx context.Context, plugin string) error {
	e, err := n.AwaitEngine(ctx)
	if err != nil {
		return err
	}
	return e.RemovePlugin(ctx, plugin)
}

// Activate implements the method of kvnode.Node.
func (n *Node) Activate(ctx context.Context, table, plugin string) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.Activate(ctx, table, plugin)
}

// ActivateAs implements the method of kvnode.Node.
func (n *Node) ActivateAs(ctx context.Context, table, plugin string, mode kv.MergeMode) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.ActivateAs(ctx, table, plugin, mode)
}

// ActivateWith implements the method of kvnode.Node.
func (n *Node) ActivateWith(ctx context.Context, table, plugin string, a kv.Activation) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.ActivateWith(ctx, table, plugin, a)
}

// Rollback implements the method of kvnode.Node.
func (n *Node) Rollback(ctx context.Context, table string) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.Rollback(ctx, table)
}

// ForceRollback implements the method of kvnode.Node.
func (n *Node) ForceRollback(ctx context.Context, table string) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.ForceRollback(ctx, table)
}

// Disable implements the method of kvnode.Node.
func (n *Node) Disable(ctx context.Context, table string) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	info, err := e.Table(ctx, table)
	if err == nil {
		err = checkDisabling(&info)
	}
	if err != nil {
		return kv.Handler{}, err
	}
	return e.Disable(ctx, table)
}

// checkDisabling refuses to show one person's edit of a document in place of its merge. A table whose check is disabled
// takes no writes, and so gets no further siblings.
func checkDisabling(t *kv.TableInfo) error {
	const refusal = "readers of the three-way table %s would get one edit in place of a merge: "
	switch h := t.Active; {
	case h == nil || h.Disabled || h.Merge != kv.MergeThreeWay:
		return nil
	case !h.ChecksWrites:
		return reword.As(fmt.Sprintf(refusal+"run 'kvnode plugin activate' or 'kvnode plugin rollback' instead", t.Name), kv.ErrBadOption)
	case t.Conflicts > 0:
		return reword.As(fmt.Sprintf(refusal+"run 'kvnode conflict settle %[1]s --all' first", t.Name), kv.ErrBadOption)
	}
	return nil
}

// ActivateShadow implements the method of kvnode.Node.
func (n *Node) ActivateShadow(ctx context.Context, table, plugin string) (kv.Handler, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.Handler{}, err
	}
	return e.ActivateShadow(ctx, table, plugin)
}

// Shadow implements the method of kvnode.Node.
func (n *Node) Shadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.ShadowReport{}, err
	}
	return e.Shadow(ctx, table)
}

// EndShadow implements the method of kvnode.Node.
func (n *Node) EndShadow(ctx context.Context, table string) (kv.ShadowReport, error) {
	e, err := n.Router.HandlerEngine(ctx, table)
	if err != nil {
		return kv.ShadowReport{}, err
	}
	return e.EndShadow(ctx, table)
}

// HandlerLog implements the method of kvnode.Node.
func (n *Node) HandlerLog(ctx context.Context, plugin string, follow bool) iter.Seq2[kv.LogLine, error] {
	if plugin == "" {
		return n.handlerLog.Lines(ctx, follow, func(kv.LogLine) bool { return true })
	}
	modules, err := n.Plugin(ctx, plugin)
	if err != nil {
		return FailedSeq[kv.LogLine](err)
	}
	return n.handlerLog.Lines(ctx, follow, func(line kv.LogLine) bool {
		return slices.ContainsFunc(modules, func(p kv.PluginInfo) bool { return p.SHA256 == line.SHA256 })
	})
}
