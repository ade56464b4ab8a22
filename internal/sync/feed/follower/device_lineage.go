package follower

// Which other clusters may replace a device's copy. A hub that has lost its disk starts as a new cluster of the
// same name, and an application may create its tables there at once. The device's copy is then all that is left
// of them. So it refuses that cluster until an operator has restored a backup there, or has accepted it.
//
// A table in memory is expected to start empty, and so its copy is not protected. But the device follows a cluster
// with all tables or with none, so such a copy is kept as long as a protected one is.

import (
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

const acceptHint = "the device keeps its copy, which may be the last: export it with 'kvnode scan TABLE --without-pending --output json', " +
	"import that at the cluster, and run 'kvnode cluster accept' there"

var (
	errForeignCluster = reword.As("its cluster is not the one of the device's copy, and was not restored from it, so it may have restarted empty: "+
		acceptHint, ErrMisconfigured)
	errPartlyRestored = reword.As("its cluster is new, and only some of the device's tables have been restored there: "+acceptHint, ErrMisconfigured)
)

// isProtected reports whether the table is a copy with keys that its cluster has stored on disk.
func (t *table) isProtected() bool {
	return t.hasCopy() && t.rows.tree.Len() > 0 && (t.options.Storage == kv.OnDisk || t.isStrong())
}

// hasAllTablesOf reports whether the tables that a cluster lacks are meant to be gone. That is so in the known
// cluster itself, and in one that has since been accepted, or restored in full.
func hasAllTablesOf(l, known feed.Lineage) bool {
	return l.IsSameCluster(known) || l.IsAcceptedSince(known) || l.RestoredAt > known.RestoredAt
}

// isOwn reports whether a cluster is the known one, was restored from it, or has been accepted in its place.
func isOwn(l, known feed.Lineage) bool {
	return l.IsSameCluster(known) || l.IsRestoredFrom(known) || l.IsAcceptedSince(known)
}

// hasCopyToProtect reports whether the device has a protected copy, and knows which cluster that is from.
func (m *Machine) hasCopyToProtect() bool {
	return m.state.Cluster != nil && len(m.state.Cluster.Lineage.Origins) > 0 && m.state.hasTable((*table).isProtected)
}

// isForeign reports whether a cluster must not replace any of the copies.
func (m *Machine) isForeign(c *feed.Cluster) bool {
	return m.device.hidden.isForeign(c) || m.hasCopyToProtect() && !isOwn(c.Lineage, m.state.Cluster.Lineage)
}

// lacksRestoredTable reports whether a frame announces a protected table that a restore of selected tables has
// not brought back. For example, an operator restores the tables one by one, and the device connects in between.
func (m *Machine) lacksRestoredTable(c *feed.Cluster, f *feed.Frame) bool {
	if !m.hasCopyToProtect() || hasAllTablesOf(c.Lineage, m.state.Cluster.Lineage) {
		return false
	}
	return slices.ContainsFunc(f.Sections, func(s feed.Section) bool {
		t := m.state.tables[s.Table]
		// A connection that was cut may have brought a first copy from this cluster already.
		return discardsCopy(&s) && t.isProtected() && !slices.Contains(c.Lineage.Origins, t.origin)
	})
}

// discardsCopy reports whether a section puts anything but a restored table in the place of a copy.
func discardsCopy(s *feed.Section) bool {
	isCreatedAgain := s.Kind == feed.Begin && !s.Access.IsRestored
	return isCreatedAgain || s.Kind == feed.Absent || s.Kind == feed.Forbidden || s.Kind == feed.Local || s.Kind == feed.Forwarded
}
