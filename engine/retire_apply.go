package engine

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Exchanging and applying retirement records.
//
// A node must know a peer's retirement records before it takes data from that peer, but the
// catalogue that holds them is itself data. So records are also exchanged directly, on request.
// Such a reported record counts like one from the catalogue until the catalogue has caught up. See
// the overview in retire.go.

// retirementsFrame reports the sender's retirement records.
type retirementsFrame struct {
	_           struct{} `cbor:",toarray"`
	Retirements []catalogue.ReportedRetirement
}

// retirementsRetry is the time before a member is asked for its records again.
const retirementsRetry = 200 * time.Millisecond

// retirementsSettleTime is how long members may still hold different versions after they have
// exchanged records, until the lost mutations have been reissued and have spread.
const retirementsSettleTime = 30 * time.Second

// knowsRetirementsOf reports whether this node has all the retirement records that a member's
// digest stands for, and requests them if not. Until then it must not take the member's data.
// Finalizing fills the gaps in a clock, so the member's clocks may claim lost mutations that only
// this node has. This node would take them to be overwritten instead of reissuing them.
func (rt *retirement) knowsRetirementsOf(member clock.Actor, digest uint64) bool {
	p, ok := rt.members.peers[member]
	switch {
	case !ok:
		return false
	case digest == 0 || digest == p.knownRetirements:
		return true
	case digest == rt.digest && rt.hasComparedWith(p):
		// Both nodes have applied the same change since they last compared their records.
		p.knownRetirements = rt.digest
		return true
	}
	rt.compared = rt.now
	rt.askRetirements(p)
	return false
}

// hasComparedWith reports whether this node has had a member's records, or the same catalogue.
func (rt *retirement) hasComparedWith(p *peer) bool {
	return p.knownRetirements != 0 || rt.hasSameCatalogue(p)
}

// hasReportFrom reports whether a member has reported its records, and requests them if not. Until
// then its clocks cannot be trusted; see knowsRetirementsOf.
func (rt *retirement) hasReportFrom(member clock.Actor) bool {
	p, ok := rt.members.peers[member]
	if !ok || p.hasReportedRetirements {
		return true
	}
	rt.askRetirements(p)
	return false
}

// hasSameCatalogue reports whether the member's last hello had the same catalogue digest as this
// node has.
func (rt *retirement) hasSameCatalogue(p *peer) bool {
	return slices.Contains(p.hello.Tables, digestOf("", 0, []*partition{rt.shared.store.catalogue}))
}

// askRetirements requests a member's records, unless it did so just now.
func (rt *retirement) askRetirements(p *peer) {
	if rt.now.Sub(p.askedRetirements) >= retirementsRetry+rt.members.answerDelay(p.actor) {
		p.askedRetirements = rt.now
		rt.send(p.actor, LaneFast, rt.shared.codec.frame(frameAskRetirements, askRetirementsFrame{}))
	}
}

// askRetirementsFrame requests the receiver's retirement records.
type askRetirementsFrame struct{}

// onAskRetirements reports this node's records, and asks for the requester's in return. The
// requester may have declared mutations lost that this node has, and can get them only once this
// node has applied its records and reissued them. A standalone node answers with no records, since
// its own concern nobody else.
func (rt *retirement) onAskRetirements(from clock.Actor, _ askRetirementsFrame) error {
	var records []catalogue.ReportedRetirement
	if !rt.boot.standalone {
		records = rt.shared.store.reports()
	}
	rt.noteCompared(records)
	rt.send(from, LaneFast, rt.shared.codec.frame(frameRetirements, retirementsFrame{Retirements: records}))
	p, isPeer := rt.members.peers[from]
	knowsNoRecords := isPeer && p.knownRetirements == 0
	// Two nodes without records would ask each other forever.
	haveBothNone := knowsNoRecords && p.hasReportedRetirements && rt.digest == 0
	if knowsNoRecords && !haveBothNone {
		rt.askRetirements(p)
	}
	return nil
}

