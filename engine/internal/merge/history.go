package merge

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// history holds the records of one key. A nil history is empty. The fields that every visit reads come
// first, so that they share a cache line.
type history struct {
	key     string
	records []*Record     // in no particular order
	more    *historyIndex // nil for most keys
	// bytes is the size of the records and their whole values. A base that is the value of a record here
	// is not counted again.
	bytes int64
	// viewNumber is the Store's when the records' notes were last valid.
	viewNumber uint32
	// isDue is set while the history is queued for collection.
	isDue bool
	room  [4]*Record // one more would move a history to the allocator's next size class
	// first is the memory of the first record, which for most keys is the only one.
	first storedRecord
	// dropped is the newest timestamp among the records that were dropped.
	dropped clock.Timestamp
	// compaction is nil unless the history has had a large value.
	compaction *compaction
}

// historyIndex is what only a long or unusual history needs.
type historyIndex struct {
	byDot map[clock.Dot]*Record // nil while the history is short
	byID  map[ID]*Record
	// twins are the records whose ID occurs more than once, oldest first.
	twins []*Record
	// waiting are the records whose base is the value of a parent that has not arrived.
	waiting []*Record
	// withRole are the writes that have a Role.
	withRole []clock.Dot
	// deletes are the records for which deletesValue is true.
	deletes []*Record
}

// shortHistory is the number of records up to which a linear search is faster than a map.
const shortHistory = 16

func (h *history) all() []*Record {
	if h == nil {
		return nil
	}
	return h.records
}

func (h *history) twins() []*Record {
	if h == nil || h.more == nil {
		return nil
	}
	return h.more.twins
}

func (h *history) index() *historyIndex {
	if h.more == nil {
		h.more = &historyIndex{}
	}
	return h.more
}

func (h *history) isIndexed() bool { return h != nil && h.more != nil && h.more.byDot != nil }

// find returns the record of a write, or nil.
func (h *history) find(d clock.Dot) *Record {
	if h.isIndexed() {
		return h.more.byDot[d]
	}
	for _, r := range h.all() {
		if r.Dot == d {
			return r
		}
	}
	return nil
}

// withID returns a record that has the ID, which must not be zero, or nil.
func (h *history) withID(id ID) *Record {
	if h.isIndexed() {
		return h.more.byID[id]
	}
	for _, r := range h.all() {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// add appends a record whose dot is new.
func (h *history) add(r *Record) {
	if r.ID != (ID{}) {
		h.noteTwin(r)
	}
	if r.BaseIsParent && r.Base.Kind == Missing {
		h.index().waiting = append(h.index().waiting, r)
	}
	if r.role() != NoRole {
		h.index().withRole = append(h.index().withRole, r.Dot)
	}
	if r.deletesValue() {
		h.index().deletes = append(h.index().deletes, r)
	}
	h.bytes += h.sizeOf(r)
	h.records = append(h.records, r)
	if len(h.records) == len(h.room)+1 {
		clear(h.room[:]) // the records have moved, and must not be kept alive from here
	}
	switch {
	case h.isIndexed():
		h.more.enter(r)
	case len(h.records) > shortHistory:
		h.index().byDot, h.more.byID = map[clock.Dot]*Record{}, map[ID]*Record{}
		for _, r := range h.records {
			h.more.enter(r)
		}
	}
}

func (x *historyIndex) enter(r *Record) {
	x.byDot[r.Dot] = r
	if r.ID != (ID{}) {
		x.byID[r.ID] = r
	}
}

func (h *history) noteTwin(r *Record) {
	other := h.withID(r.ID)
	if other == nil {
		return
	}
	x := h.index()
	if !slices.Contains(x.twins, other) {
		x.twins = append(x.twins, other)
	}
	x.twins = append(x.twins, r)
	slices.SortFunc(x.twins, byAge)
}

func (h *history) sizeOf(r *Record) int64 {
	n := r.overhead() + r.Value.size()
	if r.BaseIsParent {
		if p := h.find(r.Parents[0]); p != nil && p.Value.Kind == Present {
			return n
		}
	}
	return n + r.Base.size()
}

// reindex derives everything else from the records again.
func (h *history) reindex() {
	records := h.records
	h.records, h.more, h.bytes = records[:0], nil, 0
	if cap(records) > 4*max(len(records), shortHistory) {
		h.records = nil
	}
	for _, r := range records {
		h.add(r)
	}
	h.measure()
}

// valueOf returns the value of a write: from its own record, or from that of an edit of it. It may be a patch.
func (h *history) valueOf(d clock.Dot) (Value, bool) {
	if r := h.find(d); r != nil && r.Value.Kind != Missing {
		return r.Value, true
	}
	for _, r := range slices.Backward(h.all()) {
		isEditOfIt := r.BaseIsParent && r.Parents[0] == d
		if isEditOfIt && r.Base.Kind != Missing {
			return r.Base, true
		}
	}
	return Value{}, false
}

// rankOf returns the rank of a version. One without a record has that of a placeholder.
func (h *history) rankOf(v Version) Rank {
	if r := h.find(v.Dot); r != nil {
		return r.Rank
	}
	return Rank{Class: Late, Stamp: v.Stamp}
}

// highest returns the record of highest rank among the versions, or nil if none has one.
func (h *history) highest(versions []Version) (top *Record) {
	for _, v := range versions {
		if r := h.find(v.Dot); r != nil && r.outranks(top) {
			top = r
		}
	}
	return top
}

func hasDot(versions []Version, d clock.Dot) bool {
	return slices.ContainsFunc(versions, func(v Version) bool { return v.Dot == d })
}
