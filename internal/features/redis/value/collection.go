package value

// Hashes and sets.
//
// Both are maps from names to values; those of a set are empty. Each write of a field is identified by
// a dot, and the collection's writers form a version vector of all dots that it has seen. A dot that
// the vector covers and no field has was removed, so removals need no tombstones. This is the optimized
// observed-remove set of Bieniusa et al. (INRIA RR-8083, 2012), known as ORSWOT in Riak.
//
// A field keeps concurrent values, and not only the later one, because a third side may have removed that one.
//
// Every restart adds a writer. One of which no field remains is still needed for as long as some version
// may have such a field. So it is first marked as unused, and dropped when that time is older than the horizon.
//
// A whole collection is one value, so that expiry, repair, backups and watches work on it as on any key,
// without hidden rows. The price is that a write copies all of it.
//
// Fields are read from the stored bytes by binary search, and changes are kept beside them until the
// value is encoded. So a batch of commands copies a collection once, however many fields it changes.

import (
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
)

// keptUnusedWriters is the number of unused writers that are never dropped, as a margin for a member
// that was forgotten and returns with their fields.
const keptUnusedWriters = 16

type collection struct {
	writers []writer
	// unusedSince has the time at which each writer was marked as unused.
	unusedSince map[writerID]clock.Timestamp
	// ends and records are the stored fields; see format.go.
	ends, records []byte
	// changes holds the new record of each changed field, which is nil if it was removed.
	changes map[string][]byte
	// count and recordBytes include the changes.
	count, recordBytes int
}

type dot struct {
	writerID

	stamp clock.Timestamp
}

// entry is one write of a field. After a merge, a field can have several concurrent ones.
type entry struct {
	dot

	created clock.Timestamp // the generation that it was written to
	stored  []byte
}

func (e entry) value() Value { return Decode(Stored{Bytes: e.stored, Stamp: e.stamp}) }

// Len returns the number of fields of a hash or set, and otherwise 0.
func (v *Value) Len() int {
	if v.fields == nil {
		return 0
	}
	return v.fields.count
}

// Field returns the string or counter in a field, or the zero Value.
func (v *Value) Field(name []byte) Value {
	if v.fields == nil {
		return Value{}
	}
	return v.fields.valueOf(v.fields.find(name))
}

// Fields yields the names and texts of all fields, sorted by name.
func (v *Value) Fields() iter.Seq2[[]byte, []byte] {
	c := v.fields
	return func(yield func(name, text []byte) bool) {
		c.each(func(record []byte) bool { return yield(nameOf(record), new(c.valueOf(record)).Text()) })
	}
}

// NameAt returns the name of the field at a position below Len, in the order of Fields.
func (v *Value) NameAt(position int) []byte {
	v.fields.applyChanges()
	return nameOf(v.fields.stored(position, position+1))
}

// HasUnappliedChanges reports whether Fields or NameAt would first have to copy all fields.
func (v *Value) HasUnappliedChanges() bool { return v.fields != nil && len(v.fields.changes) > 0 }

// SetField writes a field of a key that is of the given kind or does not exist.
func (v *Value) SetField(by Author, kind Kind, name []byte, field Value) (isNew bool) {
	if !v.Exists() {
		if v.beginGeneration(by, kind); v.fields.indexOfOrigin(by.Origin) >= 0 {
			v.noteOrigin(by)
		}
	}
	if len(v.fields.writers) > keptUnusedWriters {
		v.dropUnusedWriters(by)
	}
	return v.writeField(by, v.generation(), name, field)
}

func (v *Value) writeField(by Author, generation clock.Timestamp, name []byte, field Value) (isNew bool) {
	written := entry{v.fields.nextDot(by), generation, field.Encode().Bytes}
	return !v.fields.replace(name, v.fields.encodeField(name, written))
}

// RemoveField removes a field, and reports whether it existed.
func (v *Value) RemoveField(name []byte) bool { return v.fields != nil && v.fields.replace(name, nil) }

func (c *collection) valueOf(record []byte) Value {
	entries := c.decodeField(record, make([]entry, 0, 1))
	if len(entries) == 1 {
		return entries[0].value()
	}
	return Merge(valuesOf(entries))
}

func valuesOf(entries []entry) []Value {
	values := make([]Value, len(entries))
	for i, e := range entries {
		values[i] = e.value()
	}
	return values
}

// entries yields those of all fields. The collection may be nil.
func (c *collection) entries(yield func(entry) bool) {
	for record := range c.each {
		for _, e := range c.decodeField(record, make([]entry, 0, 1)) {
			if !yield(e) {
				return
			}
		}
	}
}

func (c *collection) nextDot(by Author) dot {
	i := c.indexOfOrigin(by.Origin)
	if i < 0 {
		i, c.writers = len(c.writers), append(c.writers, newWriter(by))
	}
	c.writers[i].last = by.Stamp
	delete(c.unusedSince, c.writers[i].writerID)
	return dot{c.writers[i].writerID, by.Stamp}
}

// dropUnusedWriters marks the unused writers beyond keptUnusedWriters, and drops those whose mark all
// members have. It reads the fields only if there is a new writer, or something to mark or drop.
func (v *Value) dropUnusedWriters(by Author) {
	c := v.fields
	isDue := func(w writer) bool {
		since, isMarked := c.unusedSince[w.writerID]
		return isMarked && since < by.Horizon
	}
	hasMany := len(c.writers)-len(c.unusedSince) > 2*(keptUnusedWriters+c.count)
	own := c.indexOfOrigin(by.Origin)
	if own >= 0 && !hasMany && !slices.ContainsFunc(c.writers, isDue) {
		return
	}
	next, unused := &collection{}, v.unusedWriters()
	for i, w := range c.writers {
		isSurplus := unused[w.writerID] >= keptUnusedWriters && i != own
		if isSurplus && isDue(w) {
			continue
		}
		if next.writers = append(next.writers, w); isSurplus {
			next.markUnused(w.writerID, cmp.Or(c.unusedSince[w.writerID], by.Stamp))
		}
	}
	for record := range c.each {
		next.add(nameOf(record), c.decodeField(record, nil))
	}
	v.fields = next
}

