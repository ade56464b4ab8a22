package replica

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/clock"
)

// A delete that is visible stands beside what it has not seen, as a value does. When deletes are all that is left of a key, they go as soon as they are
// causally stable: every known member has them, and whatever any of these wrote without having seen them is here. A put that comes later has seen
// them, or its author has read the key before and took long.
//
// They go by a mutation, which covers them as any other write would. To drop them where they are found stable would need nothing to be sent, but is
// wrong: a member may show a value beside a delete that another has dropped already, under equal clocks.

// stableClock is what a member is known to have seen, as of moments of which this replica has all that the member had then.
type stableClock struct {
	clock   clock.Clock
	pending *clock.Clock // a clock of the member of which something is missing here, or nil
}

// observe takes note of the whole clock of a member, if there are deletes, or pasts, that wait for that.
func (r *Replica) observe(member clock.Actor, c clock.Clock) {
	if len(r.tombstones) == 0 && r.numAncestries == 0 {
		return
	}
	s := r.stable[member]
	if s == nil {
		s = &stableClock{}
		r.stable[member] = s
	}
	switch {
	case r.clock.Covers(c):
		if !s.clock.Covers(c) {
			s.clock.Join(c)
			r.sweep.invalidate()
		}
	case s.pending == nil:
		due := c.Clone()
		s.pending = &due
	}
}

// isStable reports whether the mutation d is stable: all members had it at moments of which this replica has everything.
func (r *Replica) isStable(d clock.Dot, members []clock.Actor) bool {
	return !slices.ContainsFunc(members, func(m clock.Actor) bool {
		s := r.stable[m]
		return m != r.self && (s == nil || !s.clock.Has(d))
	})
}

// promoteReports looks whether this replica has by now what members had.
func (r *Replica) promoteReports() {
	for _, s := range r.stable {
		if s.pending != nil && r.clock.Covers(*s.pending) {
			s.clock.Join(*s.pending)
			s.pending = nil
			r.sweep.invalidate()
		}
	}
}

// dropReports forgets the clocks of members that this replica has not caught up with: they may name mutations that count no more.
func (r *Replica) dropReports() {
	for _, s := range r.stable {
		s.pending = nil
	}
}

// tombstoneKey is a key of which deletes are left alone, with the counter of the first.
type tombstoneKey struct {
	counter uint64
	key     string
}

func tombstoneBefore(a, b tombstoneKey) bool {
	return a.counter < b.counter || (a.counter == b.counter && a.key < b.key)
}

// reapKeys bounds the keys of one call of Reap.
const reapKeys = 1024

// Reaped is a mutation that has ended the deletes of a key.
type Reaped struct {
	Key string
	Dot clock.Dot
	// Context is what was known of the key before. Several may share it.
	Context clock.Context
}

// NumLone returns the number of keys of which deletes are left alone.
func (r *Replica) NumLone() (n int) {
	if len(r.tombstones) == 0 { // every tick asks, and to begin a walk costs more
		return 0
	}
	for _, list := range r.tombstones {
		n += list.Len()
	}
	return n
}

// Reap ends deletes that are alone at their keys and that all known members have, by mutations of this replica, some thousand at a time; this
// replica counts whether it is named or not. Of the connected members the one that deleted does it, the least one where that is gone, so that they need
// not all do it; no harm is done where their views differ.
func (r *Replica) Reap(known, connected []clock.Actor) []Reaped {
	if len(r.tombstones) == 0 {
		return nil
	}
	r.promoteReports()
	var out []Reaped
	bases := r.clock.Bases()
	for _, key := range r.reapableKeys(known, connected) {
		out = append(out, r.reap(key, bases))
	}
	return out
}

// reapableKeys lists keys whose deletes can go and are for this replica to end.
func (r *Replica) reapableKeys(known, connected []clock.Actor) []string {
	var keys []string
	for _, a := range clock.SortedActors(r.tombstones) {
		if len(keys) >= reapKeys || r.reaperOf(a, connected) != r.self {
			continue
		}
		r.tombstones[a].Scan(func(w tombstoneKey) bool {
			if !r.isStable(clock.Dot{Actor: a, Counter: w.counter}, known) {
				return false
			}
			e, _ := r.objects.get(w.key)
			if !slices.ContainsFunc(e.Versions, func(v Version) bool { return !r.isStable(v.Dot, known) }) {
				keys = append(keys, w.key)
			}
			return len(keys) < reapKeys
		})
	}
	return keys
}

// reaperOf returns who ends the deletes of an actor.
func (r *Replica) reaperOf(a clock.Actor, connected []clock.Actor) clock.Actor {
	if a == r.self || slices.Contains(connected, a) {
		return a
	}
	return slices.MinFunc(append([]clock.Actor{r.self}, connected...), clock.Actor.Compare)
}

func (r *Replica) reap(key string, bases clock.Context) Reaped {
	old, _ := r.objects.get(key)
	if len(old.Context) > 0 {
		bases = r.filled(old.Object)
	}
	d := r.newDot(key)
	r.swap(old, Object{Context: r.stripped(old.Context)})
	r.outbox.add(old.at, d, true)
	return Reaped{Key: key, Dot: d, Context: bases}
}

// indexTombstones keeps the index of the keys of which deletes are left alone.
func (r *Replica) indexTombstones(key string, old, next []Version) {
	was, is := hasOnlyTombstones(old), hasOnlyTombstones(next)
	if was {
		r.dropTombstone(old[0].Dot, key)
	}
	if is {
		list := r.tombstones[next[0].Dot.Actor]
		if list == nil {
			list = btree.NewBTreeGOptions(tombstoneBefore, btree.Options{NoLocks: true})
			r.tombstones[next[0].Dot.Actor] = list
		}
		list.Set(tombstoneKey{next[0].Dot.Counter, key})
	}
}

// dropTombstone removes a key from the index. What is remembered for it goes with the last one, with the room.
func (r *Replica) dropTombstone(first clock.Dot, key string) {
	list := r.tombstones[first.Actor]
	if list == nil {
		return
	}
	list.Delete(tombstoneKey{first.Counter, key})
	if list.Len() == 0 {
		delete(r.tombstones, first.Actor)
	}
	if len(r.tombstones) == 0 {
		r.tombstones = map[clock.Actor]*btree.BTreeG[tombstoneKey]{}
		r.dropStableClocks()
	}
}

// dropStableClocks forgets what the members have seen once nothing waits for that.
func (r *Replica) dropStableClocks() {
	if len(r.tombstones) == 0 && r.numAncestries == 0 {
		r.stable = map[clock.Actor]*stableClock{}
	}
}

func hasOnlyTombstones(vs []Version) bool {
	return len(vs) > 0 && IsAbsent(vs)
}
