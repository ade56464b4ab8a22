package replica

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/clock"
)

// sweep is how far a round of CollectPasts is.
type sweep struct {
	next placed // the first key that was not looked at
	news bool   // more is known to be everywhere than when the round began
	done bool   // there is nothing new since the last round
}

func (s *sweep) renew() {
	s.news, s.done = true, false
}

// pastKeys bounds the keys that CollectPasts looks at, and the trails that ForgetTrails does.
const pastKeys = 1024

// NumPasts returns the number of keys with a version that remembers what it has overwritten.
func (r *Replica) NumPasts() int {
	return r.pasts
}

// TrailBytes returns about what the overwritten versions take that are remembered for writes which take long.
func (r *Replica) TrailBytes() int64 {
	return r.trails.bytes
}

// ForgetTrails forgets the versions that were overwritten before a moment; now is what those that are overwritten from now on are dated with. Both are times of
// a clock of the caller, which must never be set back. If there are more than room bytes of the others, the oldest go too. It looks at some keys and goes on
// with the next call.
func (r *Replica) ForgetTrails(now, before clock.Timestamp, room int64) {
	ts := &r.trails
	ts.now = now
	for range pastKeys {
		if ts.queue == nil {
			return
		}
		oldest, _ := ts.queue.Min()
		until := max(before, ts.excess(oldest.since, room))
		if oldest.since >= until {
			return
		}
		r.forgetTrail(oldest.trail, until)
	}
}

// excess returns before which moment versions must have been overwritten to go, for the others to have room: as if they had come evenly since the oldest.
// A trail loses a quarter of that time at least, so that a full replica need not visit one for each write.
func (ts *trails) excess(oldest clock.Timestamp, room int64) clock.Timestamp {
	if ts.bytes <= room {
		return 0
	}
	return oldest + 1 + clock.Timestamp(float64(ts.now-oldest)*max(float64(ts.bytes-room)/float64(ts.bytes), 0.25))
}

// forgetTrail forgets what a trail has from before a moment. Once nothing is left, the past of the version can go as soon as it is of no use, see CollectPasts.
func (r *Replica) forgetTrail(t *trail, before clock.Timestamp) {
	if left := slices.IndexFunc(t.steps, func(s step) bool { return s.left >= before }); left >= 0 {
		r.trails.leave(t)
		r.trails.cut(t, left)
		r.trails.begin(t.key, t)
		return
	}
	var room [1]Version
	vs := r.objects.load(t.key, &room).Versions
	i := slices.IndexFunc(vs, func(v Version) bool { return v.Past != nil && v.Past.trail == t })
	r.trails.end(vs[i].Past)
	r.age(t.key, vs, vs)
	r.sweep.renew()
}

// CollectPasts forgets, but for that there were any, the pasts of versions that stand alone, when nothing concurrent to them can be under way any more: every
// known member is known to have had the version at a moment of which this replica has everything that the member had. The members need not name this replica. It
// forgets trails for that, looks at some keys, and goes on from there with the next call. It returns how many pasts it has forgotten.
func (r *Replica) CollectPasts(known []clock.Actor) int {
	r.ForgetTrails(r.trails.now, clock.MaxTimestamp, 0)
	return r.CollectAged(known)
}

// CollectAged is CollectPasts for the keys of which no trail is left.
func (r *Replica) CollectAged(known []clock.Actor) int {
	r.know(known)
	if r.aged == nil {
		return 0
	}
	if r.catchUp(); r.sweep.done {
		return 0
	}
	due := r.pastsOver()
	for _, key := range due {
		e := r.objects.load(key, &r.scratch.old)
		r.scratch.next[0] = e.Versions[0]
		r.scratch.next[0].Past = r.forgotten
		r.swap(e, Object{Versions: r.scratch.next[:], Context: e.Context})
	}
	r.scratch = scratch{}
	return len(due)
}

// pastsOver goes on with the round, and returns the keys whose pasts can go.
func (r *Replica) pastsOver() (due []placed) {
	left, s := pastKeys, &r.sweep
	s.news = s.news && s.next != placed{}
	ended := true
	r.aged.Ascend(s.next, func(key placed) bool {
		if left--; left < 0 {
			s.next, ended = key, false
			return false
		}
		var room [1]Version
		if e := r.objects.load(key, &room); len(e.Versions) == 1 && r.isRipe(e.Versions[0].Dot, r.known) {
			due = append(due, key)
		}
		return true
	})
	if ended {
		s.next, s.done = placed{}, !s.news
	}
	return due
}

// know takes note of the known members.
func (r *Replica) know(known []clock.Actor) {
	if r.known == nil || !slices.Equal(r.known, known) {
		r.known = append([]clock.Actor{}, known...)
		r.sweep.renew()
	}
}

// age keeps the number of the keys with pasts, and the set of those to which no trail leads.
func (r *Replica) age(key placed, old, next []Version) {
	had, has := slices.ContainsFunc(old, Version.hasElders), slices.ContainsFunc(next, Version.hasElders)
	if !had && !has {
		return
	}
	was := slices.ContainsFunc(old, func(v Version) bool { return v.Past != nil && v.Past.isAged })
	is := false
	for _, v := range next {
		if v.hasElders() && v.Past.trail == nil {
			v.Past.isAged, is = true, true
		}
	}
	switch {
	case is && !was:
		r.addAged(key)
	case was && !is:
		r.removeAged(key)
	}
	if is && len(next) == 1 && r.isRipe(next[0].Dot, r.known) {
		r.sweep.renew()
	}
	switch {
	case has && !had:
		r.pasts++
	case had && !has:
		r.pasts--
		r.dropSights()
	}
}

func (r *Replica) addAged(key placed) {
	if r.aged == nil {
		r.aged = btree.NewBTreeGOptions(placed.isBefore, btree.Options{NoLocks: true})
	}
	r.aged.Set(key)
}

func (r *Replica) removeAged(key placed) {
	if r.aged == nil {
		return
	}
	if r.aged.Delete(key); r.aged.Len() == 0 {
		r.aged = nil
	}
}

func (v Version) hasElders() bool { return len(v.Past.list()) > 0 }
