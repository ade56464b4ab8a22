package engine

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// clusterView is an immutable snapshot of the membership. Its slices are sorted by name.
type clusterView struct {
	self  string // this node's name
	ready bool
	// waiting, isStandalone and replacedBy are for Status.
	waiting      string
	isStandalone bool
	replacedBy   string

	peers []peerView
	known []catalogue.Member
	// lastHeard holds when the known members that are not connected were last heard, by name.
	lastHeard map[string]time.Time
	// hasForgotten is set while three-way tables keep their history for a forgotten member.
	hasForgotten bool
	// hasLeaving is set if some peer is leaving.
	hasLeaving bool
	// site is this node's site, and sites holds that of each known or connected member, by name.
	site  string
	sites map[string]string
	// ownSite is this view without the members of other sites, or nil if there are none.
	ownSite *clusterView
	// levels holds the level of each known member, by name.
	levels map[string]kv.Release
	// hasDisk is set if this node persists tables. hasDiskByActor says the same of each known
	// member.
	hasDisk        bool
	hasDiskByActor map[clock.Actor]bool
	// diskState is the state of this node's disk.
	diskState diskState
	// memoryState is the state of this node's memory. fullPeers and exhaustedPeers name the peers that are in
	// each state.
	memoryState               memoryState
	fullPeers, exhaustedPeers []string
	// upgradesBuiltins is set if all members support this node's level, and this is the node that
	// must then activate the built-in handlers of that release.
	upgradesBuiltins bool
}

type peerView struct {
	name     string
	site     string
	actor    clock.Actor
	ready    bool
	leaving  bool
	http     string
	route    string
	restarts int
	since    time.Time
	level    kv.Release
	awaited  bool
	disk     bool

	diskState   diskState
	memoryState memoryState
	// writeCeiling is the peer's sharedState.writeCeiling, or 0 if it announces none.
	writeCeiling int64
	// hasSharedCatalogue points to the field of the peer, which changes without a new snapshot.
	hasSharedCatalogue *atomic.Bool
}

// publish replaces the snapshot that client goroutines read.
func (m *membership) publish() {
	m.noteActivity()
	m.noteLevels()
	v := &clusterView{
		self: m.shared.cfg.Name, ready: m.boot.ready, levels: map[string]kv.Release{},
		hasDisk: m.shared.store.hasDisk(), hasDiskByActor: map[clock.Actor]bool{},
		waiting: m.boot.describeWait(), isStandalone: m.boot.standalone, replacedBy: m.replacement.node,
	}
	v.diskState = m.retirement.persister.diskState()
	for _, p := range m.sorted {
		v.hasLeaving = v.hasLeaving || p.hello.Leaving
		v.peers = append(v.peers, peerView{
			name: p.hello.Name, actor: p.actor, ready: p.hello.Ready, leaving: p.hello.Leaving, http: p.hello.HTTP, route: p.hello.Route,
			restarts: p.hello.Restarts, since: p.since, level: p.hello.Level, awaited: m.boot.awaits(p), disk: p.hello.HasDisk,
			diskState: p.hello.DiskState, memoryState: p.hello.MemoryState, writeCeiling: p.hello.WriteCeiling, site: p.hello.Site,
			hasSharedCatalogue: &p.hasSharedCatalogue,
		})
	}
	v.memoryState = m.announcedMemory
	v.addMemoryStates()
	known := m.shared.store.members()
	for _, r := range known {
		v.known = append(v.known, r.Member)
		v.levels[r.Name] = r.level
		v.hasDiskByActor[r.Actor] = r.hasDisk
	}
	v.lastHeard = m.lastHeard(known)
	// A member's record is deleted after the one that keeps its history is written, so in this order it is in one of the two.
	v.hasForgotten = len(m.forgottenActors()) > 0
	v.addSites(m.shared.cfg.Site, known)
	v.upgradesBuiltins = m.boot.ready && m.shared.store.understands(m.shared.cfg.Release) && m.hasSmallestActor()
	if v.ready {
		m.process.clusterClock.update(v, m.now, m.wall)
	}
	v.ownSite = v.onlyOwnSite()
	before := m.shared.published.Swap(v)
	mayUpgradeMore := before == nil || !before.upgradesBuiltins || before.hasAbsentMembers() && !v.hasAbsentMembers()
	if v.upgradesBuiltins && mayUpgradeMore {
		m.do(PrepareHandlers{})
	}
}

// knownConnected counts the known members that are connected, including this one.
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

