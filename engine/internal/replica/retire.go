package replica

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
)

// Actor retirement. Every start of a node creates a new actor, so clocks would grow without bound.
// Worse, a crash can lose mutations that no peer received, leaving gaps that never close and that
// keep contexts from being stripped. Dead actors are therefore retired in two phases. Package
// engine gets the members to agree on each phase; this file applies it to one replica.
//
// Finalize (Seal). The members agree on the dead actor's final entry: the mutations that all of
// them have. These are the accepted mutations, and all others are lost. Once the replica has every
// accepted mutation, it closes the gaps in its clock. It rejects objects that carry a lost
// mutation, and ignores what peers' contexts claim beyond the final entry.
//
// Retire. When no member has a version written by the actor any more (IsOver), the actor is removed
// from the clock and from all contexts. Reassign rewrites long-lived versions so that they do not
// block this.
//
// A member that was forgotten took no part in the agreement, and may return with mutations that the
// others declared lost. No write is dropped because of that: the member reissues those mutations
// under its own actor. A three-way table keeps them in another way; see retire_edits.go.

// Seal finalizes the dead actor a. e is the entry that every known member reported while none was
// receiving a transfer. The clock then treats every counter up to e's greatest as seen. Finalizing
// an actor a second time does nothing.
//
// If the clock does not cover e yet, as on a node that has just joined, the gaps are closed only
// when it does. Closing them earlier would claim that versions still in flight had been seen and
// removed.
//
// If the replica has lost mutations, it reissues them and returns the new ones, sorted by key: a
// version gets a new dot, and a removal becomes a new removal. If some have left the dot log, what
// they removed is unknown. IsVague is then true until a full transfer has found out, and a transfer
// in progress becomes stale.
//
// Seal returns ErrOwnActor if a is this replica's own actor; call Adopt first.
func (r *Replica) Seal(a clock.Actor, e clock.Entry) (reissued []Reissued, err error) {
	if a == r.self {
		return nil, fmt.Errorf("seal: %w", ErrOwnActor)
	}
	if _, known := r.final[a]; known {
		return nil, nil
	}
	return r.finalize(a, r.clock.Entry(a), e), nil
}

// Narrow reduces the final entry of a to its intersection with e, and otherwise behaves like Seal.
// It is needed when two groups of members finalized the same actor differently while unaware of
// each other. It does nothing if a is not finalized here or e covers its final entry.
func (r *Replica) Narrow(a clock.Actor, e clock.Entry) []Reissued {
	agreed, known := r.final[a]
	if !known || e.Covers(agreed) {
		return nil
	}
	had := agreed
	if _, open := r.finalizing[a]; open {
		had = agreed.Intersect(r.clock.Entry(a))
	}
	return r.finalize(a, had, agreed.Intersect(e))
}

// finalize sets a dead actor's final entry to accepted, and reissues the mutations in had that are
// not accepted.
func (r *Replica) finalize(a clock.Actor, had, accepted clock.Entry) []Reissued {
	r.final[a] = accepted.Clone()
	r.finalizing[a] = struct{}{}
	reissued := r.reissueLost(a, had.Minus(accepted))
	r.clock.Cut(a, accepted.Max())
	r.clockChanged()
	r.dropReports()
	r.completeIfCovered(a) // no other actor's entry has changed
	r.stripContexts(maxStripKeys)
	return reissued
}

// Reissued lists the new mutations of one key that stand in for those of a dead actor.
type Reissued struct {
	Key  string
	Dots []clock.Dot
}

// reissueLost reissues the lost mutations of a dead actor.
func (r *Replica) reissueLost(a clock.Actor, lost []clock.Interval) []Reissued {
	// A forgotten member has kept writing, and the others have finalized its actor without those mutations. They
	// reject every object that carries one, so each key that those have changed needs a new mutation.
	keys := map[string]struct{}{}
	if r.threeWay.receipts.HasCarrierBy(a) { // a transfer may have delivered one without its carrier
		for _, key := range r.threeWay.receipts.KeysWhere(r.IsLost) {
			keys[key] = struct{}{}
		}
	}
	if len(lost)+len(keys) == 0 {
		return nil
	}
	for _, iv := range lost {
		records := r.log.within(a, iv)
		r.unknownLosses = r.unknownLosses || lacksSome(records, iv)
		for _, rec := range records {
			keys[rec.key] = struct{}{}
		}
		r.log.drop(a, iv)
	}
	for _, key := range r.keysWithVersion(r.IsLost) {
		keys[key] = struct{}{}
	}
	if r.unknownLosses {
		r.incoming = nil // it may not have asked for everything
	}
	return r.reissueKeys(slices.Sorted(maps.Keys(keys)), r.IsLost)
}

