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
	// closingRounds is how many rounds there are in the time for which an incarnation must have been gone.
	closingRounds = 6
	// maxClosing bounds the incarnations of one round.
	maxClosing = 256
)

// closingFrame asks about dead incarnations.
type closingFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Actors []closingActor
}

// closingActor is one question: do you have just these entries (Digest), or, when Retire is set: is nothing left of it at your place?
type closingActor struct {
	_      struct{} `cbor:",toarray"`
	Actor  clock.Actor
	Digest uint64
	Retire bool
}

// closingReplyFrame answers a closingFrame, question by question.
type closingReplyFrame struct {
	_      struct{} `cbor:",toarray"`
	Round  uint64
	Agreed []bool
}

// closing is what this node knows of dead incarnations besides the catalogue.
type closing struct {
	*ground

	members  *membership
	boot     *boot
	repair   *repairs
	outgoing *outgoing
	keeper   *keeper

	// gone is since when an incarnation is named in the clocks here and is nobody's.
	gone map[clock.Actor]time.Time
	// fenced are those to whose end this node has agreed.
	fenced map[clock.Actor]struct{}
	// sealed are those of which the catalogue has a record.
	sealed map[clock.Actor]struct{}
	// retired are those that were removed here.
	retired map[clock.Actor]struct{}
	// closed says of those that are over, and not removed here yet, by which record their entries were closed last.
	closed map[clock.Actor]sealedAt
	// digest is of the records.
	digest uint64
	// era names the seals for watches, and isTurned says that it has begun in all tables.
	era      uint64
	isTurned bool
	// compared is when this node and a member last told each other of records, or found that they know others.
	compared time.Time
	// postponed are those that are over and that this node could not remove yet, in the order of their actors.
	postponed []clock.Actor
	// round is the last one that this node began, with the answers so far.
	round   uint64
	asked   []closingActor
	answers map[clock.Actor][]bool
}

// sealedAt names a record, and the tables that there were when its entries were closed.
type sealedAt struct {
	opened  uint64
	entries *catalogue.RetirementEntry // the first: who reads a record anew has others
	isNone  bool
}

func (c *closing) sealedAt(s catalogue.Retirement) sealedAt {
	at := sealedAt{opened: c.space.opened.Load(), isNone: len(s.Entries) == 0}
	if !at.isNone {
		at.entries = &s.Entries[0]
	}
	return at
}

func newClosing() closing {
	return closing{gone: map[clock.Actor]time.Time{}, fenced: map[clock.Actor]struct{}{}, sealed: map[clock.Actor]struct{}{}, retired: map[clock.Actor]struct{}{}, closed: map[clock.Actor]sealedAt{}}
}

// closeDead begins a round.
func (c *closing) closeDead() {
	c.keepLostTold()
	if c.space.forgetTold() {
		c.noteSeals()
	}
	c.noteGone()
	c.asked = nil
	if !c.boot.ready || !c.members.smallestActor() || !c.allHere() {
		return
	}
	c.dropOldSeals()
	c.round++
	c.answers = map[clock.Actor][]bool{}
	for _, q := range c.closingQuestions() {
		if c.agrees(q) {
			c.asked = append(c.asked, q)
		} else if q.Retire && !c.isOver(q.Actor) {
			c.takeOverRecords(q.Actor)
		}
	}
	if len(c.asked) == 0 {
		return
	}
	c.members.broadcast(c.codec.frame(frameClosing, closingFrame{Round: c.round, Actors: c.asked}))
	c.concludeClosing()
}

// keepLostTold writes the records that were told and whose mutations are lost: else what this node has done because of them would be done nowhere else.
func (c *closing) keepLostTold() {
	if !c.boot.ready {
		return
	}
	for _, rec := range c.space.lostTold() {
		_, events, err := c.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), c.codec.Encode(rec), c.stamp())
		c.reportWritten(events, err)
	}
}

// takeOverRecords makes the records of the catalogue that a dead incarnation wrote this one's, but for the bytes of modules, which are large and few.
func (c *closing) takeOverRecords(a clock.Actor) {
	p := c.space.catalogue
	var again []replica.Reissued
	p.change(func(r *replica.Replica) {
		again = r.Reassign(a, func(key string) bool { return !strings.HasPrefix(key, catalogue.KeyModule) })
	})
	c.madeAgain(p, again)
}

// noteGone keeps since when each incarnation that is named here is nobody's.
func (c *closing) noteGone() {
	named := map[clock.Actor]struct{}{}
	for _, p := range c.everyPartition() {
		for _, a := range p.actors() {
			named[a] = struct{}{}
		}
	}
	for _, s := range c.space.seals() {
		named[s.Actor] = struct{}{}
	}
	live := c.members.liveActors()
	for a := range named {
		_, alive := live[a]
		_, over := c.retired[a]
		switch since, noted := c.gone[a]; {
		case alive || over:
			delete(c.gone, a)
		case !noted || since.After(c.now):
			c.gone[a] = c.now
		}
	}
	maps.DeleteFunc(c.gone, func(a clock.Actor, _ time.Time) bool {
		_, still := named[a]
		return !still
	})
}

