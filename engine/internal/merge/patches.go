package merge

import (
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/patch"
)

// The large values of a history are patches. Each points to what it was made from, and is immutable. So a record can be
// dropped without regard to the others, and a plan can expand its values without a lock.
//
//   - As the history grows, compact turns the values that are no longer current into patches against one whole value,
//     the source. After a single edit that is the old value, so a history that is collected soon has cost nothing.
//   - If a short history is going to stay, as it does while a member is absent, rebase makes each value a patch
//     against its successor. These chains end at the versions, which the replica has anyway. The history then takes
//     about what its edits have changed.
//
// The value of a current version stays whole, and shares its memory with the replica.

// patched is a value that is stored as a patch.
type patched struct {
	// The patch applies to the value of prior or, if that is nil, to source.
	source, patch []byte
	prior         *patched
	size          int64
}

// size returns the length of the whole value.
func (v *Value) size() int64 {
	if v.patched != nil {
		return v.patched.size
	}
	return int64(len(v.Bytes))
}

func (v *Value) isLarge() bool { return len(v.Bytes) >= patch.MinBytes || v.patched != nil }

// whole returns the value with its Bytes.
func (v Value) whole() Value {
	if v.patched == nil {
		return v
	}
	return v.patched.expand()
}

// expand fails only if memory is corrupt. Like any value that this node lacks, another member may then have it.
func (p *patched) expand() Value {
	patches := [][]byte{p.patch}
	for ; p.prior != nil; p = p.prior {
		patches = append(patches, p.prior.patch)
	}
	slices.Reverse(patches)
	value, err := patch.ApplyChain(p.source, patches, math.MaxInt)
	if err != nil {
		return Value{Kind: Missing}
	}
	return Value{Bytes: value}
}

func (v Version) whole() Version {
	v.Value = v.Value.whole()
	return v
}

// expand makes both values of a copy of a record whole.
func (r *Record) expand() { r.Value, r.Base, r.isCompacted = r.Value.whole(), r.Base.whole(), false }

// compaction is the state of a history that has large values.
type compaction struct {
	// source is what the next patch is made from, or nil. patchBytes is the size of the patches that have it.
	source     []byte
	patchBytes int
	// versions are the key's versions as of the last pass, and numAdded counts the records since then.
	versions []clock.Dot
	numAdded int
	// savedBytes is by how much the history's memory is less than history.bytes.
	savedBytes int64
	// isRebased is set from a rebase until the next change.
	isRebased bool
	// unrelated are the values that had too little in common for a patch at the last rebase.
	unrelated []valuePair
}

// memory returns what the history takes beyond the large values of the key's versions.
func (h *history) memory() int64 {
	if h.compaction == nil {
		return h.bytes
	}
	return h.bytes - h.compaction.savedBytes
}

// compact is called after records have been added. Each pass visits the whole history, so a long one is left until it
// has grown by a fraction.
func (s *Store) compact(h *history, versions []Version) {
	if h.compaction == nil {
		newest := h.records[len(h.records)-1]
		if !newest.Value.isLarge() && !newest.Base.isLarge() {
			return
		}
		h.compaction = &compaction{}
	}
	c := h.compaction
	c.isRebased, s.mayNeedRebase = false, true
	isSingleEdit := len(h.records) == 1 && hasDot(versions, h.records[0].Dot)
	if c.source == nil && !isSingleEdit {
		c.source = newestLargeValue(versions)
	}
	if c.numAdded >= len(h.records)/shortHistory {
		s.patchRecords(h, versions)
	}
}

// newestLargeValue returns nil if no version has one.
func newestLargeValue(versions []Version) (value []byte) {
	var newest clock.Timestamp
	for i := range versions {
		if v := &versions[i]; v.Value.isLarge() && v.Stamp >= newest {
			value, newest = v.Value.Bytes, v.Stamp
		}
	}
	return value
}

// patchRecords compacts the records that have been added.
func (s *Store) patchRecords(h *history, versions []Version) {
	c := h.compaction
	before := h.memory()
	for _, r := range h.records {
		if r.isCompacted {
			continue
		}
		if !h.hasBaseInParent(r) {
			r.Base = c.patchOf(r.Base)
		}
		r.isCompacted = !hasDot(versions, r.Dot) // the value of a current version stays whole
		if r.isCompacted {
			r.Value = c.patchOf(r.Value)
		}
	}
	h.endPass(versions)
	s.count(h, h.memory()-before)
}

