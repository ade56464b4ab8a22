package replica

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// A replica estimates its own memory, so that the node can stay within a limit. The estimates are
// kept up to date with every change, and reading them takes constant time. TestMemoryIsCloseToTheHeap
// compares them with the heap.

// The memory of the parts of a replica, beyond keys and values.
const (
	// slotBytes is a key's share of its trie leaf, with the free slots, and of the key cache.
	slotBytes = 28
	// treeItemBytes is a key's share of one B-tree: of the sorted index, the expiry times, the
	// conflicts, the tombstones or the candidates.
	treeItemBytes = 44
	// ancestryBytes is an ancestry without its entries, and ancestorBytes one entry.
	ancestryBytes, ancestorBytes = 64, 128
	// contextBytes is a stored causal context, and unstrippedBytes its key's entry in the strip queue.
	contextBytes, unstrippedBytes = 320, 32
	// logRecordBytes is a record of the dot log, pendingBytes a key in the outbox, and dirtyKeyBytes one
	// in the dirty set.
	logRecordBytes, pendingBytes, dirtyKeyBytes = 130, 128, 128
	// KeyBytes is about the most that a new key takes beyond its name and its value.
	KeyBytes = 256
	// remainsBytes is the most that a deleted key takes while the clock has a gap before its delete.
	remainsBytes = KeyBytes + contextBytes
)

// Memory is what a replica takes, in bytes.
type Memory struct {
	// Data is the keys with their versions and ancestries, the records of edits, and the receipts.
	Data int64
	// Caches is the dot log, the outbox, and what is kept for late writes and retries.
	Caches int64
	// Unsaved is the size of the changes that the next Keep will copy.
	Unsaved int64
}

// Memory returns the replica's memory.
func (r *Replica) Memory() Memory {
	s, edits := &r.objects, &r.threeWay.edits
	m := Memory{
		Data:    s.bytes + int64((len(s.contexts.values)-len(s.contexts.free))*contextBytes+r.stripQueue.keys*unstrippedBytes) + edits.Bytes() + r.threeWay.receipts.Bytes(),
		Caches:  r.LogBytes() + int64(len(r.outbox.queue)*pendingBytes) + r.TrailBytes() + edits.IDBytes(),
		Unsaved: r.dirtyBytes,
	}
	if s.order != nil {
		m.Data += s.order.bytes
	}
	return m
}

// allocated returns about what the allocator takes for an object of n bytes.
func allocated(n int) int64 {
	const smallStep, largestClass, page = 16, 32 << 10, 8 << 10
	step := page
	if n <= largestClass {
		step = max(smallStep, 1<<bits.Len(uint(n))>>4)
	}
	return int64((n + step - 1) &^ (step - 1))
}

// memory returns what a cell takes, with its entries in the replica's indexes. It depends only on what
// does not change until the cell is released.
func (c *cell) memory() int64 {
	if w := c.wide(); w != nil {
		return w.memory()
	}
	return c.flatMemory(len(c.encodedMetadata()))
}

func (c *cell) flatMemory(metadataSize int) int64 {
	size := flatSize + int(c.keyLen) + c.valueSize() + metadataSize + timesSize(c.flags&cellHasEditTime)
	if c.flags&(cellExpires|cellDeleted) == 0 {
		return slotBytes + allocated(size)
	}
	return slotBytes + allocated(size+len(Instant{})) + treeItemBytes + allocated(int(c.keyLen))
}

func (w *wideCell) memory() int64 {
	n := slotBytes + int64(unsafe.Sizeof(*w)) + allocated(len(w.name))
	if w.several == nil {
		if w.one.Deleted || !w.one.Ends.IsNever() {
			n += treeItemBytes
		}
		return n + w.one.memory(nil)
	}
	n += treeItemBytes + allocated((1+len(*w.several))*int(unsafe.Sizeof(Version{})))
	var previous *Ancestry
	for i := range *w.several {
		v := &(*w.several)[i]
		n, previous = n+v.memory(previous), v.Past
	}
	return n
}

// memory returns what the value, the metadata and the ancestry of a version take. Siblings share the values of
// their common ancestors, so those in counted, which may be nil, are left out.
func (v *Version) memory(counted *Ancestry) int64 {
	n := allocated(len(v.Value)) + int64(v.metadata().Bytes())
	refs := v.Past.list()
	if len(refs) == 0 && v.metadata() == nil {
		return n
	}
	n += ancestryBytes + ancestorBytes*int64(len(refs))
	for _, e := range refs {
		if counted != nil {
			if _, isCounted := counted.search(e.Version); isCounted {
				continue
			}
		}
		n += allocated(len(e.Value))
	}
	return n
}

