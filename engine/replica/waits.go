package replica

import (
	"math"
	"reflect"
	"slices"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/clock"
)

// contextGroup is keys that were stored with one and the same context, as those of a delta are. It waits for
// one actor of the context: once that is as short as it can be for now, it is enough to look again when
// the clock's base reaches the first actor's counter. A key that has another context by then is ignored.
type contextGroup struct {
	context   clock.Context
	until     clock.Dot
	id        uint64
	keyHashes []uint64 // of the keys
}

func (p contextGroup) isBefore(other contextGroup) bool {
	return p.until.Counter < other.until.Counter || p.until.Counter == other.until.Counter && p.id < other.id
}

// stripQueue is the keys with a stored context. Invariant: each is in a party with that very map.
type stripQueue struct {
	open   contextGroup // the latest, which is on no list yet; mostly it ends with the delta that began it
	lists  map[clock.Actor]*btree.BTreeG[contextGroup]
	keys   int // that have a context
	listed int // places on the lists
}

// move notes that the key at a place has another context.
func (w *stripQueue) move(keyHash uint64, old, next clock.Context) {
	if isSameMap(old, next) {
		return
	}
	if len(next) > 0 {
		w.join(keyHash, next)
	}
	if len(old) == 0 {
		return
	}
	if w.keys--; w.keys == 0 {
		w.lists, w.listed, w.open = nil, 0, contextGroup{id: w.open.id, keyHashes: emptied(w.open.keyHashes)}
	}
}

func (w *stripQueue) join(keyHash uint64, ctx clock.Context) {
	if !isSameMap(w.open.context, ctx) {
		w.close()
		a := leastActor(ctx)
		w.open.context, w.open.until = ctx, clock.Dot{Actor: a, Counter: ctx[a]}
	}
	w.open.keyHashes = append(w.open.keyHashes, keyHash)
	w.keys++
}

// takeOpen takes the open party out.
func (w *stripQueue) takeOpen() (p contextGroup) {
	p, w.open = w.open, contextGroup{id: w.open.id + 1}
	return p
}

// close puts the open party on its list.
func (w *stripQueue) close() {
	if len(w.open.keyHashes) > 0 {
		w.list(w.takeOpen())
	}
}

func (w *stripQueue) list(p contextGroup) {
	if len(p.keyHashes) == 0 {
		return
	}
	if w.lists == nil {
		w.lists = map[clock.Actor]*btree.BTreeG[contextGroup]{}
	}
	if w.lists[p.until.Actor] == nil {
		w.lists[p.until.Actor] = btree.NewBTreeGOptions(contextGroup.isBefore, btree.Options{NoLocks: true})
	}
	w.lists[p.until.Actor].Set(p)
	w.listed += len(p.keyHashes)
}

// next takes out the first party that waits for an actor, if a base is enough for it.
func (w *stripQueue) next(a clock.Actor, base uint64) (p contextGroup, ok bool) {
	list := w.lists[a]
	if list == nil {
		return p, false
	}
	if p, _ = list.Min(); p.until.Counter > base {
		return p, false
	}
	if list.PopMin(); list.Len() == 0 {
		delete(w.lists, a)
	}
	w.listed -= len(p.keyHashes)
	return p, true
}

// takeAll takes all parties out.
func (w *stripQueue) takeAll() (all []contextGroup) {
	w.close()
	for _, a := range clock.SortedActors(w.lists) {
		all = append(all, w.lists[a].Items()...)
	}
	w.lists, w.listed = nil, 0
	return all
}

// leastActor returns the least actor of the context.
func leastActor(ctx clock.Context) clock.Actor {
	var least clock.Actor
	for a := range ctx {
		if least.IsZero() || a.Compare(least) < 0 {
			least = a
		}
	}
	return least
}

// maxStripKeys bounds how many contexts Tidy strips.
const maxStripKeys = 4096

// Tidy strips contexts again that the clock has caught up with, some thousand at a time, and reports whether there may be more. It is for the end of
// a transfer, when all keys that it brought can be stripped at once: what is not stripped yet is right, but takes room.
func (r *Replica) Tidy() (more bool) {
	return r.stripContexts(maxStripKeys) == 0
}

// advance follows a change of the clock that peers cause: it closes entries of dead actors, and strips some thousand of the contexts that the clock
// has caught up with. The next news strips more.
func (r *Replica) advance() {
	r.completeFinalizing()
	r.stripContexts(maxStripKeys)
}

// stripContexts strips up to limit contexts and returns how many more it might have stripped.
func (r *Replica) stripContexts(limit int) (left int) {
	w := &r.stripQueue
	left = limit
	if until := w.open.until; len(w.open.keyHashes) > 0 && until.Counter <= r.clock.Base(until.Actor) {
		left -= r.restrip(w.takeOpen(), left)
	}
	for _, a := range clock.SortedActors(w.lists) { // in a fixed order, since the limit may end it anywhere
		left = r.restripUntil(a, r.clock.Base(a), left)
	}
	r.compactGroups()
	return left
}

// compactGroups takes keys out of the parties that they have left, once these are most: behind a gap that stays
// open, a key joins one with each change.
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

// cellWithContext returns a cell at a place that has this very context, nil for none.
func (r *Replica) cellWithContext(ctx clock.Context, keyHash uint64) *cell {
	return r.objects.trie.findWhere(keyHash, func(c *cell) bool { return isSameMap(ctx, r.objects.context(c)) })
}

// stripFinalized strips every context that waits for the actor, whose base has reached its end.
func (r *Replica) stripFinalized(a clock.Actor) {
	r.stripQueue.close()
	r.restripUntil(a, math.MaxUint64, math.MaxInt)
}

// restripUntil is tidy for the parties that wait for an actor to reach a base.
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

// restrip strips the context of up to limit keys of a party again, and returns their number. The others
// go back on the list.
func (r *Replica) restrip(p contextGroup, limit int) int {
	n, rest := min(limit, len(p.keyHashes)), p
	p.keyHashes, rest.keyHashes = p.keyHashes[:n], p.keyHashes[n:]
	r.stripQueue.list(rest)
	r.setContext(p, r.stripped(p.context))
	return n
}

// setContext gives the keys of a party another context.
func (r *Replica) setContext(p contextGroup, ctx clock.Context) {
	for _, keyHash := range p.keyHashes {
		switch c := r.cellWithContext(p.context, keyHash); {
		case c == nil:
		case ctx == nil && r.dirty == nil && r.objects.clearContext(c):
			r.stripQueue.move(keyHash, p.context, nil)
		default:
			e := r.objects.read(hashedKey{keyHash, c.ownedKey(c.key())}, c, &r.scratch.old)
			r.swap(e, Object{Versions: e.Versions, Context: ctx})
			r.scratch = scratch{}
		}
	}
}

// isSameMap reports whether a and b are one and the same map.
func isSameMap(a, b clock.Context) bool {
	return a != nil && reflect.ValueOf(a).Pointer() == reflect.ValueOf(b).Pointer()
}

// stripped returns the join of contexts without what the clock says anyway. It returns nil when nothing is left.
func (r *Replica) stripped(contexts ...clock.Context) clock.Context {
	var out clock.Context
	for _, ctx := range contexts {
		if len(ctx) > 0 { // to begin a walk costs more
			out = r.joinStripped(out, ctx)
		}
	}
	return out
}

// joinStripped adds to out, which may be nil, what ctx says beyond the clock.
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
