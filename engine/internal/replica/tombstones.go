package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// An ordinary delete leaves nothing behind: the clock alone shows that the removed versions were
// seen. A visible delete leaves a tombstone, which becomes a sibling of concurrent writes, so that
// a handler can decide between them.
//
// When a key has only tombstones left, they are reaped as soon as they are causally stable: every
// known member has them, and everything that those members wrote before seeing them has arrived
// here. Any later put has either seen them or is a late write.
//
// Reaping is itself a mutation that supersedes the tombstones. Dropping them locally would save a
// message but be wrong: one member could show a value in conflict with a tombstone that another has
// already dropped, although their clocks are equal.

// tombstoneKey is a key that has only tombstones, with the counter of the first.
type tombstoneKey struct {
	counter uint64
	key     string
}

func tombstoneBefore(a, b tombstoneKey) bool {
	return a.counter < b.counter || (a.counter == b.counter && a.key < b.key)
}

// reapKeys limits the keys handled by one call of Reap.
const reapKeys = 1024

// Reaped describes the mutation that removed a key's tombstones.
type Reaped struct {
	Key string
	Dot clock.Dot
	// Context is the key's context before the mutation. Several results may share one map.
	Context clock.Context
}

// NumLone returns the number of keys that have only tombstones.
func (r *Replica) NumLone() (n int) {
	if len(r.tombstones) == 0 { // called on every tick, and cheaper than starting a map iteration
		return 0
	}
	for _, list := range r.tombstones {
		n += list.Len()
	}
	return n
}

// Reap removes causally stable tombstones from up to reapKeys keys that have nothing else, with one
// new mutation per key. known need not include this replica.
//
// To avoid duplicate work, a tombstone is reaped by the member that wrote it or, if that is not
// connected, by the connected member with the smallest actor. It is harmless if members disagree
// about who is connected.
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

// reapableKeys returns the keys whose tombstones are stable and that this replica is responsible
// for.
func (r *Replica) reapableKeys(known, connected []clock.Actor) []string {
	var keys []string
	for _, a := range clock.SortedActors(r.tombstones) {
		if len(keys) >= reapKeys || r.reaperOf(a, connected) != r.self {
			continue
		}
		ordered.Scan(r.tombstones[a], func(w tombstoneKey) bool {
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

// reaperOf returns the member that reaps the tombstones written by a.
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

// indexTombstones maintains the index of keys that have only tombstones.
func (r *Replica) indexTombstones(key string, old, next []Version) {
	was, is := hasOnlyTombstones(old), hasOnlyTombstones(next)
	if was {
		r.dropTombstone(old[0].Dot, key)
	}
	if is {
		list := r.tombstones[next[0].Dot.Actor]
		if list == nil {
			list = ordered.NewTree(tombstoneBefore)
			r.tombstones[next[0].Dot.Actor] = list
		}
		list.Set(tombstoneKey{next[0].Dot.Counter, key})
		r.noteTombstoneAncestry(next)
	}
}

// dropTombstone removes a key from the index, and frees the index with the last key.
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
		r.tombstones = map[clock.Actor]ordered.Tree[tombstoneKey]{}
		r.deletedSince = nil
		r.dropStableClocks()
	}
}

func hasOnlyTombstones(vs []Version) bool {
	return len(vs) > 0 && IsAbsent(vs)
}
