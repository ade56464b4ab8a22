package feed

import (
	"encoding/binary"
	"slices"
	"time"
)

// MaxOrigins limits Lineage.Origins, and MaxAncestors limits Lineage.Ancestors.
const (
	MaxOrigins   = 16
	MaxAncestors = 128
)

// UnknownOrigin stands for the cluster of a backup of version 0.1.0. No cluster has it as its origin.
const UnknownOrigin = 0

// maxClockError is how far the clocks of a restored cluster may lag behind those of the one it replaces.
const maxClockError = time.Minute

// Lineage says where a cluster's data come from. The names of members cannot tell that: a node that
// has restarted empty and the last survivor of a cluster may both list only themselves.
type Lineage struct {
	// Origins identifies the cluster. Its first node draws one at random, joining nodes adopt it, and
	// clusters that merge keep all of theirs. A node that starts empty and alone has a new one.
	Origins []uint64
	// RestoredAt is when a restore of all tables last succeeded in the cluster, in Unix milliseconds, or 0.
	RestoredAt uint64

	// The other fields are sent only to a device.

	// Ancestors has the origins of the backups that have been restored into the cluster, and their ancestors.
	Ancestors []uint64
	// AcceptedAt is when an operator last let the devices of earlier clusters follow this one, in Unix
	// milliseconds, or 0.
	AcceptedAt uint64
}

// IsZero reports whether the lineage is unknown, as before the first connection.
func (l Lineage) IsZero() bool { return l.Equal(Lineage{}) }

// Equal reports whether all fields are equal.
func (l Lineage) Equal(other Lineage) bool {
	return slices.Equal(l.Origins, other.Origins) && l.RestoredAt == other.RestoredAt &&
		slices.Equal(l.Ancestors, other.Ancestors) && l.AcceptedAt == other.AcceptedAt
}

// IsSameCluster reports whether both lineages are of one cluster.
func (l Lineage) IsSameCluster(other Lineage) bool { return overlap(l.Origins, other.Origins) }

// IsAcceptedSince reports whether an operator has accepted the cluster later than the known one. An earlier
// acceptance does not count, or a device would go back to a cluster that has been replaced in turn.
func (l Lineage) IsAcceptedSince(known Lineage) bool { return l.AcceptedAt > known.AcceptedAt }

// IsRestoredFrom reports whether a backup of the known cluster has been restored into this one, as far as
// can be told.
func (l Lineage) IsRestoredFrom(known Lineage) bool {
	switch {
	case overlap(l.Ancestors, known.Origins):
		return true
	case overlap(known.Ancestors, l.Origins):
		// The known cluster replaces this one, which may once have been restored from a backup of 0.1.0.
		return false
	case len(l.Ancestors) == 0:
		// Version 0.1.0 has stored only the time of a restore.
		return l.RestoredAt > known.RestoredAt
	}
	return slices.Contains(l.Ancestors, UnknownOrigin)
}

func overlap(a, b []uint64) bool {
	return slices.ContainsFunc(a, func(origin uint64) bool { return slices.Contains(b, origin) })
}

// append appends the encoded lineage: a list of numbers, and RestoredAt. The list has the origins. If the
// other fields are set, it continues with UnknownOrigin, AcceptedAt and the ancestors.
func (l Lineage) append(b []byte) []byte {
	list := l.Origins
	if len(l.Ancestors) > 0 || l.AcceptedAt > 0 {
		list = slices.Concat(list, []uint64{UnknownOrigin, l.AcceptedAt}, l.Ancestors)
	}
	return binary.AppendUvarint(appendList(b, list, binary.AppendUvarint), l.RestoredAt)
}

func (p *parser) lineage() Lineage {
	l := Lineage{Origins: parseList(p, p.Number), RestoredAt: p.Number()}
	if i := slices.Index(l.Origins, UnknownOrigin); i >= 0 && i+1 < len(l.Origins) {
		l.AcceptedAt, l.Ancestors = l.Origins[i+1], append([]uint64(nil), l.Origins[i+2:]...)
		l.Origins = append([]uint64(nil), l.Origins[:i]...)
	}
	p.Need(len(l.Origins) <= MaxOrigins && len(l.Ancestors) <= MaxAncestors && !slices.Contains(l.Origins, UnknownOrigin))
	return l
}

// Supersedes reports whether the core's list of members replaces a known one, and the core reaches a
// majority of it. lastHeard is the known cluster's own time when it was last heard. There are two cases:
//
//   - The cluster has been restored since. One that was restored earlier has run beside the known one,
//     as a staging cluster does. Comparing the two restores too keeps a replica from going back to the
//     cluster that the restored one replaces.
//   - It is the same cluster, so the members that it no longer lists have been forgotten. It must still
//     reach a known one. Otherwise it may be the other side of a long network split, which the known
//     members have forgotten in turn.
func (c *Cluster) Supersedes(known *Cluster, lastHeard time.Time) bool {
	restoredAt := time.UnixMilli(int64(c.Lineage.RestoredAt))
	isRestored := c.Lineage.RestoredAt > known.Lineage.RestoredAt && restoredAt.After(lastHeard.Add(-maxClockError))
	isSame := c.Lineage.IsSameCluster(known.Lineage)
	hasSurvivor := slices.ContainsFunc(known.Cores, func(core Core) bool { return c.Reaches(core.Name) })
	return c.Name == known.Name && c.IsMajority() && (isRestored || isSame && hasSurvivor)
}
