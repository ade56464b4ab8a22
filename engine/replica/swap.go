package replica

// swap replaces the key's object with next, whose context must be stripped. Every change to a key
// goes through swap or swapEntry, except the audit's corrections, which call store directly.
func (r *Replica) swap(old entry, next Object) { r.swapEntry(&old, &entry{Object: next}) }

// swapEntry is like swap for an entry whose value may be borrowed. It reports whether the change is
// visible: the versions differ, and the key had or has a value.
func (r *Replica) swapEntry(old, e *entry) bool {
	changed := !sameDots(old.Versions, e.Versions)
	if e.sum = old.sum; changed {
		r.updateHistories(old.at, old.Versions, e.Versions)
		e.sum, e.isSummed = fingerprint(old.at.key, e.Versions), true
	}
	r.store(old, e)
	isShown := changed && (!IsAbsent(old.Versions) || !IsAbsent(e.Versions))
	r.notifier.swapped(old.at.key, isShown)
	return isShown
}

// store writes e in place of was, and updates everything derived from it: the counts, the audit
// sum, the indexes, the dirty set, the strip queue and the state of an incoming transfer.
func (r *Replica) store(was, e *entry) {
	old, key := *was, was.at.key
	if e.at = old.at; old.sum != e.sum {
		old.sum = r.countedSum(was)
		r.sum = r.sum.minus(old.sum).plus(e.sum)
		r.count(key, old.Versions, e.Versions)
	}
	r.trackAncestry(old.at, old.Versions, e.Versions)
	if r.incoming != nil && old.sum != e.sum {
		r.incoming.touch(key, old.Versions)
	}
	if r.dirty != nil {
		r.dirty[key] = struct{}{}
	}
	r.objects.put(&old, e)
	r.stripQueue.move(old.at.keyHash, old.Context, e.Context)
}

// countedSum returns the fingerprint with which a key was counted in the sums. That is the stored
// one unless memory is corrupt, in which case two out of three decide: the versions, the stored
// fingerprint and the sum of the key's leaf.
func (r *Replica) countedSum(e *entry) sum128 {
	if e.cell.isSumVerified() {
		return e.sum
	}
	if actual := fingerprint(e.at.key, e.Versions); actual != e.sum && actual[1] == r.trieShare(e) {
		return actual
	}
	return e.sum
}

// trieShare returns the low 64 bits of the fingerprint that the key's leaf has counted for it.
func (r *Replica) trieShare(e *entry) uint64 {
	leaf, _ := r.objects.trie.leaf(e.at.keyHash)
	return e.sum[1] + leaf.sumError()
}

func sameDots(a, b []Version) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range a {
		if a[i].Dot != b[i].Dot {
			return false
		}
	}
	return true
}

// count updates the counts and the indexes of conflicts, tombstones and expiry times.
func (r *Replica) count(key string, old, next []Version) {
	r.bytes += size(key, next) - size(key, old)
	r.countWriters(old, next)
	if isPlain(old) && isPlain(next) {
		return
	}
	r.indexTombstones(key, old, next)
	r.expiries.move(key, ExpiryOf(old), ExpiryOf(next))
	switch was, is := IsAbsent(old), IsAbsent(next); {
	case was && !is:
		r.live++
	case is && !was:
		r.live--
	}
	switch was, is := isConflict(old), isConflict(next); {
	case is && !was:
		r.conflicts.Insert(key)
	case was && !is:
		r.conflicts.Delete(key)
	}
	switch was, is := isContested(old), isContested(next); {
	case is && !was:
		r.contested++
	case was && !is:
		r.contested--
	}
}

// isPlain reports whether vs is a single value that never expires.
func isPlain(vs []Version) bool { return len(vs) == 1 && !vs[0].Deleted && vs[0].Ends.IsNever() }

// isContested reports whether two or more of the versions are values.
func isContested(vs []Version) bool {
	n := 0
	for _, v := range vs {
		if !v.Deleted {
			n++
		}
	}
	return n > 1
}

// isConflict reports whether there are several versions and at least one is a value.
func isConflict(vs []Version) bool {
	return len(vs) > 1 && !IsAbsent(vs)
}

// countWriters updates the number of versions by actor.
func (r *Replica) countWriters(old, next []Version) {
	if len(old) == 1 && len(next) == 1 && old[0].Dot.Actor == next[0].Dot.Actor {
		return
	}
	for _, v := range next {
		r.writers[v.Dot.Actor]++
	}
	for _, v := range old {
		if r.writers[v.Dot.Actor]--; r.writers[v.Dot.Actor] == 0 {
			delete(r.writers, v.Dot.Actor)
		}
	}
}

// size returns the size of a key and its values, or 0 if it has no value.
func size(key string, vs []Version) int64 {
	if IsAbsent(vs) {
		return 0
	}
	n := len(key)
	for _, v := range vs {
		n += len(v.Value)
	}
	return int64(n)
}
