package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/internal/kinds"
	"github.com/kvnode/kvnode/internal/util/reword"
	"github.com/kvnode/kvnode/kv"
)

// Releases.
//
// Each node announces its release, the feature level of its protocol, in its hellos and in the catalogue. A
// feature is used only once every known member has the release that added it. From then on, a node without that
// release is refused when it joins.
//
// A node older than version 0.1.0 never becomes a peer. An old data directory may still list such members. They
// count as oldestRelease, because they must be upgraded before they can return.

const (
	// FirstRelease is the release whose nodes do not announce one; see package catalogue.
	FirstRelease = catalogue.FirstRelease
	// oldestRelease is that of version 0.1.0, the oldest that can share a cluster with this one.
	oldestRelease Release = 13
	// releaseFourteen is that of version 0.2.0.
	releaseFourteen Release = 14
	// releaseFifteen is that of version 0.3.0.
	releaseFifteen Release = 15
	// releaseSixteen is shared by everything that is added between the versions 0.3.0 and 0.4.0. Builds
	// from between the two need not work with each other.
	releaseSixteen Release = 16
	// LatestRelease is the release that this program implements.
	LatestRelease = releaseSixteen
)

// refusedFrame tells a node that it cannot join, and why.
type refusedFrame struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Reason string
}

// requireRelease refuses a feature of a release while some member does not support it.
func (sh *sharedState) requireRelease(r Release, feature string) error {
	if sh.store.understands(r) {
		return nil
	}
	return fmt.Errorf("%s: %w (%s)", feature, kv.ErrOldMembers, sh.published.Load().membersBelow(r))
}

// require is requireRelease for what the options of a table need.
func (sh *sharedState) require(all ...kinds.Requirement) error {
	for _, r := range all {
		if err := sh.requireRelease(r.Level, r.Feature); err != nil {
			return err
		}
	}
	return nil
}

// noteReleases recomputes the release that all members support. A node that is not ready does not
// know the members yet, and has none.
func (m *membership) noteReleases() {
	least := m.leastRelease()
	m.shared.store.hasOlderMember.Store(least < releaseFourteen)
	m.shared.store.peerRelease.Store(int64(m.leastPeerRelease()))
	if !m.boot.ready {
		least = 0
	}
	if before := Release(m.shared.store.release.Swap(int64(least))); before != least {
		m.shared.store.alignExpiryRules()
		m.conflicts.reviewAll()
	}
	if said := m.process.reportedRelease; m.boot.ready && said != least {
		if m.process.reportedRelease = least; said != 0 {
			m.shared.report(Event{Kind: EventRelease, Attrs: []slog.Attr{slog.Int("release", int(least))}})
		}
	}
}

// leastRelease returns the lowest release of any member: from the hellos of peers, and from the
// catalogue for the others. If a peer has the name of a listed member but another incarnation, both
// count, since the peer may yet be refused.
func (m *membership) leastRelease() Release {
	floor := oldestRelease
	if m.shared.store.marks.Removes() {
		// All members had release 15 when the mark was made. One whose release record has not arrived yet must not count
		// as old: versions would be sent without their authors and creation times, and be removed.
		floor = releaseFifteen
	}
	least := m.leastPeerRelease()
	for _, r := range m.shared.store.members() {
		_, connected := m.peers[r.Actor]
		if r.Name != m.shared.cfg.Name && !connected {
			least = min(least, max(r.release, floor))
		}
	}
	return max(least, oldestRelease)
}

func (m *membership) leastPeerRelease() Release {
	least := m.shared.cfg.Release
	for _, p := range m.sorted {
		least = min(least, p.hello.Level)
	}
	return least
}

// registerRelease writes this incarnation's release to the catalogue, unless it is there.
func (m *membership) registerRelease() {
	own := catalogue.Release{Actor: m.shared.cfg.Actor, Release: m.shared.cfg.Release}
	if m.ownRecords().releaseRecord == own {
		return
	}
	_, events, err := m.shared.putCatalogue(catalogue.KeyRelease+m.shared.cfg.Name, m.shared.codec.Encode(own), m.shared.stamp())
	m.shared.reportWritten(events, err)
}

// dropReleases deletes the remaining records of forgotten members. It waits
// until every remaining member has learned that they were forgotten. A node that still
// listed one of them, and found no release record, would assume the oldest release.
func (m *membership) dropReleases() {
	gone := m.shared.store.orphanedMemberKeys()
	mayList := func(p *peer) bool { return !m.retirement.hasSameCatalogue(p) }
	if len(gone) == 0 || !m.retirement.allConnected() || slices.ContainsFunc(m.sorted, mayList) {
		return
	}
	slices.Sort(gone)
	m.shared.deleteRecords(gone)
}

