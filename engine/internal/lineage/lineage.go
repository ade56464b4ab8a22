// Package lineage decides whether one cluster has replaced another, by being restored from its backup.
//
// The data of two such clusters must not merge. The new cluster's keys have no causal relation to the old one's, so each
// key that it has deleted since the restore would come back, and each edit in the backup would count twice.
package lineage

import "slices"

// Lineage says which cluster a node belongs to. A cluster is named by its origins, which are hashes of its secrets. It has
// several if clusters have merged. The zero Lineage is that of a node without data, or of an earlier release.
type Lineage struct {
	Origins []uint64
	// RestoredFrom are the origins of the other clusters whose backups have been restored into this one.
	RestoredFrom []uint64
	// RestoredAt is the time of the last restore, in Unix milliseconds.
	RestoredAt uint64
}

// unknownOrigin is that of every backup of version 0.1.0.
const unknownOrigin = 0

// New returns the lineage of a cluster that has restored backups with the given origins, which may be its own.
func New(origins, ofBackups []uint64, restoredAt uint64) Lineage {
	namesNoOther := func(origin uint64) bool { return origin == unknownOrigin || slices.Contains(origins, origin) }
	l := Lineage{Origins: origins, RestoredFrom: slices.DeleteFunc(slices.Clone(ofBackups), namesNoOther)}
	if len(l.RestoredFrom) > 0 {
		l.RestoredAt = restoredAt
	}
	return l
}

// Replaces reports whether this cluster was restored from a backup of the other, and has not merged with it since.
// If both were restored from a third, as in a rehearsal and then in earnest, the later one replaces the earlier.
func (l Lineage) Replaces(other Lineage) bool {
	switch {
	case overlap(l.Origins, other.Origins):
		return false
	case overlap(l.RestoredFrom, other.Origins):
		return true
	case overlap(other.RestoredFrom, l.Origins):
		return false
	}
	return overlap(l.RestoredFrom, other.RestoredFrom) && l.RestoredAt > other.RestoredAt
}

func overlap(a, b []uint64) bool {
	return slices.ContainsFunc(a, func(origin uint64) bool { return slices.Contains(b, origin) })
}
