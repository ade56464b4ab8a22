package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/kv"
)

// Protocol levels.
//
// Each node announces its protocol level, which exported names call Release, in its hellos and in the catalogue. A
// feature is used only once every known member has the level that added it. From then on, a node without that
// level is refused when it joins.
//
// A node older than version 0.4.0 never becomes a peer, and this node does not join a cluster of 0.4.0 that has or
// lists one. After a cold start, an old data directory may still list such members. They count as oldestLevel, because
// they must be upgraded before they can return.

const (
	// FirstRelease is the level whose nodes do not announce one; see package catalogue.
	FirstRelease = catalogue.FirstRelease
	// oldestLevel is that of version 0.4.0, the oldest that can share a cluster with this one.
	oldestLevel kv.Release = 16
	// level17 is shared by everything that is added between the versions 0.4.0 and 0.5.0. Builds
	// from between the two need not work with each other.
	level17 kv.Release = 17
	// LatestRelease is the level that this program implements.
	LatestRelease = level17
)

// refusedFrame tells a node that it cannot join, and why.
type refusedFrame struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Reason string
}

// requireProtocolLevel refuses a feature of a level while some member does not support it.
func (sh *sharedState) requireProtocolLevel(level kv.Release, feature string) error {
	if sh.store.understands(level) {
		return nil
	}
	return fmt.Errorf("%s: %w (%s)", feature, kv.ErrOldMembers, sh.published.Load().membersBelow(level))
}

// noteLevels recomputes the level that all members support. A node that is not ready does not
// know the members yet, and has none.
func (m *membership) noteLevels() {
	least := m.leastLevel()
	m.shared.store.peerLevel.Store(int64(m.leastPeerLevel()))
	if !m.boot.ready {
		least = 0
	}
	if before := kv.Release(m.shared.store.protocolLevel.Swap(int64(least))); before != least {
		m.shared.store.alignExpiryRules()
		m.conflicts.reviewAll()
	}
	if said := m.process.reportedLevel; m.boot.ready && said != least {
		if m.process.reportedLevel = least; said != 0 {
			m.shared.report(Event{Kind: EventRelease, Attrs: []slog.Attr{slog.Int("release", int(least))}})
		}
	}
}

// leastLevel returns the lowest level of any member: from the hellos of peers, and from the
// catalogue for the others. If a peer has the name of a listed member but another incarnation, both
// count, since the peer may yet be refused.
func (m *membership) leastLevel() kv.Release {
	least := m.leastPeerLevel()
	for _, r := range m.shared.store.members() {
		_, connected := m.peers[r.Actor]
		if r.Name != m.shared.cfg.Name && !connected {
			least = min(least, r.level)
		}
	}
	return max(least, oldestLevel)
}

func (m *membership) leastPeerLevel() kv.Release {
	least := m.shared.cfg.Release
	for _, p := range m.sorted {
		least = min(least, p.hello.Level)
	}
	return least
}

// registerLevel writes this incarnation's level to the catalogue, unless it is there.
func (m *membership) registerLevel() {
	own := catalogue.Release{Actor: m.shared.cfg.Actor, Release: m.shared.cfg.Release}
	if m.ownRecords().levelRecord == own {
		return
	}
	_, events, err := m.shared.putCatalogue(catalogue.KeyRelease+m.shared.cfg.Name, m.shared.codec.Encode(own), m.shared.stamp())
	m.shared.reportWritten(events, err)
}

// dropLevels deletes the remaining records of forgotten members. It waits
// until every remaining member has learned that they were forgotten. A node that still
// listed one of them, and found no level record, would assume the oldest level.
func (m *membership) dropLevels() {
	gone := m.shared.store.orphanedMemberKeys()
	mayList := func(p *peer) bool { return !m.retirement.hasSameCatalogue(p) }
	if len(gone) == 0 || !m.retirement.allConnected() || slices.ContainsFunc(m.sorted, mayList) {
		return
	}
	slices.Sort(gone)
	m.shared.deleteRecords(gone)
}