func (r *Replica) reissueKeys(keys []string, isAbandoned func(clock.Dot) bool) []Reissued {
	out := make([]Reissued, 0, len(keys))
	for _, key := range keys {
		out = append(out, Reissued{Key: key, Dots: r.reissueKey(key, isAbandoned)})
	}
	return out
}

// reissueKey gives a new local dot to each version of the key whose dot is abandoned. If there is
// none, it issues one dot without a version, which stands in for a lost removal. Receipts with abandoned
// carriers get the first new dot.
func (r *Replica) reissueKey(key string, isAbandoned func(clock.Dot) bool) []clock.Dot {
	old, _ := r.objects.get(key)
	next := Object{Context: old.Context}
	var dots []clock.Dot
	for _, v := range Canonical(old.Versions) { // the new dots order those whose timestamps differ only in their tags
		if isAbandoned(v.Dot) {
			v.Past = onlyMetadata(r.taggedUsers.metadataOf(&v))
			v.Dot = r.newDot(key)
			v.Stamp = r.untagged(v.Stamp)
			dots = append(dots, v.Dot)
		}
		next.Versions = withVersion(next.Versions, v)
	}
	if len(dots) == 0 {
		dots = append(dots, r.newDot(key))
	}
	r.swap(old, next)
	r.threeWay.receipts.Move(receipt.Key{Hash: old.at.keyHash, Name: key}, isAbandoned, dots[0])
	for _, d := range dots {
		r.outbox.add(old.at, d, false)
	}
	return dots
}

// IsVague reports whether this replica has applied mutations that were later declared lost, and no
// longer knows which keys they changed. Any versions that they removed are still current on other
// members. To find them, the next transfer must be a full one, requested with an empty clock.
// Wherever the sender has versions that were removed here, the replica reissues the removal.
func (r *Replica) IsVague() bool {
	return r.unknownLosses
}

// reissueIfRemoved reissues a removal if the key lacks some of a peer's versions, during the
// transfer described at IsVague.
func (r *Replica) reissueIfRemoved(key string, theirs []Version) {
	if r.incoming == nil || !r.incoming.everything {
		return
	}
	e, _ := r.objects.get(key)
	if slices.ContainsFunc(theirs, func(v Version) bool { return !hasDot(e.Versions, v.Dot) }) {
		r.reissueRemoval(r.incoming, key)
	}
}

// completeFinalizing closes the gaps of the dead actors whose accepted mutations have all arrived.
func (r *Replica) completeFinalizing() {
	if len(r.finalizing) == 0 { // called for every delta, and cheaper than starting a map iteration
		return
	}
	for a := range r.finalizing {
		r.completeIfCovered(a)
	}
}

func (r *Replica) completeIfCovered(a clock.Actor) {
	agreed := r.final[a]
	if !r.clock.Entry(a).Covers(agreed) {
		return
	}
	r.clock.Seal(a, agreed.Max())
	r.clockChanged()
	if delete(r.finalizing, a); len(r.finalizing) == 0 {
		r.finalizing = map[clock.Actor]struct{}{} // an empty map would keep its memory
	}
	r.stripFinalized(a)
}

// trimLostClaims removes from the clock any counters beyond the final entries, which joining a
// peer's clock may have added.
func (r *Replica) trimLostClaims() {
	for a, e := range r.final {
		r.clock.Cut(a, e.Max())
	}
}

// clampToFinal limits the counter n from a context to the end of the actor's final entry, if it has
// one, since higher counters refer to lost mutations. The context entry cannot simply be dropped:
// until this replica has closed the actor's gaps, its clock does not imply the lower counters.
func (r *Replica) clampToFinal(a clock.Actor, n uint64) uint64 {
	if e, dead := r.final[a]; dead {
		return min(n, e.Max())
	}
	return n
}

