package engine

import (
	"slices"
	"sync"
)

// traffic is the number of bytes that a node has sent to and received from a site.
type traffic struct{ sent, received uint64 }

// siteTraffic sums the traffic by site. It outlives the incarnation, and is safe for concurrent use.
type siteTraffic struct {
	mu     sync.Mutex // guards bySite
	bySite map[string]traffic
}

func (t *siteTraffic) add(site string, sent, received uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.bySite == nil {
		t.bySite = map[string]traffic{}
	}
	before := t.bySite[site]
	t.bySite[site] = traffic{sent: before.sent + sent, received: before.received + received}
}

func (t *siteTraffic) of(site string) traffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bySite[site]
}

// CountTraffic adds bytes that the network has exchanged with a node to those that Sites reports for that
// node's site. The engine does not count its own frames, because strong and content tables use the same
// network. Nodes that are not peers are ignored. It does not block.
func (e *Engine) CountTraffic(node string, sent, received uint64) {
	peers := e.shared.published.Load().peers
	if i := slices.IndexFunc(peers, func(p peerView) bool { return p.actor.String() == node }); i >= 0 {
		e.shared.store.counters.traffic.add(peers[i].site, sent, received)
	}
}
