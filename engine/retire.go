package engine

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// An incarnation that is gone for good leaves two things behind: its entry in every clock, and gaps in that entry, for mutations that died with it.
// The smallest actor asks all members about such incarnations, in rounds.
//
//   - First they agree what of its mutations there are. When every known member is connected, reports the same entries and takes part in no transfer, a
//     seal record in the catalogue says so, and every replica closes its entries (replica.Seal). Whoever agrees has fenced the incarnation: nothing that
//     it sends is taken any more. Who turns up with more of its mutations all the same, as a member that was forgotten, makes them again. When all have
//     lost some of them since, they agree anew (reseal.go).
//   - Then, once no member has a version left that it wrote, the record says that it is over, and the clocks forget it (replica.Retire). The record
//     stays for members that were away (outlived.go).

const (
	// retirementRounds is how many rounds there are in the time for which an incarnation must have been gone.
	retirementRounds = 6
	// maxRetirementsPerRound bounds the incarnations of one round.
	maxRetirementsPerRound = 256
)

// retireFrame asks about dead incarnations.
type retireFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Actors []retireProposal
}

// retireProposal is one question: do you have just these entries (Digest), or, when Retire is set: is nothing left of it at your place?
type retireProposal struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Digest uint64
	Retire bool
}

// retireReplyFrame answers a retireFrame, question by question.
type retireReplyFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Agreed []bool
}

// retirement is what this node knows of dead incarnations besides the catalogue.
type retirement struct {
	*env

	members   *membership
	boot      *boot
	repair    *repairs
	outgoing  *outgoing
	persister *persister

	// deadSince is since when an incarnation is named in the clocks here and is nobody's.
	deadSince map[clock.Actor]time.Time
	// fenced are those to whose end this node has agreed.
	fenced map[clock.Actor]struct{}
	// recorded are those of which the catalogue has a record.
	recorded map[clock.Actor]struct{}
	// retired are those that were removed here.
	retired map[clock.Actor]struct{}
	// finalizedBy says of those that are over, and not removed here yet, by which record their entries were closed last.
	finalizedBy map[clock.Actor]finalizeState
	// digest is of the records.
	digest uint64
	// era names the seals for watches, and isEraStarted says that it has begun in all tables.
	era          uint64
	isEraStarted bool
	// compared is when this node and a member last told each other of records, or found that they know others.
	compared time.Time
	// deferred are those that are over and that this node could not remove yet, in the order of their actors.
	deferred []clock.Actor
	// round is the last one that this node began, with the answers so far.
	round    uint64
	proposed []retireProposal
	answers  map[clock.Actor][]bool
}

// finalizeState names a record, and the tables that there were when its entries were closed.
type finalizeState struct {
	opened  uint64
	entries *catalogue.RetirementEntry // the first: who reads a record anew has others
	isNone  bool
}

func (rt *retirement) finalizeStateOf(s catalogue.Retirement) finalizeState {
	at := finalizeState{opened: rt.store.opened.Load(), isNone: len(s.Entries) == 0}
	if !at.isNone {
		at.entries = &s.Entries[0]
	}
	return at
}

func newRetirement() retirement {
	return retirement{deadSince: map[clock.Actor]time.Time{}, fenced: map[clock.Actor]struct{}{}, recorded: map[clock.Actor]struct{}{}, retired: map[clock.Actor]struct{}{}, finalizedBy: map[clock.Actor]finalizeState{}}
}

// startRound begins a round.
func (rt *retirement) startRound() {
	rt.rewriteLostReports()
	if rt.store.dropOutdatedReports() {
		rt.applyRetirements()
	}
	rt.noteDeadActors()
	rt.proposed = nil
	if !rt.boot.ready || !rt.members.hasSmallestActor() || !rt.allConnected() {
		return
	}
	rt.dropOldRecords()
	rt.round++
	rt.answers = map[clock.Actor][]bool{}
	for _, q := range rt.proposals() {
		if rt.agrees(q) {
			rt.proposed = append(rt.proposed, q)
		} else if q.Retire && !rt.isRetirable(q.Actor) {
			rt.takeOverRecords(q.Actor)
		}
	}
	if len(rt.proposed) == 0 {
		return
	}
	rt.members.broadcast(rt.codec.frame(frameRetire, retireFrame{Round: rt.round, Actors: rt.proposed}))
	rt.concludeRound()
}

