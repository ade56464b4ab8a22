package replica

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// IncomingTransfer is the receiver's side of one transfer; see repair.go for the protocol. A
// replica receives one transfer at a time.
type IncomingTransfer struct {
	next  Question
	full  bool
	clock clock.Clock // C0; known from StageCompare on
	spans []span      // spans that differ, whose subspans are still to be compared
	keys  []string    // keys of which the sender may have removed versions
	asked Question    // the last question
	// compared maps keys to the versions that must survive. At the end, their other versions are
	// removed if they are in C0 or in gone. It is nil before StageCompare.
	compared map[string][]clock.Dot
	gone     clock.Clock
	// everything is set if the sender was asked for all its keys (see Replica.IsVague). reissued
	// collects the mutations that the transfer has caused here.
	everything bool
	reissued   []Reissued
	// isApplying is set while Take merges an answer. postponed holds the objects that must wait for
	// the end of the transfer; see mustPostpone.
	isApplying bool
	postponed  []postponedObject
	// replicated covers mutations that all other members have. It is set only in StageWalk.
	replicated clock.Context
}

// postponedObject is an object with the Base of the delta in which it came.
type postponedObject struct {
	Packed

	base clock.Context
}

// maxSpans limits the spans in one question. maxSearch limits the size of a span that is scanned
// for a single key that explains a difference.
const (
	maxSpans  = 256
	maxSearch = 1 << 16
)

// Begin starts a transfer to this replica, abandoning any that is in progress.
func (r *Replica) Begin() *IncomingTransfer {
	r.incoming = &IncomingTransfer{everything: r.unknownLosses}
	return r.incoming
}

// MadeAgain returns the mutations that the transfer has caused this replica to reissue since the
// last call. See [Replica.IsVague].
func (in *IncomingTransfer) MadeAgain() []Reissued {
	reissued := in.reissued
	in.reissued = nil
	return reissued
}

// Abandon cancels a transfer. The data received so far is kept.
func (r *Replica) Abandon(in *IncomingTransfer) {
	if r.incoming == in {
		r.incoming = nil
	}
}

// IsFull reports whether the transfer has needed more than the sender's dot log.
func (in *IncomingTransfer) IsFull() bool {
	return in.full
}

// Clock returns the sender's clock at the start of the transfer (C0) once StageCompare has begun,
// and an empty clock before that. The caller must not modify it.
func (in *IncomingTransfer) Clock() clock.Clock {
	return in.clock
}

// Ask returns the next question, of at most about maxBytes. A question cannot be repeated: either
// its answer is passed to Take or the transfer is abandoned.
func (r *Replica) Ask(in *IncomingTransfer, maxBytes int) Question {
	q := in.next
	if q.Stage == StageCompare {
		for a, iv := range r.clock.Missing(in.clock) {
			q.Beyond.AddRange(a, iv.Lo, iv.Hi)
		}
		for ; maxBytes > 0 && len(in.keys) > 0; in.keys = in.keys[1:] {
			if h := r.held(in.keys[0]); len(h.dots) > 0 {
				q.held = append(q.held, h)
				maxBytes -= h.size()
			}
		}
		hasRoom := func() bool { return maxBytes > 0 && len(q.spans) < maxSpans }
		for ; hasRoom() && len(in.spans) > 0; in.spans = in.spans[1:] {
			q.spans = append(q.spans, in.spans[0])
			maxBytes -= spanSize
		}
	}
	in.asked = q
	return q
}

// held returns the dots of the key's current versions.
func (r *Replica) held(key string) heldDots {
	return heldDots{key, r.dotsOfKey(key)}
}

func dotsOf(vs []Version) []clock.Dot {
	dots := make([]clock.Dot, len(vs))
	for i, v := range vs {
		dots[i] = v.Dot
	}
	return dots
}

// touch records a key's versions before their first change during the comparison. If the key later
// gains another version that is in C0, a delayed message has brought it, and it must be removed at
// the end. The sender no longer has that version, or the transfer would have delivered it by now.
func (in *IncomingTransfer) touch(key string, old []Version) {
	if in.compared == nil {
		return
	}
	if _, known := in.compared[key]; !known {
		in.compared[key] = dotsOf(old)
	}
}

// Take applies the answer to the last question. It returns the keys whose versions changed, sorted,
// and whether the transfer is complete. After a complete transfer the caller should call Tidy until
// that returns false.
//
// In StageWalk, mutations that all members of the last Collect are known to have bypass the dot
// log, so a caller whose members may have changed should call that first.
//
// It returns the errors of Receive, or ErrStale if the transfer has been superseded or makes no
// progress. Keys may have changed even then.
func (r *Replica) Take(in *IncomingTransfer, a *Answer) (changed []string, done bool, err error) {
	changed, done, err = r.TakeUnsorted(in, a)
	return sorted(changed), done, err
}