// isTooOld reports whether a joining node must be refused, because it lacks a release that all
// members support and may be using. There are exceptions, in which the cluster falls back to the
// older release:
//
//   - The other node is ready. It has its own cluster, or is a member that this node has just
//     found.
//   - The other node has restarted in place, and so was a member before.
//   - This node is standalone, and so may be the one that has to join.
func (m *membership) isTooOld(h hello) bool {
	return m.boot.ready && !m.boot.standalone && !h.Ready && h.Restarts == 0 && m.shared.store.understands(h.Level+1)
}

// refuseOld tells a node that it is too old, which stops it. Left running alone, it would accept
// writes that no other node gets.
func (m *membership) refuseOld(from clock.Actor, h hello) error {
	agreed := m.shared.store.release.Load()
	reason := fmt.Sprintf("all members of %s understand release %d, and this node release %d: upgrade it", m.shared.cfg.Cluster, agreed, h.Level)
	m.send(from, LaneFast, m.shared.codec.frame(frameRefused, refusedFrame{Actor: from, Reason: reason}))
	return m.refuse(from, fmt.Errorf("%w: %s understands release %d, this cluster uses release %d: upgrade it", errForeign, h.Name, h.Level, agreed))
}

// unsupportedNode is the ready node older than oldestRelease whose hello has arrived last.
type unsupportedNode struct {
	name  string
	heard time.Time
}

// unsupportedMember describes a node that is older than oldestRelease.
func unsupportedMember(name string) string {
	return "node " + name + " is older than 0.1.0: upgrade all members to 0.1.0 first, or stop all older ones before you start this version"
}

// refuseUnsupported handles the hello of a node that is older than oldestRelease.
func (m *membership) refuseUnsupported(from clock.Actor, h hello) error {
	reason := unsupportedMember(h.Name)
	if h.Ready {
		m.boot.unsupported = unsupportedNode{name: h.Name, heard: m.now}
	} else if m.boot.ready && h.Restarts == 0 { // one that has restarted in place may have its data only in memory
		m.send(from, LaneFast, m.shared.codec.frame(frameRefused, refusedFrame{Actor: from, Reason: reason}))
	}
	return m.refuse(from, fmt.Errorf("%w: %s", errForeign, reason))
}

// hasSkippedRelease reports whether an operator has started this node before all members had oldestRelease. If it
// served, it would accept writes that the older ones never get. An old node is merely a stray one if a node of this
// release serves beside it, or if this node did before it restarted in place.
func (b *boot) hasSkippedRelease() bool {
	hearsUnsupported := b.now.Sub(b.unsupported.heard) < 2*helloEvery*b.shared.cfg.HelloInterval
	servesWithoutIt := func(p *peer) bool { return p.hello.Ready && p.hello.Level >= releaseFifteen }
	return hearsUnsupported && b.shared.cfg.Restarts == 0 && !slices.ContainsFunc(b.members.sorted, servesWithoutIt)
}

// awaitsUnsupported reports whether the catalogue lists a member older than oldestRelease whose hello may yet
// arrive. A small cluster is copied faster than all its members are heard.
func (b *boot) awaitsUnsupported() bool {
	isUnsupported := func(m memberRecords) bool {
		isKnown := m.release > FirstRelease
		return isKnown && m.release < oldestRelease && m.Name != b.shared.cfg.Name && !b.members.hasPeerNamed(m.Name)
	}
	return b.now.Sub(b.started) < b.livePeerWait() && slices.ContainsFunc(b.shared.store.members(), isUnsupported)
}

// stopForSkippedRelease stops this node once it has had time to hear from all members.
func (b *boot) stopForSkippedRelease() {
	if !b.stopped && b.now.Sub(b.started) >= b.livePeerWait() {
		b.members.stopForRelease(reword.As(unsupportedMember(b.unsupported.name), kv.ErrOldMembers))
	}
}

// onRefused stops this node because a cluster of a later release has refused it.
func (m *membership) onRefused(_ clock.Actor, f refusedFrame) error {
	if f.Actor != m.shared.cfg.Actor || m.boot.ready {
		return nil
	}
	m.stopForRelease(fmt.Errorf("%w: %s", ErrOldRelease, f.Reason))
	return nil
}

func (m *membership) stopForRelease(err error) {
	m.stopped = true
	m.shared.report(Event{Kind: EventAlarm, Err: err})
	m.do(Stop{Err: err})
}
