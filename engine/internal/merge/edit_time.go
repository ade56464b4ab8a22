package merge

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/clock"
)

// Time returns the timestamp that handlers get, and that decides which of two versions is the newer.
func (v Version) Time() clock.Timestamp { return cmp.Or(v.EditStamp, v.Stamp) }

func (v Version) compareTime(w Version) int {
	return cmp.Or(cmp.Compare(v.Time(), w.Time()), v.Dot.Compare(w.Dot))
}

// TimeOfRead returns the latest Time among the parents of a write, as far as that is known, or 0.
func (s *Store) TimeOfRead(k *Key, d *Draft) clock.Timestamp {
	latest := d.readTime
	for _, dot := range d.record.Parents {
		if p := s.histories[k.Name].find(dot); p != nil {
			latest = max(latest, p.Time())
		}
	}
	for _, v := range k.Versions {
		if slices.Contains(d.record.Parents, v.Dot) {
			latest = max(latest, v.Time())
		}
	}
	return latest
}

// AssumeAfterDelete makes an edit count as newer than a delete whose time is no longer known.
func AssumeAfterDelete(e *Edit) { e.followsUndatedDelete = true }

// FollowsUndatedDelete reports whether AssumeAfterDelete was called, or nobody may have deleted the key at all. e may be nil.
func FollowsUndatedDelete(e *Edit) bool { return e != nil && (e.followsUndatedDelete || e.IsReadLost) }
