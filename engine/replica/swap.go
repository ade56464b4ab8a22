package replica

// swap stores next in place of old for the key: the only door through which what is known of a key changes, but for what the audit mends, which
// shares store with it. next must be stripped.
func (r *Replica) swap(old entry, next Object) { r.swapEntry(&old, &entry{Object: next}) }

// swapEntry is swap for an object whose value may be lent. It returns whether the versions changed,
// other than from deletes alone to none or to others.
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

// store puts e in place of old, and keeps the counts, the audit sum, the set of conflicts, the waiting
// list, and what a transfer remembers of a key before it changes.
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

// countedSum returns the fingerprint of a key that is in the sums. It is the one that is stored with it, unless memory broke: of the versions, the stored
// fingerprint and the sum of its leaf in the index by place, two agree.
func (r *Replica) countedSum(e *entry) sum128 {
	if e.cell.isSumVerified() {
		return e.sum
	}
	if actual := fingerprint(e.at.key, e.Versions); actual != e.sum && actual[1] == r.trieShare(e) {
		return actual
	}
	return e.sum
}

// trieShare returns what the index by place has counted for a key: the low half of its fingerprint.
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

// count keeps the numbers and the set of conflicts.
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

// isPlain reports whether there is just one value, which stays.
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

// isConflict reports whether versions contradict each other; deletes do not.
func isConflict(vs []Version) bool {
	return len(vs) > 1 && !IsAbsent(vs)
}

// countWriters keeps how many versions there are of each actor.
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

// size returns the bytes of a key and its values, 0 for a key at which readers see nothing.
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
