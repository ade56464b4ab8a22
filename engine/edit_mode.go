package engine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// A table's merge mode is a field of its handler record, so that it changes and rolls back together
// with the module. An empty field means kv.MergeSiblings that nobody has chosen, which upgradeBuiltin
// may change. The field stays empty while some member does not know it.

var _ kv.MergeActivator = (*Engine)(nil)

// isThreeWay reports whether the table's writes are recorded as edits. It takes no lock.
func (t *table) isThreeWay() bool { return t.parts[0].threeWay.Load() }

// mergeMode returns the table's mode. It takes no lock.
func (t *table) mergeMode() kv.MergeMode {
	switch {
	case !t.isThreeWay():
		return kv.MergeSiblings
	case t.hasTypedValues():
		return kv.MergeWhole
	}
	return kv.MergeThreeWay
}

// alignMergeModesLocked gives the partitions of the tables the mode of their handler record.
func (s *store) alignMergeModesLocked(tables []*table) {
	for _, t := range tables {
		rec, _ := s.facts.Handler(t.name, t.epoch, t.options.Handler)
		if is := rec.RecordsEdits(); is != t.isThreeWay() {
			updateAll(t.partitions(), func() {
				for _, p := range t.parts {
					p.threeWay.Store(is)
					p.rep.SetThreeWay(is)
				}
			})
		}
	}
}

func (t *table) partitions() []*partition { return append([]*partition(nil), t.parts[:]...) }

// mergeable is visible for a merge. The hidden deletes of a three-way table stay if two values do,
// because a plan also applies the edits that those deletes have replaced.
func (t *table) mergeable(versions []replica.Version) []replica.Version {
	mayHaveDeleteBesideValues := len(versions) > 2 && t.isThreeWay() && !replica.IsAbsent(versions)
	if mayHaveDeleteBesideValues && len(t.shown(versions)) > 1 {
		return versions
	}
	return t.visible(versions)
}

// checkMergeMode refuses a mode that a table with these options and this handler cannot have.
func checkMergeMode(o kv.TableOptions, plugin string, mode kv.MergeMode) error {
	switch {
	case mode == "" || mode == kv.MergeSiblings:
		return nil
	case mode != kv.MergeThreeWay && mode != kv.MergeWhole:
		return fmt.Errorf("%w: merge %.40q: use %s or %s, or %s for a Redis table", kv.ErrBadOption, mode, kv.MergeThreeWay, kv.MergeSiblings, kv.MergeWhole)
	case o.Evict != "":
		return errThreeWayCache
	case !kinds.AllowsMode(o, mode):
		return modeRefusal(o, mode)
	case plugin == counterHandler:
		return fmt.Errorf("%w: merge %s: the handler %s counts every increment as it is: leave the option out", kv.ErrBadOption, mode, plugin)
	}
	return nil
}

func modeRefusal(o kv.TableOptions, mode kv.MergeMode) error {
	switch {
	case kinds.AllowsMode(o, kv.MergeWhole):
		return fmt.Errorf("%w: merge %s: the values of a Redis table have types: use %s", kv.ErrBadOption, mode, kv.MergeWhole)
	case kinds.CanBeThreeWay(o):
		return fmt.Errorf("%w: merge %s is for Redis tables, and the handler of any other gets whole values anyway: use %s", kv.ErrBadOption, mode, kv.MergeThreeWay)
	}
	return fmt.Errorf("%w: merge %s: owned and content tables merge in their own ways: leave the option out", kv.ErrBadOption, mode)
}

// checkMergeOption is checkMergeMode for CreateTable and AlterTable. The mode needs a handler, unless
// it is kv.MergeSiblings and none is named.
func (sh *sharedState) checkMergeOption(o kv.TableOptions, plugin string, isNamed bool, mode kv.MergeMode) error {
	needsHandler := mode != "" && (mode != kv.MergeSiblings || isNamed)
	if err := checkMergeMode(o, plugin, mode); err != nil || !needsHandler {
		return err
	}
	_, isBuiltin := sh.builtin(plugin)
	isNamedBuiltin := isBuiltin && isNamed
	if _, err := sh.store.findPlugin(plugin); err != nil && !isNamedBuiltin {
		return fmt.Errorf("merge %s: the mode belongs to the table's handler, which must be installed first: %w", mode, err)
	}
	return nil
}