func (h *history) hasBaseInParent(r *Record) bool {
	return r.BaseIsParent && r.Base.isLarge() && h.find(r.Parents[0]).hasValue()
}

// endPass lets the bases share their parents' values, in whichever form those now have, and measures the result.
func (h *history) endPass(versions []Version) {
	for _, r := range h.records {
		if h.hasBaseInParent(r) {
			r.Base = h.find(r.Parents[0]).Value
		}
	}
	c := h.compaction
	c.versions, c.numAdded = c.versions[:0], 0
	for _, v := range versions {
		c.versions = append(c.versions, v.Dot)
	}
	h.measure()
}

// hasValue reports whether r, which may be nil, has the value of its write.
func (r *Record) hasValue() bool { return r != nil && r.Value.Kind == Present }

// patchOf returns a value as a patch, or makes it the source of the next ones. It also does that once the patches have
// cost as much as another source would, since they grow with their distance from it.
func (c *compaction) patchOf(v Value) Value {
	isLargeAndWhole := v.patched == nil && v.isLarge()
	if !isLargeAndWhole || isSameMemory(v.Bytes, c.source) {
		return v
	}
	var p []byte
	if c.patchBytes < len(c.source) {
		p = patch.Make(c.source, v.Bytes, patch.XXH3)
	}
	if p == nil {
		c.source, c.patchBytes = v.Bytes, 0
		return v
	}
	c.patchBytes += len(p)
	return Value{patched: &patched{source: c.source, patch: p, size: int64(len(v.Bytes))}}
}

func isSameMemory(a, b []byte) bool { return len(a) == len(b) && len(a) > 0 && &a[0] == &b[0] }

// patchedBytes is the memory of a patched, without its slices.
const patchedBytes = 80

// measure finds out what a history with large values really takes, by counting each allocation once.
func (h *history) measure() {
	c := h.compaction
	if c == nil {
		return
	}
	m := tally{isCounted: map[*byte]bool{}}
	for _, d := range c.versions {
		if r := h.find(d); r != nil && len(r.Value.Bytes) >= patch.MinBytes {
			m.isCounted[&r.Value.Bytes[0]] = true
		}
	}
	c.patchBytes = 0
	for _, r := range h.records {
		m.bytes += r.overhead()
		for _, v := range []*Value{&r.Value, &r.Base} {
			if added := m.addValue(v); added > 0 && isSameMemory(v.patched.source, c.source) {
				c.patchBytes += added
			}
		}
	}
	if len(c.source) > 0 && !m.isCounted[&c.source[0]] {
		c.source = nil
	}
	c.savedBytes = h.bytes - m.bytes
}

// tally adds up the sizes of slices.
type tally struct {
	bytes     int64
	isCounted map[*byte]bool
}

// addValue returns the size of the value's patch, if it has one that has not been counted before.
func (t *tally) addValue(v *Value) (patchBytes int) {
	t.add(v.Bytes)
	for p := v.patched; p != nil && t.add(p.patch); p = p.prior {
		t.add(p.source)
		t.bytes += patchedBytes
		patchBytes = len(v.patched.patch)
	}
	return patchBytes
}

// add counts a slice, unless it has been counted before.
func (t *tally) add(b []byte) (isNew bool) {
	if isNew = len(b) > 0 && !t.isCounted[&b[0]]; isNew {
		t.isCounted[&b[0]] = true
		t.bytes += int64(len(b))
	}
	return isNew
}

// keepCompaction is called once the records of a former history have been added again under other dots.
func (s *Store) keepCompaction(former *history, rename func(clock.Dot) clock.Dot) {
	h := s.histories[former.key]
	if former.compaction == nil || h == nil {
		return
	}
	before := h.memory()
	h.compaction = &compaction{}
	for _, d := range former.compaction.versions {
		h.compaction.versions = append(h.compaction.versions, rename(d))
	}
	h.measure()
	s.count(h, h.memory()-before)
}
