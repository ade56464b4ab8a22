package gateway

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

var errTakesNoHandler = fmt.Errorf("%w: strong tables and content tables run no handlers", kv.ErrUnsupported)

// ModuleReplayer runs a module that is not installed on recorded conflicts.
type ModuleReplayer = func(ctx context.Context, module []byte, l kv.Limits, conflicts []kv.Conflict) ([]kv.Replayed, error)

// ReplayModule is Replay for a module that is not installed, with the default limits. It replays the
// table's newest conflicts, or all recorded ones if limit is zero. Calls run one at a time, because
// each compiles its module outside the node's budget for plugins.
func (v View) ReplayModule(ctx context.Context, table string, module []byte, limit int) ([]kv.Replayed, error) {
	if err := v.check(ReplayModule); err != nil {
		return nil, err
	}
	g := v.gateway
	switch t, err := g.store.Table(ctx, table); {
	case err != nil:
		return nil, err
	case g.replayModule == nil:
		return nil, ErrNotImplemented
	case t.Options.Consistency == kv.Strong || t.Options.Copies > 0:
		return nil, errTakesNoHandler
	}
	select {
	case g.replaying <- struct{}{}:
		defer func() { <-g.replaying }()
	case <-ctx.Done():
		return nil, fmt.Errorf("wait for another replay: %w", ctx.Err())
	}
	conflicts, err := g.store.Conflicts(ctx, kv.OfTable(table), kv.AtMost(limit))
	if err != nil {
		return nil, err
	}
	return g.replayModule(ctx, module, kv.Limits{}, conflicts)
}
