package member

import (
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/sites"
	"github.com/kvnode/kvnode/kv"
)

// topology is what the rest of the node knows about sites. Hellos cannot carry it, because older nodes
// would drop them. It is never modified.
type topology struct {
	sites sites.Map
	// roundTrip is the longest one to a member of another site.
	roundTrip time.Duration
}

// NoteSites tells the slot the members' sites and round-trip times. It is for internal use.
func (s *Slot) NoteSites(members []kv.Member) {
	t := topology{sites: sites.Map{}}
	for _, m := range members {
		if t.roundTrip = max(t.roundTrip, m.RoundTrip); m.Site != "" {
			t.sites[m.Name] = m.Site
		}
	}
	s.network.topology.Store(&t)
}

func (m *Member) topology() topology {
	if t := m.network.topology.Load(); t != nil {
		return *t
	}
	return topology{}
}

func (m *Member) roundTrip() time.Duration { return m.topology().roundTrip }

// mayPlan keeps a node that has just started from moving seats as if there were no sites.
func (m *Member) mayPlan() bool { return !m.cfg.HasSite || m.network.topology.Load() != nil }