// MemoryOf returns what a key with these versions, without ancestries, adds to Memory.Data.
func MemoryOf(key string, vs []Version, o Options) (n int64) {
	if o.Ordered {
		n = treeItemBytes + allocated(len(key))
	}
	switch {
	case len(vs) != 1:
		return n + (&wideCell{name: key, several: &vs}).memory()
	case !new(cells).isFlat(key, &vs[0]):
		return n + (&wideCell{name: key, one: vs[0]}).memory()
	}
	return n + (&cell{flags: flagsOf(&vs[0]), keyLen: uint8(len(key)), valueLen: uint16(len(vs[0].Value))}).flatMemory(metadataSize(vs[0].metadata()))
}

// noteDirty adds a key that is about to change from old to next to the dirty set.
func (r *Replica) noteDirty(key string, old, next []Version) {
	replaces, isDirty := r.dirty[key]
	if isDirty {
		r.dirtyBytes = max(r.dirtyBytes+size(key, next)-size(key, old), 0)
	} else {
		r.dirtyBytes += dirtyKeyBytes + size(key, next)
	}
	if !isDirty && hasLargeValue(old) {
		replaces = EarlierEdit
	}
	if replaces == EarlierEdit && !continuesLargeValue(old, next) {
		replaces = RemovedObject
	}
	r.dirty[key] = replaces
}

// LogBytes returns the memory of the dot log.
func (r *Replica) LogBytes() int64 { return int64(r.log.count*logRecordBytes + r.log.keyBytes) }

// TrimLog drops the oldest records of the dot log until it takes at most maxBytes. The effect is that of
// a smaller Options.MaxDotKeys.
func (r *Replica) TrimLog(maxBytes int64) {
	for r.log.count > 0 && r.LogBytes() > maxBytes {
		r.log.evict()
	}
}

// Replaced describes the versions that a write would replace.
type Replaced struct {
	// NumVersions includes tombstones, and NumValues does not.
	NumVersions, NumValues int
	// Bytes is the size of the values.
	Bytes int
	// Last is the last of the values.
	Last Version
}

// Replaced returns what a write would replace, if it is accepted. It is read-only.
func (r *Replica) Replaced(w *Write) (out Replaced) {
	for _, v := range r.Get(w.Key) {
		if w.Context != nil && !w.Context.Covers(v.Dot) {
			continue
		}
		if out.NumVersions++; !v.Deleted {
			out.NumValues, out.Bytes, out.Last = out.NumValues+1, out.Bytes+len(v.Value), v
		}
	}
	return out
}

// MergeCost estimates what the merge of a peer's object does to the memory.
type MergeCost struct {
	// Bytes is the most by which the data grow. It is 0 if the merge frees at least as much as it takes.
	Bytes int64
	// AddsData is set if the key's values grow. Otherwise Bytes is only needed until the members have
	// caught up with each other.
	AddsData bool
}

// MergeCost returns the estimate for an object of a delta with the given base. It is read-only.
func (r *Replica) MergeCost(p *Packed, base clock.Context) MergeCost {
	arrives := r.arriving(p)
	if !arrives.isNew {
		return MergeCost{}
	}
	if s, ok := r.Spilled(p.Key); ok { // nothing is freed, and the old value comes back as the base of an edit
		bytes := remainsBytes + int64(len(p.Key)+min(len(p.Records), 1)*s.Size()) + arrives.values + arrives.bases
		return MergeCost{Bytes: bytes, AddsData: arrives.hasValue}
	}
	var freed int64
	numReplaced := 0
	for _, v := range r.Get(p.Key) {
		isSeenThere := base.Covers(v.Dot) || p.Object.Context.Covers(v.Dot)
		if isSeenThere && !hasDot(p.Object.Versions, v.Dot) {
			freed, numReplaced = freed+allocated(len(v.Value)), numReplaced+1
		}
	}
	bytes := remainsBytes + int64(len(p.Key)) + arrives.values + arrives.bases
	switch {
	case !arrives.hasValue:
		return MergeCost{Bytes: max(bytes-freed, 0)}
	case arrives.values > freed || numReplaced == 0:
		return MergeCost{Bytes: bytes, AddsData: true}
	case numReplaced > 1: // it resolves a conflict
		return MergeCost{Bytes: arrives.bases}
	}
	return MergeCost{Bytes: bytes} // the old value may remain as an ancestor
}