// isOnlyMember reports whether no other member is known or connected.
func (v *clusterView) isOnlyMember() bool {
	return len(v.peers) == 0 && len(v.known) == 1 && v.known[0].Name == v.self
}

// hasName reports whether a known or connected member has the given name.
func (v *clusterView) hasName(name string) bool {
	return slices.ContainsFunc(v.known, func(m catalogue.Member) bool { return m.Name == name }) ||
		slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == name })
}

// disconnected lists the given members that are not connected, for an error message.
func (v *clusterView) disconnected(known []catalogue.Member) string {
	return joinNames(v.disconnectedNames(known))
}

func (v *clusterView) disconnectedNames(known []catalogue.Member) (names []string) {
	for _, m := range known {
		if m.Name != v.self && !v.isConnected(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

// errTooFew returns the error for a quorum write when only have of the given members are connected.
func (v *clusterView) errTooFew(kind string, known []catalogue.Member, have int) error {
	verb, them := "are", "them"
	if len(known)-have == 1 {
		verb, them = "is", "it"
	}
	return fmt.Errorf("%w: ack level quorum needs %d of the %d %s; %s %s down: start %s or repair the network, or 'kvnode cluster forget' %[7]s if gone permanently",
		kv.ErrNoQuorum, quorum(len(known)), len(known), kind, v.disconnected(known), verb, them)
}

// membersWithDisks returns the known members that persist tables. The result must not be modified.
func (v *clusterView) membersWithDisks() []catalogue.Member {
	lacksDisk := func(m catalogue.Member) bool { return !v.hasDiskByActor[m.Actor] }
	if !slices.ContainsFunc(v.known, lacksDisk) { // every write asks
		return v.known
	}
	return slices.DeleteFunc(slices.Clone(v.known), lacksDisk)
}

// reachableOnDisk returns an error if too few members with a disk are connected to acknowledge a
// write to a table on disk at the given level.
func (v *clusterView) reachableOnDisk(t *table, level kv.AckLevel) error {
	have := 0
	if v.hasDisk {
		have++
	}
	for _, p := range v.peers {
		if p.disk && p.awaited && t.isReplicated() {
			have++
		}
	}
	known, numHere := v.membersWithDisks(), 0
	for _, m := range known {
		if m.Name == v.self || v.isConnected(m) {
			numHere++
		}
	}
	switch {
	case have == 0 && !t.isReplicated():
		return fmt.Errorf("%w: table %q is local and on disk, and this node has no working disk: see 'kvnode cluster status'", kv.ErrNoQuorum, t.name)
	case have == 0:
		return fmt.Errorf("%w: table %q is on disk, and no connected member has a working disk: see 'kvnode cluster health'", kv.ErrNoQuorum, t.name)
	case !t.isReplicated():
	case level == kv.AckOne && have == 1:
		return fmt.Errorf("%w: table %q is on disk, so ack level one needs two connected members with a working disk: start a second one with --data", kv.ErrNoQuorum, t.name)
	case level == kv.AckQuorum && numHere < quorum(len(known)):
		return v.errTooFew("members with a disk", known, numHere)
	}
	return nil
}

// membersBelow lists the known members whose level is lower than r, for an error message.
func (v *clusterView) membersBelow(r kv.Release) string {
	var names []string
	for _, m := range v.known {
		if v.levels[m.Name] < r {
			names = append(names, m.Name)
		}
	}
	return joinNames(names)
}

// countDisks counts the working disks of connected members that are in none of the given states,
// and names the members whose disks are in one.
func (v *clusterView) countDisks(bad diskState, isLocal bool) (usable int, others []string) {
	count := func(name string, works bool, s diskState) {
		if s&bad != 0 {
			others = append(others, name)
		} else if works {
			usable++
		}
	}
	count(v.self, v.hasDisk, v.diskState)
	for _, p := range v.peers {
		if !isLocal {
			count(p.name, p.disk && p.awaited, p.diskState)
		}
	}
	return usable, others
}

func (v *clusterView) disksNeeded(t *table, level kv.AckLevel) int {
	switch {
	case !t.isReplicated():
	case level == kv.AckOne:
		return 2
	case level == kv.AckQuorum, level == kv.AckRemote:
		return quorum(len(v.membersWithDisks()))
	}
	return 1
}

// maxNamedMembers bounds the members that an error message lists.
const maxNamedMembers = 8

// joinNames joins member names for an error message.
func joinNames(names []string) string {
	if more := len(names) - maxNamedMembers; more > 0 {
		names = append(names[:maxNamedMembers], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}
