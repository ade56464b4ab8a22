package shard

// A key is absent from the first entry on whose time is at or after the key's expiry time. Its row may stay
// longer, because one entry removes only maxExpiredPerEntry keys; until then views and certification skip it. A group
// of the first release shows such a row, as its older replicas do.
//
// An entry that finds expired rows removes some, and so takes a version. Therefore all views of one version
// show the same keys, unless [View.AsOf] has moved them ahead.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/strong/store"
)

// maxExpiredPerEntry is how many keys one entry removes, beside those that it writes. All replicas must agree on it.
const maxExpiredPerEntry = 1000

// HidesExpired reports whether the group treats a key as absent from its expiry time on.
func (c contents) HidesExpired() bool { return c.release >= secondRelease }

func (c contents) isExpired(e *Entry) bool {
	return e.Ends != 0 && e.Ends <= c.time && c.HidesExpired()
}

// mayHaveExpired is false if no row is waiting for its removal.
func (c contents) mayHaveExpired() bool { return c.nextExpiry <= c.time && c.HidesExpired() }

// AsOf returns the view without the keys that expire up to a later time. The caller closes the result instead
// of v. It is for local reads only: the log has not confirmed that time.
func (v *View) AsOf(t Time) *View {
	if t <= v.time || t < v.nextExpiry {
		return v
	}
	later := &View{contents: v.contents, frozen: borrowed{v.frozen, v}, origin: v.origin}
	later.time = t
	return later.Share()
}

// borrowed is the rows of a view, and closes that view.
type borrowed struct {
	store.Reader
	owner *View
}

func (b borrowed) Close() { b.owner.Close() }

// Size returns how much there is of a table. It reads only those of its keys that have expired and are not
// removed yet.
func (c contents) Size(t Table) (Size, error) {
	size, err := c.storedSize(t)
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

// scanExpiries visits the keys that expire at or after a time, the earliest first.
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
	slices.Sort(keys) // the order of the change log
	s.version++
	for _, k := range slices.Compact(keys) {
		s.change(Entry{Key: k, Fate: Expired}, source{})
	}
}

// expiredKeys returns the first keys that have expired since some time, and when the next one expires.
func (s *state) expiredKeys(since Time, limit int) (keys []Key, next Time) {
	next = never
	s.disk.Fail(s.contents(s.disk).scanExpiries(since, func(t Time, k Key) bool {
		if t > s.time || len(keys) == limit {
			next = t
			return false
		}
		keys = append(keys, k)
		return true
	}))
	return keys, next
}

// expiredAmong returns the expired keys that proposals write. They are removed out of turn, so that a watcher
// sees a key expire before it is written again.
func (s *state) expiredAmong(proposals []Proposal) (keys []Key) {
	c := s.contents(s.disk)
	for i := 0; i < len(proposals) && c.mayHaveExpired(); i++ {
		for _, w := range proposals[i].Writes {
			if !s.keys.Has(w.Key) { // certification refuses it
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