// TakeUnsorted is like Take, but returns the keys in the order in which they changed, and may repeat
// some.
func (r *Replica) TakeUnsorted(in *IncomingTransfer, a *Answer) (changed []string, done bool, err error) {
	if r.incoming != in {
		return nil, false, fmt.Errorf("take: %w", ErrStale)
	}
	if err := r.validateAnswer(in, a); err != nil {
		return nil, false, fmt.Errorf("take: %w", err)
	}
	in.replicated = nil
	if in.next.Stage == StageWalk {
		in.replicated = r.replicatedPart(a.Delta.Base)
	}
	in.isApplying = true
	changed, err = r.Receive(a.Delta)
	in.isApplying = false
	if err != nil {
		return nil, false, err
	}
	if a.Owes && r.madeNoProgress(in) {
		return changed, false, fmt.Errorf("take: the sender owes mutations but sent none: %w", ErrStale)
	}
	switch {
	case a.Clock != nil:
		r.beginComparing(in, a)
	case in.next.Stage == StageCompare:
		r.applyComparison(in, a)
	}
	in.next = Question{Stage: a.Stage, Dot: a.Dot, Place: a.Place}
	in.full = in.full || a.Stage == StageWalk || a.Stage == StageCompare
	isAllCompared := !a.Owes && len(in.spans)+len(in.keys) == 0
	switch {
	case a.Stage == StageDone:
		r.incoming, done = nil, true
		changed = append(changed, r.applyPostponed(in)...)
	case a.Stage == StageCompare && isAllCompared:
		changed, done = append(changed, r.finish(in)...), true
	}
	return changed, done, nil
}

// replicatedPart returns the part of base that all other members are known to have.
func (r *Replica) replicatedPart(base clock.Context) clock.Context {
	var part clock.Context
	for _, member := range r.members {
		watermark := r.watermarks[member]
		switch {
		case member == r.self:
			continue
		case watermark == nil:
			return nil
		case part == nil:
			part = base.Clone()
		}
		for a, n := range part {
			part[a] = min(n, watermark.Base(a))
		}
	}
	return part
}

// isReplicated reports whether the transfer is delivering d to the last member that lacked it. The
// next Collect would drop such a dot from the log, so it need not be logged. in may be nil.
func (in *IncomingTransfer) isReplicated(d clock.Dot) bool {
	return in != nil && in.isApplying && in.replicated.Covers(d)
}

func sorted(keys []string) []string {
	slices.Sort(keys)
	return slices.Compact(keys)
}

// validateAnswer checks that the answer is a legal next step of the transfer.
func (r *Replica) validateAnswer(in *IncomingTransfer, a *Answer) error {
	from := in.next.Stage
	isInOrder := a.Stage >= from && a.Stage <= StageDone
	endsFullTransfer := a.Stage == StageDone && from != StageLog        // only the receiver can tell when that is over
	beginsComparison := a.Stage == StageCompare && from != StageCompare // only this answer has a clock
	switch {
	case !isInOrder, endsFullTransfer:
		return fmt.Errorf("stage %d after %d: %w", a.Stage, from, ErrMalformed)
	case beginsComparison != (a.Clock != nil):
		return fmt.Errorf("clock of stage %d: %w", a.Stage, ErrMalformed)
	case a.Clock != nil && a.Clock.Entry(r.self).Max() > r.clock.Base(r.self):
		return ErrOwnActor
	case slices.ContainsFunc(a.Delta.Objects, r.carriesLost), r.hasOldNames(a.Delta):
		return fmt.Errorf("a lost mutation of a dead actor: %w", ErrStale) // skipping it would make adopting C0 unsound
	case !in.matchesQuestion(a):
		return fmt.Errorf("%d sums and %d removal flags do not match the question: %w", len(a.Sums), len(a.Gone), ErrMalformed)
	}
	return nil
}

// madeNoProgress reports whether a question that asked only for owed mutations brought none, so
// that asking again would be pointless.
func (r *Replica) madeNoProgress(in *IncomingTransfer) bool {
	if in.next.Stage != StageCompare || len(in.asked.spans)+len(in.asked.held) > 0 {
		return false
	}
	had := in.clock.Clone()
	had.Join(in.asked.Beyond)
	return had.Covers(r.clock)
}

// matchesQuestion reports whether the answer has as many sums and removal flags as the question
// asked for.
func (in *IncomingTransfer) matchesQuestion(a *Answer) bool {
	if a.Clock != nil {
		return len(a.Sums) <= 1 && len(a.Gone) == 0
	}
	dots := 0
	for _, h := range in.asked.held {
		dots += len(h.dots)
	}
	return len(a.Sums) == trieFanout*len(in.asked.spans) && len(a.Gone) == dots
}

