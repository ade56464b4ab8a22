package engine

import (
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// retirementsFrame tells which incarnations its sender knows to be closed.
type retirementsFrame struct {
	_           struct{} `cbor:",toarray"`
	Retirements []catalogue.ReportedRetirement
}

// retirementsRetry is the pause before a member is asked again which incarnations it knows to be closed.
const retirementsRetry = 200 * time.Millisecond

// retirementsSettleTime is how long after members have told each other of closed incarnations there may still be versions that lost mutations had removed.
const retirementsSettleTime = 30 * time.Second

// knowsRetirementsOf says whether this node knows all that the member knows to be closed: what the member sends then means the same here. Else its clocks may
// claim mutations that only this node has, and would have to make again first; the member is asked.
func (rt *retirement) knowsRetirementsOf(member clock.Actor, digest uint64) bool {
	p, ok := rt.members.peers[member]
	switch {
	case !ok:
		return false
	case digest == 0 || digest == p.knownRetirements:
		return true
	case digest == rt.digest && (p.knownRetirements != 0 || rt.hasSameCatalogue(p)): // else both may have closed the same ones, and differently
		p.knownRetirements = digest
		return true
	}
	rt.compared = rt.now
	rt.askRetirements(p)
	return false
}

// hasReportFrom says whether a member has told which incarnations it knows to be closed. Else it is asked: it may have closed one without mutations that are here, and
// its clock claims these all the same.
func (rt *retirement) hasReportFrom(member clock.Actor) bool {
	p, ok := rt.members.peers[member]
	if !ok || p.hasReportedRetirements {
		return true
	}
	rt.askRetirements(p)
	return false
}

// hasSameCatalogue says whether the member last said that its catalogue is as this node's.
func (rt *retirement) hasSameCatalogue(p *peer) bool {
	return slices.Contains(p.hello.Tables, digestOf("", 0, []*partition{rt.store.catalogue}))
}

// askRetirements asks a member which incarnations it knows to be closed, unless it was asked just now.
func (rt *retirement) askRetirements(p *peer) {
	if rt.now.Sub(p.askedRetirements) >= retirementsRetry {
		p.askedRetirements = rt.now
		rt.send(p.actor, LaneFast, rt.codec.frame(frameAskRetirements, askRetirementsFrame{}))
	}
}

// askRetirementsFrame asks which incarnations the receiver knows to be closed.
type askRetirementsFrame struct{}

// onAskRetirements answers a member that asks. It may know of some that are not known here, and not say so before this node knows them: what it lacks until
// this node has made that again it cannot take. What a loner has closed concerns nobody else: it answers, and that is all.
func (rt *retirement) onAskRetirements(from clock.Actor, _ askRetirementsFrame) error {
	var records []catalogue.ReportedRetirement
	if !rt.boot.standalone {
		records = rt.store.reports()
	}
	rt.noteCompared(records)
	rt.send(from, LaneFast, rt.codec.frame(frameRetirements, retirementsFrame{Retirements: records}))
	if p, ok := rt.members.peers[from]; ok && p.knownRetirements == 0 && (!p.hasReportedRetirements || rt.digest != 0) { // two that know of none would ask each other for ever
		rt.askRetirements(p)
	}
	return nil
}

// noteCompared remembers when records were told last, if there were any.
func (rt *retirement) noteCompared(reported []catalogue.ReportedRetirement) {
	if len(reported) > 0 {
		rt.compared = rt.now
	}
}

// onRetirements learns which incarnations a member knows to be closed, and makes again what only this node has of them, before it takes data from the member.
func (rt *retirement) onRetirements(from clock.Actor, f retirementsFrame) error {
	if rt.boot.standalone {
		rt.boot.onOutranked(rt.members.peers[from])
		return nil
	}
	rt.noteCompared(f.Retirements)
	news := false
	records := make([]catalogue.Retirement, len(f.Retirements))
	for i, s := range f.Retirements {
		news = rt.store.addReport(s) || news
		records[i] = s.Seal
	}
	if news {
		rt.applyRetirements()
	}
	if p, ok := rt.members.peers[from]; ok && !rt.stopped {
		p.knownRetirements, p.hasReportedRetirements, p.nextSync = rt.digestOfRecords(records), true, rt.now
		rt.boot.advance()
	}
	return nil
}

// Reissued is mutations of a key of a table that a node has made again, because they were of a closed incarnation.
type Reissued struct {
	Table         string
	Epoch         uint64
	replica.Again //nolint:staticcheck // The embedded field keeps its released name.
}

// sendReissued sends what a replica has made again.
func (rt *retirement) sendReissued(p *partition, again []replica.Reissued) {
	if len(again) == 0 {
		return
	}
	keys := make([]string, len(again))
	for i, m := range again {
		keys[i] = m.Key
		rt.reissued = append(rt.reissued, Reissued{Table: p.id.Table, Epoch: p.id.Epoch, Again: m})
	}
	rt.store.markToSend(p)
	rt.outgoing.changed(p, keys)
}

// applyRetirements does what the records of dead incarnations say.
func (rt *retirement) applyRetirements() {
	rt.store.dropOutdatedReports()
	records := rt.store.retirements()
	if slices.ContainsFunc(records, func(s catalogue.Retirement) bool { return s.Actor == rt.cfg.Actor }) {
		rt.reincarnate(reasonAway)
		return
	}
	if !rt.stopped && rt.boot.horizonPassedDuringSync() {
		rt.boot.discardData()
		return
	}
	rt.noteRecords(records)
	rt.deferred = nil
	for _, s := range records {
		if s.Retired {
			rt.retire(s)
		} else {
			rt.finalize(s)
		}
	}
	rt.suspendResumption()
	switch {
	case len(rt.deferred) == 0:
	case !rt.boot.ready:
		rt.boot.forceFullSync()
	case rt.boot.anyPeerLagsLess() && rt.boot.mayRestartToRejoin():
		rt.boot.restartToRejoin(reasonAway)
	}
}

// reasonAway is why a node goes on as another incarnation that comes back to others.
const reasonAway = "the other members have closed this incarnation while it was away"

// reincarnate ends an incarnation that the others have given up while it was away, or that lacks what they know: the next one catches up with them, and
// makes again what only this one had.
func (rt *retirement) reincarnate(reason string) {
	if rt.stopped {
		return
	}
	rt.stopped = true
	rt.report(Event{Kind: EventRestart, Attrs: []slog.Attr{slog.String("reason", reason)}})
	rt.members.sendBye()
	rt.do(Restart{Reason: reason})
}

// finalize closes the entries of a dead incarnation, also in tables that have come since.
func (rt *retirement) finalize(s catalogue.Retirement) {
	keys := 0
	entries, skipped := s.ByPartition(), rt.tablesNotCoveredBy(s)
	for _, p := range rt.everyPartition() {
		if skipped[p.id.Table] {
			continue
		}
		var again []replica.Reissued
		var err error
		p.update(func(r *replica.Replica) {
			again, err = r.Seal(s.Actor, entries[p.id])
			again = append(again, r.Narrow(s.Actor, entries[p.id])...)
		})
		if err != nil {
			rt.report(Event{Kind: EventError, Table: p.id.Table, Err: err})
		}
		keys += len(again)
		rt.sendReissued(p, again)
	}
	if keys > 0 {
		rt.report(Event{Kind: EventRestored, Peer: s.Actor.Short(), Attrs: []slog.Attr{slog.Int("keys", keys)}})
	}
}

// retire removes what is left of a dead incarnation. A node that was away from the agreement lacks what the others know, of that incarnation and of what
// replaced its values: it takes everything anew from a ready member that knows it first. While there is none it shows what it has.
func (rt *retirement) retire(s catalogue.Retirement) {
	if _, done := rt.retired[s.Actor]; done {
		return
	}
	missed := rt.missesAnyOf(s)
	if at := rt.finalizeStateOf(s); rt.finalizedBy[s.Actor] != at {
		rt.finalizedBy[s.Actor] = at
		rt.finalize(s) // makes again what does not count
	}
	if missed {
		rt.deferred = append(rt.deferred, s.Actor)
	} else {
		rt.removeRetired([]catalogue.Retirement{s})
	}
}

// retireDeferred retires the incarnations that were over before this node came, now that it has all that a member has. What that one has not removed may stand
// nowhere else.
func (rt *retirement) retireDeferred(donor clock.Actor) {
	rt.deferred = nil
	named := rt.namedBy(donor)
	rt.removeRetired(slices.DeleteFunc(rt.store.retirements(), func(s catalogue.Retirement) bool {
		if _, done := rt.retired[s.Actor]; done || !s.Retired {
			return true
		}
		_, stays := named[s.Actor]
		if stays = stays && rt.missesAnyOf(s); stays {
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
		rt.report(Event{Kind: EventRetired, Peer: s.Actor.Short()})
	}
	rt.isEraStarted = false
	rt.store.setRetired(rt.retired)
	rt.members.former = slices.DeleteFunc(rt.members.former, rt.store.isRetired)
	parts := rt.everyPartition()
	for _, s := range records {
		for _, p := range parts {
			var changed []string
			p.update(func(r *replica.Replica) { changed = r.Retire(s.Actor) })
			rt.outgoing.changed(p, changed)
		}
	}
}

// missesAnyOf says whether this node lacks mutations of the incarnation, or what replaced its values.
func (rt *retirement) missesAnyOf(s catalogue.Retirement) bool {
	misses := func(p *partition, counts clock.Entry) (misses bool) {
		p.view(func(r *replica.Replica) { misses = r.NumVersions(s.Actor) > 0 || !r.Entry(s.Actor).Covers(counts) })
		return misses
	}
	if misses(rt.store.catalogue, s.Of(rt.store.catalogue.id)) {
		return true // the usual case: every incarnation has written there
	}
	entries, skipped := s.ByPartition(), rt.tablesNotCoveredBy(s)
	return slices.ContainsFunc(rt.everyPartition(), func(p *partition) bool {
		return misses(p, entries[p.id]) || skipped[p.id.Table] && !p.entry(s.Actor).IsEmpty()
	})
}

// noteRecords notes which incarnations have a record, and drops what is remembered of those whose record is gone.
func (rt *retirement) noteRecords(records []catalogue.Retirement) {
	kept := map[clock.Actor]struct{}{}
	for _, s := range records {
		kept[s.Actor] = struct{}{}
		delete(rt.fenced, s.Actor) // the record fences it from now on
		if _, known := rt.recorded[s.Actor]; !known {
			rt.report(Event{Kind: EventClosed, Peer: s.Actor.Short()})
		}
	}
	rt.recorded = kept
	rt.digest = rt.digestOfRecords(records)
	rt.era, rt.isEraStarted = eraOf(records), false
	before := len(rt.retired)
	maps.DeleteFunc(rt.retired, func(a clock.Actor, _ struct{}) bool {
		_, still := kept[a]
		return !still
	})
	if len(rt.retired) < before {
		rt.store.setRetired(rt.retired)
	}
}

func (rt *retirement) digestOfRecords(records []catalogue.Retirement) uint64 {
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

// parseClock reads a peer's clock, without the incarnations that are over here.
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

// addReport adds a record that the catalogue here does not know yet, and returns whether it is news.
func (s *store) addReport(t catalogue.ReportedRetirement) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held, known := s.facts.Seal(t.Seal.Actor)
	if known && held.Says(t.Seal) || s.isOutdatedLocked(t) {
		return false
	}
	if before, saysMore := s.facts.ToldMore(t.Seal.Actor); saysMore {
		t = catalogue.ReportedRetirement{Seal: before.Seal.And(t.Seal), Dots: slices.Concat(before.Dots, t.Dots)}
	}
	s.facts.Told[t.Seal.Actor] = t
	s.facts.Version++
	return true
}

// isOutdatedLocked says whether the catalogue here has a record that says as much as the one that was told, or knows what has become of that.
func (s *store) isOutdatedLocked(t catalogue.ReportedRetirement) bool {
	if s.facts.HasSeal(t.Seal) {
		return true
	}
	return !slices.ContainsFunc(t.Dots, func(d clock.Dot) bool {
		return s.isLostLocked(d) || !s.catalogue.knows(s.self, d) && !s.isRetired(d.Actor)
	})
}

// isLostLocked says whether a mutation of the catalogue does not count any more. That of an incarnation which is over may be one that nobody here had.
func (s *store) isLostLocked(d clock.Dot) bool {
	rec, isRecorded := s.facts.Seal(d.Actor)
	return isRecorded && !rec.Of(s.catalogue.id).Has(d.Counter)
}

// lostReports returns the records that were told, and whose mutations are lost: nothing else will bring them into the catalogue.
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

// dropOutdatedReports drops what was told and is in the catalogue by now, or was, and says whether there was any.
func (s *store) dropOutdatedReports() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := len(s.facts.Told)
	maps.DeleteFunc(s.facts.Told, func(_ clock.Actor, t catalogue.ReportedRetirement) bool { return s.isOutdatedLocked(t) })
	return len(s.facts.Told) < before
}

// reports returns the records of dead incarnations as other members are told of them, in the order of their actors.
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
