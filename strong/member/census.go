package member

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong"
)

// A hello is heard only while its sender is reachable. A table directory gives the same facts about
// a whole group (its voters and its table names), and is stored in the cluster's catalogue, so it
// remains known when the group is not reachable.

// Census returns the table directory of the local replica, and whether this node is the leader. The
// origin is 0 if there is no replica.
func (m *Member) Census(ctx context.Context) (c backend.TableDirectory, leads bool) {
	names, err := m.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true, Report: func(b kv.VersionInfo) { c.Version = b.Version }}))
	if err != nil {
		return backend.TableDirectory{}, false
	}
	status, _ := m.status(ctx) // on error the origin stays 0
	data := status.Shards[strong.Data]
	c.Origin, c.Generation = data.Group.Origin, uint64(data.Group.Generation)
	c.Names, c.Voters = names, m.weight(status)
	return c, data.Leads()
}

// Recall replaces the slot's list of known table directories.
func (s *Slot) Recall(all []backend.TableDirectory) {
	s.network.mu.Lock()
	s.network.directories = all
	s.network.mu.Unlock()
	if m := s.Member(); m != nil {
		m.dominant.Store(m.network.dominant())
	}
}

// IsExtinct reports whether all the named nodes are present, and no present node has a replica of
// the group.
func (s *Slot) IsExtinct(g backend.Group, nodes []string) bool {
	all := s.network.all()
	return areAmong(nodes, all) && !slices.ContainsFunc(all, func(h hello) bool { return h.group() == g })
}

func (h *hello) group() backend.Group {
	return backend.Group{Origin: h.origin, Generation: uint64(h.logEnd.Generation)}
}

func (n *network) hasDirectories() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.directories) > 0
}
