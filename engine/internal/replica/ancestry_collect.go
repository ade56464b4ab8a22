package replica

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// ancestrySweep is the state of the incremental pass that CollectAged makes over the candidates.
type ancestrySweep struct {
	next       hashedKey // the first key not yet visited
	needsRerun bool      // more has become stable since the pass began
	done       bool      // nothing has changed since the last complete pass
}

func (s *ancestrySweep) invalidate() {
	s.needsRerun, s.done = true, false
}

// maxSweepKeys limits the keys visited by one call of CollectAged or ForgetTrails.
const maxSweepKeys = 1024

// stepsPerKey is how many steps can be dropped from the step log in the time of visiting one key.
const stepsPerKey = 32

// NumPasts returns the number of keys that have a version with ancestors.
func (r *Replica) NumPasts() int {
	return r.numAncestries
}

// TrailBytes returns the approximate memory used by the histories that are kept for late writes.
func (r *Replica) TrailBytes() int64 {
	return r.histories.size() + r.threeWay.edits.OverwrittenBytes()
}

// ForgetTrails trims the histories. It drops the versions that were overwritten earlier than the
// time before, and then the oldest of the rest while they take more than maxBytes. Versions that
// are overwritten after this call are given the time now. Both times come from the caller's clock,
// which must never go backwards. Each call does a bounded amount of work, and the next one
// continues it. The values of a three-way table are bounded only by maxBytes.
func (r *Replica) ForgetTrails(now, before clock.Timestamp, maxBytes int64) {
	r.histories.now = now
	r.threeWay.edits.ForgetOverwritten(int64(now), maxBytes)
	for range maxSweepKeys {
		if !r.trimOldest(before, maxBytes) {
			return
		}
	}
}

// trimOldest trims the step log or the oldest other history, whichever is older, and reports
// whether anything had to go.
func (r *Replica) trimOldest(before clock.Timestamp, maxBytes int64) bool {
	ts := &r.histories
	if ts.queue == nil {
		return r.trimStepLog(before, clock.MaxTimestamp, maxBytes)
	}
	oldest, _ := ts.queue.Min()
	if r.trimStepLog(before, oldest.since, maxBytes) {
		return true
	}
	until := max(before, ts.evictionCutoff(oldest.since, maxBytes))
	if oldest.since >= until {
		return false
	}
	r.trimHistory(oldest.history, until)
	return true
}

// trimStepLog drops a few steps that are vacant, older than before, or in excess of maxBytes, and
// reports whether there were any. It leaves those that were overwritten after the time latest.
func (r *Replica) trimStepLog(before, latest clock.Timestamp, maxBytes int64) bool {
	log := &r.histories.log
	for i := range stepsPerKey {
		switch s := log.oldest(); {
		case s == nil:
			return i > 0
		case s.isVacant():
		case s.replacedAt > latest, r.histories.mayKeep(s, before, maxBytes):
			return i > 0
		case s.isLast:
			r.endHistory(s.keyHash, func(p *Ancestry) bool { return p.isLogged() && p.lastLogged == log.first })
			log.pop()
			return true
		}
		log.pop()
	}
	return true
}

// mayKeep reports whether a step is recent enough, and the histories are within their bound.
func (h *histories) mayKeep(s *loggedStep, before clock.Timestamp, maxBytes int64) bool {
	return s.replacedAt >= before && h.size() <= maxBytes
}

// evictionCutoff estimates the time before which history must be dropped to get down to maxBytes,
// assuming that it accumulated evenly since oldest. It drops at least a quarter of that period, so
// that a replica at its limit does not trim a history on every write.
func (h *histories) evictionCutoff(oldest clock.Timestamp, maxBytes int64) clock.Timestamp {
	if h.size() <= maxBytes {
		return 0
	}
	excess := float64(h.size()-maxBytes) / float64(h.size())
	return oldest + 1 + clock.Timestamp(float64(h.now-oldest)*max(excess, 0.25))
}

// trimHistory drops the steps of t that were overwritten before the given time.
func (r *Replica) trimHistory(t *history, before clock.Timestamp) {
	if left := slices.IndexFunc(t.steps, func(s step) bool { return s.replacedAt >= before }); left >= 0 {
		r.histories.dequeue(t)
		r.histories.cut(t, left)
		r.histories.enqueue(t.key, t)
		return
	}
	r.endHistory(t.key.keyHash, func(p *Ancestry) bool { return p != nil && p.history == t })
}

