package engine

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
)

// clusterView is an immutable picture of the cluster, sorted by name.
type clusterView struct {
	self  string // this node's name
	ready bool
	peers []peerView
	known []catalogue.Member
	// releases are what the known members understand, by name.
	releases map[string]Release
	// keeps says that this node keeps tables on disc, discs which known incarnations do.
	keeps bool
	discs map[clock.Actor]bool
	// diskState is that of this node.
	diskState diskState
	// renews says that this node brings in the built-in handlers of its release, which all members understand by now.
	renews bool
}

type peerView struct {
	name     string
	actor    clock.Actor
	ready    bool
	leaving  bool
	http     string
	route    string
	restarts int
	since    time.Time
	release  Release
	awaited  bool
	disc     bool

	diskState diskState
}

// publish renews the picture for readers and writers.
func (m *membership) publish() {
	m.stir()
	m.noteReleases()
	v := &clusterView{self: m.cfg.Name, ready: m.boot.ready, releases: map[string]Release{}, keeps: m.keeps(), discs: map[clock.Actor]bool{}}
	v.diskState = m.closing.keeper.diskState()
	for _, p := range m.sorted {
		v.peers = append(v.peers, peerView{
			name: p.hello.Name, actor: p.actor, ready: p.hello.Ready, leaving: p.hello.Leaving, http: p.hello.HTTP, route: p.hello.Route,
			restarts: p.hello.Restarts, since: p.since, release: p.hello.release(), awaited: m.boot.awaits(p), disc: p.hello.hasDisc(),
			diskState: p.hello.diskState(),
		})
	}
	m.space.mu.RLock()
	v.known = slices.SortedFunc(maps.Values(m.space.facts.Members), func(a, b catalogue.Member) int { return strings.Compare(a.Name, b.Name) })
	for _, r := range v.known {
		v.releases[r.Name] = m.space.facts.ReleaseOf(r)
		v.discs[r.Actor] = m.space.facts.HasDisc(r)
	}
	m.space.mu.RUnlock()
	v.renews = m.boot.ready && m.space.understands(m.cfg.Release) && m.smallestActor()
	if v.ready {
		m.space.clocks.read(v, m.now, m.wall)
	}
	if before := m.published.Swap(v); v.renews && (before == nil || !before.renews) {
		m.do(PrepareHandlers{})
	}
}

// knownConnected counts the known members that are connected, this one included.
func (v *clusterView) knownConnected() int {
	n := 1
	for _, m := range v.known {
		if v.isConnected(m) {
			n++
		}
	}
	return n
}

func (v *clusterView) isConnected(m catalogue.Member) bool {
	return slices.ContainsFunc(v.peers, func(p peerView) bool { return p.actor == m.Actor })
}

// isSolitary says that no other member is known or connected.
func (v *clusterView) isSolitary() bool {
	return len(v.peers) == 0 && len(v.known) == 1 && v.known[0].Name == v.self
}

// hasName says whether a known or connected member has a name.
func (v *clusterView) hasName(name string) bool {
	return slices.ContainsFunc(v.known, func(m catalogue.Member) bool { return m.Name == name }) ||
		slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == name })
}

// maxAway bounds the members that an error names.
const maxAway = 8

// away names those of some known members that are not connected.
func (v *clusterView) away(known []catalogue.Member) string {
	var names []string
	for _, m := range known {
		if m.Name != v.self && !v.isConnected(m) {
			names = append(names, m.Name)
		}
	}
	return enumerated(names)
}

// errTooFew refuses a write at level quorum, for which only so many of these members are connected.
func (v *clusterView) errTooFew(kind string, known []catalogue.Member, have int) error {
	verb, them := "are", "them"
	if len(known)-have == 1 {
		verb, them = "is", "it"
	}
	return fmt.Errorf("%w: ack level quorum needs %d of the %d %s; %s %s down: start %s, or 'kvnode cluster forget' %[7]s if gone permanently",
		ErrNoQuorum, quorum(len(known)), len(known), kind, v.away(known), verb, them)
}

// enumerated names members in an error.
func enumerated(names []string) string {
	if more := len(names) - maxAway; more > 0 {
		names = append(names[:maxAway], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