// arrival is what an object has that the replica lacks.
type arrival struct {
	isNew, hasValue bool
	// values is the memory of the new values, and bases that of new metadata, ancestors and records.
	values, bases int64
}

func (r *Replica) arriving(p *Packed) (a arrival) {
	a.isNew = len(p.Object.Versions) == 0 || slices.ContainsFunc(p.Dots, func(d clock.Dot) bool { return !r.has(d) })
	for i := range p.Object.Versions {
		v := &p.Object.Versions[i]
		if r.has(v.Dot) {
			continue
		}
		a.isNew, a.hasValue, a.values = true, a.hasValue || !v.Deleted, a.values+allocated(len(v.Value))
		a.bases += int64(v.metadata().Bytes())
		for _, e := range v.Past.list() {
			if !r.has(e.Dot) {
				a.bases += ancestorBytes + allocated(len(e.Value))
			}
		}
	}
	for i := range p.Records {
		if rec := &p.Records[i]; !r.has(rec.Dot) {
			a.bases += KeyBytes + int64(len(rec.Value.Bytes)+len(rec.Base.Bytes)+rec.Author.Bytes())
		}
	}
	a.bases += KeyBytes * int64(len(p.Receipts))
	return a
}

// noteTombstoneAncestry remembers where ForgetDeleted must look for a key that has only tombstones.
func (r *Replica) noteTombstoneAncestry(vs []Version) {
	if !slices.ContainsFunc(vs, Version.hasAncestors) {
		return
	}
	if r.deletedSince == nil {
		r.deletedSince = map[clock.Actor]uint64{}
	}
	first := vs[0].Dot
	if since, is := r.deletedSince[first.Actor]; !is || first.Counter < since {
		r.deletedSince[first.Actor] = first.Counter
	}
}

// ForgetDeleted frees the values that visible deletes have removed, by forgetting the ancestries of keys
// that have only tombstones. A conflict between such a delete and a write has no base, unless a peer still
// has it. Each call visits a bounded number of keys, and reports whether it has left any.
func (r *Replica) ForgetDeleted() (more bool) {
	if len(r.deletedSince) == 0 {
		return false
	}
	var keys []string
	for _, a := range clock.SortedActors(r.deletedSince) {
		since := r.deletedSince[a]
		if delete(r.deletedSince, a); r.tombstones[a] == nil {
			continue
		}
		ordered.Ascend(r.tombstones[a], tombstoneKey{counter: since}, func(k tombstoneKey) bool {
			if len(keys) == maxSweepKeys {
				r.deletedSince[a] = k.counter
				return false
			}
			keys = append(keys, k.key)
			return true
		})
	}
	for _, key := range keys {
		r.forgetAncestries(key)
	}
	return len(r.deletedSince) > 0
}

// ForgetOverwritten frees overwritten values although some member may lack their successors, and returns
// the number of such keys. Their later conflicts have no base, unless a peer still has it. It leaves keys
// that have siblings or a history. Each call visits a bounded number of keys, and the next one continues.
func (r *Replica) ForgetOverwritten() int {
	if r.candidates == nil {
		return 0
	}
	var keys []string
	from, left := r.forgetFrom, maxSweepKeys
	r.forgetFrom = hashedKey{}
	ordered.Ascend(r.candidates, from, func(key hashedKey) bool {
		if left--; left < 0 {
			r.forgetFrom = key
			return false
		}
		if _, isSole := r.Sole(key.key); isSole {
			keys = append(keys, key.key)
		}
		return true
	})
	for _, key := range keys {
		r.forgetAncestries(key)
	}
	return len(keys)
}

func (r *Replica) forgetAncestries(key string) {
	e, _ := r.objects.get(key)
	if !slices.ContainsFunc(e.Versions, Version.hasAncestors) {
		return
	}
	next := slices.Clone(e.Versions)
	for i, v := range next {
		if v.hasAncestors() {
			r.histories.remove(v.Past)
			next[i].Past = r.forgotten.withMetadata(v.metadata())
		}
	}
	r.swap(e, Object{Versions: next, Context: e.Context})
}
