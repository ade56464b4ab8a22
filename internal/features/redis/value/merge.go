package value

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// Merge returns what readers see of concurrent versions, if no handler decides.
//
//  1. The latest generation decides the type. It clears every generation up to the latest one of
//     another type, just as a SET or DEL clears all earlier ones.
//  2. Cleared generations are dropped, and so are those that a DEL has ended, and siblings that had
//     expired before the latest generation began.
//  3. The remaining ones are combined, and live as long as the longest-lived of them.
//
// Lines and fields keep their own generation in the result. So a DEL from a third side has the same
// effect whether it arrives before or after the result has been stored.
func Merge(siblings []Value) Value {
	if len(siblings) == 0 {
		return Value{}
	}
	siblings = withFloatsAsCounters(siblings)
	out := slices.MaxFunc(siblings, compareAge)
	for i := range siblings {
		out.Cleared = max(out.Cleared, out.minClearedAfter(&siblings[i]))
	}
	kept := slices.DeleteFunc(slices.Clone(siblings), func(s Value) bool {
		return s.mergesAs() != out.mergesAs() || s.Created < out.Cleared || s.hasExpiredBefore(&out)
	})
	out.history = mergeHistories(siblings, out.Cleared)
	isSetBeforeDelete := out.Kind == String && out.Created < out.history.orEmpty().deleted
	switch {
	case out.fields != nil:
		out.fields = mergeFields(kept, &out)
	case out.mergesAs() == Counter && (isSetBeforeDelete || slices.ContainsFunc(kept, func(s Value) bool { return s.Kind == Counter })):
		out.Kind, out.lines, out.text = Counter, mergeLines(kept, &out), nil
	case isSetBeforeDelete:
		out.Kind, out.text = Tombstone, nil
	case out.Kind == String:
		out.history = nil
	}
	out.dropUnusedOrigins()
	if out.Expires = 0; !out.isDeleted() {
		out.Expires = latestExpiry(slices.DeleteFunc(kept, out.overridesAllOf))
	}
	return out
}

// overrides reports whether a SET or DEL in a merged value has replaced a generation of a sibling.
func (v *Value) overrides(sibling *Value, generation clock.Timestamp) bool {
	return generation < v.Cleared || sibling.hasEnded(generation, v.history)
}

// overridesAllOf reports whether a DEL in a merged value has left nothing of a sibling.
func (v *Value) overridesAllOf(sibling Value) bool {
	if !sibling.hasEnded(sibling.Created, v.history) {
		return false
	}
	for generation := range sibling.generations {
		if !v.overrides(&sibling, generation) {
			return false
		}
	}
	return true
}

// DiscardsNothing reports whether Merge keeps the effect of every sibling, so that nobody needs to be
// told of the conflict. Two writes of the same string count as one.
func DiscardsNothing(siblings []Value) bool {
	siblings = withFloatsAsCounters(siblings)
	merged := Merge(siblings)
	for i := range siblings {
		if !merged.keeps(&siblings[i]) {
			return false
		}
	}
	for record := range merged.fields.each {
		if entries := merged.fields.decodeField(record, make([]entry, 0, 1)); len(entries) > 1 && !DiscardsNothing(valuesOf(entries)) {
			return false
		}
	}
	return true
}

// keeps reports whether a merged value has the effect of a sibling, apart from conflicts within fields.
func (v *Value) keeps(sibling *Value) bool {
	switch {
	case sibling.isDeleted() && !v.Exists():
		return true
	case sibling.Kind == String && v.Kind == String:
		return bytes.Equal(sibling.text, v.text)
	case sibling.mergesAs() != v.mergesAs() || sibling.Created < v.Cleared || sibling.hasExpiredBefore(v):
		return false
	case sibling.Kind == String:
		return sibling.Created >= v.history.orEmpty().deleted
	}
	for generation := range sibling.generations {
		if v.overrides(sibling, generation) {
			return false
		}
	}
	return true
}