// allHere says whether every known member is connected, as the incarnation that is known.
func (c *closing) allHere() bool {
	return !slices.ContainsFunc(c.members.knownActors(), func(a clock.Actor) bool { return c.members.peers[a] == nil })
}

// closingQuestions are the next steps of the incarnations that have been gone for long enough.
func (c *closing) closingQuestions() []closingActor {
	var out []closingActor
	for _, a := range clock.SortedActors(c.gone) {
		if len(out) == maxClosing {
			break
		}
		if c.now.Sub(c.gone[a]) < c.cfg.CloseAfter {
			continue
		}
		rec, sealed := c.space.seal(a)
		q := closingActor{Actor: a, Retire: sealed && !c.lacks(rec)}
		if !q.Retire {
			q.Digest = c.entriesDigest(c.entriesOf(a))
		}
		out = append(out, q)
	}
	return out
}

// entriesOf collects what this node has of an incarnation.
func (c *closing) entriesOf(a clock.Actor) []catalogue.RetirementEntry {
	var out []catalogue.RetirementEntry
	for _, p := range c.everyPartition() {
		if e := p.entry(a); !e.IsEmpty() {
			out = append(out, catalogue.NewRetirementEntry(p.id, e))
		}
	}
	return out
}

func (c *closing) entriesDigest(entries []catalogue.RetirementEntry) uint64 {
	return xxh3.Hash(c.codec.Encode(entries))
}

// agrees answers a question. Whoever agrees to a seal takes nothing from the incarnation any more.
func (c *closing) agrees(q closingActor) bool {
	_, alive := c.members.liveActors()[q.Actor]
	if alive || !c.boot.ready || c.leaving != nil || len(c.repair.taking)+len(c.repair.serving) > 0 {
		return false
	}
	if c.space.hasDisc() && c.space.shelf.Load().next() != nil {
		return false // a start would not find what it agrees to have
	}
	if q.Retire {
		return c.isOver(q.Actor)
	}
	if c.entriesDigest(c.entriesOf(q.Actor)) != q.Digest {
		return false
	}
	c.fenced[q.Actor] = struct{}{}
	return true
}

// isOver says whether nothing is left here of an incarnation whose entries are closed.
func (c *closing) isOver(a clock.Actor) bool {
	return !slices.ContainsFunc(c.everyPartition(), func(p *partition) bool { return p.hasLeft(a) })
}

// isFenced says whether nothing is taken from an incarnation any more.
func (c *closing) isFenced(a clock.Actor) bool {
	_, fenced := c.fenced[a]
	_, sealed := c.sealed[a]
	return fenced || sealed
}

func (c *closing) onClosing(from clock.Actor, f closingFrame) error {
	reply := closingReplyFrame{Round: f.Round}
	for _, q := range f.Actors[:min(len(f.Actors), maxClosing)] {
		reply.Agreed = append(reply.Agreed, c.agrees(q))
	}
	c.send(from, LaneFast, c.codec.frame(frameClosingReply, reply))
	return nil
}

func (c *closing) onClosingReply(from clock.Actor, f closingReplyFrame) error {
	if f.Round != c.round || len(f.Agreed) != len(c.asked) || len(f.Agreed) == 0 {
		return nil
	}
	c.answers[from] = f.Agreed
	c.concludeClosing()
	return nil
}

// concludeClosing writes the records of a round to which all members have answered.
func (c *closing) concludeClosing() {
	missing := slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return c.answers[p.actor] == nil })
	if missing || !c.allHere() {
		return
	}
	asked := c.asked
	c.asked = nil
	for i, q := range asked {
		unanimous := c.agrees(q)
		for _, p := range c.members.sorted {
			unanimous = unanimous && c.answers[p.actor][i]
		}
		if unanimous {
			rec := c.sealFor(q)
			c.keeper.afterwards(func(failed error) {
				if failed == nil {
					c.writeSeal(rec)
				}
			})
		}
	}
}

// sealFor is the record of what all have agreed to.
func (c *closing) sealFor(q closingActor) catalogue.Retirement {
	rec, known := c.space.seal(q.Actor)
	switch {
	case !known:
		rec = catalogue.Retirement{Actor: q.Actor, Entries: c.entriesOf(q.Actor)}
	case !q.Retire:
		rec = c.narrowed(rec)
	}
	rec.Retired, rec.Time = rec.Retired || q.Retire, max(uint64(c.now.UnixMilli()), c.space.youngest()) // dates are in the order of the ends
	return rec
}

func (c *closing) writeSeal(rec catalogue.Retirement) {
	_, events, err := c.putCatalogue(catalogue.KeyRetirement+rec.Actor.String(), c.codec.Encode(rec), c.stamp())
	c.reportWritten(events, err)
}
