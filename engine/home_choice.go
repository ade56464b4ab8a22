package engine

import (
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// homeOf names the member that decides for a key, of those that are ready and connected (rendezvous
// hashing: Thaler, Ravishankar 1996). For a table on disc one with a disc goes before those
// without. Where there is nobody it is this node.
func (m *membership) homeOf(t *table, key string) clock.Actor {
	best := m.cfg.Actor
	if t.options.Local || m.boot.standalone {
		return best
	}
	index, weight := xxh3.HashStringSeed(key, xxh3.HashString(t.name)), uint64(0)
	vote := func(name string, actor clock.Actor, hasDisk bool) {
		w := xxh3.HashStringSeed(name, index) >> 1
		if hasDisk && t.options.Storage == OnDisk {
			w |= 1 << 63
		}
		if w >= weight {
			best, weight = actor, w
		}
	}
	if m.mayBeHome() {
		vote(m.cfg.Name, m.cfg.Actor, m.persists())
	}
	for _, p := range m.sorted {
		if p.mayBeHome() {
			vote(p.hello.Name, p.actor, p.hello.hasDisk())
		}
	}
	return best
}

func (m *membership) mayBeHome() bool { return m.boot.ready && m.leaving == nil }

func (p *peer) mayBeHome() bool { return p.hello.Ready && p.isResponsive() && p.supportsHomes() }

func (p *peer) isResponsive() bool { return !p.hello.Leaving && !p.reachability.isUnresponsive }

// supportsHomes says whether frames about homes mean something to a member.
func (p *peer) supportsHomes() bool { return !p.isStandalone() && p.hello.release() >= releaseFour }

// homesView changes whenever keys may have got other homes, or have had others meanwhile.
func (m *membership) homesView() uint64 {
	view := m.generation
	add := func(facts ...bool) {
		for _, is := range facts {
			if view *= 3; is {
				view++
			}
		}
	}
	add(m.mayBeHome(), m.persists(), m.boot.standalone)
	for _, p := range m.sorted {
		add(p.mayBeHome(), p.hello.hasDisk())
	}
	return view
}

// isConnected says whether an incarnation is this one, or connected.
func (m *membership) isConnected(a clock.Actor) bool { return a == m.cfg.Actor || m.peers[a] != nil }

// hasHomes says whether the keys of a table are decided elsewhere than where a client asks.
func (s *store) hasHomes(t *table) bool { return !t.options.Local && s.understands(releaseFour) }