// beginComparing records C0 and compares the sum of all keys.
func (r *Replica) beginComparing(in *IncomingTransfer, a *Answer) {
	in.clock, in.compared = a.Clock.Clone(), map[string][]clock.Dot{}
	if len(a.Sums) == 0 {
		in.spans = []span{{}}
		return
	}
	r.compare(in, span{}, a.Sums[0])
}

// applyComparison processes the sums and removal flags of an answer: it queues the subspans that
// differ and marks the versions that the sender has removed.
func (r *Replica) applyComparison(in *IncomingTransfer, a *Answer) {
	later := in.spans
	in.spans = nil
	for i, sum := range a.Sums {
		r.compare(in, in.asked.spans[i/trieFanout].part(i%trieFanout), sum)
	}
	in.spans = append(in.spans, later...)
	gone := a.Gone
	for _, h := range in.asked.held {
		in.recordSurvivors(h, gone[:len(h.dots)])
		gone = gone[len(h.dots):]
	}
}

// compare decides what to ask about a span whose sum differs from the sender's: the one key whose
// fingerprint equals the difference, or else all its keys if they are few, or else its subspans.
func (r *Replica) compare(in *IncomingTransfer, s span, theirs uint64) {
	count, ours := r.objects.trie.total(s)
	if count == 0 || ours == theirs {
		return
	}
	if count <= maxSearch {
		if key, found := r.objects.trie.withSum(s, ours-theirs); found {
			in.keys = append(in.keys, key)
			return
		}
	}
	if count > r.options.ListKeys && s.bits < 64 {
		in.spans = append(in.spans, s)
		return
	}
	for k := range r.objects.trie.within(s) {
		in.keys = append(in.keys, k.ownedKey(k.key()))
	}
}

// recordSurvivors records which of the listed versions remain, if the key loses any.
func (in *IncomingTransfer) recordSurvivors(h heldDots, gone []bool) {
	if !slices.Contains(gone, true) {
		return
	}
	var stay []clock.Dot
	for i, d := range h.dots {
		switch {
		case !gone[i]:
			stay = append(stay, d)
		case !in.clock.Has(d):
			in.gone.Add(d)
		}
	}
	in.compared[h.key] = stay
}

// applyPostponed merges the objects that had to wait for the end, and returns the keys that
// changed.
func (r *Replica) applyPostponed(in *IncomingTransfer) (changed []string) {
	for _, o := range in.postponed {
		if r.mergeObject(o.Packed, o.base, r.stripped(o.base)) {
			changed = append(changed, o.Key)
		}
	}
	r.flushDeferred()
	return changed
}

// finish removes the versions that the sender has removed, and joins C0 into the clock. Newer
// versions are kept.
func (r *Replica) finish(in *IncomingTransfer) []string {
	r.incoming = nil
	isExplained := !r.clock.Covers(in.clock)
	r.notifier.next.IsSkipped = isExplained
	changed := r.applyPostponed(in)
	for _, key := range slices.Sorted(maps.Keys(in.compared)) {
		goes := func(v Version) bool {
			return (in.clock.Has(v.Dot) || in.gone.Has(v.Dot)) && !slices.Contains(in.compared[key], v.Dot)
		}
		if s, ok := r.Spilled(key); ok && !goes(s.head) {
			continue
		}
		e, _ := r.objects.get(key)
		if slices.ContainsFunc(e.Versions, goes) {
			r.swap(e, Object{Versions: slices.DeleteFunc(slices.Clone(e.Versions), goes), Context: e.Context})
			changed = append(changed, key)
		}
	}
	if isExplained {
		r.threeWay.edits.NoteGap() // only now, since the versions removed above were replaced within the gap
	} else {
		// Versions were removed although the sender had no mutation that this replica lacked, so
		// the mutation that removed them may be lost. A new one must take its place. Otherwise no
		// change log would list the removal, and a watcher that saw those versions here and resumes
		// on another node would miss it.
		for _, key := range sorted(slices.Clone(changed)) {
			r.reissueRemoval(in, key)
		}
	}
	before := r.Clock()
	r.clock.Join(in.clock)
	r.unknownLosses = r.unknownLosses && !in.everything
	r.trimLostClaims()
	r.notifySkipped(before)
	r.clockChanged()
	r.outbox.touchAll()
	r.completeFinalizing()
	return changed
}

// reissueRemoval makes a new mutation that stands in for lost ones which removed versions of the
// key.
func (r *Replica) reissueRemoval(in *IncomingTransfer, key string) {
	none := func(clock.Dot) bool { return false }
	in.reissued = append(in.reissued, Reissued{Key: key, Dots: r.reissueKey(key, none)})
}
