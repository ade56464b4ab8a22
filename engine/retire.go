package engine

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// Actor retirement.
//
// Every start of a node creates a new actor, with an entry in the clock of each partition that it
// writes. Without cleanup the clocks would grow with every restart, and mutations that died with an
// incarnation would leave gaps that repair tries to fill forever.
//
// Once an actor has been dead for CloseAfter, the connected member with the smallest actor retires
// it in two phases. Each needs every known member to be connected and to agree, and ends with a
// write of the actor's retirement record to the catalogue.
//
//   - Finalize. The members agree on which of its mutations exist: all must report the same clock
//     entries, with no transfer in progress. A member that agrees fences the actor: it accepts no
//     more frames from it. The record lists the accepted mutations, and every replica fills the
//     gaps in its clock entry for the actor. Any other mutation of the actor is called lost.
//   - Retire. When no member has a version that the actor wrote, the record is marked as retired,
//     and the actor is removed from all clocks. Some catalogue records are never overwritten, so a
//     live member first rewrites those of the dead actor under its own.
//
// A member that was forgotten takes no part, and may return later. It may hold mutations that have
// been declared lost, and must then reissue them: write them again under its own actor. It may also
// hold versions that all others have replaced. Therefore every frame with data carries a digest of
// the sender's retirement records, and a node accepts data only once it has applied those records
// (retire_apply.go). A node that has missed a retirement must sync in full before it removes the
// actor, and one that was down longer than records are kept must discard its data (retire_lag.go).
//
// Two sides of a network split that have forgotten each other can finalize the same actor
// differently. Only the mutations in both records are then accepted, and the rest are reissued.

const (
	// retirementRounds is the number of rounds per Config.CloseAfter.
	retirementRounds = 6
	// maxRetirementsPerRound bounds the actors that one round covers.
	maxRetirementsPerRound = 256
)

// retireFrame proposes the next phase for some dead actors.
type retireFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Actors []retireProposal
}

// retireProposal asks whether the receiver has exactly the clock entries with this Digest or, if
// Retire is set, whether nothing of the actor remains there.
type retireProposal struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Digest uint64
	Retire bool
}

// retireReplyFrame answers each proposal of a retireFrame, in order.
type retireReplyFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Agreed []bool
}

// retirement is this node's state of the retirement protocol, apart from the records in the
// catalogue.
type retirement struct {
	*env

	members   *membership
	boot      *boot
	repair    *repairs
	outgoing  *outgoing
	persister *persister

	// deadSince is since when each actor in the local clocks has belonged to no member.
	deadSince map[clock.Actor]time.Time
	// fenced holds the actors that this node has agreed to finalize, and that have no record yet.
	fenced map[clock.Actor]struct{}
	// recorded holds the actors that have a retirement record.
	recorded map[clock.Actor]struct{}
	// retired holds the actors that were removed from the local clocks.
	retired map[clock.Actor]struct{}
	// finalizedBy notes which record has been applied for each actor that the cluster has retired
	// but this node has not removed yet, so that it is not applied again.
	finalizedBy map[clock.Actor]finalizeState
	// digest is the hash of the records, which frames with data carry.
	digest uint64
	// era identifies the set of finalized actors, for watches. isEraStarted is set once all change
	// logs have begun it.
	era          uint64
	isEraStarted bool
	// compared is when this node last exchanged records with a member, or found that theirs differ.
	compared time.Time
	// deferred lists, in order, the retired actors that this node cannot remove yet.
	deferred []clock.Actor
	// round is the last round that this node began, with its proposals and the answers so far.
	round    uint64
	proposed []retireProposal
	answers  map[clock.Actor][]bool
}

// finalizeState identifies a record, and the set of tables to which it was applied.
type finalizeState struct {
	opened  uint64
	entries *catalogue.RetirementEntry // the first entry; its address changes when the record is decoded again
	isNone  bool
}

func (rt *retirement) finalizeStateOf(s catalogue.Retirement) finalizeState {
	at := finalizeState{opened: rt.shared.store.opened.Load(), isNone: len(s.Entries) == 0}
	if !at.isNone {
		at.entries = &s.Entries[0]
	}
	return at
}

func newRetirement() retirement {
	return retirement{deadSince: map[clock.Actor]time.Time{}, fenced: map[clock.Actor]struct{}{}, recorded: map[clock.Actor]struct{}{}, retired: map[clock.Actor]struct{}{}, finalizedBy: map[clock.Actor]finalizeState{}}
}

