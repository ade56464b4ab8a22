package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Values that are lost, and not deleted.
//
// The only copy of a stock of 100 is lost, and Anna, who has read it, sells one. Her put finds the key absent, so it gets a
// tombstone as its sibling, which keeps its record. A handler that counts a delete as 0 would make -1 of that, and one that
// lets deletes win would discard the sale. So that tombstone has the kind Expired, which no handler sees.
//
// A key without any version may also have been deleted, and its tombstone removed. If no trace of that is left, and all that the
// client has read is lost, nothing tells the two cases apart, and the edit is kept.

// lostValue describes a read of which every version is lost.
type lostValue struct {
	// earlierDeletes are the tombstones that the lost value had replaced.
	earlierDeletes []clock.Dot
}

// NoteLostValue says that all the versions that the client of a put has read are lost. They had replaced earlierDeletes.
func NoteLostValue(e *Edit, earlierDeletes []clock.Dot) { e.lostValue = &lostValue{earlierDeletes} }

// EditsLostValue reports whether a key with these versions lacks the value that was read only because that is lost. e may
// be nil.
func EditsLostValue(e *Edit, versions []Version) bool {
	if e == nil || e.lostValue == nil {
		return false
	}
	if len(versions) == 0 {
		return e.Last == nil // otherwise the table's history shows a delete
	}
	return !slices.ContainsFunc(versions, func(v Version) bool { return !slices.Contains(e.lostValue.earlierDeletes, v.Dot) })
}
