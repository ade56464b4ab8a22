// Package memindex keeps the indexes of eventual tables in memory. They are derived from the values
// that readers see, and are neither stored nor replicated.
//
// A row is named like that of a strong table's index: a term (see package jsonindex) followed by
// the key. So both kinds of index have the same order and the same page cursors.
//
// [Rows] is the ordered set of rows. A read replica uses it directly, and changes it together with
// its copy of the table.
//
// A node cannot do that, because it changes keys under a partition's lock, and finding the value of
// a key with siblings may run a handler. Its [Index] therefore lags: a write only notes the key,
// and [Index.CatchUp] later reads what readers see of the noted keys. A background task calls it,
// and so does every lookup before it reads any row. A key can still change during the lookup, so a
// [Checker] compares each hit with the key's value.
//
// Replicated rows would conflict independently of their keys. Indexing every sibling would need no handler, but
// would miss values that only the merge has.
//
// Invariant: after CatchUp, a key has the rows of a value that readers have seen since the call
// began.
package memindex

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/textruns"
	"github.com/kvnode/kvnode/kv"
)

// rowBytes estimates the memory of a row beyond its name: its share of a tree's node, and rounding.
const rowBytes = 36

// Definition is an index with its parsed field.
type Definition struct {
	kv.Index

	path jsonindex.Path
}

// Define parses the field of an index.
func Define(x kv.Index) Definition { return Definition{Index: x, path: jsonindex.PathOf(x.Field)} }

// terms returns the sorted terms of a value. A replicated or merged value cannot be refused, so of an
// array that exceeds the limit it returns the first elements. Like json-merge, it skips a byte order
// mark. Strong tables cannot, because their stored rows depend on the parser.
func (d Definition) terms(value []byte) (_ []jsonindex.Term, isTruncated bool) {
	if strings.HasSuffix(d.Field, "~") {
		value = textruns.Strip(value)
	}
	return d.path.Terms(bytes.TrimPrefix(value, []byte("\ufeff")), d.Each, kv.MaxIndexRows)
}

// KeyRows holds the names of all rows of one key, one after the other. It is empty if there are none.
type KeyRows string

// RowsOf returns the rows of a key with a value, and whether some were left out.
func (d Definition) RowsOf(key string, value []byte) (_ KeyRows, isTruncated bool) {
	terms, isTruncated := d.terms(value)
	size := len(terms) * len(key)
	for _, term := range terms {
		size += len(term)
	}
	var b strings.Builder
	b.Grow(size)
	for _, term := range terms {
		b.WriteString(string(term))
		b.WriteString(key)
	}
	return KeyRows(b.String()), isTruncated
}

// names yields the name of each row.
func (k KeyRows) names(key string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := string(k); rest != ""; {
			term, _ := jsonindex.CutTerm(rest)
			n := len(term) + len(key)
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

// memory estimates what an Index takes for the rows of a key.
func (k KeyRows) memory(key string) (bytes int64) {
	for name := range k.names(key) {
		bytes += int64(len(name) + rowBytes)
	}
	if bytes == 0 {
		return 0
	}
	return bytes + keyBytes
}

// KeyOf returns the key of the row with the given name.
func KeyOf(name string) string {
	_, key := jsonindex.CutTerm(name)
	return key
}

// Rows is an ordered set of rows. It may be read concurrently as long as only its clones change.
type Rows struct {
	tree  ordered.Strings
	bytes int64
}

// Build returns the set of the rows of distinct keys. It is much faster than adding them one by one.
func Build(all iter.Seq2[string, KeyRows]) Rows {
	var r Rows
	var names []string
	for key, rows := range all {
		for name := range rows.names(key) {
			names = append(names, name)
			r.bytes += int64(len(name) + rowBytes)
		}
	}
	for _, n := range sorted(names) {
		r.tree.Load(n.name)
	}
	return r
}

// abbreviated is a name with the eight bytes that follow the prefix which all names share. Comparing those
// first saves most of the cache misses of a large sort.
type abbreviated struct {
	head uint64
	name string
}

func sorted(names []string) []abbreviated {
	var prefix string
	if len(names) > 0 {
		prefix = names[0]
	}
	for _, name := range names {
		for !strings.HasPrefix(name, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	all := make([]abbreviated, len(names))
	for i, name := range names {
		var head [8]byte
		copy(head[:], name[len(prefix):])
		all[i] = abbreviated{binary.BigEndian.Uint64(head[:]), name}
	}
	slices.SortFunc(all, func(a, b abbreviated) int {
		if a.head != b.head {
			return cmp.Compare(a.head, b.head)
		}
		return strings.Compare(a.name, b.name)
	})
	return all
}

// Clone takes constant time.
func (r *Rows) Clone() Rows { return Rows{tree: r.tree.Copy(), bytes: r.bytes} }

// Len returns the number of rows.
func (r *Rows) Len() int { return r.tree.Len() }

// Bytes estimates their memory.
func (r *Rows) Bytes() int64 { return r.bytes }

// Replace changes the rows of a key. The set must have exactly the old ones. It also replaces the
// rows that both have, since one name would keep the memory of all old ones.
func (r *Rows) Replace(key string, old, next KeyRows) {
	for name := range old.names(key) {
		r.tree.Delete(name)
		r.bytes -= int64(len(name) + rowBytes)
	}
	for name := range next.names(key) {
		r.tree.Insert(name)
		r.bytes += int64(len(name) + rowBytes)
	}
}

// Walk visits the names in a range, until visit returns false.
func (r *Rows) Walk(within backend.Range, o backend.Order, visit func(name string) bool) {
	r.tree.Walk(ordered.Range[string]{From: within.From, To: within.To, Descending: o == backend.Descending}, visit)
}
