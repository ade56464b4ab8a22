package member

import (
	"context"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/kv/backend"
	"github.com/kvnode/kvnode/strong"
)

// Hellos are heard only while their sender is there. Censuses say the same of whole groups, and are
// carried by somebody who remembers them.

// Census returns that of the copy here, and whether this node leads. Its origin is 0 if there is no copy.
func (m *Member) Census(ctx context.Context) (c backend.TableDirectory, leads bool) {
	names, err := m.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true, Report: func(b kv.VersionInfo) { c.Version = b.Version }}))
	if err != nil {
		return backend.TableDirectory{}, false
	}
	status, _ := m.status(ctx) // without one there is no origin
	data := status.Shards[strong.Data]
	c.Origin, c.Generation = data.Group.Origin, uint64(data.Group.Generation)
	c.Names, c.Voters = names, m.weight(status)
	return c, data.Leads()
}

// Recall tells the slot all censuses that are known, in place of earlier ones.
func (s *Slot) Recall(all []backend.TableDirectory) {
	s.network.mu.Lock()
	s.network.censuses = all
	s.network.mu.Unlock()
	if m := s.Member(); m != nil {
		m.rival.Store(m.network.rival())
	}
}

// IsExtinct reports whether all these nodes are there, and none has a copy of a group.
func (s *Slot) IsExtinct(g backend.Group, nodes []string) bool {
	all := s.network.all()
	return areAmong(nodes, all) && !slices.ContainsFunc(all, func(h hello) bool { return h.group() == g })
}

func (h *hello) group() backend.Group {
	return backend.Group{Origin: h.origin, Generation: uint64(h.reach.Generation)}
}

func (n *network) recallsGroups() bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return len(n.censuses) > 0
}
