package gateway

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/kv"
)

var errTakesNoHandler = fmt.Errorf("%w: strong tables and content tables run no handlers", kv.ErrUnsupported)

// ModuleReplayer runs a module that is not installed on recorded conflicts.
type ModuleReplayer = func(ctx context.Context, module []byte, l kv.Limits, conflicts []kv.Conflict) ([]kv.Replayed, error)

// ReplayModule is Replay for a module that is not installed, with the limits that it would get. It replays the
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
	case g.replayModule == nil, g.node == nil:
		return nil, ErrNotImplemented
	case kinds.Has(t.Options, kinds.NoHandler):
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
	limits := pluginlimits.InheritedIn(ctx, g.node, table, module)
	out := journal.Replays{All: []kv.Replayed{}}
	for isFirst := true; isFirst || len(conflicts) > 0; isFirst = false { // a bad module is refused even without conflicts
		var batch []kv.Conflict
		if batch, conflicts, err = v.nextBatch(ctx, conflicts); err != nil {
			return nil, err
		}
		replayed, err := g.replayModule(ctx, module, limits, batch)
		if err != nil {
			return nil, err
		}
		out.Add(replayed)
	}
	return out.All, nil
}

// nextBatch returns the first of the listed conflicts, with the values that the listing has left out.
func (v View) nextBatch(ctx context.Context, listed []kv.Conflict) (batch, rest []kv.Conflict, _ error) {
	for size := 0; len(listed) > 0 && size < journal.MaxLoadedBytes; listed = listed[1:] {
		c, err := listed[0], error(nil)
		if c.Brief {
			c, err = v.gateway.store.Conflict(ctx, c.ID)
		}
		switch {
		case err == nil:
			batch, size = append(batch, c), size+journal.Size(&c)
		case !errors.Is(err, kv.ErrNoConflict): // otherwise it has just been evicted
			return nil, nil, err
		}
	}
	return batch, listed, nil
}