// noteCompared notes the time of an exchange of records, if there were any.
func (rt *retirement) noteCompared(reported []catalogue.ReportedRetirement) {
	if len(reported) > 0 {
		rt.compared = rt.now
	}
}

// onRetirements applies a member's records, which reissues the lost mutations that this node has.
// After that it accepts the member's data.
func (rt *retirement) onRetirements(from clock.Actor, f retirementsFrame) error {
	if rt.boot.standalone {
		// The answer to probeOutrankingPeers shows that frames pass both ways, so the node can restart to join.
		rt.boot.onOutranked(rt.members.peers[from])
		return nil
	}
	rt.noteCompared(f.Retirements)
	news, isNarrowed := false, false
	records := make([]catalogue.Retirement, len(f.Retirements))
	for i, s := range f.Retirements {
		held, isHeld := rt.shared.store.retirement(s.Seal.Actor)
		if rt.shared.store.addReport(s) {
			news, isNarrowed = true, isNarrowed || isHeld && rt.acceptsMore(held, s.Seal)
		}
		records[i] = s.Seal
	}
	if isNarrowed { // a digest of the actors alone does not show this, so the peers might not ask
		rt.members.broadcast(rt.shared.codec.frame(frameRetirements, retirementsFrame{Retirements: rt.shared.store.reports()}))
	}
	if news {
		rt.applyRetirements()
	}
	if p, ok := rt.members.peers[from]; ok && !rt.stopped {
		p.knownRetirements, p.hasReportedRetirements, p.nextSync = digestOfRecords(records), true, rt.now
		rt.boot.advance()
	}
	return nil
}

// acceptsMore reports whether a record accepts mutations that another of the same actor declares lost.
func (rt *retirement) acceptsMore(rec, other catalogue.Retirement) bool {
	return rt.entriesDigest(rec.And(other).Entries) != rt.entriesDigest(rec.Entries)
}

// Reissued describes mutations of one key that a node has written again under its own actor, for
// example because their actor was finalized without them.
type Reissued struct {
	Table string
	Epoch uint64
	replica.Reissued
}

// sendReissued schedules reissued mutations for sending, and processes their keys as changed.
func (rt *retirement) sendReissued(p *partition, again []replica.Reissued) {
	if len(again) == 0 {
		return
	}
	keys := make([]string, len(again))
	for i, m := range again {
		keys[i] = m.Key
		rt.reissued = append(rt.reissued, Reissued{Table: p.id.Table, Epoch: p.id.Epoch, Reissued: m})
	}
	rt.shared.store.markToSend(p)
	rt.outgoing.changed(p, keys)
}

// applyRetirements brings the replicas in line with all retirement records. It restarts the node if
// its own actor was finalized, or if it must sync to apply a record.
func (rt *retirement) applyRetirements() {
	rt.shared.store.dropOutdatedReports()
	records := rt.shared.store.retirements()
	if slices.ContainsFunc(records, func(s catalogue.Retirement) bool { return s.Actor == rt.shared.cfg.Actor }) {
		// This node was cut off and forgotten, and the others have finalized its actor. They accept no more of its frames.
		rt.reincarnate(reasonRetired)
		return
	}
	if !rt.stopped && rt.boot.horizonPassedDuringSync() {
		rt.boot.discardData()
		return
	}
	rt.noteRecords(records)
	rt.publishRecords(records)
	rt.deferred = nil
	ofPeers := rt.epochsOfPeers()
	for _, s := range records {
		if s.Retired {
			rt.retire(s, ofPeers)
		} else {
			rt.finalize(s, ofPeers)
		}
	}
	rt.suspendResumption()
	switch {
	case len(rt.deferred) == 0:
	case !rt.boot.ready:
		// The node has missed a retirement. It may have versions that the others have replaced by mutations which no
		// clock names any more, and only a comparison of all keys finds those.
		rt.boot.forceFullSync()
	case rt.boot.anyPeerLagsLess() && rt.boot.mayRestartToRejoin():
		// The node is serving, and restarts for that full sync only if a peer has less lag. If all have missed the same
		// retirements, a sync would not help, and its versions may be the last ones of their keys.
		rt.boot.restartToRejoin(reasonRetired)
	}
}

