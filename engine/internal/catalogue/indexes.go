package catalogue

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// KeyIndex is the prefix of Index records, whose keys continue with table/field. They are ignored before
// level 13.
const KeyIndex = "i/"

// Index records that a field of a table has an index (Live), or that it has been dropped. Each field
// has its own record, so if both sides of a network split change indexes, all their changes apply;
// for the same field, the later one wins. A drop is a record too, because a delete would lose to a
// node that merely rewrites the record for a retired actor.
type Index struct {
	_     struct{} `cbor:",toarray"`
	Epoch uint64   // of the table
	// Stamp is the time of the change in Unix milliseconds, but greater than that of all records of the
	// table that its node knew.
	Stamp uint64
	Live  bool
	Each  bool
}

// IndexFact is an index that a table has.
type IndexFact struct {
	kv.Index

	Stamp uint64
}

// Record returns the record of the index for a table in the given epoch.
func (x IndexFact) Record(epoch uint64) Index {
	return Index{Epoch: epoch, Stamp: x.Stamp, Live: true, Each: x.Each}
}

// KeyOfIndex returns the catalogue key of the Index record of a table's field.
func KeyOfIndex(table, field string) string { return KeyIndex + table + "/" + field }

// IndexOf picks the winning record: the latest of the highest epoch. It returns the zero value if
// there is none.
func IndexOf(c record.Codec, versions []replica.Version) (winner Index) {
	for _, v := range versions {
		if r, err := record.Decode[Index](c, v.Value); err == nil && r.compare(winner) > 0 {
			winner = r
		}
	}
	return winner
}

func (r Index) compare(other Index) int {
	rank := func(r Index) int {
		switch {
		case !r.Live:
			return 0
		case !r.Each:
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(r.Epoch, other.Epoch), cmp.Compare(r.Stamp, other.Stamp), cmp.Compare(rank(r), rank(other)))
}

// learnIndex applies an Index record and returns the name of its table.
func (f *Facts) learnIndex(key string, versions []replica.Version) (table string) {
	table, field, _ := strings.Cut(key, "/")
	if f.indexes[table] == nil {
		f.indexes[table] = map[string]Index{}
	}
	if f.indexes[table][field] = IndexOf(f.codec, versions); f.indexes[table][field] == (Index{}) {
		delete(f.indexes[table], field)
	}
	if len(f.indexes[table]) == 0 {
		delete(f.indexes, table)
	}
	return table
}

// CanBeIndexed reports whether a table with these options stores the values that its readers see.
func CanBeIndexed(o kv.TableOptions) bool { return !kinds.Has(o, kinds.References|kinds.TypedValues) }

// Indexes returns the indexes of a table in an epoch, oldest first.
func (f *Facts) Indexes(table string, epoch uint64) (all []IndexFact) {
	if !CanBeIndexed(f.Tables[table].Options) { // it has merged with such a table after a network split
		return nil
	}
	for field, r := range f.indexes[table] {
		if r.Live && r.Epoch == epoch {
			all = append(all, IndexFact{Field: field, Each: r.Each, Stamp: r.Stamp})
		}
	}
	slices.SortFunc(all, func(a, b IndexFact) int { return cmp.Or(cmp.Compare(a.Stamp, b.Stamp), cmp.Compare(a.Field, b.Field)) })
	return all[:min(len(all), jsonindex.MaxMergedIndexes)]
}

// IndexedFields returns the sorted fields for which a table has Index records of any kind, and the
// greatest stamp among those.
func (f *Facts) IndexedFields(table string) (fields []string, stamp uint64) {
	for _, r := range f.indexes[table] {
		stamp = max(stamp, r.Stamp)
	}
	return slices.Sorted(maps.Keys(f.indexes[table])), stamp
}
