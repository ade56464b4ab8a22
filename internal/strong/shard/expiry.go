package shard

// Key expiry.
//
// Expiry is driven by the log, not by local clocks, so that all replicas agree on it. Each entry
// carries the shard's time (time.go), and a key is absent from the first entry whose time is at or
// after the key's expiry time. The leader proposes an empty entry when a key is due
// (leaderState.maybeExpire). An index ordered by expiry time finds the keys to remove.
//
// An expired key's row may remain for a while, because one entry removes at most maxExpiredPerEntry
// keys. Until it is removed, views and certification skip it. A group at level 1 still
// shows such a row, because its older replicas do.
//
// An entry that finds expired rows always removes some, and so takes a new version. All views of
// one version therefore show the same keys, unless [View.AsOf] has advanced their time.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/store"
)

// maxExpiredPerEntry is how many expired keys one entry removes, in addition to those that it
// overwrites. It must be the same on all replicas.
const maxExpiredPerEntry = 1000

// HidesExpired reports whether the group treats an expired key as absent even before its row is
// removed.
func (c contents) HidesExpired() bool { return c.level >= level2 }

func (c contents) isExpired(e *Entry) bool {
	return e.Ends != 0 && e.Ends <= c.time && c.HidesExpired()
}

// mayHaveExpired reports whether any expired row may still be awaiting removal.
func (c contents) mayHaveExpired() bool { return c.nextExpiry <= c.time && c.HidesExpired() }

// AsOf returns a view that also hides the keys that expire by the later time t. The caller closes
// the result instead of v. Use it only for local reads, because the log has not confirmed that
// time.
func (v *View) AsOf(t Time) *View {
	if t <= v.time || t < v.nextExpiry {
		return v
	}
	return v.at(t)
}

// at returns a view of the same rows at another time. It takes over the caller's reference to v.
func (v *View) at(t Time) *View {
	other := &View{contents: v.contents, frozen: borrowed{v.frozen, v}, origin: v.origin, generation: v.generation}
	other.time = t
	return other.Share()
}

// borrowed reads the rows of another view, and closes that view when it is closed.
type borrowed struct {
	store.Reader
	owner *View
}

func (b borrowed) Close() { b.owner.Close() }

// Size returns the size of a table. It uses stored totals, and reads only those keys that have
// expired but are not removed yet.
func (c contents) Size(t Table) (Size, error) {
	size, err := c.StoredSize(t)
	if err != nil || !c.mayHaveExpired() {
		return size, err
	}
	var unreadable error
	err = c.scanExpiries(c.nextExpiry, func(expires Time, k Key) bool {
		if expires <= c.time && k.Table() == t {
			var e Entry
			e, unreadable = c.stored(k)
			size = size.plus(e.signedSize(-1))
		}
		return expires <= c.time && unreadable == nil
	})
	return size, cmp.Or(err, unreadable)
}

// scanExpiries visits the keys that expire at or after the given time, earliest first.
func (c contents) scanExpiries(since Time, visit func(Time, Key) bool) error {
	index := c.prefix + expiryRows
	return c.rows.Scan(index+ordered(since), index+prefixEnd, store.Ascending, func(row string, _ []byte) bool {
		return visit(Time(numberAt(row[len(index):])), Key(row[len(index)+numberBytes:]))
	})
}

func (s *state) expiryRow(t Time, k Key) string {
	return s.prefix + expiryRows + ordered(t) + string(k)
}

// expireKeys removes expired keys as one transaction, before the proposals of an entry are applied.
func (s *state) expireKeys(proposals []Proposal) {
	if s.nextExpiry > s.time {
		return
	}
	var keys []Key
	if keys, s.nextExpiry = s.expiredKeys(s.nextExpiry, maxExpiredPerEntry); len(keys) == 0 {
		return
	}
	keys = append(keys, s.expiredAmong(proposals)...)
	slices.Sort(keys) // the change log is ordered by key within a version
	s.version++
	for _, k := range slices.Compact(keys) {
		s.change(Entry{Key: k, Fate: Expired}, source{})
	}
}

// expiredKeys returns up to limit keys that have expired, starting at the given expiry time. It
// also returns the expiry time of the next key.
func (s *state) expiredKeys(since Time, limit int) (keys []Key, next Time) {
	next = never
	s.disk.Fail(s.contents(s.disk).scanExpiries(since, func(t Time, k Key) bool {
		if !s.served.has(k) {
			return true
		}
		if t > s.time || len(keys) == limit {
			next = t
			return false
		}
		keys = append(keys, k)
		return true
	}))
	return keys, next
}

// expiredAmong returns the expired keys that the proposals write. They are removed ahead of their
// turn, so that a watcher sees a key expire before it is written again.
func (s *state) expiredAmong(proposals []Proposal) (keys []Key) {
	c := s.contents(s.disk)
	for i := 0; i < len(proposals) && c.mayHaveExpired(); i++ {
		for _, w := range proposals[i].Writes {
			if !s.keys.Has(w.Key) || !s.served.has(w.Key) { // certification will reject it
				continue
			}
			e, err := c.stored(w.Key)
			if s.disk.Fail(err); c.isExpired(&e) {
				keys = append(keys, w.Key)
			}
		}
	}
	return keys
}