// reasonRetired is the reason for the restart of a node that returns after the others have retired
// actors without it.
const reasonRetired = "the other members retired this incarnation while it was unreachable"

// reincarnate ends this incarnation and asks for a new one, for example because the others have
// finalized its actor. The next one catches up with them, and reissues whatever only this one had.
func (rt *retirement) reincarnate(reason string) {
	if rt.stopped {
		return
	}
	rt.stopped = true
	rt.shared.report(Event{Kind: EventRestart, Attrs: []slog.Attr{slog.String("reason", reason)}})
	rt.members.sendBye()
	rt.do(Restart{Reason: reason})
}

// finalize closes a dead actor's clock entries, including in tables that were opened since, and
// reissues its lost mutations.
func (rt *retirement) finalize(s catalogue.Retirement, ofPeers tableEpochs) {
	keys := 0
	entries, skipped := s.ByPartition(), rt.tablesNotCoveredBy(s, ofPeers)
	users := rt.shared.authorsOf(s.Actor).Users
	successor, hasSuccessor := sync.OnceValue(func() clock.Actor { return rt.shared.successorActor(s) }), false
	for _, p := range rt.shared.everyPartition() {
		if skipped[p.id.Table] {
			// The table has moved to a later epoch while this node was forgotten, and the record does not mention the old
			// one. All mutations there would count as lost, and reissuing them would bring deleted keys back.
			continue
		}
		var again []replica.Reissued
		var err error
		p.update(func(r *replica.Replica) {
			r.NameTags(s.Actor, users)
			if p.threeWay.Load() {
				again = r.SealEdits(s.Actor, entries[p.id], successor())
				hasSuccessor = hasSuccessor || r.IsOpen(successor())
				return
			}
			again, err = r.Seal(s.Actor, entries[p.id])
			again = append(again, r.Narrow(s.Actor, entries[p.id])...)
		})
		if err != nil {
			rt.shared.report(Event{Kind: EventError, Table: p.id.Table, Err: err})
		}
		keys += len(again)
		rt.sendReissued(p, again)
	}
	if keys > 0 {
		rt.shared.report(Event{Kind: EventRestored, Peer: s.Actor.Short(), Attrs: []slog.Attr{slog.Int("keys", keys)}})
	}
	if !hasSuccessor {
		return
	}
	// Another member has brought lost edits of this actor before, and this node may have more.
	if next, isFinal := rt.shared.store.retirement(successor()); isFinal {
		rt.finalize(next, ofPeers)
	}
}

// retire removes a retired actor from the clocks. A node that was absent when the others agreed may
// lack some of the actor's mutations, or still hold versions that they have replaced. It then
// defers the removal until it has synced in full from a ready member that has removed the actor.
// Until there is such a member, it serves what it has.
func (rt *retirement) retire(s catalogue.Retirement, ofPeers tableEpochs) {
	if _, done := rt.retired[s.Actor]; done {
		return
	}
	missed := rt.missesAnyOf(s, ofPeers)
	if at := rt.finalizeStateOf(s); rt.finalizedBy[s.Actor] != at {
		rt.finalizedBy[s.Actor] = at
		rt.finalize(s, ofPeers) // reissues the lost mutations
	}
	if missed {
		rt.deferred = append(rt.deferred, s.Actor)
	} else {
		rt.removeRetired([]catalogue.Retirement{s})
	}
}

// retireDeferred removes the deferred actors after a full sync from donor. It keeps deferring those
// that the donor has not removed either, whose versions may exist nowhere else.
func (rt *retirement) retireDeferred(donor clock.Actor) {
	rt.deferred = nil
	named, ofPeers := rt.namedBy(donor), rt.epochsOfPeers()
	rt.removeRetired(slices.DeleteFunc(rt.shared.store.retirements(), func(s catalogue.Retirement) bool {
		if _, done := rt.retired[s.Actor]; done || !s.Retired {
			return true
		}
		_, stays := named[s.Actor]
		stays = stays && rt.missesAnyOf(s, ofPeers)
		if stays {
			rt.deferred = append(rt.deferred, s.Actor)
		}
		return stays
	}))
}