// endHistory discards the history of the matching ancestry, which must belong to a key with the
// given hash. That ancestry becomes a candidate for CollectAged.
func (r *Replica) endHistory(keyHash uint64, matches func(*Ancestry) bool) {
	var buf [1]Version
	isOwner := func(v Version) bool { return matches(v.Past) }
	c := r.objects.trie.findWhere(keyHash, func(c *cell) bool {
		return slices.ContainsFunc(r.objects.versions(c, &buf), isOwner)
	})
	vs := r.objects.versions(c, &buf)
	r.histories.remove(vs[slices.IndexFunc(vs, isOwner)].Past)
	r.trackAncestry(hashedKey{keyHash, c.key()}, vs, vs)
	r.sweep.invalidate()
}

// CollectPasts is like CollectAged, but first calls ForgetTrails once to drop histories of any age.
func (r *Replica) CollectPasts(known []clock.Actor) int {
	r.ForgetTrails(r.histories.now, clock.MaxTimestamp, 0)
	return r.CollectAged(known)
}

// CollectAged forgets ancestries that are no longer needed and returns their number. An ancestry
// can go when its version has no siblings, has no history left, and is causally stable among the
// known members, so that no concurrent version can still arrive. Only the fact that there was an
// ancestry is remembered.
//
// known need not include this replica. Each call visits a bounded number of keys, and the next one
// continues from there.
func (r *Replica) CollectAged(known []clock.Actor) int {
	r.setMembers(known)
	if r.candidates == nil {
		return 0
	}
	r.promoteReports()
	if r.sweep.done {
		return 0
	}
	due := r.collectableKeys()
	for _, key := range due {
		e := r.objects.load(key, &r.scratch.old)
		r.scratch.next[0] = e.Versions[0]
		r.scratch.next[0].Past = r.forgotten.withMetadata(e.Versions[0].metadata())
		r.swap(e, Object{Versions: r.scratch.next[:], Context: e.Context})
	}
	r.scratch = scratch{}
	return len(due)
}

// collectableKeys advances the sweep and returns the keys whose ancestries can be forgotten.
func (r *Replica) collectableKeys() (due []hashedKey) {
	left, s := maxSweepKeys, &r.sweep
	s.needsRerun = s.needsRerun && s.next != hashedKey{}
	ended := true
	ordered.Ascend(r.candidates, s.next, func(key hashedKey) bool {
		if left--; left < 0 {
			s.next, ended = key, false
			return false
		}
		var buf [1]Version
		if e := r.objects.load(key, &buf); len(e.Versions) == 1 && r.isStable(e.Versions[0].Dot, r.members) {
			due = append(due, key)
		}
		return true
	})
	if ended {
		s.next, s.done = hashedKey{}, !s.needsRerun
	}
	return due
}

// trackAncestry updates the count of keys with ancestors, and the set of candidates, when a key's
// versions change from old to next.
func (r *Replica) trackAncestry(key hashedKey, old, next []Version) {
	had, has := slices.ContainsFunc(old, Version.hasAncestors), slices.ContainsFunc(next, Version.hasAncestors)
	if !had && !has {
		return
	}
	was := slices.ContainsFunc(old, func(v Version) bool { return v.Past != nil && v.Past.isCandidate })
	is := false
	for _, v := range next {
		if v.hasAncestors() && !v.Past.hasHistory() {
			v.Past.isCandidate, is = true, true
		}
	}
	switch {
	case is && !was:
		r.addCandidate(key)
	case was && !is:
		r.removeCandidate(key)
	}
	isCollectable := is && len(next) == 1 && r.isStable(next[0].Dot, r.members)
	if isCollectable {
		r.sweep.invalidate()
	}
	switch {
	case has && !had:
		r.numAncestries++
	case had && !has:
		r.numAncestries--
		r.dropStableClocks()
	}
}

func (r *Replica) addCandidate(key hashedKey) {
	if r.candidates == nil {
		r.candidates = ordered.NewTree(hashedKey.isBefore)
	}
	r.candidates.Set(key)
}

func (r *Replica) removeCandidate(key hashedKey) {
	if r.candidates == nil {
		return
	}
	if r.candidates.Delete(key); r.candidates.Len() == 0 {
		r.candidates = nil
	}
}

func (v Version) hasAncestors() bool { return len(v.Past.list()) > 0 }
