package replica

import (
	"bytes"
	"encoding/binary"
	"slices"
	"sort"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/internal/base/ordered"
)

// Instant is a point in time in Unix milliseconds, big-endian. As an expiry time, the zero Instant
// means never. Its six bytes fit into the padding of a Version.
type Instant [6]byte

// InstantOf converts Unix milliseconds, clamping them to the range of non-zero instants.
func InstantOf(unixMilli int64) Instant {
	var b [8]byte
	binary.BigEndian.PutUint64(b[:], uint64(min(max(unixMilli, 1), 1<<48-1)))
	return Instant(b[2:])
}

// UnixMilli returns the instant in Unix milliseconds, or 0 for never.
func (m Instant) UnixMilli() int64 {
	return int64(binary.BigEndian.Uint16(m[:]))<<32 | int64(binary.BigEndian.Uint32(m[2:]))
}

// IsNever reports whether m is the zero Instant.
func (m Instant) IsNever() bool { return m == Instant{} }

func (m Instant) timestamp() clock.Timestamp { return clock.Timestamp(m.UnixMilli()) << 16 }

func (m Instant) isAfter(other Instant) bool { return bytes.Compare(m[:], other[:]) > 0 }

// ExpiryOf returns the expiry time of a key with these versions under [ExpireWithLast]: the latest
// among its values, or never if any value has none.
func ExpiryOf(vs []Version) (end Instant) {
	for _, v := range vs {
		switch {
		case v.Deleted:
		case v.Ends.IsNever():
			return Instant{}
		case v.Ends.isAfter(end):
			end = v.Ends
		}
	}
	return end
}

// HasExpired reports whether a key with these versions has expired by now, under
// [ExpireWithLast].
func HasExpired(vs []Version, now Instant) bool { return ExpireWithLast.hasExpired(vs, now) }

// Unexpired returns vs, or nil if the key has expired by now, under [ExpireWithLast].
func Unexpired(vs []Version, now Instant) []Version { return ExpireWithLast.Unexpired(vs, now) }

// expiryQueue holds the keys that have an expiry time, earliest first.
type expiryQueue struct {
	queue ordered.Tree[expiryItem] // nil when empty
	fresh int                      // keys added since the last TakeFreshEndings
	// examined is the last item that ExpireOwn has looked at.
	examined expiryItem
}

type expiryItem struct {
	at  int64
	key string
}

func (e expiryItem) isBefore(other expiryItem) bool {
	return e.at < other.at || e.at == other.at && e.key < other.key
}

// move records that a key's expiry time has changed.
func (s *expiryQueue) move(key string, from, to Instant) {
	if from == to {
		return
	}
	if s.queue == nil {
		s.queue = ordered.NewTree(expiryItem.isBefore)
	}
	if from.IsNever() {
		s.fresh++
	} else {
		s.queue.Delete(expiryItem{from.UnixMilli(), key})
	}
	if !to.IsNever() {
		s.queue.Set(expiryItem{to.UnixMilli(), key})
	}
	if s.queue.Len() == 0 {
		*s = expiryQueue{} // an empty tree would keep its memory
	}
}

// HasEndings reports whether any key has an expiry time.
func (r *Replica) HasEndings() bool { return r.expiries.queue != nil }

// NumExpiring returns the number of keys that have an expiry time.
func (r *Replica) NumExpiring() int {
	if !r.HasEndings() {
		return 0
	}
	return r.expiries.queue.Len()
}

// TakeFreshEndings returns how many keys have been given an expiry time since the last call.
func (r *Replica) TakeFreshEndings() (n int) {
	n, r.expiries.fresh = r.expiries.fresh, 0
	return n
}

// NumEnded returns the number of keys that have expired by now but are still stored.
func (r *Replica) NumEnded(now Instant) int {
	if !r.HasEndings() {
		return 0
	}
	return sort.Search(r.expiries.queue.Len(), func(i int) bool {
		e, _ := r.expiries.queue.GetAt(i)
		return e.at > now.UnixMilli()
	})
}

// Expire deletes up to limit keys that have expired by now, and returns them. Each delete removes
// exactly the versions known here and leaves no tombstone, except a hidden one in a three-way table,
// so a conflict handler never sees it. It stops sooner if it has to read many spilled values.
func (r *Replica) Expire(now Instant, limit int) (keys []string) {
	n := min(limit, r.NumEnded(now))
	if n <= 0 {
		return nil
	}
	bases := r.clock.Bases()
	for loaded := 0; n > 0 && r.HasEndings() && loaded < sweepBytes; n-- {
		next, _ := r.expiries.queue.Min()
		loaded += r.spilledSize(next.key)
		if e, _ := r.objects.get(next.key); r.expiryRule.ExpiryOf(e.Versions).UnixMilli() != next.at {
			r.expiries.move(next.key, InstantOf(next.at), Instant{}) // memory is corrupt; see Mend
			continue
		}
		keys = append(keys, next.key)
		r.expire(next.key, now, bases)
	}
	return keys
}

// maxExaminedKeys bounds the keys of other actors that one call of ExpireOwn skips.
const maxExaminedKeys = 1024

// ExpireOwn is like Expire, but deletes only keys of which this replica's actor has written every
// version, and for whose expiry time mustKeep is false. It continues where the last call stopped.
func (r *Replica) ExpireOwn(now Instant, limit int, mustKeep func(Instant) bool) (keys []string) {
	if !r.HasEndings() {
		return nil
	}
	if r.expiries.examined.at > now.UnixMilli() { // the clock was set back
		r.expiries.examined = expiryItem{}
	}
	numSkipped, loaded := 0, 0
	ordered.Ascend(r.expiries.queue, r.expiries.examined, func(next expiryItem) bool {
		isBudgetUsed := len(keys) >= limit || numSkipped >= maxExaminedKeys || loaded >= sweepBytes
		if next.at > now.UnixMilli() || isBudgetUsed {
			return false
		}
		r.expiries.examined = next
		loaded += r.spilledSize(next.key)
		versions := r.Get(next.key)
		// A node restarts alone with a clock that is a day ahead. That error cancels out for the expiry times that it
		// derives itself, but a key that another actor has written would be deleted a day early.
		isForeign := slices.ContainsFunc(versions, func(v Version) bool { return v.Dot.Actor != r.self })
		mustStay := isForeign || mustKeep(InstantOf(next.at))
		isCorrupt := r.expiryRule.ExpiryOf(versions).UnixMilli() != next.at // see Expire
		if mustStay || isCorrupt {
			numSkipped++
		} else {
			keys = append(keys, next.key)
		}
		return true
	})
	for _, key := range keys {
		r.expire(key, now, nil)
	}
	return keys
}

func (r *Replica) expire(key string, now Instant, bases clock.Context) {
	if r.threeWay.isOn {
		r.writeTombstone(&Write{Key: key, Now: now.timestamp()}, merge.Expired)
	} else {
		r.reap(key, bases)
	}
}
