package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
	"github.com/kvnode/kvnode/internal/base/format/mergecheck"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// A card with 5 votes is removed. One node undoes that, while a late vote brings the card back at another, with 6. A node
// that had both would have refused the undo, and applying it would give 11. So a plan skips an undo whose call has an
// overlap, if it adds something that the other side has added too. That is the rule for restores, within a document.
// The overlap is still reported. A user's handler need not report overlaps or list changes, so its values are compared too.

// needsUndosCompared excludes the two handlers that report all overlaps, so that their results stay as they are.
func needsUndosCompared(plugin string) bool {
	return plugin != kinds.DocumentHandler && plugin != kinds.TextHandler
}

// maybeSkipUndo returns the verdict of a call with an undo, or else one with the other side's value.
func (r *planRun) maybeSkipUndo(ctx context.Context, c *mergeCall, v Verdict) (Verdict, error) {
	undo, other := c.versions[c.stamps.Undo-1], c.versions[2-c.stamps.Undo]
	if len(v.Overlaps) > 0 {
		switch isSkipped, err := r.doBothAdd(ctx, c); {
		case err != nil:
			return v, err
		case isSkipped:
			v.Value = other.Value
			return v, nil
		}
	}
	if !r.comparesUndos || v.Kind != kv.VerdictValue {
		return v, nil
	}
	values := mergecheck.ConcurrentUndo{Base: c.base.Value, Undo: undo.Value, Other: other.Value, Merged: v.Value}
	if place, found := values.AddedTwice(); found {
		v.Value = other.Value
		v.Overlaps, v.NumOverlaps = []string{place}, 1
	}
	return v, nil
}

// doBothAdd reports whether two versions add the same member or element to their base, as far as the handler can tell.
func (r *planRun) doBothAdd(ctx context.Context, c *mergeCall) (bool, error) {
	handler, ok := r.loaded.(StampHandler)
	hasDelete := c.base.Deleted || slices.ContainsFunc(c.versions[:], func(v replica.Version) bool { return v.Deleted })
	if !ok || !handler.ListsChanges() || hasDelete {
		return false, nil
	}
	isAdded := map[uint64]bool{}
	for _, v := range c.versions {
		changes, fuel, err := handler.ListChanges(ctx, r.key, c.base.Value, v.Value)
		r.fuel += fuel
		if err != nil && !errors.Is(err, fieldstamp.ErrNotListed) {
			return false, err // another node would get a result
		}
		for _, change := range changes {
			if change.Kind == fieldstamp.Added && isAdded[change.Place] {
				return true, nil
			}
			isAdded[change.Place] = change.Kind == fieldstamp.Added
		}
	}
	return false, nil
}
