package replica

import (
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// MayHaveChanged reports whether the replica has a mutation of the key that the context seen does not
// cover, even one that has been replaced since. It ignores the actors for which isIgnored is true. The
// answer comes from the dot log, and is true if that does not reach back to seen.
func (r *Replica) MayHaveChanged(key string, seen clock.Context, isIgnored func(clock.Actor) bool) bool {
	for a, entry := range r.clock.All() {
		if entry.Max() <= seen[a] || isIgnored(a) {
			continue
		}
		for _, unseen := range entry.Within(clock.Interval{Lo: seen[a] + 1, Hi: math.MaxUint64}) {
			records := r.log.within(a, unseen)
			if lacksSome(records, unseen) || slices.ContainsFunc(records, func(rec indexedRecord) bool { return rec.key == key }) {
				return true
			}
		}
	}
	return false
}
