package engine

import (
	"log/slog"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Edits of forgotten members.
//
// A member that is forgotten may only be cut off, and keep accepting edits. Two things let it return to a three-way table
// as if it had never been forgotten:
//
//   - The others keep their history for it, as for an absent member. A catalogue record says so. It is deleted when the
//     member is back, or when the history has become too large or too old.
//   - Its edits keep their records when its actor is finalized without them. They pass to a successor, which all nodes
//     derive from the retirement record (replica/retire_edits.go).
//
// Once the history is given up, the member's own still suffices, unless it has forgotten the others and given up too
// (edit_read.go).
//
// The member could instead deliver its edits again, with their bases, as a device does. But several members may
// bring the same edits, months apart, and only receipts that never expire could make those count once. Under
// the successor's name they are the same mutations everywhere, so the clocks recognise them.

// The history is kept for forgotten members up to these fractions of its own bound, and of the memory limit.
const (
	forgottenHistoryShare = 4
	forgottenMemoryShare  = 16
)

// forgetMember removes a member from the catalogue.
func (sh *sharedState) forgetMember(m catalogue.Member) (dot clock.Dot, events []Event, err error) {
	if events, err = sh.keepHistoryFor(m); err != nil {
		return dot, events, err
	}
	dot, more, err := sh.deleteCatalogue(catalogue.KeyMember+m.Name, sh.stamp())
	return dot, append(events, more...), err
}

// keepHistoryFor makes the three-way tables keep their history for a node that the catalogue does not list.
// That includes a disposable member. Two nodes with --forget-on-leave forget each other after a network split of a day,
// although both are running and accept edits.
func (sh *sharedState) keepHistoryFor(m catalogue.Member) ([]Event, error) {
	needsHistory := sh.store.isReady() && sh.store.hasReplicatedEdits()
	if !needsHistory {
		return nil, nil
	}
	rec := catalogue.Forgotten{Actor: m.Actor, Time: unixMilliOf(sh.cfg.Now())}
	_, events, err := sh.putCatalogue(catalogue.KeyForgotten+m.Name, sh.codec.Encode(rec), sh.stamp())
	return events, err
}

// noteSilentNewcomer is called for a peer that has fallen silent. If it was joining under a new name, it may have a part
// of the data and serve that, although nobody has its registration. So it is treated like a forgotten member.
func (m *membership) noteSilentNewcomer(p *peer) {
	if m.mayHaveGivenData(p) && !m.shared.published.Load().hasName(p.hello.Name) {
		m.keepHistoryForNewcomer(p)
	}
}

// noteStoppedNewcomer does the same for a peer that has served and said bye, if its registration was lost on the way.
func (m *membership) noteStoppedNewcomer(p *peer) {
	isUnregistered := m.shared.store.listedActor(p.hello.Name).IsZero() && !m.shared.store.catalogue.entry(p.actor).Has(1)
	hasServedWithUs := p.hello.Ready && !p.isStandalone() && m.boot.ready && !m.boot.standalone
	if isUnregistered && hasServedWithUs {
		m.keepHistoryForNewcomer(p)
	}
}

// noteNewcomer does the same while the peer is still copying, because this node may crash before it notices a silence.
func (m *membership) noteNewcomer(p *peer) {
	isStarting := !p.isNoted && !p.hello.Ready && m.mayHaveGivenData(p)
	isNew := isStarting && m.shared.store.listedActor(p.hello.Name).IsZero()
	if isNew && m.shared.store.hasReplicatedEdits() {
		p.isNoted = true
		m.keepHistoryForNewcomer(p)
	}
}

// newcomerWait is how long an edit waits for a version that such a node may have made. No command forgets that node.
const newcomerWait = 10 * time.Minute

// awaitsNewcomer reports whether a node has recently begun to copy the data, and its registration has not arrived.
func (sh *sharedState) awaitsNewcomer() bool {
	return slices.ContainsFunc(sh.store.forgottenMembers(), func(rec forgottenMember) bool {
		hasRegistered := rec.isListed() || sh.store.isRetired(rec.Actor) || !sh.store.catalogue.entry(rec.Actor).IsEmpty()
		return !hasRegistered && sh.cfg.Now().Sub(time.UnixMilli(int64(rec.Time))) < newcomerWait
	})
}

func (m *membership) keepHistoryForNewcomer(p *peer) {
	m.shared.reportWritten(m.shared.keepHistoryFor(catalogue.Member{Name: p.hello.Name, Actor: p.actor}))
}

func (m *membership) mayHaveGivenData(p *peer) bool {
	isJoining := p.joinRank().state != standaloneState && !p.hello.Leaving
	servesCluster := m.boot.ready && !m.boot.standalone
	return isJoining && servesCluster
}

func (t *table) replicatesEdits() bool { return t.isThreeWay() && t.isReplicated() }

func (s *store) hasReplicatedEdits() bool { return len(s.tablesWhere((*table).replicatesEdits)) > 0 }

// forgottenActors returns the last incarnations of the forgotten members for which history is kept.
func (m *membership) forgottenActors() (out []clock.Actor) {
	for _, rec := range m.shared.store.forgottenMembers() {
		isPresent := rec.isListed() || rec.name == m.shared.cfg.Name || m.hasPeerNamed(rec.name)
		if !isPresent {
			out = append(out, rec.Actor)
		}
	}
	return out
}

// withForgotten returns the members for which three-way tables keep their history, sorted. known must be sorted too.
func (m *membership) withForgotten(known []clock.Actor) []clock.Actor {
	forgotten := m.forgottenActors()
	if len(forgotten) == 0 {
		return known
	}
	return slices.Compact(slices.SortedFunc(slices.Values(append(forgotten, known...)), clock.Actor.Compare))
}

// limitForgottenHistory deletes the records of the forgotten members that are back, and of those for which no history can
// be kept any longer. used and limit are the result of historyUse.
func (c *Core) limitForgottenHistory(used, limit int64) {
	limit /= forgottenHistoryShare
	if memory := c.shared.cfg.Memory.Bytes(); memory > 0 {
		limit = min(limit, memory/forgottenMemoryShare)
	}
	for _, rec := range c.shared.store.forgottenMembers() {
		age := c.shared.retentionTime(c.wall, retirementRetention).Sub(time.UnixMilli(int64(rec.Time)))
		// The record is written before the member's own is deleted, and may arrive first.
		isBack := rec.isListed() && (rec.listedActor != rec.Actor || c.members.isConnected(rec.listedActor))
		switch {
		case isBack:
		case used > limit || age > retirementRetention:
			c.shared.report(Event{Kind: EventHistoryReleased, Peer: rec.name, Attrs: []slog.Attr{slog.Int64("bytes", used)}})
		default:
			continue
		}
		c.shared.deleteRecords([]string{catalogue.KeyForgotten + rec.name})
	}
}

// successorActor returns the actor that gets the lost edits of a finalized one. A record that is narrowed has another,
// because the first successor's clock entry covers the mutations that were accepted until then.
func (sh *sharedState) successorActor(rec catalogue.Retirement) clock.Actor {
	id := rec.Actor.Bytes()
	accepted := slices.DeleteFunc(slices.Clone(rec.Entries), func(e catalogue.RetirementEntry) bool { return len(e.Known) == 0 })
	hash := xxh3.Hash128(append(sh.codec.Encode(append([]catalogue.RetirementEntry{}, accepted...)), id[:]...)).Bytes()
	copy(id[len(id)/2:], hash[:]) // the first half says which node has written a version
	return clock.ActorFrom(id)
}

// followSuccessors makes a client's context cover the lost edits that it has read under their new dots, as far as those
// have arrived.
func (sh *sharedState) followSuccessors(t *table, key string, seen *replica.Precondition) {
	records := sh.store.finals.load()
	if len(records.records) == 0 || !t.replicatesEdits() {
		return
	}
	p, parents := t.partition(key), parentsOf(seen)
	var lost []clock.Dot
	for _, covered := range [...]clock.Context{seen.Context, seen.Over} {
		for a, last := range covered {
			if rec, isFinal := records.find(a); isFinal && hasReadLost(p, rec, last, parents) {
				lost = append(lost, clock.Dot{Actor: a, Counter: last})
			}
		}
	}
	for _, last := range lost {
		rec, _ := records.find(last.Actor)
		sh.followSuccessor(p, seen, rec, last.Counter)
	}
}

// hasReadLost reports whether a client has seen lost writes of a finalized actor. Its context covers those up to last.
func hasReadLost(p *partition, rec catalogue.Retirement, last uint64, parents []clock.Dot) bool {
	return last > rec.LastCounter(p.id) || slices.ContainsFunc(parents, func(d clock.Dot) bool { return isLostIn(p, rec, d) })
}

func isLostIn(p *partition, rec catalogue.Retirement, d clock.Dot) bool {
	return d.Actor == rec.Actor && !rec.Of(p.id).Has(d.Counter)
}

// followSuccessor is followSuccessors for one actor, of whose writes the context covers those up to last.
func (sh *sharedState) followSuccessor(p *partition, seen *replica.Precondition, rec catalogue.Retirement, last uint64) {
	// A client read an edit at a member that was cut off and forgotten. That member is back, and the edit has
	// the successor's dot. With its old context, the client's write would not replace the version that it has read.
	parents := parentsOf(seen)
	successor := sh.successorActor(rec)
	switch {
	case sh.store.isRetired(successor):
		seen.Over[successor] = last
	case p.entry(successor).IsEmpty():
		// The lost edits have not arrived here under their new dots.
		return
	default:
		seen.Context[successor] = last
	}
	for i, d := range parents {
		if isLostIn(p, rec, d) {
			parents[i].Actor = successor
		}
	}
	if seen.Edit == nil && len(parents) > 0 {
		seen.Edit = editOfTag(parents)
	}
	// The successor may have been finalized without these edits too, so that they have passed to its own successor.
	if next, isFinal := sh.store.finals.load().find(successor); isFinal && hasReadLost(p, next, last, parents) {
		sh.followSuccessor(p, seen, next, last)
	}
}

func parentsOf(seen *replica.Precondition) []clock.Dot {
	switch {
	case seen.Edit != nil:
		return seen.Edit.Parents
	case seen.Standing != nil:
		return seen.Standing.Dots()
	}
	return nil
}

// editOfTag returns the edit of a client that has read these versions, and got an ordinary token.
func editOfTag(parents []clock.Dot) *merge.Edit {
	return &merge.Edit{Read: merge.FullRead, Parents: parents, IsMerged: len(parents) != 1, Base: merge.Value{Kind: merge.Missing}}
}
