package replica

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

// Delta is a batch of objects sent to a peer. Base holds the bases of the sender's clock at the
// time when the objects were read. It serves only to fill their contexts: the receiver must not add
// it to its own clock.
type Delta struct {
	Base    clock.Context
	Objects []Packed

	omitsMetadata, keepsNotes bool
	// The rest is described in wire_patches.go.
	allowsPatches  bool
	expandedBytes  int
	missingSources []clock.Dot
}

// Packed is one key's object, with its context stripped against Delta.Base.
type Packed struct {
	Key    string
	Object Object
	// Dots lists, sorted, the mutations that the receiver learns from the object in addition to
	// those of its versions.
	Dots []clock.Dot
	// Records are those of the key's edits in a three-way table: of its versions, and of Dots.
	Records []merge.Record
	// Receipts are those whose carriers the receiver may lack; see receipts.go.
	Receipts []receipt.Receipt

	omitValues bool           // encode the ancestors without their values
	source     *merge.Version // the first large value may be encoded as a patch against this version
	// notesSource is the same for the notes of the versions; see wire_notes.go.
	notesSource *merge.Version
}

// Receive merges a peer's delta and returns the keys whose versions changed. Deltas may be lost,
// duplicated or reordered. The replica does not retain the delta's values.
//
// Receive validates the whole delta before it changes anything. It returns ErrOwnActor if the peer
// knows mutations of this actor that were never made, and ErrMalformed if versions are out of order
// or not covered by their context.
func (r *Replica) Receive(d Delta) ([]string, error) {
	if err := r.validate(d); err != nil {
		return nil, fmt.Errorf("receive: %w", err)
	}
	if r.hasOldNames(d) {
		// The sender has not yet given a forgotten member's edits their new dots. Repair brings its writes later.
		return nil, nil
	}
	var changed []string
	ahead := r.aheadOf(d)
	for i, p := range d.Objects {
		if r.mergeObject(p, d.Base, ahead) {
			changed = append(slices.Grow(changed, len(d.Objects)-i), p.Key)
		}
	}
	r.flushDeferred()
	r.advance()
	return changed, nil
}

// aheadOf returns the part of the delta's Base that is ahead of the clock. It leaves out an actor
// whose missing mutations the delta itself delivers. Keys would otherwise be given a context entry,
// only to have it stripped again in the same call.
func (r *Replica) aheadOf(d Delta) (ahead clock.Context) {
	for a, n := range d.Base {
		n = r.clampToFinal(a, n)
		if n <= r.clock.Base(a) {
			continue
		}
		if isDeliveredNow := n <= r.baseAfter(d, a); isDeliveredNow {
			continue
		}
		if ahead == nil {
			ahead = clock.Context{}
		}
		ahead[a] = n
	}
	return ahead
}

// baseAfter returns a lower bound on the actor's base after merging d. It counts the leading
// objects that carry the actor's next consecutive dots.
func (r *Replica) baseAfter(d Delta, a clock.Actor) uint64 {
	next := clock.Dot{Actor: a, Counter: r.clock.Base(a) + 1}
	for _, p := range d.Objects {
		if r.carriesLost(p) || !hasDot(p.Object.Versions, next) {
			break
		}
		next.Counter++
	}
	return next.Counter - 1
}

// validate checks the whole delta before any of it is merged.
func (r *Replica) validate(d Delta) error {
	if err := r.validateContext(d.Base); err != nil {
		return err
	}
	for _, p := range d.Objects {
		if err := r.validateObject(p, d.Base); err != nil {
			return fmt.Errorf("key %q: %w", p.Key, err)
		}
	}
	return nil
}

