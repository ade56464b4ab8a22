package engine

import (
	"bytes"
	"errors"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
	"github.com/kvnode/kvnode/internal/device/push"
)

// A device's put has the key's whole value, so an edit of one field would bring all of an erased record back. While the
// record of an erasure exists (erase.go), a core therefore refuses the edits that may be based on an erased value.

var errErasedBase = errors.New("the key has been erased since the device read it, and this edit would bring the erased value back: " +
	"run 'kvnode pending rm'")

// checkErased refuses a put unless its base is known to be newer than the erasures of its key. A creation and a delete
// bring nothing back. No partition may be locked.
func (sh *sharedState) checkErased(t *table, w *replica.Write, pushed *push.Write) error {
	erased, _ := sh.store.erasedTables()
	until := erased[t.name].Until(w.Key)
	if until == 0 || pushed.IsNew || pushed.IsDelete {
		return nil
	}
	var isBaseNewer bool
	t.partition(w.Key).view(func(r *replica.Replica) {
		versions := r.Get(w.Key)
		isBase := func(v replica.Version) bool { return !v.Deleted && bytes.Equal(v.Value, pushed.Base) }
		isNewer := func(d clock.Dot) bool {
			isParent := func(v replica.Version) bool { return v.Dot == d && !v.Deleted && v.Stamp >= until }
			return slices.ContainsFunc(versions, isParent) || r.Edits().StampOfValue(w.Key, d) >= until
		}
		isBaseNewer = slices.ContainsFunc(versions, isBase) || slices.ContainsFunc(w.Edit.Parents, isNewer)
	})
	if isBaseNewer {
		return nil
	}
	return errErasedBase
}
