package replica

import (
	"cmp"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// A device may deliver a write long after it was made. Its version then has an edit time, which takes the
// place of the timestamp wherever the newest version matters to users: for handlers, in the canonical
// order, and for expiry. Ranks, ancestries and collection keep the timestamp, since they need to know what
// a node had seen.
//
// Devices have wrong clocks, so an edit time has two bounds. It is earlier than the version's timestamp,
// or the version has none. And it is later than the times of the versions that the write has read, so a
// value that was overwritten is never the newest.

// logicalMask selects the logical counter of a timestamp.
const logicalMask = 1<<16 - 1

// Time returns the timestamp that users and handlers see: Stamp, moved back to the edit time if there is
// one. It keeps the logical counter, and with it the tag.
func (v *Version) Time() clock.Timestamp { return cmp.Or(v.editStamp(), v.Stamp) }

// editStamp is Time for a version that has an edit time, and otherwise 0.
func (v *Version) editStamp() clock.Timestamp {
	if v.EditTime.IsNever() {
		return 0
	}
	return v.EditTime.timestamp() | v.Stamp&logicalMask
}

// compareTime is the canonical order.
func (v Version) compareTime(w Version) int {
	return cmp.Or(cmp.Compare(v.Time(), w.Time()), v.Dot.Compare(w.Dot))
}

// instantOf returns the millisecond of a timestamp.
func instantOf(t clock.Timestamp) Instant { return InstantOf(int64(t >> 16)) }

// editTimeOf returns the edit time of the version that a write makes with the given timestamp. k is the key
// before the write, and old has its versions.
func (r *Replica) editTimeOf(w *Write, k *merge.Key, d *merge.Draft, old []Version, stamp clock.Timestamp) (at Instant) {
	switch {
	case w.Settles:
		at = settledTime(w, old, d)
	case !w.EditTime.IsNever():
		at = InstantOf(max(w.EditTime.UnixMilli(), instantOf(r.threeWay.edits.TimeOfRead(k, d)).UnixMilli()+1))
	}
	if at.IsNever() || !instantOf(stamp).isAfter(at) {
		return Instant{}
	}
	return at
}

// settledTime returns the time of the newest version that a settlement replaces, so that settling does not
// make a value newer than an edit that a device has yet to deliver. A delete that has lost does not count.
func settledTime(w *Write, old []Version, d *merge.Draft) Instant {
	var newest clock.Timestamp
	for i := range old {
		v := &old[i]
		isLosingDelete := v.Deleted && !w.Delete
		if d.Replaces(v.Dot) && !isLosingDelete {
			newest = max(newest, v.Time())
		}
	}
	if newest == 0 {
		return w.EditTime
	}
	return instantOf(newest)
}

// timeOfRemovedDelete returns the time of the tombstone for a late write to a key of which nothing is left. The zero
// Instant means now, so that a delete whose time is not known stays in force.
func (r *Replica) timeOfRemovedDelete(w *Write) Instant {
	if w.EditTime.IsNever() {
		return Instant{}
	}
	if _, deleted, _ := r.threeWay.edits.LastOverwritten(w.Key); deleted != 0 {
		return instantOf(deleted)
	}
	if !merge.FollowsUndatedDelete(w.Edit) {
		return Instant{}
	}
	// Where the newest version wins, a tombstone of today would discard an edit of yesterday, even if the key was deleted last week.
	return InstantOf(w.EditTime.UnixMilli() - 1)
}

// followRead makes a write newer than the versions that its client has read, if those have not arrived. This node's
// clock may be behind that of their node.
func (w *Write) followRead(d *merge.Draft) {
	const millisecond = 1 << 16
	if d.IsAhead && w.Edit != nil {
		w.Now = max(w.Now, w.Edit.ReadTime+millisecond)
	}
}