// carriesLost reports whether the object carries a lost mutation. Such an object was sent before
// the agreement, or by a forgotten member that will reissue the mutation. No part of it may be
// merged, because the versions that it replaced are still current on every member.
func (r *Replica) carriesLost(p Packed) bool {
	return len(r.final) > 0 && p.Brings(r.IsLost)
}

// Brings reports whether the object carries a dot, in a version, in Dots or as a carrier, that satisfies is.
func (p Packed) Brings(is func(clock.Dot) bool) bool {
	for i := range p.Object.Versions {
		if is(p.Object.Versions[i].Dot) {
			return true
		}
	}
	return slices.ContainsFunc(p.Dots, is) || p.hasCarrier(is)
}

// IsLost reports whether d belongs to a finalized actor but is not in its final entry. The clock
// may contain d although no member has the mutation.
func (r *Replica) IsLost(d clock.Dot) bool {
	e, dead := r.final[d.Actor]
	return dead && !e.Has(d.Counter)
}

// Reassign reissues the versions written by the dead actor a under this replica's actor, for the
// keys that match, so that they do not block its retirement. A concurrent write to such a key
// becomes a sibling. Of equal versions only one is reissued: sides of a network split that forget each
// other both do this, which would otherwise double their number each time. The result is sorted by key.
func (r *Replica) Reassign(a clock.Actor, match func(key string) bool) []Reissued {
	if r.writers[a] == 0 {
		return nil
	}
	isOf := func(d clock.Dot) bool { return d.Actor == a }
	keys := r.keysWithVersion(isOf)
	keys = slices.DeleteFunc(keys, func(key string) bool { return !match(key) })
	for _, key := range keys {
		r.dropCopies(key, a)
	}
	return r.reissueKeys(keys, isOf)
}

// dropCopies keeps only the first of an actor's equal versions of a key. The caller must reissue that
// one, which replicates the removal.
func (r *Replica) dropCopies(key string, a clock.Actor) {
	old, _ := r.objects.get(key)
	next := Object{Context: old.Context}
	for _, v := range old.Versions {
		isOriginal := func(kept Version) bool {
			return kept.Dot.Actor == a && kept.Stamp == v.Stamp && kept.Deleted == v.Deleted && bytes.Equal(kept.Value, v.Value)
		}
		if v.Dot.Actor != a || !slices.ContainsFunc(next.Versions, isOriginal) {
			next.Versions = append(next.Versions, v)
		}
	}
	if len(next.Versions) < len(old.Versions) {
		r.swap(old, next)
	}
}

// IsOver reports whether the actor can be retired as far as this replica is concerned: it is
// finalized, none of its versions is left or can still arrive, and no record or receipt needs it. Once
// true, it stays true, except that a late write may name the actor again, which does no harm.
func (r *Replica) IsOver(a clock.Actor) bool {
	return r.isOverButForReceipts(a) && !r.threeWay.receipts.HasCarrierBy(a)
}

func (r *Replica) isOverButForReceipts(a clock.Actor) bool {
	return r.IsClosed(a) && r.writers[a] == 0 && !r.threeWay.edits.Needs(a)
}

// IsClosed reports whether the actor is finalized and all its accepted mutations have arrived.
func (r *Replica) IsClosed(a clock.Actor) bool {
	_, final := r.final[a]
	_, open := r.finalizing[a]
	return final && !open
}

// NumVersions returns the number of stored versions that the actor wrote.
func (r *Replica) NumVersions(a clock.Actor) int {
	return r.writers[a]
}

// Retire removes a dead actor from the clock, the dot log and all contexts. Call it once IsOver is
// true on every known member, and from then on filter the actor out of incoming deltas with
// [Delta.Without]. A transfer in progress becomes stale.
//
// A replica that was unreachable may still have versions by the actor. They are removed, since all
// other members know what replaced them, and Retire returns their keys, sorted.
func (r *Replica) Retire(a clock.Actor) (changed []string) {
	if a == r.self {
		return nil
	}
	if !r.IsOver(a) {
		// This replica was unreachable during the agreement, and will never learn the actor's last mutations one by one.
		r.notifier.missed()
	}
	r.incoming = nil
	r.log.drop(a, clock.Interval{Lo: 1, Hi: math.MaxUint64})
	if r.writers[a] > 0 {
		changed = r.purge(a)
	}
	r.clock.Drop(a)
	r.threeWay.edits.Retire(a, r.IsLost)
	r.threeWay.receipts.Retire(a)
	for _, watermark := range r.watermarks {
		watermark.Drop(a)
	}
	r.dropReports()
	if delete(r.final, a); len(r.final) == 0 {
		r.final = map[clock.Actor]clock.Entry{}
	}
	delete(r.finalizing, a)
	r.clockChanged()
	r.dropFromContexts(a)
	return changed
}

