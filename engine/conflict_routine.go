package engine

import (
	"slices"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/counter"
	"github.com/kvnode/kvnode/internal/features/redis/value"
)

// isRoutineMerge reports whether siblings are only counted. In a table whose scope is the site, a counter
// that two sites use has new siblings all the time, which would push everything else out of the journal
// and the log. Their merge cannot fail and needs no base, so it is left to the readers. The same goes for
// Redis values whose merge discards nothing, unless the handler gets whole values. Increments that have their counts are
// routine in any scope.
func (sh *sharedState) isRoutineMerge(t *table, versions []replica.Version) bool {
	if t.areIncrements(t.shown(versions)) {
		return true
	}
	if !t.isPerSite() {
		return false
	}
	if t.hasTypedValues() {
		return !t.isWhole() && value.DiscardsNothing(redisValues(versions))
	}
	rec, hasHandler := sh.store.handler(t)
	return hasHandler && rec.Plugin == counterHandler && !rec.Disabled && !slices.ContainsFunc(versions, isNotCounter)
}

func isNotCounter(v replica.Version) bool {
	if len(v.Value) > maxCounterBytes {
		return true
	}
	_, err := counter.Parse(v.Value, uint64(v.Stamp))
	return err != nil
}
