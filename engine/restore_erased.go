package engine

// A restore leaves out the values that this cluster has erased since the backup, and their histories.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// markLeadMillis is how far a mark's time can be ahead of its erasure, since it must be later than each erased version.
const markLeadMillis = 10

// isErasedEntry reports whether the value of a key in the backup has been erased.
func (o *restoration) isErasedEntry(t *table, e *archive.Entry) bool {
	if len(e.Versions) == 0 || o.shared.store.marks.IsEmpty() {
		return false
	}
	var written erasure.Time
	for _, v := range e.Versions {
		written = max(written, erasureTimeOf(v.Stamp))
	}
	return o.isErased(t, string(e.Key), erasure.Time(e.Notes().Created), written)
}

// isErased decides on a value by the times of its creation and of its last write. The creation time is 0 for long ago, but
// also in content tables and in backups from before 0.4.0, which have none.
func (o *restoration) isErased(t *table, key string, created, written erasure.Time) bool {
	erased, saved := o.shared.erased(t, key), o.savedMarks.Lookup(t.name, key)
	switch {
	case created >= erased.Latest:
		return false
	case saved.Latest >= erased.Latest:
		// The backup knows the erasure, so the key was created again after it, unless it was erased while the backup ran.
		return int64(saved.Latest) > o.madeAt+markLeadMillis && written < saved.Latest
	case written <= erased.Latest:
		return true
	}
	// A later write in this cluster is an edit of the erased value by a member that was cut off. In another cluster, such as the
	// one of which this is a copy for tests, it is a value that was never erased.
	isRemovedHere := erased.Removing.Time > max(created, saved.Latest)
	return isRemovedHere && o.isOfThisCluster()
}

func (o *restoration) isOfThisCluster() bool {
	own := originsOf(o.shared.store.secrets())
	return o.lineage != nil && slices.ContainsFunc(o.lineage.Origins, func(origin uint64) bool { return slices.Contains(own, origin) })
}

// applyLateMarks removes the keys that were erased while the restore filled their staged table, which no erasure examines.
func (o *restoration) applyLateMarks(since uint64) {
	marks := &o.shared.store.marks
	for _, t := range o.shared.markedTables() {
		if name := o.shared.markTable(t); o.tables[t.name] != nil && len(marks.Since(name, since)) > 0 {
			marks.Rescan(name)
			o.engine.wakeLoop()
		}
	}
}
