package engine

// Whether removals win.
//
// The choice is a field of a table's handler record, apart from the rules, and each call of the handler gets it as a flag.
// A table gets kv.RemovalsWin together with its first handler for JSON, if that module obeys the flag. From then on, only
// AlterTable and its rollback change it. So the tables of earlier releases keep their results. So do Redis tables,
// whose clients cannot be told that their write has lost.

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

var errIgnoresRemovals = fmt.Errorf("%w: removals: only json-merge and plugins with rules let them win: "+
	"name such a handler, and if it was built before version 0.5.0, build it again", kv.ErrBadOption)

// withRemovals returns a handler that runs with the choice of a record.
func withRemovals(loaded LoadedHandler, r catalogue.Handler) LoadedHandler {
	if h, ok := loaded.(RemovalHandler); ok && r.RemovalsWin() {
		return h.WithWinningRemovals()
	}
	return loaded
}

// checkRemovals refuses a choice that the module with this SHA-256 cannot have.
func (sh *sharedState) checkRemovals(sha string, asked kv.Removals) error {
	switch {
	case asked == "", asked == kv.RemovalsLose:
		return nil
	case asked != kv.RemovalsWin:
		return fmt.Errorf("%w: removals %.40q: use win or lose", kv.ErrBadOption, asked)
	}
	if err := sh.requireProtocolLevel(level17, "removals that win"); err != nil {
		return err
	}
	if !sh.loader.sectionsOf(sha).obeysRemovals {
		return errIgnoresRemovals
	}
	return nil
}

func (sh *sharedState) canLetRemovalsWin(sha string) bool {
	return sh.store.understands(level17) && sh.loader.sectionsOf(sha).obeysRemovals
}

// withFirstRemovals adds the choice to the result of firstHandler. It makes a record if the choice needs one.
func (sh *sharedState) withFirstRemovals(first *catalogue.Handler, o kv.TableOptions, mode kv.MergeMode, asked kv.Removals) (*catalogue.Handler, error) {
	var rec catalogue.Handler
	if first != nil {
		rec = *first
	} else if p, isInstalled := sh.firstModule(o.Handler); isInstalled {
		rec = p.Handler(0, sh.unixMilli())
		rec.Merge = sh.modeFor(o, p, catalogue.Handler{}, mode)
	}
	losesByDefault := asked == "" && kinds.Has(o, kinds.TypedValues)
	if asked == kv.RemovalsLose || losesByDefault || !sh.canLetRemovalsWin(rec.SHA256) {
		return first, sh.checkRemovals(rec.SHA256, asked)
	}
	return new(rec.WithRemovals(true)), sh.checkRemovals(rec.SHA256, asked)
}

// firstModule returns the module that a new table without a configuration gets.
func (sh *sharedState) firstModule(plugin string) (catalogue.Plugin, bool) {
	if own, isBuiltin := sh.builtin(plugin); isBuiltin {
		return sh.currentVersion(plugin, own)
	}
	return sh.store.firstPlugin(plugin)
}

// removalsAfter returns the choice of a table that activates the module with this SHA-256. It is that of the table's
// latest handler for JSON, even if it has run another kind of handler since.
func (sh *sharedState) removalsAfter(t *table, sha string) (win bool) {
	if !sh.loader.sectionsOf(sha).obeysRemovals {
		return false
	}
	all := sh.store.earlierHandlers(t)
	if current, hasHandler := sh.store.handler(t); hasHandler {
		all = append(all, current)
	}
	for _, h := range slices.Backward(all) {
		needs := sh.needsOfModule(catalogue.Plugin{Name: h.Plugin, SHA256: h.SHA256}, h.Merge)
		if hasChosen := h.RemovalsWin() || sh.loader.sectionsOf(h.SHA256).obeysRemovals; hasChosen || needs.values == jsonValues {
			return h.RemovalsWin()
		}
	}
	return sh.store.understands(level17) && !t.hasTypedValues()
}

// adoptRemovals gives the default to a table that has just got its first handler by an installation.
func (e *Engine) adoptRemovals(ctx context.Context, t *table) error {
	if first, ok := e.shared.store.handler(t); !ok || t.hasTypedValues() || !e.shared.canLetRemovalsWin(first.SHA256) {
		return nil
	}
	return e.changeHandler(ctx, t, func(h catalogue.Handlers, _ bool) (catalogue.Handlers, error) {
		h.Active = h.Active.WithRemovals(true)
		h.Active.Epoch++
		return h, nil
	})
}

// checkAlteredRemovals refuses a choice before AlterTable has changed anything.
func (e *Engine) checkAlteredRemovals(ctx context.Context, t *table, o kv.TableOptions) error {
	if o.Removals != kv.RemovalsWin {
		return e.shared.checkRemovals("", o.Removals)
	}
	if err := cmp.Or(e.installBuiltin(ctx, o.Handler), e.upgradeBuiltin(ctx, t)); err != nil {
		return err
	}
	p, _ := e.shared.moduleAskedFor(t, t.name, o)
	return e.shared.checkRemovals(p.SHA256, o.Removals)
}

// setRemovals changes the choice of a table, unless asked is empty.
func (e *Engine) setRemovals(ctx context.Context, t *table, asked kv.Removals) error {
	if asked == "" {
		return nil
	}
	return e.adjustHandler(ctx, t, func(h *catalogue.Handler) error {
		*h = h.WithRemovals(asked == kv.RemovalsWin)
		return nil
	})
}

// checkSameRemovals is the part of CreateTable's comparison with an existing table that concerns the choice.
func (s *store) checkSameRemovals(name string, asked kv.Removals) error {
	t, err := s.table(name)
	if err != nil || asked == "" {
		return nil //nolint:nilerr // a table that has just been dropped differs in nothing
	}
	if rec, _ := s.handler(t); rec.RemovalsWin() != (asked == kv.RemovalsWin) {
		return fmt.Errorf("%w: its removals do not %s: change that with 'kvnode table alter'", kv.ErrTableExists, asked)
	}
	return nil
}

// earlierHandlers returns the previous handlers of a table, oldest first, even those whose modules have been removed.
func (s *store) earlierHandlers(t *table) []catalogue.Handler {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if held := s.facts.Handlers[t.name]; held.Active.TableEpoch == t.epoch {
		return slices.Clone(held.Earlier)
	}
	return nil
}
