package replica

import (
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

// Plan is the sender's side of one transfer.
type Plan struct {
	// Full is true if all keys are compared, because the receiver asked for that or lacks a
	// mutation that has left the dot log.
	Full bool
	// Clock is C0, the sender's clock when the transfer began.
	Clock clock.Clock

	to       clock.Actor
	wantsAll bool        // the receiver wants every key, whatever its watermark says
	theirs   clock.Clock // what the receiver is known to have
	sent     clock.Clock // the dots sent in StageLog
	reported clock.Clock // the clock at the time of the latest sums and removal flags
	buffer   Buffer      // holds the objects of the latest answer
	loads    planLoads
}

// walkKeys limits the keys visited during one hold of the lock.
const walkKeys = 4096

// Plan starts a transfer to the member to, whose clock is theirs. It returns nil if the member
// lacks nothing and full is false. It is read-only.
func (r *Replica) Plan(to clock.Actor, theirs clock.Clock, full bool) *Plan {
	if !full && theirs.Covers(r.clock) {
		return nil
	}
	return &Plan{Full: full || !r.isLogged(r.clock, theirs), Clock: r.Clock(), to: to, wantsAll: full && theirs.Len() == 0, theirs: theirs.Clone()}
}

// isLogged reports whether the dot log has every mutation that is in c but not in theirs.
func (r *Replica) isLogged(c, theirs clock.Clock) bool {
	for a, iv := range r.missing(c, theirs) {
		if lacksSome(r.log.within(a, iv), iv) {
			return false
		}
	}
	return true
}

// missing yields the mutations that are in c but not in theirs. It skips the lost mutations of dead
// actors, for which there is nothing to send.
func (r *Replica) missing(c, theirs clock.Clock) iter.Seq2[clock.Actor, clock.Interval] {
	return func(yield func(clock.Actor, clock.Interval) bool) {
		for a, iv := range c.Missing(theirs) {
			parts := []clock.Interval{iv}
			if e, dead := r.final[a]; dead {
				parts = e.Within(iv)
			}
			for _, part := range parts {
				if !yield(a, part) {
					return
				}
			}
		}
	}
}

// NewAnswer returns an empty answer to q, for [Replica.Answer] to fill.
func NewAnswer(q Question) *Answer {
	return &Answer{Stage: q.Stage, Dot: q.Dot, Place: q.Place}
}

// Answer adds to a until it holds about maxBytes (but at least one object) or walkKeys keys have
// been visited. If more is true, the caller may release the lock to let others run and then call
// Answer again with the same a. It modifies only p and a, not the replica. ErrStale ends the
// transfer. The objects of an answer are valid until the plan's next question is answered.
func (r *Replica) Answer(p *Plan, q Question, a *Answer, maxBytes int) (more bool, err error) {
	if !r.open(p, a, maxBytes) {
		return false, nil
	}
	p.addWatermark(r.watermarks[p.to])
	left := walkKeys
	switch {
	case a.Stage == StageLog:
		more = r.answerLog(p, q.Dot, a, &left)
	case a.Stage == StageWalk:
		more = r.answerWalk(p, a, &left)
	case a.Stage == StageCompare && a.Clock != nil:
		r.answerFirst(p, a)
	case a.Stage == StageCompare:
		err = r.answerCompare(p, q, a)
	}
	if len(a.out.objects) > 0 {
		a.Delta = a.out.delta()
	}
	return more, err
}

// addWatermark records what else the receiver is known to have. Those mutations need not be sent,
// and may have left the log.
func (p *Plan) addWatermark(watermark *clock.Clock) {
	// A receiver for which IsVague is true asks for everything, to find the versions that its lost mutations have
	// removed. Its watermark covers those, so they would not be sent.
	if watermark != nil && !p.wantsAll {
		p.theirs.Join(*watermark)
	}
}

// open prepares the answer for more objects. All objects in an answer share one Base, so it returns
// false, ending the answer, if the clock's bases have changed since objects were added.
func (r *Replica) open(p *Plan, a *Answer, maxBytes int) bool {
	switch {
	case a.out != nil && a.out.base.Equal(r.clock.Bases()):
	case a.out != nil && len(a.out.objects) > 0:
		return false
	default:
		a.out = new(r.packer(p.buffer.forNextAnswer(), maxBytes))
	}
	if a.seen == nil {
		a.seen = map[string]struct{}{}
	}
	return true
}

// answerLog packs the keys of the logged mutations in C0 that the receiver lacks, starting at
// a.Dot. began is the dot at which this answer started.
func (r *Replica) answerLog(p *Plan, began clock.Dot, a *Answer, left *int) (more bool) {
	for actor, iv := range r.missing(p.Clock, p.theirs) {
		if iv.Lo = startOf(actor, iv, a.Dot); iv.Lo > iv.Hi {
			continue
		}
		records := r.log.within(actor, iv)
		// The log may have dropped some of these mutations since the transfer began. Only a full one finds their keys.
		p.Full = p.Full || lacksSome(records, iv)
		for i, rec := range records {
			a.Dot = rec.dot
			if *left--; *left < 0 {
				return true
			}
			if mustLoad := r.mustLoad(p, r.spilledCell(rec.key)); mustLoad || !r.sendLogged(p, rec.record, began, a) {
				return mustLoad && r.want(p, a, r.cellsOfLog(records[i:]))
			}
			p.sent.Add(rec.dot)
		}
	}
	if a.Stage, a.Dot = StageDone, (clock.Dot{}); p.Full {
		a.Stage = StageWalk
	}
	return p.Full
}

// startOf returns the first counter in the actor's interval whose dot is not before from.
func startOf(a clock.Actor, iv clock.Interval, from clock.Dot) uint64 {
	switch order := a.Compare(from.Actor); {
	case order < 0:
		return iv.Hi + 1
	case order == 0:
		return max(iv.Lo, from.Counter)
	default:
		return iv.Lo
	}
}

// sendLogged packs the record's key unless it has already been sent. It returns false if the answer
// is full.
func (r *Replica) sendLogged(p *Plan, rec *record, began clock.Dot, a *Answer) bool {
	if rec.newer == nil && rec.older == nil { // the key has no other record, so there is no need to remember it
		_, seen := a.seen[rec.key]
		return seen || r.add(p, rec.key, a)
	}
	return !r.isFirstOfKey(p, rec, began, a) || r.send(p, rec.key, a)
}

// isFirstOfKey reports whether neither this answer nor an earlier one has sent the record's key.
func (r *Replica) isFirstOfKey(p *Plan, rec *record, began clock.Dot, a *Answer) bool {
	if _, seen := a.seen[rec.key]; seen {
		return false
	}
	for other := r.log.last(rec.key); other != nil; other = other.older {
		isInEarlierAnswer := other.dot.Compare(began) < 0 && p.Clock.Has(other.dot) && !p.theirs.Has(other.dot)
		if isInEarlierAnswer {
			a.seen[rec.key] = struct{}{}
			return false
		}
	}
	return true
}

// send packs the key and remembers that it did. It returns false if the answer is full.
func (r *Replica) send(p *Plan, key string, a *Answer) bool {
	if !r.add(p, key, a) {
		return false
	}
	a.seen[key] = struct{}{}
	return true
}

// add is like send but does not remember the key.
func (r *Replica) add(p *Plan, key string, a *Answer) bool {
	if c := r.spilledCell(key); c != nil {
		return a.out.add(r.packFor(p, r.readFor(p, hashed(key), c, a.out.version())))
	}
	return a.out.add(r.packFor(p, r.objects.lookup(key, a.out.version())))
}

// packFor packs a key for the receiver. It omits the ancestors' values if there is a single version
// and the receiver has the dots of all its ancestors. The receiver then has those values or does
// not need them, because an object that delivers a dot also delivers its value unless that is fully
// replicated.
func (r *Replica) packFor(p *Plan, e entry) Packed {
	out := pack(e, r.log.of(e.at.key))
	vs := out.Object.Versions
	out.omitValues = len(vs) == 1 && !slices.ContainsFunc(vs[0].Past.list(), func(e ancestorRef) bool { return !p.theirs.Has(e.Dot) })
	if r.threeWay.edits.Has(out.Key) {
		hasValue := func(d clock.Dot) bool { return len(vs) == 1 && p.theirs.Has(d) }
		r.attachRecords(&p.buffer, &out, merge.Selection{Lacks: func(d clock.Dot) bool { return !p.theirs.Has(d) }, HasValue: hasValue})
	}
	r.attachReceipts(&out, func(d clock.Dot) bool { return !p.theirs.Has(d) })
	return out
}

// answerWalk packs the keys that the receiver may need, starting at the hash a.Place.
func (r *Replica) answerWalk(p *Plan, a *Answer, left *int) (more bool) {
	fits, sole := true, a.out.version()
	ended := r.objects.trie.ascendPrefetching(a.Place, func(k slot) bool {
		if !r.walkReceipts(p, a, k.keyHash, left) {
			fits = *left < 0
			return false
		}
		if a.Place = k.keyHash; !r.threeWay.receipts.IsEmpty() && a.endsWith(k.key()) {
			return true
		}
		if *left--; *left < 0 {
			return false
		}
		if k.isSpilled() {
			var isDone bool
			isDone, fits = r.walkSpilled(p, a, k)
			return isDone
		}
		e := r.objects.read(k.hashedKey(), k.cell, sole)
		// A deleted key is sent too if its version lay above a gap in the clock. Only the key's context then says that
		// the version was replaced, and without it a delayed frame would bring the version back at the receiver.
		isNeeded := p.mayLack(e) || r.isAhead(e.Context) || r.threeWay.edits.Lacks(e.at.key, p.mayLackDot)
		if isNeeded {
			fits, sole = a.out.add(r.packFor(p, e)), a.out.version()
		}
		return fits
	})
	if !ended {
		return fits
	}
	if !r.walkReceipts(p, a, math.MaxUint64, left) {
		return *left < 0
	}
	c0 := p.Clock
	a.Stage, a.Place, a.Clock = StageCompare, 0, &c0
	return true
}

// mayLack reports whether the receiver may lack one of the entry's versions or an ancestor's value.
func (p *Plan) mayLack(e entry) bool {
	// A member that was down may get a key's latest version without the values of its ancestors. If it lacks their
	// dots, it is sent the key again, or a late write there would have no base.
	return slices.ContainsFunc(e.Versions, func(v Version) bool {
		return p.mayLackDot(v.Dot) || slices.ContainsFunc(v.Past.list(), func(a ancestorRef) bool { return p.mayLackDot(a.Dot) })
	})
}

func (p *Plan) mayLackDot(d clock.Dot) bool { return !p.theirs.Has(d) && !p.sent.Has(d) }

// isAhead reports whether a stored context exceeds the clock, in which case the receiver needs it.
// Any other stored context is just waiting to be stripped.
func (r *Replica) isAhead(ctx clock.Context) bool {
	for a, n := range ctx {
		if n > r.clock.Base(a) {
			return true
		}
	}
	return false
}

// answerFirst reports the sum of all keys, unless the log lacks mutations beyond C0; the receiver
// must then first say which of those it has.
func (r *Replica) answerFirst(p *Plan, a *Answer) {
	p.reported = r.Clock()
	if r.sendOwed(p, p.Clock.Clone(), a) {
		a.Sums = []uint64{r.objects.trie.sum}
	}
}

// answerCompare reports the sums of the question's spans and which of its versions have been
// removed, and adds as many of the keys changed since C0 as fit. It returns ErrStale if the log
// does not have all of those changes.
func (r *Replica) answerCompare(p *Plan, q Question, a *Answer) error {
	has := p.Clock.Clone()
	has.Join(q.Beyond)
	if len(q.spans)+len(q.held) > 0 {
		p.reported = r.Clock()
	}
	if !r.sendOwed(p, has, a) {
		return fmt.Errorf("compare: %w", ErrStale)
	}
	for _, s := range q.spans {
		sums := r.objects.trie.parts(s)
		a.Sums = append(a.Sums, sums[:]...)
	}
	for _, h := range q.held {
		from := len(a.Gone)
		a.Gone = r.appendGone(a.Gone, h)
		if slices.Contains(a.Gone[from:], true) && !r.sendContext(p, h.key, a) {
			return fmt.Errorf("compare: no room for the context of a key with removed versions: %w", ErrStale)
		}
	}
	return nil
}

// sendContext packs a key that has lost versions, if its context is ahead of the clock. The
// versions were then removed by mutations that have not arrived here and so are not in the log.
// Without the context, the receiver would drop the versions with no record of what replaced them.
func (r *Replica) sendContext(p *Plan, key string, a *Answer) bool {
	if _, sent := a.seen[key]; sent || !r.isAhead(r.storedContext(key)) {
		return true
	}
	return r.send(p, key, a)
}

// sendOwed packs the keys of the mutations in p.reported that are in neither has nor p.theirs, and
// sets a.Owes if they do not all fit. It returns false if the log does not have all of them.
func (r *Replica) sendOwed(p *Plan, has clock.Clock, a *Answer) bool {
	has.Join(p.theirs)
	if !r.isLogged(p.reported, has) {
		return false
	}
	clear(a.seen) // a key that is already in this answer may have changed since
	for actor, iv := range r.missing(p.reported, has) {
		for _, rec := range r.log.within(actor, iv) {
			if _, seen := a.seen[rec.key]; !seen && !r.send(p, rec.key, a) {
				a.Owes = true
				return true
			}
		}
	}
	return true
}

// appendGone appends, for each listed version, whether this replica knows that it has been
// superseded.
func (r *Replica) appendGone(gone []bool, h heldDots) []bool {
	dots, stored := r.dotsOfKey(h.key), r.storedContext(h.key)
	for _, d := range h.dots {
		isKnown := d.Counter <= r.clock.Base(d.Actor) || stored.Covers(d)
		gone = append(gone, isKnown && !slices.Contains(dots, d))
	}
	return gone
}
