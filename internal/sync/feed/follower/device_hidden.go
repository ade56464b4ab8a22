package follower

// The copy of a device's previous user. The present user cannot read it, and deletes it with the first commit. But it
// may be the last one, as when a hub that has lost its disk issues a token under another name. So the device follows
// only a cluster that may replace that copy too (device_lineage.go).

import (
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

var errHiddenLost = reword.As("the device's previous login has entries that the cluster has lost: start it with that login, and run "+
	"'kvnode pending retry --lost --all' or 'kvnode pending rm --lost --all'", ErrMisconfigured)

// hiddenCopy is what a device knows about another user's copy.
type hiddenCopy struct {
	cluster *feed.Cluster
	// protected names its protected tables.
	protected []string
	hasLost   bool
}

// loadHidden returns nil if there is no such copy, or if it is damaged.
func loadHidden(storage Storage) *hiddenCopy {
	c := newContents()
	var lastSegment string
	err := storage.LoadHidden(func(key, value []byte) error {
		if len(key) > segmentBytes && key[0] == rowPrefix { // the first row shows that a table has keys
			if string(key[:1+segmentBytes]) == lastSegment {
				return nil
			}
			lastSegment = string(key[:1+segmentBytes])
		}
		return c.add(key, value)
	})
	if err != nil || c.head.Cluster == nil || len(c.tables) == 0 {
		return nil
	}
	h := &hiddenCopy{cluster: c.head.Cluster.cluster(), hasLost: slices.ContainsFunc(c.aside, isLost)}
	for name, r := range c.tables {
		if c.table(name, r, 0).isProtected() {
			h.protected = append(h.protected, name)
		}
	}
	return h
}

func (h *hiddenCopy) isProtected() bool {
	return len(h.protected) > 0 && len(h.cluster.Lineage.Origins) > 0
}

// isForeign is Machine.isForeign for the hidden copy, which may be nil.
func (h *hiddenCopy) isForeign(c *feed.Cluster) bool {
	return h != nil && (c.Name != h.cluster.Name || h.isProtected() && !isOwn(c.Lineage, h.cluster.Lineage))
}

// lacksRestoredTable reports whether a restore of selected tables may have left out a protected one. The core says
// nothing about a table that the present user does not select or may not read.
func (h *hiddenCopy) lacksRestoredTable(c *feed.Cluster, f *feed.Frame) bool {
	if !h.isProtected() || hasAllTablesOf(c.Lineage, h.cluster.Lineage) {
		return false
	}
	return slices.ContainsFunc(h.protected, func(name string) bool {
		return !slices.ContainsFunc(f.Sections, func(s feed.Section) bool { return s.Table == name && s.Access.IsRestored })
	})
}

// checkHiddenCopy returns an error if the core that has sent a frame must not replace another user's copy.
func (m *Machine) checkHiddenCopy(f *feed.Frame) error {
	h, c := m.device.hidden, m.conn.cluster
	switch {
	case h == nil:
		return nil
	case c.Name != h.cluster.Name:
		return otherDeviceClusterError(c, h.cluster)
	case h.isForeign(c):
		return hiddenCopyError(errForeignCluster)
	case h.hasLost:
		return errHiddenLost
	case len(f.Sections) == 0 && f.Answered == 0: // it has yet to announce its tables, and nothing is stored
		return nil
	case h.lacksRestoredTable(c, f):
		return hiddenCopyError(errPartlyRestored)
	}
	m.device.hidden = nil
	return nil
}

func hiddenCopyError(cause error) error {
	return reword.As(fmt.Sprintf("%s; the copy is that of the device's previous login, so start it with that one for the export", cause), cause)
}
