package sim

import (
	"slices"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// previousSeeds selects the histories with previous values: those whose seed is a multiple of it.
const previousSeeds = 3

// previousTables lists the tables whose changes carry their previous values. It is empty in most
// histories.
type previousTables []shard.Table

// flag marks the writes to these tables, as package tables does for the option WatchPrevious. The
// request may be nil.
func (ts previousTables) flag(r *shard.Request) {
	for i := 0; r != nil && i < len(r.Writes); i++ {
		if slices.Contains(ts, r.Writes[i].Key.Table()) {
			r.Writes[i].RecordsPrevious = true
		}
	}
}

// checkPrevious compares the previous value of a change with the mirror.
func (wt *watcher) checkPrevious(e shard.Entry) {
	w, got := wt.w, e.Previous
	old, isThere := wt.mirror[e.Key]
	switch isRecorded := slices.Contains(w.previous, e.Key.Table()); {
	case isRecorded != (got != nil):
		w.fail("version %d of %v has the previous value %+v, and its table records them: %t", e.Version, e.Key, got, isRecorded)
	// An expired key may be missing from the mirror because a scan had already skipped it.
	case !isRecorded, !isThere && wt.hasBurst && e.Fate == shard.Expired:
	case got.IsOmitted && isThere && wt.mayOmit && got.Value == nil:
		w.counts["previous values omitted"]++
	case got.IsOmitted || got.IsAbsent == isThere || string(got.Value) != old.value:
		w.fail("version %d of %v has the previous value %+v, and the watcher had %+v", e.Version, e.Key, *got, old)
	default:
		w.counts["previous values watched"]++
	}
}
