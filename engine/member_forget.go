package engine

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// Forgetting absent members.
//
// Once a member is forgotten, the others discard what a merge with it would need: bases, tombstones and
// the clock entries of its actors. Only three-way tables keep some (edit_forgotten.go). So only members that are not expected back are forgotten
// automatically, after they have been absent for a delay:
//
//  1. A disposable member is forgotten. It has said in the catalogue that it will not return, either at
//     its start (Config.Disposable) or at its graceful stop (Engine.MarkDisposable).
//  2. Any other member with a data directory is never forgotten.
//  3. The rest may be crashed containers or the other side of a network split. Only a majority of their
//     site forgets them, and absent disposable members do not count for it. The minority therefore keeps
//     waiting and retires no actor, so the majority need not restart when the two meet again.
//
// The node that forgets is the one with the smallest actor among the connected members of the same
// site. It spares a member that one of its peers still hears.
//
// If the operator has set Config.ForgetAfter, none of this applies: the connected member with the smallest
// actor forgets every member that it has missed for that long.
//
// The delay is measured by each incarnation's monotonic clock, so a wrong wall clock cannot shorten it. The
// time at which a member was last heard is only shown to operators, and is also kept in the catalogue.

const (
	// defaultForgetAfter is the delay unless another is configured.
	defaultForgetAfter = 24 * time.Hour
	// majoritySettleTime is how long a node must have had a majority before it applies rule 3. When a split
	// heals, it reaches some members a little sooner than others.
	majoritySettleTime = time.Minute
	// recordAbsenceAfter is how long a member must be absent before the catalogue says when it was last heard.
	recordAbsenceAfter = time.Minute
)

// ForgetsAll reports whether ForgetAfter counts as set, and so applies to every member.
func (c Config) ForgetsAll() bool {
	return c.ForgetAll || orDefault(c.ForgetAfter, defaultForgetAfter) != defaultForgetAfter
}

// forgetDelay returns how long a member must be absent before it may be forgotten.
func (c Config) forgetDelay() time.Duration {
	if c.ForgetsAll() {
		return c.ForgetAfter
	}
	return orDefault(c.ForgetDelay, c.ForgetAfter)
}

// sweepInterval returns the time between two sweeps, which a test's ForgetDelay shortens too.
func (c Config) sweepInterval() time.Duration {
	return min(orDefault(c.ForgetDelay, sweepInterval), sweepInterval)
}

// absence is what this incarnation knows about a known member that is not connected.
type absence struct {
	// since is when the delay began.
	since time.Time
	// lastHeard is when this node or a peer last heard the member, or zero if that was before this node's start.
	lastHeard time.Time
	// isRecorded is set once lastHeard is in the catalogue.
	isRecorded bool
}

// forgetAbsent forgets the members that have been absent for the delay, as far as the rules allow.
func (m *membership) forgetAbsent() {
	v := m.shared.published.Load()
	m.noteAbsent(v)
	if !m.boot.ready {
		return
	}
	m.noteMajority(v)
	if m.hasSmallestActor() {
		m.dropLevels()
	}
	for _, r := range v.known {
		a, isAbsent := m.absent[r.Name]
		switch {
		case !isAbsent:
		case m.now.Sub(a.since) >= m.shared.cfg.forgetDelay() && m.mayForget(v, r) && (m.shared.cfg.MayForget == nil || m.shared.cfg.MayForget(r.Name)):
			_, events, err := m.shared.forgetMember(r)
			m.shared.report(events...)
			m.shared.report(Event{Kind: EventForgotten, Peer: r.Name, Err: err})
		default:
			m.recordAbsence(r, a)
		}
	}
}

// mayForget reports whether this node is to forget a member whose delay is over.
func (m *membership) mayForget(v *clusterView, r catalogue.Member) bool {
	records := m.shared.store.recordsOf(r)
	switch {
	case m.shared.cfg.ForgetsAll():
		return m.hasSmallestActor()
	case records.hasDataDirectory && !records.isDisposable:
		return false
	case v.siteOf(r.Name) != v.site || !v.hasSmallestActorInSite(m.shared.cfg.Actor) || m.mayBeHeardByPeer(r.Name):
		return false
	}
	return records.isDisposable || !m.majoritySince.IsZero() && m.now.Sub(m.majoritySince) >= min(majoritySettleTime, m.shared.cfg.forgetDelay())
}

func (v *clusterView) hasSmallestActorInSite(own clock.Actor) bool {
	return !slices.ContainsFunc(v.peers, func(p peerView) bool { return p.site == v.site && own.Compare(p.actor) > 0 })
}

// noteMajority tracks since when this node has been connected to a majority of its site.
func (m *membership) noteMajority(v *clusterView) {
	var present, missed int
	for _, r := range v.known {
		switch _, isAbsent := m.absent[r.Name]; {
		case v.siteOf(r.Name) != v.site:
		case !isAbsent:
			present++
		case !m.shared.store.recordsOf(r).isDisposable:
			missed++
		}
	}
	if present > missed {
		m.majoritySince = orDefault(m.majoritySince, m.now)
	} else {
		m.majoritySince = time.Time{}
	}
}

// noteDisconnected begins the absence of a peer that is being removed.
func (m *membership) noteDisconnected(p *peer) {
	m.absent[p.hello.Name] = absence{since: m.now, lastHeard: p.heard}
}

