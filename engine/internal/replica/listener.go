package replica

import "github.com/kvnode/kvnode/clock"

// Listener is notified of everything that a replica learns, in order and synchronously. Its methods
// must not call back into the replica.
type Listener interface {
	// Changed reports a change of one key. The listener must not retain any part of n.
	Changed(key string, n KeyChange)
	// Skipped reports mutations of an actor that have entered the clock without their keys being
	// known. last is the greatest of their counters, and known is the actor's clock entry including
	// them.
	Skipped(a clock.Actor, last uint64, known clock.Entry)
	// Missed reports that a dead actor made changes of which the listener was not, and cannot be,
	// notified.
	Missed()
}

// KeyChange describes what has happened to a key.
type KeyChange struct {
	// Learnt lists the mutations of the key that are new to the replica.
	Learnt []Learnt
	// Known is the replica's clock including those mutations. It is valid only if Learnt is not
	// empty.
	Known clock.Clock
	// IsShown is set if readers now see different versions.
	IsShown bool
	// IsSkipped is set if the cause is among the mutations that Skipped will report next.
	IsSkipped bool
}

// Learnt is a new mutation, with its actor's base in the clock after it was added.
type Learnt struct {
	Dot  clock.Dot
	Base uint64
}

// notifier accumulates the next notification for the listener.
type notifier struct {
	listener Listener // nil if there is none
	next     KeyChange
	observer func(key string) // nil if there is none
}

// Listen sets the listener. Everything that the replica already knows is reported as skipped.
func (r *Replica) Listen(l Listener) {
	r.notifier.listener = l
	r.notifySkipped(clock.Clock{})
}

// Observe sets a function that gets each key whose versions, their values or their ancestries may have
// changed. It may retain the key, and must not call back into the replica. nil removes it.
func (r *Replica) Observe(changed func(key string)) { r.notifier.observer = changed }

// learn records a mutation of the key that is about to be swapped.
func (t *notifier) learn(d clock.Dot, known clock.Clock) {
	if t.listener != nil {
		t.next.Known = known
		t.next.Learnt = append(t.next.Learnt, Learnt{Dot: d, Base: known.Base(d.Actor)})
	}
}

// swapped notifies the listener that a key has been stored.
func (t *notifier) swapped(key string, isShown bool) {
	n := t.next
	hasNews := isShown || len(n.Learnt) > 0
	if t.listener == nil || !hasNews {
		return
	}
	n.IsShown = isShown
	t.listener.Changed(key, n)
	if t.next.Learnt = n.Learnt[:0]; cap(n.Learnt) > smallCap {
		t.next.Learnt = nil
	}
}

// repaired notifies the listener that a key has different contents under the same dots.
func (t *notifier) repaired(key string) { t.swapped(key, true) }

// reinterpreted notifies the observer and the listener that a record has changed what readers see of a
// key, although its versions are the same.
func (t *notifier) reinterpreted(key string) {
	if t.observer != nil {
		t.observer(key)
	}
	t.swapped(key, true)
}

func (t *notifier) missed() {
	if t.listener != nil {
		t.listener.Missed()
	}
}

// notifySkipped reports what the clock has gained since before. For a dead actor that may include
// lost mutations, because a finalized entry has no gaps.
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
