package gateway

import (
	"context"
	"crypto/sha256"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// timePerModuleByte estimates assembling a module, verifying its hash, and sending it.
const timePerModuleByte = 10 * time.Nanosecond

// ExportPlugin implements [Node]. No module belongs to one table, so it needs the right to read all. But a
// device merges with its table's handler if that has rules or is built in, so whoever may read that table gets such a
// module by its SHA-256.
func (v View) ExportPlugin(ctx context.Context, plugin string) (module []byte, _ error) {
	refusal := v.user.Check(access.Everywhere(access.Read))
	if refusal == nil {
		return v.gateway.exportPlugin(ctx, plugin)
	}
	if isHash := len(plugin) == 2*sha256.Size; !isHash {
		return nil, refusal
	}
	tables, err := v.Tables(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(tables, func(t kv.TableInfo) bool { return t.Active != nil && t.Active.SHA256 == plugin })
	if at < 0 || !v.runsOnDevices(ctx, *tables[at].Active) {
		return nil, refusal
	}
	err = v.readInTurn(ctx, func() (_ time.Duration, err error) {
		// Another plugin may have that hash as its name.
		module, err = v.gateway.exportPlugin(ctx, tables[at].Active.Plugin+"@"+plugin)
		return time.Duration(len(module)) * timePerModuleByte, err
	})
	return module, err
}

func (g *Gateway) exportPlugin(ctx context.Context, plugin string) ([]byte, error) {
	if g.node == nil {
		return nil, ErrNotImplemented
	}
	return g.node.ExportPlugin(ctx, plugin)
}

func (v View) runsOnDevices(ctx context.Context, h kv.Handler) bool {
	if h.HasRules {
		return true
	}
	found, err := v.gateway.store.Plugin(ctx, h.Plugin+"@"+h.SHA256)
	return err == nil && len(found) == 1 && found[0].Builtin
}