// noteAbsent brings the absences up to date. The delay of a member begins again while a peer hears it.
func (m *membership) noteAbsent(v *clusterView) {
	before, isAnyHeard := maps.Clone(m.absent), false
	clear(m.absent)
	for _, r := range v.known {
		if r.Name == v.self || slices.ContainsFunc(v.peers, func(p peerView) bool { return p.name == r.Name }) {
			continue
		}
		a := before[r.Name]
		a.since = orDefault(a.since, m.now)
		if !m.shared.cfg.ForgetsAll() && slices.ContainsFunc(m.sorted, func(p *peer) bool { return p.links.has(r.Name, linkWorks|linkOneWay) }) {
			a, isAnyHeard = absence{since: m.now, lastHeard: m.now}, true
		}
		m.absent[r.Name] = a
	}
	if isAnyHeard {
		m.publish()
	}
}

// recordAbsence writes to the catalogue when a member was last heard, unless another node has done so.
func (m *membership) recordAbsence(r catalogue.Member, a absence) {
	if a.isRecorded || a.lastHeard.IsZero() || m.now.Sub(a.lastHeard) < recordAbsenceAfter {
		return
	}
	a.isRecorded = true
	m.absent[r.Name] = a
	recorded := time.UnixMilli(int64(m.shared.store.recordsOf(r).lastHeard))
	if at := m.wallAt(a.lastHeard); at.Sub(recorded) > recordAbsenceAfter {
		rec := catalogue.Absence{Actor: r.Actor, LastHeard: uint64(at.UnixMilli())}
		_, events, err := m.shared.putCatalogue(catalogue.KeyAbsence+r.Name, m.shared.codec.Encode(rec), m.shared.stamp())
		m.shared.reportWritten(events, err)
	}
}

// wallAt converts a time of the step to the wall clock.
func (m *membership) wallAt(t time.Time) time.Time {
	return time.UnixMilli(m.wall.Add(t.Sub(m.now)).UnixMilli()).UTC()
}

// lastHeard returns, by name, when each known member was last heard, where that is known. The
// result means nothing for a connected member.
func (m *membership) lastHeard(known []memberRecords) map[string]time.Time {
	times := map[string]time.Time{}
	for _, r := range known {
		if own := m.absent[r.Name].lastHeard; !own.IsZero() {
			times[r.Name] = m.wallAt(own)
		}
		if ms := r.lastHeard; ms > 0 && times[r.Name].UnixMilli() < int64(ms) {
			times[r.Name] = time.UnixMilli(int64(ms)).UTC()
		}
	}
	return times
}

// describeAbsence adds to a member that is not connected when it was last heard, and whether that was
// longer ago than the delay.
func (e *Engine) describeAbsence(v *clusterView, m *kv.Member) {
	m.LastHeard = v.lastHeard[m.Name]
	m.Overdue = e.shared.cfg.Now().Sub(orDefault(m.LastHeard, e.opened)) >= e.shared.cfg.forgetDelay()
}

// registerExpectation makes the catalogue say whether this member is expected back, and removes what it says
// about an earlier absence.
func (m *membership) registerExpectation() {
	self := m.ownRecords()
	if m.shared.cfg.Disposable && !self.isDisposable {
		_, events, err := m.shared.putCatalogue(catalogue.KeyDisposable+self.Name, m.shared.codec.Encode(catalogue.Disposable{Actor: self.Actor}), m.shared.stamp())
		m.shared.reportWritten(events, err)
	}
	if self.hasAbsence {
		m.shared.deleteRecords([]string{catalogue.KeyAbsence + self.Name})
	}
}

// deregisterDataDirectory deletes the disk record of an earlier incarnation, if this one has no data directory.
func (m *membership) deregisterDataDirectory() {
	if m.ownRecords().hasDataDirectory && m.shared.cfg.Disk == nil {
		m.shared.deleteRecords([]string{catalogue.KeyDisk + m.shared.cfg.Name})
	}
}

// MarkDisposable tells the other members that this node is not expected back, so that they forget it after
// the delay even without a majority. Call it before the last Close of a node that keeps no data. It returns
// when the connected members know, and does nothing if the node is not ready.
func (e *Engine) MarkDisposable(ctx context.Context) error {
	sh := e.shared
	if !e.Ready() || sh.cfg.Disposable {
		return nil
	}
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
		return sh.putCatalogue(catalogue.KeyDisposable+sh.cfg.Name, sh.codec.Encode(catalogue.Disposable{Actor: sh.cfg.Actor}), sh.stamp())
	})
}

// forgetFormerNames lets the only member of a cluster start under another name. It would otherwise count its former
// self as a member that is down, lack a quorum, and refuse pushes as a newcomer. Unlike forgetMember, it keeps no
// history, because this node has all that the other had.
func (b *boot) forgetFormerNames() {
	listed := b.shared.store.members()
	// A second member may have begun with a copy of the first one's directory, and so descend from its actor. It is
	// then listed too, and must not forget the first in a network split.
	wasOnlyMember := len(listed) == 1 && slices.Contains(b.members.former, listed[0].Actor)
	// Nobody else has written a standalone node's catalogue. Version 0.3.0 has left all of its names there.
	ownsAllNames := wasOnlyMember || b.standalone
	if !ownsAllNames || len(b.members.sorted) > 0 {
		return
	}
	for _, m := range listed {
		if m.Name != b.shared.cfg.Name {
			b.shared.deleteRecords([]string{catalogue.KeyMember + m.Name})
			b.shared.report(Event{Kind: EventForgotten, Peer: m.Name})
			b.members.publish()
		}
	}
}
