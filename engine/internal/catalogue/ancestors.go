package catalogue

import (
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
)

// KeyAncestors is the whole key of the Ancestors record. Levels before 14 ignore it.
const KeyAncestors = "z/from"

// MaxAncestors limits the origins in one version of the record, and MaxRestoredTables its tables.
const (
	MaxAncestors      = 64
	MaxRestoredTables = 1024
)

// Ancestors records the clusters whose backups have been restored into this one, and the standalone nodes that have
// joined it.
type Ancestors struct {
	_ struct{} `cbor:",toarray"`
	// Origins has those of the backups. One of version 0.1.0 has the origin 0.
	Origins []uint64
	Time    uint64 // of the last restore, in Unix milliseconds
	// AcceptedAt is when an operator last let the devices of any earlier cluster follow this one or an
	// ancestor, in Unix milliseconds, or 0.
	AcceptedAt uint64
	// Tables has the hashes of the names of the tables that have come from any of the origins.
	Tables []uint64
}

// WithOrigins returns the record with further origins. If there are too many, it prefers the first of those.
func (a Ancestors) WithOrigins(added ...uint64) Ancestors {
	a.Origins = firstDistinct(slices.Concat(added, a.Origins), MaxAncestors)
	return a
}

// WithTables is like WithOrigins, for the names of tables.
func (a Ancestors) WithTables(names ...string) Ancestors {
	added := make([]uint64, len(names))
	for i, name := range names {
		added[i] = xxh3.HashString(name)
	}
	a.Tables = firstDistinct(slices.Concat(added, a.Tables), MaxRestoredTables)
	return a
}

// HasTable reports whether a table of this name has come from one of the origins.
func (a Ancestors) HasTable(name string) bool {
	return slices.Contains(a.Tables, xxh3.HashString(name))
}

func firstDistinct(all []uint64, limit int) (first []uint64) {
	for _, n := range all {
		if len(first) < limit && !slices.Contains(first, n) {
			first = append(first, n)
		}
	}
	return first
}

// AncestorsOf merges the versions of the record.
func AncestorsOf(c record.Codec, versions []replica.Version) (all Ancestors) {
	for _, v := range versions {
		if r, err := record.Decode[Ancestors](c, v.Value); err == nil {
			all.Origins, all.Time = append(all.Origins, r.Origins...), max(all.Time, r.Time)
			all.AcceptedAt, all.Tables = max(all.AcceptedAt, r.AcceptedAt), append(all.Tables, r.Tables...)
		}
	}
	slices.Sort(all.Origins)
	all.Origins = slices.Compact(all.Origins)
	return all
}