// modeFor returns the mode with which a module is activated in place of before, if asked is wanted.
func (sh *sharedState) modeFor(o kv.TableOptions, p catalogue.Plugin, before catalogue.Handler, asked kv.MergeMode) kv.MergeMode {
	own, _ := sh.builtinOf(p.Name, p.SHA256)
	asksForThreeWay := p.ThreeWay || own.ThreeWay
	switch {
	case !kinds.AllowsMode(o, asked):
		return ""
	case asked != "":
		return asked
	case before.Merge == kv.MergeWhole: // no module asks for it, so it is the table's choice
		return before.Merge
	case before.Plugin == p.Name && before.Merge != "":
		return before.Merge
	case asksForThreeWay && kinds.CanBeThreeWay(o):
		return kv.MergeThreeWay
	}
	return ""
}

// setMergeMode changes only the mode of a table's handler, if it has one.
func (e *Engine) setMergeMode(ctx context.Context, t *table, mode kv.MergeMode) error {
	if mode == "" || !kinds.AllowsMode(t.options, mode) {
		return nil
	}
	return e.adjustHandler(ctx, t, func(h *catalogue.Handler) error {
		h.Merge = mode
		return nil
	})
}

// checkSameMode is the part of CreateTable's comparison with an existing table that concerns the mode.
func (s *store) checkSameMode(name string, asked kv.MergeMode) error {
	t, err := s.table(name)
	differs := err == nil && asked != "" && t.mergeMode() != asked
	if !differs {
		return nil // a table that has just been dropped differs in nothing
	}
	return fmt.Errorf("%w: it has merge=%s, not %s", kv.ErrTableExists, t.mergeMode(), asked)
}

var errAbsentAtSwitch = reword.As("no quorum: a change of the merge mode needs all members", kv.ErrNoQuorum)

// checkSwitch refuses to change the mode of a table in use while a member is absent. That member would keep writing in
// the old mode, and no handler could merge those versions with the others. A table without keys is exempt, so that a
// program can create its tables during a network split.
func (sh *sharedState) checkSwitch(t *table) error {
	v := sh.published.Load()
	absent := v.disconnectedNames(v.known)
	isInUse := t.isReplicated() && slices.ContainsFunc(t.parts[:], (*partition).hasKeys)
	if len(absent) == 0 || !isInUse {
		return nil
	}
	return fmt.Errorf("%w (not connected: %s): bring them back, forget them, or keep the mode with --merge %s",
		errAbsentAtSwitch, strings.Join(absent, ", "), t.mergeMode())
}

// errMustSettle interrupts a change of the handler record.
var errMustSettle = errors.New("the table's conflicts must be settled first")

// decideHandlerSettling is decideHandler, but first settles the conflicts of a three-way table whose
// module is about to get all siblings at once. That would count equal edits once, and find no base.
// With another module, the open conflicts are left for that to decide.
func (e *Engine) decideHandlerSettling(ctx context.Context, t *table, decide func(catalogue.Handlers, bool) (catalogue.Handlers, error)) (catalogue.Handler, error) {
	hasConflicts := t.isThreeWay() && len(t.conflicts()) > 0
	unsafeSwitch := e.shared.checkSwitch(t)
	rec, err := e.decideHandler(ctx, t, func(before catalogue.Handlers, found bool) (catalogue.Handlers, error) {
		after, err := decide(before, found)
		changesOnlyMode := after.Active.Merge != t.mergeMode() && after.Active.SHA256 == before.Active.SHA256
		// An edit has brought a deleted document back, and nobody has written it since. It must not vanish now.
		changesRemovals := after.Active.RemovalsWin() != before.Active.RemovalsWin() && after.Active.SHA256 == before.Active.SHA256
		mustSettle := hasConflicts && (changesOnlyMode || changesRemovals)
		// A broken three-way handler can always be replaced with another module, whatever its mode.
		switchesMode := after.Active.RecordsEdits() != t.isThreeWay() && (changesOnlyMode || !t.isThreeWay())
		if err == nil && switchesMode {
			err = unsafeSwitch
		}
		if err == nil && mustSettle {
			err = errMustSettle
		}
		return after, err
	})
	if !errors.Is(err, errMustSettle) {
		return rec, err
	}
	if _, err := e.Settle(ctx, t.name); err != nil {
		return rec, fmt.Errorf("the mode is unchanged, because %w: %w", errMustSettle, err)
	}
	return e.decideHandler(ctx, t, decide)
}