func (r *Replica) validateObject(p Packed, base clock.Context) error {
	if err := r.validateContext(p.Object.Context); err != nil {
		return err
	}
	if slices.ContainsFunc(p.Dots, r.isNeverIssued) || p.hasCarrier(r.isNeverIssued) {
		return ErrOwnActor
	}
	for i, v := range p.Object.Versions {
		switch {
		case r.isNeverIssued(v.Dot):
			return ErrOwnActor
		case !base.Covers(v.Dot) && !p.Object.Context.Covers(v.Dot):
			return fmt.Errorf("version %v is not covered by its context: %w", v.Dot, ErrMalformed)
		case i > 0 && p.Object.Versions[i-1].Dot.Compare(v.Dot) >= 0:
			return fmt.Errorf("version %v is out of order: %w", v.Dot, ErrMalformed)
		}
	}
	return nil
}

func (r *Replica) validateContext(ctx clock.Context) error {
	if r.isNeverIssued(clock.Dot{Actor: r.self, Counter: ctx[r.self]}) {
		return ErrOwnActor
	}
	return nil
}

// isNeverIssued reports whether d is a dot of this replica's actor that it has not issued.
func (r *Replica) isNeverIssued(d clock.Dot) bool {
	return d.Actor == r.self && d.Counter > r.clock.Base(r.self)
}

// mergeObject merges one object from a peer and reports whether the key's visible versions changed.
// base fills the object's context, and ahead is the part of base that is ahead of the local clock.
//
// The versions must be merged before the object's dots are added to the clock. Otherwise the clock
// would claim that the new versions had already been seen and removed here.
func (r *Replica) mergeObject(p Packed, base, ahead clock.Context) bool {
	if r.carriesLost(p) {
		return false
	}
	defer func() { r.scratch = scratch{} }()
	old := r.objects.lookup(p.Key, &r.scratch.old)
	seenHere := func(d clock.Dot) bool { return r.clock.Base(d.Actor) >= d.Counter || old.Context.Covers(d) }
	seenThere := func(d clock.Dot) bool { return base.Covers(d) || p.Object.Context.Covers(d) }
	if r.mustPostpone(p, old.Versions, seenThere) {
		r.receiveRecords(&p, &old, old.Versions, nil)
		r.incoming.postponed = append(r.incoming.postponed, postponedObject{p.copied(), base})
		return false
	}
	versions := mergeVersions(r.scratch.next[:0], old.Versions, p.Object.Versions, seenHere, seenThere)
	isBorrowed := copyNewValues(versions, old.Versions)
	mergeAncestries(versions, old.Versions, p.Object.Versions)
	for i, v := range versions {
		versions[i].Past = r.internAncestry(v.Past)
	}
	unseen := r.unseenDots(p, versions)
	news := r.prepareRecords(&p, base, &old, versions)
	for _, v := range p.Object.Versions {
		r.learn(v.Dot, p.Key)
	}
	for _, d := range p.Dots {
		r.learn(d, p.Key)
	}
	r.outbox.touch(p.Key)
	next := Object{Versions: versions, Context: r.joined(old.Context, p.Object.Context, ahead)}
	changed := r.swapEntry(&old, &entry{Object: next, isBorrowed: isBorrowed})
	r.insertHoles(old.at, unseen)
	r.receiveRecords(&p, &old, versions, news)
	r.receiveReceipts(&p, old.at)
	r.reissueIfRemoved(p.Key, p.Object.Versions)
	return changed
}

// mustPostpone reports whether an object in a transfer removes a version without delivering the dot
// that removed it. Such an object is merged at the end, together with the sender's clock. If it
// were merged now and the transfer broke off, two replicas with equal clocks would have different
// data.
func (r *Replica) mustPostpone(p Packed, old []Version, seenThere func(clock.Dot) bool) bool {
	isInTransfer := r.incoming != nil && r.incoming.isApplying
	if !isInTransfer || len(old) == 0 {
		return false
	}
	isUnknown := func(d clock.Dot) bool { return !r.has(d) }
	isNew := func(v Version) bool { return isUnknown(v.Dot) }
	if slices.ContainsFunc(p.Dots, isUnknown) || slices.ContainsFunc(p.Object.Versions, isNew) {
		return false
	}
	return slices.ContainsFunc(old, func(v Version) bool { return seenThere(v.Dot) && !hasDot(p.Object.Versions, v.Dot) })
}