func (rt *retirement) removeRetired(records []catalogue.Retirement) {
	if len(records) == 0 {
		return
	}
	for _, s := range records {
		rt.retired[s.Actor] = struct{}{}
		delete(rt.finalizedBy, s.Actor)
		rt.shared.report(Event{Kind: EventRetired, Peer: s.Actor.Short()})
	}
	rt.isEraStarted = false
	rt.shared.store.setRetired(rt.retired)
	rt.members.former = slices.DeleteFunc(rt.members.former, rt.shared.store.isRetired)
	parts := rt.shared.everyPartition()
	for _, s := range records {
		for _, p := range parts {
			var changed []string
			p.update(func(r *replica.Replica) { changed = r.Retire(s.Actor) })
			rt.outgoing.changed(p, changed)
		}
	}
}

// missesAnyOf reports whether this node lacks accepted mutations of the actor, or the mutations
// that replaced its versions.
func (rt *retirement) missesAnyOf(s catalogue.Retirement, ofPeers tableEpochs) bool {
	misses := func(p *partition, counts clock.Entry) (misses bool) {
		p.view(func(r *replica.Replica) { misses = r.NumVersions(s.Actor) > 0 || !r.Entry(s.Actor).Covers(counts) })
		return misses
	}
	if misses(rt.shared.store.catalogue, s.Of(rt.shared.store.catalogue.id)) {
		return true // the usual case: every actor has written to the catalogue
	}
	entries, skipped := s.ByPartition(), rt.tablesNotCoveredBy(s, ofPeers)
	return slices.ContainsFunc(rt.shared.everyPartition(), func(p *partition) bool {
		awaitsMove := skipped[p.id.Table] && !p.entry(s.Actor).IsEmpty() // see finalize
		return awaitsMove || misses(p, entries[p.id])
	})
}

// noteRecords notes which actors have a record, and forgets those whose record was dropped.
func (rt *retirement) noteRecords(records []catalogue.Retirement) {
	kept := map[clock.Actor]struct{}{}
	for _, s := range records {
		kept[s.Actor] = struct{}{}
		delete(rt.fenced, s.Actor) // the record fences it from now on
		if _, known := rt.recorded[s.Actor]; !known {
			rt.shared.report(Event{Kind: EventClosed, Peer: s.Actor.Short()})
		}
	}
	rt.recorded = kept
	rt.digest = digestOfRecords(records)
	rt.era, rt.isEraStarted = eraOf(records), false
	before := len(rt.retired)
	maps.DeleteFunc(rt.retired, func(a clock.Actor, _ struct{}) bool {
		_, still := kept[a]
		return !still
	})
	if len(rt.retired) < before {
		rt.shared.store.setRetired(rt.retired)
	}
}

// parseClock decodes a peer's clock, and removes the actors that are retired here.
func (rt *retirement) parseClock(b []byte) (clock.Clock, error) {
	out, rest, err := clock.ParseClock(b)
	switch {
	case err != nil:
		return clock.Clock{}, err
	case len(rest) > 0:
		return clock.Clock{}, errors.Join(errFrame, errors.New("bytes after a clock"))
	}
	rt.dropRetired(&out)
	return out, nil
}

func (rt *retirement) dropRetired(k *clock.Clock) {
	for _, a := range k.Actors() {
		if _, over := rt.retired[a]; over {
			k.Drop(a)
		}
	}
}

// addReport stores a reported record that the local catalogue lacks, and reports whether it was
// new.
func (s *store) addReport(t catalogue.ReportedRetirement) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, known := s.facts.Seal(t.Seal.Actor)
	isImplied := known && held.Says(t.Seal)
	if isImplied || s.isOutdatedLocked(t) {
		return false
	}
	if before, saysMore := s.facts.ToldMore(t.Seal.Actor); saysMore {
		t = catalogue.ReportedRetirement{Seal: before.Seal.And(t.Seal), Dots: slices.Concat(before.Dots, t.Dots)}
	}
	s.facts.Told[t.Seal.Actor] = t
	s.facts.Version++
	return true
}