// rewriteLostReports writes the records that were told and whose mutations are lost: else what this node has done because of them would be done nowhere else.
func (rt *retirement) rewriteLostReports() {
	if !rt.boot.ready {
		return
	}
	for _, rec := range rt.store.lostReports() {
		_, events, err := rt.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), rt.codec.Encode(rec), rt.stamp())
		rt.reportWritten(events, err)
	}
}

// takeOverRecords makes the records of the catalogue that a dead incarnation wrote this one's, but for the bytes of modules, which are large and few.
func (rt *retirement) takeOverRecords(a clock.Actor) {
	p := rt.store.catalogue
	var again []replica.Reissued
	p.update(func(r *replica.Replica) {
		again = r.Reassign(a, func(key string) bool { return !strings.HasPrefix(key, catalogue.KeyModule) })
	})
	rt.sendReissued(p, again)
}

// noteDeadActors keeps since when each incarnation that is named here is nobody's.
func (rt *retirement) noteDeadActors() {
	named := map[clock.Actor]struct{}{}
	for _, p := range rt.everyPartition() {
		for _, a := range p.actors() {
			named[a] = struct{}{}
		}
	}
	for _, s := range rt.store.retirements() {
		named[s.Actor] = struct{}{}
	}
	live := rt.members.liveActors()
	for a := range named {
		_, alive := live[a]
		_, over := rt.retired[a]
		switch since, noted := rt.deadSince[a]; {
		case alive || over:
			delete(rt.deadSince, a)
		case !noted || since.After(rt.now):
			rt.deadSince[a] = rt.now
		}
	}
	maps.DeleteFunc(rt.deadSince, func(a clock.Actor, _ time.Time) bool {
		_, still := named[a]
		return !still
	})
}

// allConnected says whether every known member is connected, as the incarnation that is known.
func (rt *retirement) allConnected() bool {
	return !slices.ContainsFunc(rt.members.knownActors(), func(a clock.Actor) bool { return rt.members.peers[a] == nil })
}

// proposals are the next steps of the incarnations that have been gone for long enough.
func (rt *retirement) proposals() []retireProposal {
	var out []retireProposal
	for _, a := range clock.SortedActors(rt.deadSince) {
		if len(out) == maxRetirementsPerRound {
			break
		}
		if rt.now.Sub(rt.deadSince[a]) < rt.cfg.CloseAfter {
			continue
		}
		rec, isRecorded := rt.store.retirement(a)
		q := retireProposal{Actor: a, Retire: isRecorded && !rt.lacksAccepted(rec)}
		if !q.Retire {
			q.Digest = rt.entriesDigest(rt.entriesOf(a))
		}
		out = append(out, q)
	}
	return out
}

// entriesOf collects what this node has of an incarnation.
func (rt *retirement) entriesOf(a clock.Actor) []catalogue.RetirementEntry {
	var out []catalogue.RetirementEntry
	for _, p := range rt.everyPartition() {
		if e := p.entry(a); !e.IsEmpty() {
			out = append(out, catalogue.NewRetirementEntry(p.id, e))
		}
	}
	return out
}

func (rt *retirement) entriesDigest(entries []catalogue.RetirementEntry) uint64 {
	return xxh3.Hash(rt.codec.Encode(entries))
}

// agrees answers a question. Whoever agrees to a seal takes nothing from the incarnation any more.
func (rt *retirement) agrees(q retireProposal) bool {
	_, alive := rt.members.liveActors()[q.Actor]
	if alive || !rt.boot.ready || rt.leaving != nil || len(rt.repair.incoming)+len(rt.repair.serving) > 0 {
		return false
	}
	if rt.store.hasDisk() && rt.store.dirtySet.Load().nextBackfill() != nil {
		return false // a start would not find what it agrees to have
	}
	if q.Retire {
		return rt.isRetirable(q.Actor)
	}
	if rt.entriesDigest(rt.entriesOf(q.Actor)) != q.Digest {
		return false
	}
	rt.fenced[q.Actor] = struct{}{}
	return true
}

