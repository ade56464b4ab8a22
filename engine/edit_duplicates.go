package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/kv"
)

// readable is mergeable for a reader of the key. A repeated write or a settlement does not count if
// it would only undo a hidden delete. With visible deletes, the plan sees to that.
func (t *table) readable(key string, versions []replica.Version) []replica.Version {
	isDeleted := len(versions) > 1 && t.isThreeWay() && t.options.Deletes != kv.VisibleDeletes &&
		slices.ContainsFunc(versions, func(v replica.Version) bool { return v.Deleted })
	if isDeleted {
		t.partition(key).view(func(r *replica.Replica) { isDeleted = r.AreValuesReplaced(key, versions) })
	}
	if isDeleted {
		return nil
	}
	return t.mergeable(versions)
}