// isOutdatedLocked reports whether the local catalogue has a record that implies the reported one,
// or has seen that record and replaced it.
func (s *store) isOutdatedLocked(t catalogue.ReportedRetirement) bool {
	if s.facts.HasSeal(t.Seal) {
		return true
	}
	return !slices.ContainsFunc(t.Dots, func(d clock.Dot) bool {
		// The report is needed while a mutation that has stored its record is lost, or has yet to arrive.
		return s.isLostLocked(d) || !s.catalogue.knows(s.self, d) && !s.isRetired(d.Actor)
	})
}

// isLostLocked reports whether a mutation of the catalogue is lost. It is checked even for a
// retired actor, because no member here may ever have had the mutation.
func (s *store) isLostLocked(d clock.Dot) bool {
	rec, isRecorded := s.facts.Seal(d.Actor)
	return isRecorded && !rec.Of(s.catalogue.id).Has(d.Counter)
}

// lostReports returns the records that peers have reported, but that replication will never bring
// into the catalogue, because the mutation that stored them is lost.
func (s *store) lostReports() (lost []catalogue.Retirement) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for a := range s.facts.Told {
		if t, saysMore := s.facts.ToldMore(a); saysMore && slices.ContainsFunc(t.Dots, s.isLostLocked) {
			rec, _ := s.facts.Seal(a)
			lost = append(lost, rec)
		}
	}
	slices.SortFunc(lost, func(a, b catalogue.Retirement) int { return a.Actor.Compare(b.Actor) })
	return lost
}

// dropOutdatedReports drops the reports that the catalogue has caught up with, and reports whether
// there were any.
func (s *store) dropOutdatedReports() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.facts.Told)
	maps.DeleteFunc(s.facts.Told, func(_ clock.Actor, t catalogue.ReportedRetirement) bool { return s.isOutdatedLocked(t) })
	return len(s.facts.Told) < before
}

// reports returns all retirement records in the form sent to other members, sorted by actor.
func (s *store) reports() []catalogue.ReportedRetirement {
	var out []catalogue.ReportedRetirement
	for _, rec := range s.retirements() {
		s.mu.RLock()
		reported, _ := s.facts.ToldMore(rec.Actor)
		s.mu.RUnlock()
		out = append(out, catalogue.ReportedRetirement{Seal: rec, Dots: append(s.catalogueDots(catalogue.KeyRetirement+rec.Actor.String()), reported.Dots...)})
	}
	return out
}

// digestOfRecords hashes retirement records for the frames with data. It is 0 if there are none. It covers the
// accepted mutations, and so changes when a record is narrowed. Nobody then takes the mutations that this reissues
// while still holding the originals.
func digestOfRecords(records []catalogue.Retirement) uint64 {
	digest := digestOfPhases(records)
	var b []byte
	for i, s := range records {
		for _, e := range s.Entries {
			b = append(b[:0], e.ID.Table...)
			for _, n := range [...]uint64{uint64(i), e.ID.Epoch, uint64(e.ID.Index)} {
				b = binary.BigEndian.AppendUint64(b, n)
			}
			for _, n := range e.Known {
				b = binary.BigEndian.AppendUint64(b, n)
			}
			digest = xxh3.HashSeed(b, digest)
		}
	}
	return digest
}

// digestOfPhases hashes the actors of the records, and their phases.
func digestOfPhases(records []catalogue.Retirement) uint64 {
	if len(records) == 0 {
		return 0
	}
	var b []byte
	for _, s := range records {
		id := s.Actor.Bytes()
		b = append(b, id[:]...)
		if s.Retired {
			b = append(b, 1)
		}
	}
	return xxh3.Hash(b)
}