// startRound updates the list of dead actors and, on the node with the smallest actor, proposes
// their next phases.
func (rt *retirement) startRound() {
	rt.rewriteLostReports()
	if rt.shared.store.dropOutdatedReports() {
		rt.applyRetirements()
	}
	rt.noteDeadActors()
	rt.advanceCutoff()
	rt.proposed = nil
	if !rt.mayPropose() {
		return
	}
	rt.dropOldRecords()
	rt.round++
	rt.answers = map[clock.Actor][]bool{}
	for q := range rt.proposals() {
		// Actors whose values remain must not count, or they would keep all others from being finalized.
		if len(rt.proposed) == maxRetirementsPerRound {
			break
		}
		if rt.agrees(q) {
			rt.proposed = append(rt.proposed, q)
		} else if q.Retire && !rt.isRetirable(q.Actor) {
			// A table that the dead actor created may never be altered, and its record would keep the actor in the clocks.
			rt.takeOverRecords(q.Actor)
		}
	}
	if len(rt.proposed) == 0 {
		return
	}
	rt.members.broadcast(rt.shared.codec.frame(frameRetire, retireFrame{Round: rt.round, Actors: rt.proposed}))
	rt.concludeRound()
}

// mayPropose reports whether this node leads the rounds, and every member can take part in one.
func (rt *retirement) mayPropose() bool {
	leadsRounds := rt.boot.ready && rt.members.hasSmallestActor()
	// A record must not show the epoch of a staged table, which may never become current.
	return leadsRounds && rt.allConnected() && len(rt.shared.store.stagings()) == 0
}

// rewriteLostReports writes a retirement record to the catalogue if a peer has reported it, but the
// catalogue mutation that stored it is lost. This node has already acted on the record, and the
// other nodes might otherwise never do the same.
func (rt *retirement) rewriteLostReports() {
	if !rt.boot.ready {
		return
	}
	for _, rec := range rt.shared.store.lostReports() {
		_, events, err := rt.shared.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), rt.shared.codec.Encode(rec), rt.shared.stamp())
		rt.shared.reportWritten(events, err)
	}
}

// takeOverRecords reissues a dead actor's catalogue records under this node's actor. It skips
// module chunks, which are large and rare. It also gives new carriers to the actor's receipts.
func (rt *retirement) takeOverRecords(a clock.Actor) {
	p := rt.shared.store.catalogue
	var again []replica.Reissued
	p.update(func(r *replica.Replica) {
		again = r.Reassign(a, func(key string) bool { return !strings.HasPrefix(key, catalogue.KeyModule) })
	})
	rt.sendReissued(p, again)
	users := rt.shared.authorsOf(a).Users
	for _, p := range rt.shared.everyPartition() {
		p.update(func(r *replica.Replica) {
			r.NameTags(a, users)
			again = r.ReassignReceipts(a)
		})
		rt.sendReissued(p, again)
	}
}

