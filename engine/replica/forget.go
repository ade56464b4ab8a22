package replica

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/clock"
)

// ancestrySweep is how far a round of CollectPasts is.
type ancestrySweep struct {
	next       hashedKey // the first key that was not looked at
	needsRerun bool      // more is known to be everywhere than when the round began
	done       bool      // there is nothing new since the last round
}

func (s *ancestrySweep) invalidate() {
	s.needsRerun, s.done = true, false
}

// maxSweepKeys bounds the keys that CollectPasts looks at, and the trails that ForgetTrails does.
const maxSweepKeys = 1024

// NumPasts returns the number of keys with a version that remembers what it has overwritten.
func (r *Replica) NumPasts() int {
	return r.numAncestries
}

// TrailBytes returns about what the overwritten versions take that are remembered for writes which take long.
func (r *Replica) TrailBytes() int64 {
	return r.histories.bytes
}

// ForgetTrails forgets the versions that were overwritten before a moment; now is what those that are overwritten from now on are dated with. Both are times of
// a clock of the caller, which must never be set back. If there are more than room bytes of the others, the oldest go too. It looks at some keys and goes on
// with the next call.
func (r *Replica) ForgetTrails(now, before clock.Timestamp, maxBytes int64) {
	ts := &r.histories
	ts.now = now
	for range maxSweepKeys {
		if ts.queue == nil {
			return
		}
		oldest, _ := ts.queue.Min()
		until := max(before, ts.evictionCutoff(oldest.since, maxBytes))
		if oldest.since >= until {
			return
		}
		r.trimHistory(oldest.history, until)
	}
}

// evictionCutoff returns before which moment versions must have been overwritten to go, for the others to have room: as if they had come evenly since the oldest.
// A trail loses a quarter of that time at least, so that a full replica need not visit one for each write.
func (ts *histories) evictionCutoff(oldest clock.Timestamp, maxBytes int64) clock.Timestamp {
	if ts.bytes <= maxBytes {
		return 0
	}
	return oldest + 1 + clock.Timestamp(float64(ts.now-oldest)*max(float64(ts.bytes-maxBytes)/float64(ts.bytes), 0.25))
}

// trimHistory forgets what a trail has from before a moment. Once nothing is left, the past of the version can go as soon as it is of no use, see CollectPasts.
func (r *Replica) trimHistory(t *history, before clock.Timestamp) {
	if left := slices.IndexFunc(t.steps, func(s step) bool { return s.replacedAt >= before }); left >= 0 {
		r.histories.dequeue(t)
		r.histories.cut(t, left)
		r.histories.enqueue(t.key, t)
		return
	}
	var maxBytes [1]Version
	vs := r.objects.load(t.key, &maxBytes).Versions
	i := slices.IndexFunc(vs, func(v Version) bool { return v.Past != nil && v.Past.history == t })
	r.histories.remove(vs[i].Past)
	r.trackAncestry(t.key, vs, vs)
	r.sweep.invalidate()
}

// CollectPasts forgets, but for that there were any, the pasts of versions that stand alone, when nothing concurrent to them can be under way any more: every
// known member is known to have had the version at a moment of which this replica has everything that the member had. The members need not name this replica. It
// forgets trails for that, looks at some keys, and goes on from there with the next call. It returns how many pasts it has forgotten.
func (r *Replica) CollectPasts(known []clock.Actor) int {
	r.ForgetTrails(r.histories.now, clock.MaxTimestamp, 0)
	return r.CollectAged(known)
}

// CollectAged is CollectPasts for the keys of which no trail is left.
func (r *Replica) CollectAged(known []clock.Actor) int {
	r.setMembers(known)
	if r.candidates == nil {
		return 0
	}
	if r.promoteReports(); r.sweep.done {
		return 0
	}
	due := r.collectableKeys()
	for _, key := range due {
		e := r.objects.load(key, &r.scratch.old)
		r.scratch.next[0] = e.Versions[0]
		r.scratch.next[0].Past = r.forgotten
		r.swap(e, Object{Versions: r.scratch.next[:], Context: e.Context})
	}
	r.scratch = scratch{}
	return len(due)
}

// collectableKeys goes on with the round, and returns the keys whose pasts can go.
func (r *Replica) collectableKeys() (due []hashedKey) {
	left, s := maxSweepKeys, &r.sweep
	s.needsRerun = s.needsRerun && s.next != hashedKey{}
	ended := true
	r.candidates.Ascend(s.next, func(key hashedKey) bool {
		if left--; left < 0 {
			s.next, ended = key, false
			return false
		}
		var maxBytes [1]Version
		if e := r.objects.load(key, &maxBytes); len(e.Versions) == 1 && r.isStable(e.Versions[0].Dot, r.members) {
			due = append(due, key)
		}
		return true
	})
	if ended {
		s.next, s.done = hashedKey{}, !s.needsRerun
	}
	return due
}

// setMembers takes note of the known members.
func (r *Replica) setMembers(known []clock.Actor) {
	if r.members == nil || !slices.Equal(r.members, known) {
		r.members = append([]clock.Actor{}, known...)
		r.sweep.invalidate()
	}
}

// trackAncestry keeps the number of the keys with pasts, and the set of those to which no trail leads.
func (r *Replica) trackAncestry(key hashedKey, old, next []Version) {
	had, has := slices.ContainsFunc(old, Version.hasAncestors), slices.ContainsFunc(next, Version.hasAncestors)
	if !had && !has {
		return
	}
	was := slices.ContainsFunc(old, func(v Version) bool { return v.Past != nil && v.Past.isCandidate })
	is := false
	for _, v := range next {
		if v.hasAncestors() && v.Past.history == nil {
			v.Past.isCandidate, is = true, true
		}
	}
	switch {
	case is && !was:
		r.addCandidate(key)
	case was && !is:
		r.removeCandidate(key)
	}
	if is && len(next) == 1 && r.isStable(next[0].Dot, r.members) {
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
		r.candidates = btree.NewBTreeGOptions(hashedKey.isBefore, btree.Options{NoLocks: true})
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
