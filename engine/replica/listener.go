package replica

import "github.com/kvnode/kvnode/clock"

// Listener hears of everything that a replica learns, in order, within the call that brings it. It
// must not call the replica.
type Listener interface {
	// Changed tells of one key. Nothing in the news is the listener's to keep.
	Changed(key string, n KeyChange)
	// Skipped tells of mutations of an actor that are known from now on, though their keys are not.
	// The last one has the counter last; known is the actor's entry with them.
	Skipped(a clock.Actor, last uint64, known clock.Entry)
	// Missed tells that a dead actor has done more than the listener has heard or can be told.
	Missed()
}

// KeyChange is what has happened to a key.
type KeyChange struct {
	// Learnt are the mutations of the key that the replica did not have before.
	Learnt []Learnt
	// Known is the replica's clock with these, if there are any.
	Known clock.Clock
	// IsShown says that readers see other versions than before.
	IsShown bool
	// IsSkipped says that the cause is among the mutations of which Skipped will tell next.
	IsSkipped bool
}

// Learnt is a mutation, with the counter up to which all of its actor's are known once it is.
type Learnt struct {
	Dot  clock.Dot
	Base uint64
}

// notifier is what a replica has yet to tell its listener.
type notifier struct {
	listener Listener // nil for nobody
	next     KeyChange
}

// Listen makes l the listener. What the replica knows already is told as skipped.
func (r *Replica) Listen(l Listener) {
	r.notifier.listener = l
	r.notifySkipped(clock.Clock{})
}

// learn notes a mutation of the key that is swapped next.
func (t *notifier) learn(d clock.Dot, known clock.Clock) {
	if t.listener != nil {
		t.next.Known = known
		t.next.Learnt = append(t.next.Learnt, Learnt{Dot: d, Base: known.Base(d.Actor)})
	}
}

// swapped tells of a key that was stored anew.
func (t *notifier) swapped(key string, isShown bool) {
	n := t.next
	if t.listener == nil || !isShown && len(n.Learnt) == 0 {
		return
	}
	n.IsShown = isShown
	t.listener.Changed(key, n)
	if t.next.Learnt = n.Learnt[:0]; cap(n.Learnt) > smallCap {
		t.next.Learnt = nil
	}
}

// repaired tells of a key that shows something else under the same dots.
func (t *notifier) repaired(key string) { t.swapped(key, true) }

func (t *notifier) missed() {
	if t.listener != nil {
		t.listener.Missed()
	}
}

// notifySkipped tells what the clock has beyond an earlier one. Of a dead actor it may have been
// given mutations that nobody has: a closed entry has no gaps.
func (r *Replica) notifySkipped(before clock.Clock) {
	r.notifier.next.IsSkipped = false
	if r.notifier.listener == nil {
		return
	}
	for a, skipped := range r.clock.Missing(before) {
		r.notifier.listener.Skipped(a, skipped.Hi, r.clock.Entry(a))
		if _, dead := r.final[a]; dead {
			r.notifier.missed()
		}
	}
}

// HasAllOfTheDead reports whether the replica has exactly those mutations of dead actors that count.
func (r *Replica) HasAllOfTheDead() bool { return len(r.finalizing) == 0 && !r.unknownLosses }