// copied returns the object with its own copies of the values and dots, and without ancestries
// and records.
func (p Packed) copied() Packed {
	p.Dots, p.Records = slices.Clone(p.Dots), nil
	p.Object.Versions = slices.Clone(p.Object.Versions)
	for i, v := range p.Object.Versions {
		p.Object.Versions[i].Value, p.Object.Versions[i].Past = slices.Clone(v.Value), onlyMetadata(v.metadata())
	}
	return p
}

// joined returns the stripped join of the contexts. ahead is already stripped, and is shared by all
// keys of a delta that have no other context.
func (r *Replica) joined(old, incoming, ahead clock.Context) clock.Context {
	if len(old) == 0 && len(incoming) == 0 {
		return ahead
	}
	return r.stripped(old, incoming, ahead)
}

// copyNewValues copies the values of the versions that are not in old, and clears their ancestries
// for mergeAncestries to set. A single version's value stays borrowed, since it is about to be
// copied into its cell.
func copyNewValues(versions, old []Version) (isBorrowed bool) {
	for i, v := range versions {
		if hasDot(old, v.Dot) {
			continue
		}
		versions[i].Past = nil
		if len(versions) == 1 {
			return true
		}
		versions[i].Value = bytes.Clone(v.Value)
	}
	return false
}

// internAncestry replaces an empty ancestry with one of the replica's two shared instances, unless it has
// metadata.
func (r *Replica) internAncestry(p *Ancestry) *Ancestry {
	switch {
	case p.storedMetadata() != nil:
		return p
	case p.isForgotten():
		return r.forgotten
	case p.isRoot():
		return r.rootAncestry
	}
	return p
}

// maxShift is the number of clock intervals or log records that may be shifted to insert a single
// one. Beyond it, insertions are deferred and done in bulk.
const maxShift = 128

// deferredDots holds dots of the delta being merged that have not been added to the clock yet. A
// full transfer delivers dots in random order, and inserting each among thousands of gaps would
// take quadratic time. A dot is deferred only if it does not advance a base and its entry has many
// gaps.
type deferredDots struct {
	clock.Clock

	count int
}

// newDot issues this replica's next dot and logs it for the key.
func (r *Replica) newDot(key string) clock.Dot {
	d := r.nextDot()
	r.log.add(d, key)
	return d
}

// nextDot issues this replica's next dot without logging it.
func (r *Replica) nextDot() clock.Dot {
	d := r.upcomingDot()
	r.clock.Add(d)
	r.noteLearned(d)
	return d
}

// upcomingDot returns what nextDot will.
func (r *Replica) upcomingDot() clock.Dot {
	return clock.Dot{Actor: r.self, Counter: r.clock.Base(r.self) + 1}
}

// has reports whether a mutation is known, including deferred dots.
func (r *Replica) has(d clock.Dot) bool {
	return r.clock.Has(d) || r.deferred.count > 0 && r.deferred.Has(d)
}

// learn adds a peer's mutation of the key to the clock and the dot log. A dot that the clock
// already has is skipped: it is in the log, or has left it. The caller must call flushDeferred
// after the last one.
func (r *Replica) learn(d clock.Dot, key string) {
	if r.has(d) {
		return
	}
	e := r.clock.Entry(d.Actor)
	if d.Counter > e.Base+1 && len(e.Ext) > maxShift+r.deferred.count {
		r.deferred.Add(d)
		r.deferred.count++
	} else {
		if r.deferred.count > 0 && !r.deferred.Entry(d.Actor).IsEmpty() {
			r.flushDeferred()
		}
		r.clock.Add(d)
	}
	if !r.incoming.isReplicated(d) {
		r.log.add(d, key)
	}
	r.noteLearned(d)
}

func (r *Replica) noteLearned(d clock.Dot) {
	r.clockChanged()
	r.notifier.learn(d, r.clock)
}

// flushDeferred adds the deferred dots to the clock and the dot log.
func (r *Replica) flushDeferred() {
	if r.deferred.count > 0 {
		r.clock.Join(r.deferred.Clock)
		r.deferred = deferredDots{}
	}
	r.log.flushDeferred()
}
