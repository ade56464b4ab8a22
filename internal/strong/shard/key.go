package shard

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

// Table is the numeric ID of a table.
type Table uint64

// FirstHidden is the lowest ID of the hidden tables, which hold index rows and transformed rows.
// Their keys may have longer names. See [View.AllowsHiddenTables].
const FirstHidden Table = 1 << 62

// AllowsHiddenTables reports whether every member of the group understands hidden tables and
// Write.Ends, and with them indexes, bags and transforms.
func (v *View) AllowsHiddenTables() bool { return v.level >= level3 }

// AllowsEachIndexes reports whether every member of the group understands the record of a table with
// an index on the elements of arrays.
func (v *View) AllowsEachIndexes() bool { return v.level >= level5 }

// AllowsShortReceipts reports whether every member of the group understands receipts whose results are
// stored apart.
func (v *View) AllowsShortReceipts() bool { return v.level >= level5 }

// AllowsStagedRestores reports whether every member of the group understands the hidden tables of
// restores, and the records of the tables that they become.
func (v *View) AllowsStagedRestores() bool { return v.level >= level5 }

// Key is a table ID followed by a name within that table. Comparing keys as strings orders them by
// table, then by name.
type Key string

// Key returns the key for a name in the table.
func (t Table) Key(name string) Key {
	var b [numberBytes]byte
	binary.BigEndian.PutUint64(b[:], uint64(t))
	return Key(string(b[:]) + name) // one allocation
}

// Span returns all keys of the table.
func (t Table) Span() Span { return Span{t.Key(""), (t + 1).Key("")} }

// Table returns the key's table.
func (k Key) Table() Table { return Table(numberAt(string(k))) }

// Name returns the key's name in its table.
func (k Key) Name() string { return string(k[min(len(k), numberBytes):]) }

// Next returns the smallest key greater than k.
func (k Key) Next() Key { return k + "\x00" }

// Span returns the span that contains only k.
func (k Key) Span() Span { return Span{k, k.Next()} }

// String implements fmt.Stringer.
func (k Key) String() string { return fmt.Sprintf("%d/%q", k.Table(), k.Name()) }

// Span is the key range [From, To).
type Span struct{ From, To Key }

// Has reports whether the key lies in the span.
func (s Span) Has(k Key) bool { return s.From <= k && k < s.To }

func (s Span) covers(t Span) bool { return s.From <= t.From && t.To <= s.To }

func (s *Span) code(c *codec.Coder) {
	codec.Bytes(c, &s.From)
	codec.Bytes(c, &s.To)
}

// spans is a set of keys. Invariant: s[i].From < s[i].To < s[i+1].From.
type spans []Span

// MergeSpans returns the union of the spans as a sorted list of as few spans as possible.
func MergeSpans(lists ...[]Span) []Span {
	all := slices.Concat(lists...)
	slices.SortFunc(all, func(a, b Span) int { return cmp.Compare(a.From, b.From) })
	set := all[:0]
	for _, s := range all {
		switch last := len(set) - 1; {
		case s.From >= s.To:
		case last >= 0 && s.From <= set[last].To:
			set[last].To = max(set[last].To, s.To)
		default:
			set = append(set, s)
		}
	}
	return set
}

func (s spans) overlaps(t Span) bool {
	i := sort.Search(len(s), func(i int) bool { return s[i].To > t.From })
	return i < len(s) && s[i].From < t.To
}

func (s spans) intersects(t spans) bool {
	if len(t) > len(s) {
		s, t = t, s
	}
	return slices.ContainsFunc(t, s.overlaps)
}
