package engine

// Plugins that upgrade documents to a shape; see package ownrules.
//
// No record has the shape: the compiled module is asked. A table's shape only goes down if the caller insists, because
// a plugin cannot merge the documents of a higher shape than its own, and one without a shape merges them wrongly.

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/format/jsonchanges"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// ShapeHandler is a LoadedHandler that may upgrade documents.
type ShapeHandler interface {
	// Shape returns 0 if it upgrades none.
	Shape() int
	// Upgrade returns a value in that shape, or the value itself if it cannot be upgraded.
	Upgrade(ctx context.Context, key string, value []byte) (_ []byte, fuel uint64)
}

func shapeOfLoaded(loaded LoadedHandler) int {
	if h, ok := loaded.(ShapeHandler); ok {
		return h.Shape()
	}
	return 0
}

// upgradeValues replaces values with what a handler has merged in their place. Its overlaps name the places of those. In the
// values as they were written, a renamed field would look removed, and restoring that change would remove it.
func upgradeValues(ctx context.Context, loaded LoadedHandler, key string, values ...*[]byte) {
	if h, ok := loaded.(ShapeHandler); ok {
		for _, value := range values {
			*value, _ = h.Upgrade(ctx, key, *value)
		}
	}
}

// shapeForHistory upgrades the values of a key at the expense of an end user. A value stays as it is if the request has ended.
func (sh *sharedState) shapeForHistory(ctx context.Context, t *table, key string) (history.Shape, error) {
	record, hasHandler := sh.store.handler(t)
	if !hasHandler || !sh.loader.sectionsOf(record.SHA256).hasShape {
		return history.Shape{}, nil
	}
	loaded, err := sh.loader.load(ctx, record)
	handler, hasShape := loaded.(ShapeHandler)
	if err != nil || !hasShape {
		return history.Shape{}, err
	}
	checker := sh.checkerOf(ctx, t)
	var last, upgraded []byte // the base of an edit is usually the value of the one before
	upgrade := func(value []byte) []byte {
		if bytes.Equal(value, last) {
			return upgraded
		}
		endTurn, err := checker.takeTurn(ctx)
		if err != nil {
			return value
		}
		defer endTurn()
		result, fuel := handler.Upgrade(ctx, key, value)
		checker.charge(time.Duration(fuel / fuelPerNanosecond))
		last, upgraded = value, result
		return result
	}
	return history.Shape{Number: handler.Shape(), Upgrade: upgrade}, nil
}

// checkShapeSupport refuses a module with a shape while some member could not load it.
func (sh *sharedState) checkShapeSupport(hasShape bool) error {
	if !hasShape {
		return nil
	}
	return sh.requireProtocolLevel(level17, "a plugin that upgrades documents")
}

// shapeOf returns 0 if a record's module has no shape, or has been removed.
func (l *loader) shapeOf(ctx context.Context, r catalogue.Handler) (int, error) {
	if _, isInstalled := l.store.plugin(catalogue.PluginKey(r.Plugin, r.SHA256)); !isInstalled {
		return 0, nil
	}
	if !l.sectionsOf(r.SHA256).hasShape {
		return 0, nil
	}
	loaded, err := l.loadModule(ctx, r)
	if err != nil {
		return 0, fmt.Errorf("read the shape of %s, which --force skips: %w", r.Plugin, err)
	}
	return shapeOfLoaded(loaded), nil
}

// errShapesUnchecked interrupts a change of the handler record.
var errShapesUnchecked = errors.New("the shapes of the modules must be compared first")

// decideModule is decideHandlerSettling for a decision that may replace the module. No module can be loaded under the
// catalogue's lock, so the decision is repeated once the two shapes have been compared.
func (e *Engine) decideModule(
	ctx context.Context, t *table, force bool, decide func(catalogue.Handlers) (catalogue.Handlers, error),
) (catalogue.Handler, error) {
	var from, to catalogue.Handler
	for {
		rec, err := e.decideHandlerSettling(ctx, t, func(before catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
			after, err := decide(before)
			if isCompared := before.Active.SameModule(from) && after.Active.SameModule(to); err != nil || isCompared {
				return after, err
			}
			from, to = before.Active, after.Active
			return after, errShapesUnchecked
		})
		if !errors.Is(err, errShapesUnchecked) {
			return rec, err
		}
		if err := e.shared.checkShapes(ctx, from, to, force); err != nil {
			return catalogue.Handler{}, err
		}
	}
}

// checkShapes says whether a table may go from one module to another.
func (sh *sharedState) checkShapes(ctx context.Context, from, to catalogue.Handler, force bool) error {
	if err := sh.checkShapeSupport(sh.loader.sectionsOf(to.SHA256).hasShape); err != nil || force || from.SHA256 == to.SHA256 {
		return err
	}
	present, err := sh.loader.shapeOf(ctx, from)
	if err != nil || present == 0 {
		return err
	}
	next, err := sh.loader.shapeOf(ctx, to)
	if err != nil || next >= present {
		return err
	}
	has := fmt.Sprintf("only the shape %d", next)
	if next == 0 {
		has = "no shape"
	}
	return reword.As(fmt.Sprintf("the table's documents may have the shape %d, but this module of %s has %s, so late edits of them can be lost: "+
		"correct the newer plugin instead, or pass --force to 'kvnode plugin activate' or 'kvnode plugin rollback'", present, to.Plugin, has), kv.ErrBadOption)
}

// isOnlyUpgraded reports whether a handler's value differs from an earlier one in nothing but its shape. A shadow or a replay
// would otherwise report every merge of documents that have not been converted.
func isOnlyUpgraded(ctx context.Context, loaded LoadedHandler, key string, value, earlier []byte) bool {
	if shapeOfLoaded(loaded) == 0 {
		return false
	}
	upgradeValues(ctx, loaded, key, &earlier)
	return len(jsonchanges.Find(textruns.Strip(earlier), textruns.Strip(value)).Changes) == 0
}

// liveInShapeOf returns the live view of a conflict, with the shadow's value if that is only its upgrade.
func (l *loader) liveInShapeOf(ctx context.Context, f ShadowConflict, shadow view) view {
	live := f.live
	if shadow.endsAs(live) || !l.sectionsOf(f.Job.handler.SHA256).hasShape {
		return live
	}
	if loaded, err := l.load(ctx, f.Job.handler); err == nil && isOnlyUpgraded(ctx, loaded, f.Job.key, shadow.value, live.value) {
		live.value = shadow.value
	}
	return live
}
