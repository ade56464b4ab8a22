package replica

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// At the end of a full transfer, every key loses its context, which the disk has stored together with the value. To store
// that change in one batch would take the whole partition into memory. So a replica with a Scratch strips those contexts
// only in memory, and lists the keys as outdated. Its caller then has them stored a few at a time.
//
// After a crash, the disk has contexts that say nothing beyond the clock, or that name a retired actor. Loading strips
// the former, and DropFromContexts the latter.

// maxStrippedBytes is the size of the unsaved changes from which stripping lists keys as outdated.
const maxStrippedBytes = 256 << 10

// stripInMemory gives a key a stripped form of its context without making it dirty, if that is worthwhile.
func (r *Replica) stripInMemory(k slot, ctx clock.Context) bool {
	isCostly := r.objects.scratch != nil && (k.isSpilled() || r.dirtyBytes > maxStrippedBytes)
	if !isCostly {
		return false
	}
	old := r.objects.context(k.cell)
	for a, n := range ctx {
		if n > old[a] { // the successor of an actor is being added, which the disk must learn together with the clock
			return false
		}
	}
	if !r.objects.setContext(k.cell, ctx) {
		return false
	}
	r.stripQueue.move(k.keyHash, old, ctx)
	if r.dirty != nil {
		r.outdated = append(r.outdated, k.keyHash)
	}
	return true
}

// HasOutdated reports whether TakeOutdated has work.
func (r *Replica) HasOutdated() bool { return len(r.outdated) > 0 }

// TakeOutdated returns a few of the keys whose contexts on disk are outdated. The caller must pass each to SaveAgain.
func (r *Replica) TakeOutdated() (keys []string) {
	for bytes := 0; bytes < sweepBytes && len(r.outdated) > 0; r.outdated = r.outdated[1:] {
		c := r.objects.trie.findWhere(r.outdated[0], func(*cell) bool { return true })
		switch {
		case c == nil, r.dirty == nil:
			continue
		case c.isSpilled():
			bytes += r.objects.spilled(c).at.valueLen
		}
		bytes += int(c.memory())
		keys = append(keys, c.ownedKey(c.key()))
	}
	if len(r.outdated) == 0 {
		r.outdated = nil
	}
	return keys
}

// SaveAgain makes a key dirty.
func (r *Replica) SaveAgain(key string) {
	if r.dirty != nil {
		versions := r.Get(key)
		r.noteDirty(key, versions, versions)
	}
}

// DropFromContexts removes retired actors from the contexts of a replica that has just been restored.
func (r *Replica) DropFromContexts(isRetired func(clock.Actor) bool) {
	named := clock.Context{}
	for _, group := range r.stripQueue.takeAll() {
		named.Join(group.context)
		r.stripQueue.list(group)
	}
	for _, a := range clock.SortedActors(named) {
		if isRetired(a) {
			r.dropFromContexts(a)
		}
	}
}

// restoredContexts gathers the keys with equal contexts while a replica is restored, so that they share one map again. A
// node that stopped during a transfer would otherwise need more memory for its contexts than for its keys.
type restoredContexts map[string]*restoredContext

type restoredContext struct {
	context clock.Context
	keys    []hashedKey
}

// take returns the object to store for now, which lacks its context if that can be shared.
func (all restoredContexts) take(r *Replica, key hashedKey, o Object) Object {
	if isShared := r.objects.scratch != nil && len(o.Versions) > 0 && len(o.Context) > 0; isShared {
		all.add(r, key, o.Context)
		o.Context = nil
	}
	return o
}

func (all restoredContexts) add(r *Replica, key hashedKey, stored clock.Context) {
	ctx := r.stripped(stored)
	if !maps.Equal(ctx, stored) {
		r.outdated = append(r.outdated, key.keyHash)
	}
	if ctx == nil {
		return
	}
	var name []byte
	for _, a := range clock.SortedActors(ctx) {
		id := a.Bytes()
		name = binary.AppendUvarint(append(name, id[:]...), ctx[a])
	}
	group := all[string(name)]
	if group == nil {
		group = &restoredContext{context: ctx}
		all[string(name)] = group
	}
	group.keys = append(group.keys, key)
}

// apply gives the keys their contexts.
func (all restoredContexts) apply(r *Replica) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		ctx := all[name].context
		for _, key := range all[name].keys {
			if r.objects.setContext(r.objects.trie.find(key), ctx) {
				r.stripQueue.move(key.keyHash, nil, ctx)
				continue
			}
			e := r.objects.load(key, nil)
			r.swap(e, Object{Versions: e.Versions, Context: ctx})
		}
	}
}