// unusedWriters ranks the writers of which no field remains, from 0 for the one that wrote last. A writer
// that has begun a remaining generation counts as used, since it shows the generation's origin.
func (v *Value) unusedWriters() map[writerID]int {
	isUsed, isGeneration := map[writerID]bool{}, map[clock.Timestamp]bool{v.Created: true}
	for e := range v.fields.entries {
		isUsed[e.writerID], isGeneration[e.created] = true, true
	}
	ranks := map[writerID]int{}
	for _, w := range slices.SortedStableFunc(slices.Values(v.fields.writers), func(a, b writer) int { return cmp.Compare(b.last, a.last) }) {
		if !isUsed[w.writerID] && !isGeneration[w.first] {
			ranks[w.writerID] = len(ranks)
		}
	}
	return ranks
}

// markUnused keeps the earliest time for a writer.
func (c *collection) markUnused(id writerID, since clock.Timestamp) {
	if c.unusedSince == nil {
		c.unusedSince = map[writerID]clock.Timestamp{}
	}
	c.unusedSince[id] = min(since, cmp.Or(c.unusedSince[id], since))
}

func (c *collection) indexOfOrigin(origin uint64) int {
	return slices.IndexFunc(c.writers, func(w writer) bool { return w.origin == origin })
}

func (c *collection) indexOf(id writerID) int {
	return slices.IndexFunc(c.writers, func(w writer) bool { return w.writerID == id })
}

// add writes a field, unless it has no entries.
func (c *collection) add(name []byte, entries []entry) {
	if len(entries) > 0 {
		c.replace(name, c.encodeField(name, entries...))
	}
}

func (c *collection) replace(name, record []byte) (existed bool) {
	old := c.find(name)
	switch {
	case old == nil && record == nil:
		return false
	case old == nil:
		c.count++
	case record == nil:
		c.count--
	}
	if c.recordBytes += len(record) - len(old); c.changes == nil {
		c.changes = map[string][]byte{}
	}
	c.changes[string(name)] = record
	return old != nil
}

// find returns the record of a field, or nil.
func (c *collection) find(name []byte) []byte {
	if record, isChanged := c.changes[string(name)]; isChanged {
		return record
	}
	if i, found := search(c, name); found {
		return c.stored(i, i+1)
	}
	return nil
}

// search finds the position of a name among the stored fields.
func search[T string | []byte](c *collection, name T) (i int, found bool) {
	i = sort.Search(c.numStored(), func(i int) bool { return string(nameOf(c.stored(i, i+1))) >= string(name) })
	return i, i < c.numStored() && string(nameOf(c.stored(i, i+1))) == string(name)
}

func (c *collection) numStored() int { return len(c.ends) / offsetBytes }

// stored returns the stored records from one position up to another.
func (c *collection) stored(from, to int) []byte {
	end := c.offset(to)
	return c.records[min(c.offset(from), end):end]
}

func (c *collection) offset(i int) uint32 {
	if i == 0 {
		return 0
	}
	return min(binary.LittleEndian.Uint32(c.ends[(i-1)*offsetBytes:]), uint32(len(c.records)))
}

// each yields the current records, sorted by name. The collection may be nil.
func (c *collection) each(yield func(record []byte) bool) {
	if c == nil {
		return
	}
	c.applyChanges()
	for i := range c.count {
		if !yield(c.stored(i, i+1)) {
			return
		}
	}
}

func (c *collection) applyChanges() {
	if len(c.changes) > 0 {
		all := c.appendFields(nil)
		c.ends, c.records, c.changes = all[:c.count*offsetBytes], all[c.count*offsetBytes:], nil
	}
}

// appendFields appends the offsets and records, with the changes applied.
func (c *collection) appendFields(b []byte) []byte {
	names := make([]string, 0, len(c.changes))
	for name := range c.changes {
		names = append(names, name)
	}
	slices.Sort(names)

	out := fieldsBuilder{bytes: append(b, make([]byte, c.count*offsetBytes)...), nextEnd: len(b)}
	out.start = len(out.bytes)
	next := 0
	for _, name := range names {
		i, found := search(c, name)
		out.copyStored(c, next, i)
		if next = max(next, i); found {
			next = max(next, i+1)
		}
		if record := c.changes[name]; record != nil {
			out.endAfter(uint32(len(record)))
			out.bytes = append(out.bytes, record...)
		}
	}
	out.copyStored(c, next, c.numStored())
	return out.bytes
}

// fieldsBuilder fills in the offsets of records, which precede them, as the records are appended.
type fieldsBuilder struct {
	bytes          []byte
	nextEnd, start int // the positions of the next offset, and of the first record
}

func (b *fieldsBuilder) copyStored(c *collection, from, to int) {
	for i, first := from, c.offset(from); i < to; i++ {
		b.endAfter(c.offset(i+1) - first)
	}
	b.bytes = append(b.bytes, c.stored(from, to)...)
}

// endAfter notes that the next record ends n bytes after those that have been appended.
func (b *fieldsBuilder) endAfter(n uint32) {
	if b.nextEnd < b.start { // a damaged value may have more records than were counted
		binary.LittleEndian.PutUint32(b.bytes[b.nextEnd:], uint32(len(b.bytes)-b.start)+n)
		b.nextEnd += offsetBytes
	}
}