// isTooOld reports whether a joining node must be refused, because it lacks a level that all
// members support and may be using. There are exceptions, in which the cluster falls back to the
// older level:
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
	agreed := m.shared.store.protocolLevel.Load()
	reason := fmt.Sprintf("all members of %s understand release %d, and this node release %d: upgrade it", m.shared.cfg.Cluster, agreed, h.Level)
	m.send(from, LaneFast, m.shared.codec.frame(frameRefused, refusedFrame{Actor: from, Reason: reason}))
	return m.refuse(from, fmt.Errorf("%w: %s understands release %d, this cluster uses release %d: upgrade it", errForeign, h.Name, h.Level, agreed))
}

// unsupportedNode is the ready node older than oldestLevel whose hello has arrived last.
type unsupportedNode struct {
	name  string
	heard time.Time
}

// unsupportedMember describes a node that is older than oldestLevel.
func unsupportedMember(name string) string {
	return "node " + name + " is older than 0.4.0: upgrade all members to 0.4.0 first, and 'kvnode cluster forget' those that are " +
		"permanently gone, or stop all nodes before you start this version"
}

// refuseUnsupported handles the hello of a node that is older than oldestLevel.
func (m *membership) refuseUnsupported(from clock.Actor, h hello) error {
	reason := unsupportedMember(h.Name)
	if h.Ready {
		m.boot.unsupported = unsupportedNode{name: h.Name, heard: m.now}
	} else if m.boot.ready && h.Restarts == 0 { // one that has restarted in place may have its data only in memory
		m.send(from, LaneFast, m.shared.codec.frame(frameRefused, refusedFrame{Actor: from, Reason: reason}))
	}
	return m.refuse(from, fmt.Errorf("%w: %s", errForeign, reason))
}

// hasSkippedLevel reports whether an operator has started this node while a member that is older than oldestLevel
// serves. If this node served too, it would accept writes that the older one never gets.
func (b *boot) hasSkippedLevel() bool {
	hearsUnsupported := b.now.Sub(b.unsupported.heard) < 2*helloEvery*b.shared.cfg.HelloInterval
	return hearsUnsupported && !b.hasLeftOldLevels()
}

// hasLeftOldLevels reports whether the cluster already does without members that are older than oldestLevel, so that
// such a node is merely a stray one. That is so if a node that refuses them serves, or if this node did before it
// restarted in place. A node of oldestLevel itself accepts them.
func (b *boot) hasLeftOldLevels() bool {
	refusesThem := func(p *peer) bool { return p.hello.Ready && p.hello.Level > oldestLevel }
	return b.shared.cfg.Restarts > 0 || slices.ContainsFunc(b.members.sorted, refusesThem)
}

// absentUnsupported returns the name of a member older than oldestLevel that the donor's cluster still waits for.
// If it returned, the nodes of oldestLevel would accept it, and this one would not.
func (b *boot) absentUnsupported() (name string, ok bool) {
	if b.hasLeftOldLevels() {
		return "", false
	}
	for _, m := range b.shared.store.members() {
		isTooOld := m.level > FirstRelease && m.level < oldestLevel // FirstRelease stands for an unknown level
		if isTooOld && m.Name != b.shared.cfg.Name && !b.members.hasPeerNamed(m.Name) {
			return m.Name, true
		}
	}
	return "", false
}

// stopForOlderMember stops this node once it has had time to hear from all members.
func (b *boot) stopForOlderMember(name string) {
	if !b.stopped && b.now.Sub(b.started) >= b.livePeerWait() {
		b.members.stopPermanently(reword.As(unsupportedMember(name), kv.ErrOldMembers))
	}
}

// onRefused stops this node because a cluster of a later level has refused it.
func (m *membership) onRefused(_ clock.Actor, f refusedFrame) error {
	if f.Actor != m.shared.cfg.Actor || m.boot.ready {
		return nil
	}
	m.stopPermanently(fmt.Errorf("%w: %s", kv.ErrOldRelease, f.Reason))
	return nil
}

func (m *membership) stopPermanently(err error) {
	m.stopped = true
	m.shared.report(Event{Kind: EventAlarm, Err: err})
	m.do(Stop{Err: err})
}
