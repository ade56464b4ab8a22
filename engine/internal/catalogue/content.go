package catalogue

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Placement records which chunks of content tables a member holds. A member without a record has the
// zero value.
type Placement struct {
	_      struct{} `cbor:",toarray"`
	Slots  string
	Weight int
}

// withContent makes a table a content table if any of its concurrent creations was one, because its
// references would otherwise be shown to clients, and their chunks collected.
func (f TableFact) withContent() TableFact {
	for _, o := range f.Rejected {
		f.Options = WithContentOf(f.Options, o)
	}
	return f
}

// WithContentOf returns the options of a table that also gets the keys of another.
func WithContentOf(own, other kv.TableOptions) kv.TableOptions {
	if other.Copies > 0 && own.Copies == 0 {
		own.Copies, own.Local, own.Storage = other.Copies, false, cmp.Or(own.Storage, other.Storage)
	}
	return own
}

// copiesOption never turns one kind of table into the other.
func copiesOption() option {
	return option{"copies", func(o kv.TableOptions) string { return strconv.Itoa(o.Copies) }, func(o *kv.TableOptions, v string) {
		if n, _ := strconv.Atoi(v); n > 0 && o.Copies > 0 {
			o.Copies = n
		}
	}}
}

// runsNoHandler is true of a content table: a verdict must be the same on every node, and not every node
// can reach the bytes.
func (f *Facts) runsNoHandler(table string) bool {
	return kinds.Has(f.Tables[table].Options, kinds.NoHandler)
}

// learnMarker adds a marker. Markers are never deleted.
func (f *Facts) learnMarker(versions []replica.Version) {
	for _, v := range versions {
		if i, isKnown := slices.BinarySearch(f.Markers, string(v.Value)); !isKnown && !v.Deleted {
			f.Markers = slices.Insert(f.Markers, i, string(v.Value))
		}
	}
}