// purge removes the versions that the actor wrote.
func (r *Replica) purge(a clock.Actor) []string {
	isOf := func(v Version) bool { return v.Dot.Actor == a }
	keys := r.keysWithVersion(func(d clock.Dot) bool { return d.Actor == a })
	for _, key := range keys {
		e, _ := r.objects.get(key)
		r.swap(e, Object{Versions: slices.DeleteFunc(slices.Clone(e.Versions), isOf), Context: e.Context})
	}
	return keys
}

// dropFromContexts removes the actor from all stored contexts, which it finds through the strip
// queue.
func (r *Replica) dropFromContexts(a clock.Actor) {
	for _, p := range r.stripQueue.takeAll() {
		switch _, has := p.context[a]; {
		case !has:
			r.stripQueue.list(p)
		case len(p.context) == 1:
			r.setContext(p, nil)
		default:
			r.setContext(p, without(p.context, func(other clock.Actor) bool { return other == a }))
		}
	}
}

// Without returns the delta without the retired actors, those for which gone is true. Their
// versions count as replaced and their mutations as seen. It returns d itself if d mentions none of
// them; otherwise the result shares the remaining data with d.
func (d Delta) Without(gone func(clock.Actor) bool) Delta {
	if !d.names(gone) {
		return d
	}
	out := Delta{Base: without(d.Base, gone), Objects: slices.Clone(d.Objects), expandedBytes: d.expandedBytes}
	for i := range out.Objects {
		p := &out.Objects[i]
		p.Object.Context = without(p.Object.Context, gone)
		p.Object.Versions = slices.DeleteFunc(slices.Clone(p.Object.Versions), func(v Version) bool { return gone(v.Dot.Actor) })
		p.Dots = slices.DeleteFunc(slices.Clone(p.Dots), func(d clock.Dot) bool { return gone(d.Actor) })
		p.Records = slices.DeleteFunc(slices.Clone(p.Records), func(r merge.Record) bool { return gone(r.Dot.Actor) })
		p.Receipts = slices.DeleteFunc(slices.Clone(p.Receipts), func(r receipt.Receipt) bool { return gone(r.Carrier.Actor) })
	}
	return out
}

// names reports whether the delta mentions an actor for which gone is true.
func (d Delta) names(gone func(clock.Actor) bool) bool {
	isIn := func(ctx clock.Context) bool {
		for a := range ctx {
			if gone(a) {
				return true
			}
		}
		return false
	}
	return isIn(d.Base) || slices.ContainsFunc(d.Objects, func(p Packed) bool {
		return len(p.Object.Context) > 0 && isIn(p.Object.Context) ||
			slices.ContainsFunc(p.Object.Versions, func(v Version) bool { return gone(v.Dot.Actor) }) ||
			slices.ContainsFunc(p.Dots, func(d clock.Dot) bool { return gone(d.Actor) }) ||
			p.hasCarrier(func(d clock.Dot) bool { return gone(d.Actor) }) ||
			slices.ContainsFunc(p.Records, func(r merge.Record) bool { return gone(r.Dot.Actor) })
	})
}

// without returns a copy of the context without the actors for which gone is true. A nil context
// stays nil.
func without(ctx clock.Context, gone func(clock.Actor) bool) clock.Context {
	out := ctx.Clone()
	maps.DeleteFunc(out, func(a clock.Actor, _ uint64) bool { return gone(a) })
	return out
}

// HasAllOfTheDead reports whether the replica has exactly the accepted mutations of every finalized
// actor.
func (r *Replica) HasAllOfTheDead() bool { return len(r.finalizing) == 0 && !r.unknownLosses }
