package replica

import (
	"math"
	"reflect"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// A key stores a context only while that is ahead of the clock, for example after a delta overtook
// an earlier one. When the clock catches up, the context is redundant and should be stripped. The
// strip queue finds those keys without scanning the store: it groups keys that share a context, and
// orders the groups by the counter that each is waiting for.

// contextGroup is a set of keys that were stored with the same context map, as the keys of one
// delta are. It waits for just one of the context's actors, and is examined again when the clock's
// base reaches until. A key whose context has changed by then is ignored.
type contextGroup struct {
	context   clock.Context
	until     clock.Dot
	id        uint64
	keyHashes []uint64 // of the keys in the group
}

func (p contextGroup) isBefore(other contextGroup) bool {
	return p.until.Counter < other.until.Counter || p.until.Counter == other.until.Counter && p.id < other.id
}

// stripQueue tracks the keys that have a stored context. Invariant: each of them is in a group that
// has the identical map.
type stripQueue struct {
	open   contextGroup // the newest group, not listed yet; usually stripped by the delta that created it
	lists  map[clock.Actor]ordered.Tree[contextGroup]
	keys   int // number of keys with a context
	listed int // number of hashes in the listed groups
}

// move records that the context of the key with the given hash has changed.
func (q *stripQueue) move(keyHash uint64, old, next clock.Context) {
	if isSameMap(old, next) {
		return
	}
	if len(next) > 0 {
		q.join(keyHash, next)
	}
	if len(old) == 0 {
		return
	}
	if q.keys--; q.keys == 0 {
		q.lists, q.listed, q.open = nil, 0, contextGroup{id: q.open.id, keyHashes: emptied(q.open.keyHashes)}
	}
}

func (q *stripQueue) join(keyHash uint64, ctx clock.Context) {
	if !isSameMap(q.open.context, ctx) {
		q.close()
		a := leastActor(ctx)
		q.open.context, q.open.until = ctx, clock.Dot{Actor: a, Counter: ctx[a]}
	}
	q.open.keyHashes = append(q.open.keyHashes, keyHash)
	q.keys++
}

// takeOpen removes and returns the open group.
func (q *stripQueue) takeOpen() (p contextGroup) {
	p, q.open = q.open, contextGroup{id: q.open.id + 1}
	return p
}

// close moves the open group to its list.
func (q *stripQueue) close() {
	if len(q.open.keyHashes) > 0 {
		q.list(q.takeOpen())
	}
}

func (q *stripQueue) list(p contextGroup) {
	if len(p.keyHashes) == 0 {
		return
	}
	if q.lists == nil {
		q.lists = map[clock.Actor]ordered.Tree[contextGroup]{}
	}
	if q.lists[p.until.Actor] == nil {
		q.lists[p.until.Actor] = ordered.NewTree(contextGroup.isBefore)
	}
	q.lists[p.until.Actor].Set(p)
	q.listed += len(p.keyHashes)
}

// next removes and returns the first group that is waiting for a, if base satisfies it.
func (q *stripQueue) next(a clock.Actor, base uint64) (p contextGroup, ok bool) {
	list := q.lists[a]
	if list == nil {
		return p, false
	}
	if p, _ = list.Min(); p.until.Counter > base {
		return p, false
	}
	if list.PopMin(); list.Len() == 0 {
		delete(q.lists, a)
	}
	q.listed -= len(p.keyHashes)
	return p, true
}

// takeAll removes and returns all groups.
func (q *stripQueue) takeAll() (all []contextGroup) {
	q.close()
	for _, a := range clock.SortedActors(q.lists) {
		all = append(all, q.lists[a].Items()...)
	}
	q.lists, q.listed = nil, 0
	return all
}

// leastActor returns the smallest actor in the context.
func leastActor(ctx clock.Context) clock.Actor {
	var least clock.Actor
	for a := range ctx {
		if least.IsZero() || a.Compare(least) < 0 {
			least = a
		}
	}
	return least
}

// maxStripKeys limits the contexts stripped by one call.
const maxStripKeys = 4096

// Tidy strips up to maxStripKeys contexts that the clock has caught up with, and reports whether
// there may be more. Call it after a transfer, when the contexts of all received keys become
// redundant at once. An unstripped context is still correct but wastes memory.
func (r *Replica) Tidy() (more bool) {
	return r.stripContexts(maxStripKeys) == 0
}

// advance does the work that follows when peers' mutations enter the clock: it completes the
// finalization of dead actors and strips a bounded number of contexts. The next delta strips more.
func (r *Replica) advance() {
	r.completeFinalizing()
	r.stripContexts(maxStripKeys)
}

// stripContexts strips up to limit contexts and returns the unused part of the limit.
func (r *Replica) stripContexts(limit int) (left int) {
	w := &r.stripQueue
	left = limit
	if until := w.open.until; len(w.open.keyHashes) > 0 && until.Counter <= r.clock.Base(until.Actor) {
		left -= r.restrip(w.takeOpen(), left)
	}
	for _, a := range clock.SortedActors(w.lists) { // in a fixed order, so that stopping at the limit is deterministic
		left = r.restripUntil(a, r.clock.Base(a), left)
	}
	r.compactGroups()
	return left
}

// compactGroups removes stale entries from the groups once they are the majority. While a gap in
// the clock stays open, every change of a key adds it to another group.
func (r *Replica) compactGroups() {
	if r.stripQueue.listed <= 2*r.stripQueue.keys+smallCap {
		return
	}
	for _, p := range r.stripQueue.takeAll() {
		p.keyHashes = slices.DeleteFunc(p.keyHashes, func(keyHash uint64) bool { return r.cellWithContext(p.context, keyHash) == nil })
		p.keyHashes = slices.Clone(p.keyHashes)
		r.stripQueue.list(p)
	}
}

// cellWithContext returns a cell with the given hash whose context is the identical map, or nil.
func (r *Replica) cellWithContext(ctx clock.Context, keyHash uint64) *cell {
	return r.objects.trie.findWhere(keyHash, func(c *cell) bool { return isSameMap(ctx, r.objects.context(c)) })
}

// stripFinalized strips every context that is waiting for an actor whose entry is now final.
func (r *Replica) stripFinalized(a clock.Actor) {
	r.stripQueue.close()
	r.restripUntil(a, math.MaxUint64, math.MaxInt)
}

// restripUntil strips up to left contexts that are waiting for a and are satisfied by base. It
// returns the unused part of left.
func (r *Replica) restripUntil(a clock.Actor, base uint64, left int) int {
	for left > 0 {
		p, ok := r.stripQueue.next(a, base)
		if !ok {
			break
		}
		left -= r.restrip(p, left)
	}
	return left
}

// restrip strips the contexts of up to limit keys of a group and returns their number. The
// remaining keys go back on the list.
func (r *Replica) restrip(p contextGroup, limit int) int {
	n, rest := min(limit, len(p.keyHashes)), p
	p.keyHashes, rest.keyHashes = p.keyHashes[:n], p.keyHashes[n:]
	r.stripQueue.list(rest)
	r.setContext(p, r.stripped(p.context))
	return n
}

// setContext replaces the context of the keys in a group.
func (r *Replica) setContext(p contextGroup, ctx clock.Context) {
	mayClearInPlace := ctx == nil && r.dirty == nil // a table on disk has to store the change
	for _, keyHash := range p.keyHashes {
		switch c := r.cellWithContext(p.context, keyHash); {
		case c == nil:
		case mayClearInPlace && r.objects.setContext(c, nil):
			r.stripQueue.move(keyHash, p.context, nil)
		case r.stripInMemory(slot{keyHash, c}, ctx):
		default:
			e := r.objects.read(hashedKey{keyHash, c.ownedKey(c.key())}, c, &r.scratch.old)
			r.swap(e, Object{Versions: e.Versions, Context: ctx})
			r.scratch = scratch{}
		}
	}
}

// isSameMap reports whether a and b are the identical map, not merely equal.
func isSameMap(a, b clock.Context) bool {
	return a != nil && reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}

// stripped returns the join of the contexts without what the clock implies, or nil if nothing is
// left.
func (r *Replica) stripped(contexts ...clock.Context) clock.Context {
	var out clock.Context
	for _, ctx := range contexts {
		if len(ctx) > 0 { // cheaper than starting a map iteration
			out = r.joinStripped(out, ctx)
		}
	}
	return out
}

// joinStripped adds the entries of ctx that are ahead of the clock to out, which may be nil.
func (r *Replica) joinStripped(out, ctx clock.Context) clock.Context {
	for a, n := range ctx {
		n = r.clampToFinal(a, n)
		if n <= out[a] || n <= r.clock.Base(a) {
			continue
		}
		if out == nil {
			out = clock.Context{}
		}
		out[a] = n
	}
	return out
}
