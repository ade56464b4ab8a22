package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/kv"
)

const (
	// FirstRelease is the one whose nodes do not say which they are; see package catalogue.
	FirstRelease = catalogue.FirstRelease
	// releaseTwo brought the releases themselves, and origins: see originOf.
	releaseTwo Release = 2
	// releaseThree brought tables on disc, and the date of what the catalogue has forgotten.
	releaseThree Release = 3
	// releaseFour brought options of tables that change, homes of keys, and expiry.
	releaseFour Release = 4
	// releaseFive brought questions on behalf of readers.
	releaseFive Release = 5
	// releaseSix brought consistent tables.
	releaseSix Release = 6
	// releaseSeven brought the second release of Raft groups. Once all members have it, a node without it
	// is refused when it joins, instead of stopping its replica later.
	releaseSeven Release = 7
	// LatestRelease is what this program understands.
	LatestRelease = releaseSeven
)

// releaseDigest is the name under which a hello tells the release, as the epoch of a table that nobody can create. The sum is when the incarnation
// began, by its wall clock as that is now, before the fourth release to the minute: hellos are alike until somebody sets it.
const releaseDigest = "/release"

// refusedFrame tells a node that it cannot join, and why.
type refusedFrame struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Reason string
}

// withRelease adds the release to the digests of a hello, and when the incarnation began.
func withRelease(digests []tableDigest, r Release, began time.Time) []tableDigest {
	if r == FirstRelease {
		return digests
	}
	return append(digests, tableDigest{Table: releaseDigest, Epoch: uint64(r), Sum: uint64(began.UnixMilli())})
}

// requireReleaseFour refuses something that the fourth release has brought while some member does not understand it.
func (en *env) requireReleaseFour(op string) error {
	if en.store.understands(releaseFour) {
		return nil
	}
	return fmt.Errorf("%s: %w (%s)", op, kv.ErrOldMembers, en.published.Load().membersBelow(releaseFour))
}

// noteReleases finds out what all known members understand. A node that does not know yet who the members are takes them to be of the first release.
func (m *membership) noteReleases() {
	least := FirstRelease
	if m.boot.ready {
		least = m.leastRelease()
	}
	if before := Release(m.store.release.Swap(int64(least))); before != least && before != 0 {
		m.conflicts.reviewOrigins()
	}
	if said := m.store.reportedRelease; m.boot.ready && said != least {
		if m.store.reportedRelease = least; said != 0 {
			m.report(Event{Kind: EventRelease, Attrs: []slog.Attr{slog.Int("release", int(least))}})
		}
	}
}

// leastRelease is what all members understand: the connected ones say so themselves, of the others the catalogue does. One that comes under the name of another says
// nothing for that one: it may be refused.
func (m *membership) leastRelease() Release {
	least := m.cfg.Release
	for _, p := range m.sorted {
		least = min(least, p.hello.release())
	}
	m.store.mu.RLock()
	defer m.store.mu.RUnlock()
	for name, r := range m.store.facts.Members {
		_, connected := m.peers[r.Actor]
		if name != m.cfg.Name && !connected {
			least = min(least, m.store.facts.ReleaseOf(r))
		}
	}
	return least
}

// registerRelease writes what this incarnation understands into the catalogue, unless that is there. Nodes of the first release say nothing.
func (m *membership) registerRelease() {
	own := catalogue.Release{Actor: m.cfg.Actor, Release: m.cfg.Release}
	m.store.mu.RLock()
	listed := m.store.facts.Releases[m.cfg.Name] == own
	m.store.mu.RUnlock()
	if listed || own.Release == FirstRelease {
		return
	}
	_, events, err := m.putCatalogue(catalogue.KeyRelease+m.cfg.Name, m.codec.Encode(own), m.stamp())
	m.reportWritten(events, err)
}

// dropReleases deletes the records of members that were forgotten. The smallest actor does it, once the others know that they were: who still
// lists a member without these records takes it for one of the first release.
func (m *membership) dropReleases() {
	m.store.mu.RLock()
	var gone []string
	for name := range m.store.facts.Releases {
		if _, known := m.store.facts.Members[name]; !known {
			gone = append(gone, catalogue.KeyRelease+name)
		}
	}
	for name := range m.store.facts.Discs {
		if _, known := m.store.facts.Members[name]; !known {
			gone = append(gone, catalogue.KeyDisk+name)
		}
	}
	m.store.mu.RUnlock()
	mayList := func(p *peer) bool { return !m.retirement.hasSameCatalogue(p) }
	if len(gone) == 0 || !m.retirement.allConnected() || slices.ContainsFunc(m.sorted, mayList) {
		return
	}
	slices.Sort(gone)
	m.deleteRecords(gone)
}

// isTooOld says whether a node that is about to join does not understand what all members do, and use. One that is ready has a cluster of its own, or is a
// member that this node has just found, and one that has restarted in place was a member before: with these this cluster goes on as the older release does.
// A loner refuses nobody: it may be the one that has to join.
func (m *membership) isTooOld(h helloFrame) bool {
	return m.boot.ready && !m.boot.standalone && !h.Ready && h.Restarts == 0 && m.store.understands(h.release()+1)
}

// refuseOld tells a node that it is too old, and ends it: alone it would take writes that nobody else gets. The first release knows no frame for that: it logs
// the name of a cluster that is not its own, and ends when it is told that its name is taken.
func (m *membership) refuseOld(from clock.Actor, h helloFrame) error {
	reason := fmt.Sprintf("all members of %s understand release %d, and this node release %d: upgrade it", m.cfg.Cluster, m.store.release.Load(), h.release())
	if h.release() > FirstRelease {
		m.send(from, LaneFast, m.codec.frame(frameRefused, refusedFrame{Actor: from, Reason: reason}))
	} else {
		ours := m.heartbeats.hello()
		ours.Cluster = m.cfg.Cluster + " (" + reason + ")"
		m.do(Transmit{To: from.String(), Lane: LaneFast, Payload: m.codec.frame(frameHello, ours), early: true}) // as the farewell, which must not overtake it
		m.send(from, LaneFast, m.codec.frame(frameBye, byeFrame{Refuse: from}))
	}
	return m.refuse(from, fmt.Errorf("%w: %s understands release %d, this cluster uses release %d: upgrade it", errForeign, h.Name, h.release(), m.store.release.Load()))
}

// onRefused ends this node: a cluster of a later release does not take it.
func (m *membership) onRefused(_ clock.Actor, f refusedFrame) error {
	if f.Actor != m.cfg.Actor || m.boot.ready {
		return nil
	}
	m.stopped = true
	err := fmt.Errorf("%w: %s", ErrOldRelease, f.Reason)
	m.report(Event{Kind: EventAlarm, Err: err})
	m.do(Stop{Err: err})
	return nil
}
