package replica

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Delta is objects on their way to a peer. Base is the bases of the sender's clock when the objects were read: it fills their contexts, and says
// nothing about which mutations the receiver may take for known.
type Delta struct {
	Base    clock.Context
	Objects []Packed
}

// Packed is the object of one key, stripped by the clock whose bases are Delta.Base.
type Packed struct {
	Key    string
	Object Object
	// Dots is the mutations, besides those of the versions, that the receiver has once it has taken the object; sorted.
	Dots []clock.Dot

	omitValues bool // the values of the past need not travel
}

// Receive merges what a peer sent and returns the keys whose versions changed. Loss, repetition and disorder of deltas do no harm. It fails
// before anything is changed: ErrOwnActor when the peer knows mutations that were never made here, ErrMalformed when a version is not covered by
// its object's context. The replica keeps no part of the delta's values.
func (r *Replica) Receive(d Delta) ([]string, error) {
	if err := r.validate(d); err != nil {
		return nil, fmt.Errorf("receive: %w", err)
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

// aheadOf returns what the base of a delta says beyond the clock. What the delta brings itself is left
// out, or its keys would get a context only to be stripped of it within the same call.
func (r *Replica) aheadOf(d Delta) (ahead clock.Context) {
	for a, n := range d.Base {
		if n = r.clampToFinal(a, n); n <= r.clock.Base(a) || r.incoming == nil && n <= r.baseAfter(d, a) {
			continue
		}
		if ahead == nil {
			ahead = clock.Context{}
		}
		ahead[a] = n
	}
	return ahead
}

// baseAfter returns how far the base of an actor comes at least with a delta: over the mutations that
// follow each other in it, up to the first object that brings none of them.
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

// validate checks the whole delta before any of it is taken.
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
	if slices.ContainsFunc(p.Dots, r.isNeverIssued) {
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

// isNeverIssued reports whether d is a mutation of this incarnation that was never made.
func (r *Replica) isNeverIssued(d clock.Dot) bool {
	return d.Actor == r.self && d.Counter > r.clock.Base(r.self)
}

// mergeObject merges one object of a peer and returns whether the versions changed. base fills the object; ahead is the part of base that is ahead of
// this replica's clock. The local object is filled with the clock as it is before the object's dots are added to it: afterwards that clock would
// claim that the new versions were seen, and removed, here.
func (r *Replica) mergeObject(p Packed, base, ahead clock.Context) bool {
	if r.carriesLost(p) {
		return false
	}
	defer func() { r.scratch = scratch{} }()
	old := r.objects.load(hashed(p.Key), &r.scratch.old)
	seenHere := func(d clock.Dot) bool { return r.clock.Base(d.Actor) >= d.Counter || old.Context.Covers(d) }
	seenThere := func(d clock.Dot) bool { return base.Covers(d) || p.Object.Context.Covers(d) }
	if r.mustPostpone(p, old.Versions, seenThere) {
		r.incoming.postponed = append(r.incoming.postponed, postponedObject{p.copied(), base})
		return false
	}
	versions := merge(r.scratch.next[:0], old.Versions, p.Object.Versions, seenHere, seenThere)
	isBorrowed := copyNewValues(versions, old.Versions)
	mergeAncestries(versions, old.Versions, p.Object.Versions)
	for i, v := range versions {
		versions[i].Past = r.internAncestry(v.Past)
	}
	unseen := r.unseenDots(p, versions)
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
	r.reissueIfRemoved(p.Key, p.Object.Versions)
	return changed
}

// mustPostpone reports whether an object comes with a transfer, removes a version, and does not bring the mutation that did so. It is taken at the end, with the sender's
// clock: if the transfer broke off before that, a key would be gone here that stands elsewhere, under the same clock.
func (r *Replica) mustPostpone(p Packed, old []Version, seenThere func(clock.Dot) bool) bool {
	if r.incoming == nil || !r.incoming.isApplying {
		return false
	}
	isUnknown := func(d clock.Dot) bool { return !r.has(d) }
	isNew := func(v Version) bool { return isUnknown(v.Dot) }
	if slices.ContainsFunc(p.Dots, isUnknown) || slices.ContainsFunc(p.Object.Versions, isNew) {
		return false
	}
	return slices.ContainsFunc(old, func(v Version) bool { return seenThere(v.Dot) && !hasDot(p.Object.Versions, v.Dot) })
}

// copied returns the object with values of its own.
func (p Packed) copied() Packed {
	p.Object.Versions = slices.Clone(p.Object.Versions)
	for i, v := range p.Object.Versions {
		p.Object.Versions[i].Value, p.Object.Versions[i].Past = slices.Clone(v.Value), nil
	}
	return p
}

// joined returns the stripped join of the contexts. ahead is stripped, and shared by all keys of a delta to which the other contexts add nothing.
func (r *Replica) joined(old, incoming, ahead clock.Context) clock.Context {
	if len(old) == 0 && len(incoming) == 0 {
		return ahead
	}
	return r.stripped(old, incoming, ahead)
}

// copyNewValues replaces the values of versions that are not in old by copies of their own, and takes their pasts
// away: see recall. The value of a sole version stays lent, until it is copied into its cell.
func copyNewValues(versions, old []Version) (isBorrowed bool) {
	for i, v := range versions {
		if hasDot(old, v.Dot) {
			continue
		}
		if versions[i].Past = nil; len(versions) == 1 {
			return true
		}
		versions[i].Value = bytes.Clone(v.Value)
	}
	return false
}

// internAncestry lets all pasts that have no elders be one of two.
func (r *Replica) internAncestry(p *Ancestry) *Ancestry {
	switch {
	case p.isForgotten():
		return r.forgotten
	case p.isRoot():
		return r.rootAncestry
	}
	return p
}
