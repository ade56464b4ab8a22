package history

// Cleo adds 10 to a sum, and Anna goes back to the version before that. To undo Cleo's edit would now subtract the 10 again.
// The history does not say which version Anna has chosen, so such an undo is refused unless it changes no sum.

import (
	"fmt"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// guardAfterGoingBack wraps the decision for the undo of one edit.
func (k *keyHistory) guardAfterGoingBack(e *Edit, decide decision) decision {
	return func(shown Shown, handler Handler) (*Result, error) {
		undone, err := decide(shown, handler)
		if err != nil || undone == nil || !undone.Exists || !shown.Exists {
			return undone, err
		}
		all := k.wentBackAfter(e.Accepted)
		later := slices.IndexFunc(all, func(p Position) bool { return !k.isUndone(p.ID) })
		if later >= 0 && changesSum(handler, shown.Value, undone.Value) {
			return nil, e.Refuse(reasonAfterGoingBack(all[later].ID))
		}
		return undone, k.b.err
	}
}

// wentBackAfter returns the edits since a time that have gone back, in the order of their acceptance. It decodes no entry.
func (k *keyHistory) wentBackAfter(accepted clock.Timestamp) (all []Position) {
	k.eachEntry(math.MaxInt, func(row, _ []byte) {
		if p := positionAtEnd(row); p.Accepted > accepted && wentBack.isOn(p.ID) {
			all = append(all, p)
		}
	})
	slices.SortFunc(all, Position.compareAcceptance)
	return all
}

// isUndone follows the chain of single undos.
func (k *keyHistory) isUndone(id ID) bool { return k.has(id.OfUndo()) && !k.isUndone(id.OfUndo()) }

// changesSum reports whether a change counts twice if two sides make it.
func changesSum(handler Handler, before, after Value) bool {
	twice, _, err := handler(after, after, before)
	return err != nil || !twice.isEquivalent(after)
}

func reasonAfterGoingBack(id ID) string {
	return fmt.Sprintf("edit %.8s has gone back to an earlier version since, and may have taken it back: undo that first, or %s", id, adviceToSave)
}

// applyGoingBack is apply for a replay that drops some edits, which going back may have taken back too.
func (r *replay) applyGoingBack(e *Edit) error {
	switch {
	case e.Kind != Changed, e.base().isEquivalent(r.value):
		return r.apply(e)
	case e.IsCurrent && r.reached[xxh3.Hash(e.Value)]: // that version has none of the dropped edits
		r.set(e.value())
		return nil
	case changesSum(r.handler, e.base(), e.value()):
		return r.newest.Refuse(reasonAfterGoingBack(e.ID))
	}
	return r.apply(e)
}
