package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// A node that has not heard of a change of mode keeps writing versions with ancestries instead of records. A fallback
// plan finds the base of such a version there.

// baseInAncestry implements merge.Key.BaseOf for these versions.
func baseInAncestry(vs []Version) func(clock.Dot, func(clock.Dot) bool) (merge.Version, []clock.Dot, bool) {
	return func(d clock.Dot, isMerged func(clock.Dot) bool) (base merge.Version, ancestors []clock.Dot, ok bool) {
		at := slices.IndexFunc(vs, func(v Version) bool { return v.Dot == d })
		if at < 0 || vs[at].Past.isNone() {
			return base, nil, false
		}
		past := vs[at].Past
		for i, a := range slices.Backward(past.list()) {
			if isMerged(a.Dot) {
				isNearest := a.linear && i+1 != past.gap // otherwise a later one may be merged too
				return a.ForMerge(), ancestors, isNearest && !a.Lacks
			}
			ancestors = append(ancestors, a.Dot)
		}
		return merge.Version{Value: merge.Value{Kind: merge.Absent}}, ancestors, past.fromRoot
	}
}