// mergesAs returns the kind, except that a string that is an integer merges with counters.
func (v *Value) mergesAs() Kind {
	if _, isNumber := resp.ParseInt(v.text); isNumber {
		return Counter
	}
	return v.Kind
}

// compareAge orders by generation. Nodes can issue equal timestamps, and then the content decides.
func compareAge(a, b Value) int {
	m, _ := a.Number()
	n, _ := b.Number()
	return cmp.Or(cmp.Compare(a.Created, b.Created), cmp.Compare(a.mergesAs(), b.mergesAs()), cmp.Compare(m, n), bytes.Compare(a.text, b.text))
}

// minClearedAfter returns the least Cleared that v must have once it has been merged with an older value.
func (v *Value) minClearedAfter(older *Value) clock.Timestamp {
	switch cmp.Compare(older.mergesAs(), v.mergesAs()) {
	case 0:
		return older.Cleared
	case 1: // it would also win against a generation of v's type with an equal timestamp
		return older.Created + 1
	}
	return max(older.Created, older.Cleared)
}

func (v *Value) hasExpiredBefore(later *Value) bool {
	return v.Created < later.Created && v.Expires != 0 && v.Expires <= later.Created.Time().UnixMilli()
}

func latestExpiry(siblings []Value) (latest int64) {
	for _, s := range siblings {
		if s.Expires == 0 && !s.isDeleted() {
			return 0
		}
		latest = max(latest, s.Expires)
	}
	return latest
}

// mergeFields keeps each entry that no sibling has removed, unless the merged value overrides it.
func mergeFields(siblings []Value, merged *Value) *collection {
	out, byName := mergeWriters(siblings), map[string][]entry{}
	for _, s := range siblings {
		for record := range s.fields.each {
			name := string(nameOf(record))
			byName[name] = append(byName[name], slices.DeleteFunc(s.fields.decodeField(record, make([]entry, 0, 1)), func(e entry) bool {
				return merged.overrides(&s, e.created)
			})...)
		}
	}
	for name, entries := range byName {
		name := []byte(name)
		slices.SortFunc(entries, func(a, b entry) int { return cmp.Or(cmp.Compare(a.stamp, b.stamp), a.compare(b.writerID)) })
		entries = slices.CompactFunc(entries, func(a, b entry) bool { return a.dot == b.dot })
		out.add(name, slices.DeleteFunc(entries, func(e entry) bool {
			return slices.ContainsFunc(siblings, func(s Value) bool { return s.fields.hasSeen(e.dot) && !s.fields.has(name, e.dot) })
		}))
	}
	return out
}

// mergeWriters returns an empty collection that has seen all that the siblings have.
func mergeWriters(siblings []Value) *collection {
	out := &collection{}
	for _, s := range siblings {
		out.writers = append(out.writers, s.fields.writers...)
	}
	slices.SortFunc(out.writers, func(a, b writer) int { return cmp.Or(a.compare(b.writerID), cmp.Compare(b.last, a.last)) })
	out.writers = slices.CompactFunc(out.writers, func(a, b writer) bool { return a.writerID == b.writerID })
	for _, s := range siblings {
		for _, w := range s.fields.writers {
			if since, isUnused := s.fields.unusedSince[w.writerID]; isUnused && slices.Contains(out.writers, w) {
				out.markUnused(w.writerID, since)
			}
		}
	}
	return out
}

func (c *collection) hasSeen(d dot) bool {
	i := c.indexOf(d.writerID)
	return i >= 0 && c.writers[i].last >= d.stamp
}

// has reports whether a field has the entry with a dot. The collection may be nil.
func (c *collection) has(name []byte, d dot) bool {
	return c != nil && slices.ContainsFunc(c.decodeField(c.find(name), make([]entry, 0, 1)), func(e entry) bool { return e.dot == d })
}