// isRetirable says whether nothing is left here of an incarnation whose entries are closed.
func (rt *retirement) isRetirable(a clock.Actor) bool {
	return !slices.ContainsFunc(rt.everyPartition(), func(p *partition) bool { return p.hasRemainsOf(a) })
}

// isFenced says whether nothing is taken from an incarnation any more.
func (rt *retirement) isFenced(a clock.Actor) bool {
	_, fenced := rt.fenced[a]
	_, isRecorded := rt.recorded[a]
	return fenced || isRecorded
}

func (rt *retirement) onRetire(from clock.Actor, f retireFrame) error {
	reply := retireReplyFrame{Round: f.Round}
	for _, q := range f.Actors[:min(len(f.Actors), maxRetirementsPerRound)] {
		reply.Agreed = append(reply.Agreed, rt.agrees(q))
	}
	rt.send(from, LaneFast, rt.codec.frame(frameRetireReply, reply))
	return nil
}

func (rt *retirement) onRetireReply(from clock.Actor, f retireReplyFrame) error {
	if f.Round != rt.round || len(f.Agreed) != len(rt.proposed) || len(f.Agreed) == 0 {
		return nil
	}
	rt.answers[from] = f.Agreed
	rt.concludeRound()
	return nil
}

// concludeRound writes the records of a round to which all members have answered.
func (rt *retirement) concludeRound() {
	missing := slices.ContainsFunc(rt.members.sorted, func(p *peer) bool { return rt.answers[p.actor] == nil })
	if missing || !rt.allConnected() {
		return
	}
	asked := rt.proposed
	rt.proposed = nil
	for i, q := range asked {
		unanimous := rt.agrees(q)
		for _, p := range rt.members.sorted {
			unanimous = unanimous && rt.answers[p.actor][i]
		}
		if unanimous {
			rec := rt.recordFor(q)
			rt.persister.whenDurable(func(failed error) {
				if failed == nil {
					rt.writeRetirement(rec)
				}
			})
		}
	}
}

// recordFor is the record of what all have agreed to.
func (rt *retirement) recordFor(q retireProposal) catalogue.Retirement {
	rec, known := rt.store.retirement(q.Actor)
	switch {
	case !known:
		rec = catalogue.Retirement{Actor: q.Actor, Entries: rt.entriesOf(q.Actor)}
	case !q.Retire:
		rec = rt.narrowed(rec)
	}
	rec.Retired, rec.Time = rec.Retired || q.Retire, max(uint64(rt.now.UnixMilli()), rt.store.latestRetirement()) // dates are in the order of the ends
	return rec
}

func (rt *retirement) writeRetirement(rec catalogue.Retirement) {
	_, events, err := rt.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), rt.codec.Encode(rec), rt.stamp())
	rt.reportWritten(events, err)
}

// When all members have lost what they kept in memory alone, nobody has what the record of a dead incarnation says of it. Everybody would wait for that, and the
// incarnation never be over. So they are asked once more what there is, and when all report the same, and less than the record says, it is written anew.

// lacksAccepted says whether this node has less of a dead incarnation than its record says.
func (rt *retirement) lacksAccepted(rec catalogue.Retirement) bool {
	entries := rec.ByPartition()
	return slices.ContainsFunc(rt.everyPartition(), func(p *partition) bool { return !p.entry(rec.Actor).Covers(entries[p.id]) })
}

// narrowed is a record that says no more than all members have.
func (rt *retirement) narrowed(rec catalogue.Retirement) catalogue.Retirement {
	return rec.And(catalogue.Retirement{Actor: rec.Actor, Entries: rt.entriesOf(rec.Actor)})
}