// noteDeadActors updates deadSince for all actors in the local clocks and records.
func (rt *retirement) noteDeadActors() {
	named := map[clock.Actor]struct{}{}
	for _, p := range rt.shared.everyPartition() {
		for _, a := range p.actors() {
			named[a] = struct{}{}
		}
	}
	for _, s := range rt.shared.store.retirements() {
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

// allConnected reports whether every known member is connected, as the incarnation that the
// catalogue lists.
func (rt *retirement) allConnected() bool {
	return !rt.members.isAnyAbsent(rt.members.knownActors())
}

// proposals yields the next phase for each actor that has been dead long enough.
func (rt *retirement) proposals() iter.Seq[retireProposal] {
	return func(yield func(retireProposal) bool) {
		for _, a := range clock.SortedActors(rt.deadSince) {
			if rt.now.Sub(rt.deadSince[a]) >= rt.shared.cfg.CloseAfter && !yield(rt.proposalFor(a)) {
				return
			}
		}
	}
}

func (rt *retirement) proposalFor(a clock.Actor) retireProposal {
	rec, isRecorded := rt.shared.store.retirement(a)
	q := retireProposal{Actor: a, Retire: isRecorded && !rt.lacksAccepted(rec)}
	if !q.Retire {
		q.Digest = rt.entriesDigest(rt.entriesOf(a))
	}
	return q
}

// entriesOf returns an actor's non-empty clock entries in all replicated partitions.
func (rt *retirement) entriesOf(a clock.Actor) []catalogue.RetirementEntry {
	var out []catalogue.RetirementEntry
	for _, p := range rt.shared.everyPartition() {
		if e := p.entry(a); !e.IsEmpty() {
			out = append(out, catalogue.NewRetirementEntry(p.id, e))
		}
	}
	return out
}

func (rt *retirement) entriesDigest(entries []catalogue.RetirementEntry) uint64 {
	return xxh3.Hash(rt.shared.codec.Encode(entries))
}

// agrees answers a proposal. Agreeing to finalize an actor fences it.
func (rt *retirement) agrees(q retireProposal) bool {
	_, alive := rt.members.liveActors()[q.Actor]
	// A node without a disk agrees, and then exits. Its next incarnation has no fence, and may accept a delayed frame
	// of the actor, which it would have to reissue. A crash can cause that too, but a graceful stop need not.
	isServing := rt.boot.ready && rt.leaving == nil
	// A transfer may still deliver a mutation of the actor after this node has said which ones it has.
	isTransferring := len(rt.repair.incoming)+len(rt.repair.serving) > 0
	mayAnswer := isServing && !isTransferring
	if alive || !mayAnswer {
		return false
	}
	if rt.shared.store.hasDisk() && rt.shared.store.dirtySet.Load().nextBackfill() != nil {
		// Some data has not been written to disk yet, so a restart would lose mutations that the
		// node had agreed that it has.
		return false
	}
	if q.Retire {
		return rt.isRetirable(q.Actor)
	}
	if rt.entriesDigest(rt.entriesOf(q.Actor)) != q.Digest {
		return false
	}
	// From now on, a delayed frame of the actor must not add to the entries on which this node has agreed.
	rt.fenced[q.Actor] = struct{}{}
	return true
}

// isRetirable reports whether nothing of a finalized actor remains on this node.
func (rt *retirement) isRetirable(a clock.Actor) bool {
	return !slices.ContainsFunc(rt.shared.everyPartition(), func(p *partition) bool { return p.hasRemainsOf(a) })
}

// isFenced reports whether frames from an actor are no longer accepted.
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
	rt.send(from, LaneFast, rt.shared.codec.frame(frameRetireReply, reply))
	return nil
}

func (rt *retirement) onRetireReply(from clock.Actor, f retireReplyFrame) error {
	answersThisRound := f.Round == rt.round && len(f.Agreed) == len(rt.proposed)
	if !answersThisRound || len(f.Agreed) == 0 {
		return nil
	}
	rt.answers[from] = f.Agreed
	rt.concludeRound()
	return nil
}

// concludeRound writes the records for the unanimous proposals, once all members have answered and
// the local state is durable.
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
			// If this node crashed after the record had spread, its disk must still have what the record accepts.
			rt.persister.whenDurable(func(failed error) {
				if failed == nil {
					rt.writeRetirement(rec)
				}
			})
		}
	}
}

// recordFor returns the record for a proposal that all members have accepted.
func (rt *retirement) recordFor(q retireProposal) catalogue.Retirement {
	rec, known := rt.shared.store.retirement(q.Actor)
	switch {
	case !known:
		rec = rt.localRecord(q.Actor)
	case !q.Retire:
		// The actor is finalized again, because all members have lost a mutation that its record accepts.
		rec = rt.narrowed(rec)
	}
	if known {
		// The record is about to get a new time. An abbreviated context stands for the actors that were finalized by
		// some earlier time, and could no longer be expanded if the record lost that of its finalization.
		rec = rec.WithFinalizedAt()
	}
	// Times increase from round to round, whatever the clock says.
	rec.Retired, rec.Time = rec.Retired || q.Retire, max(uint64(rt.now.UnixMilli()), rt.shared.store.latestRetirement(), rt.shared.store.finals.load().newest+1)
	return rec
}

// localRecord returns a record that accepts the actor's mutations that this node has, and shows the
// current epochs of the replicated tables; see tablesNotCoveredBy.
func (rt *retirement) localRecord(a clock.Actor) catalogue.Retirement {
	rec := catalogue.Retirement{Actor: a, Entries: rt.entriesOf(a)}
	var tables []catalogue.PartitionID
	for _, t := range rt.shared.store.tablesWhere(func(t *table) bool { return t.isReplicated() }) {
		tables = append(tables, t.parts[0].id)
	}
	return rec.WithEpochs(tables)
}

func (rt *retirement) writeRetirement(rec catalogue.Retirement) {
	_, events, err := rt.shared.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), rt.shared.codec.Encode(rec), rt.shared.stamp())
	rt.shared.reportWritten(events, err)
}

// Narrowing a record. A mutation that a record accepts can still disappear, if it was only in
// memory and all members lose that. They would wait for it forever, and the actor would never be
// retired. So the finalize phase runs again, and if all members report the same, smaller entries,
// the record is narrowed to them.

// lacksAccepted reports whether this node lacks mutations that the record accepts.
func (rt *retirement) lacksAccepted(rec catalogue.Retirement) bool {
	entries := rec.ByPartition()
	return slices.ContainsFunc(rt.shared.everyPartition(), func(p *partition) bool { return !p.entry(rec.Actor).Covers(entries[p.id]) })
}

// narrowed returns the record without the mutations that this node lacks. The caller has
// established that all members have the same.
func (rt *retirement) narrowed(rec catalogue.Retirement) catalogue.Retirement {
	return rec.And(rt.localRecord(rec.Actor))
}
