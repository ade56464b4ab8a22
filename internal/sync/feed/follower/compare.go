package follower

// The catch-ups of a device. Package feed describes the comparison.

import (
	"github.com/kvnode/kvnode/internal/base/ordered"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

// sumsPerEntry is about how many sums take as long to send as one small entry.
const sumsPerEntry = 4

// applyOnDevice is draft.apply for a device, which also compares, and keeps its catch-ups.
func (m *Machine) applyOnDevice(d *draft, s *feed.Section, old *table) (err error) {
	before := d.phase
	if s.Kind == feed.Resume || s.Kind == feed.FullCopy || s.Kind == feed.Compare {
		m.device.prepare(s, d)
	}
	switch {
	case s.Kind == feed.Compare && d.phase == announced:
		d.takeRows(m.device.unfinished[s.Table], old)
	case s.Kind == feed.Bucket && d.phase == catchingUp && s.Bucket < len(d.buckets):
		d.replaceBucket(s, old)
	default:
		err = d.apply(s, old, m.lastSync+1)
	}
	switch {
	case before == announced && d.phase == catchingUp:
		m.device.keep(s, d)
		d.dropOtherKeys(old)
		d.forgetPausedEntries()
		if s.Kind == feed.Compare {
			m.conn.sums, m.conn.wantsSync = d.sum(s), true
		}
	case d.phase != catchingUp:
		d.buckets, d.earlier = nil, rows{}
	case s.Kind != feed.Live && len(s.Entries) > 0:
		m.numFailures = 0 // the link works, however often it is cut
	}
	return err
}

// prepare precedes the section with which a catch-up begins.
func (d *device) prepare(s *feed.Section, next *draft) {
	if s.Kind != feed.Resume {
		d.doubtDownloads(s.Table)
	}
	if last := d.unfinished[s.Table]; last != nil && last.id == next.id {
		next.earlier, next.isRepeated = last.rows.clone(), true
	}
}

// keep makes a draft whose catch-up begins with a section the table's unfinished one.
func (d *device) keep(s *feed.Section, next *draft) {
	if s.Kind == feed.Resume {
		next.changed = keySet{}
	}
	if next.segment == nil {
		next.segment = d.saver.newSegment()
		// The segment of an earlier catch-up is no longer needed.
		d.saver.mustFlush = d.saver.mustFlush || d.unfinished[s.Table] != nil
	}
	d.unfinished[s.Table] = next
}

// takeRows starts a comparison with the rows of an unfinished catch-up, or else with the published ones.
func (d *draft) takeRows(unfinished *draft, old *table) {
	d.phase, d.isFullCopy = catchingUp, true
	if hasChangedSpaces := unfinished != nil && !unfinished.access.SpacesPaused; hasChangedSpaces && d.access.SpacesPaused {
		unfinished = nil // it may have half of a change to the spaces, which this comparison would not complete
	}
	switch {
	case unfinished != nil && unfinished.id == d.id && unfinished.isStrong() == d.isStrong():
		d.rows, d.segment, d.changed, d.writtenBytes = unfinished.rows, unfinished.segment, unfinished.changed, unfinished.writtenBytes
	case old.hasCopy() && old.id == d.id && old.isStrong() == d.isStrong():
		d.rows, d.changed = old.rows.clone(), keySet{}
	default:
		d.rows = newRows()
	}
}

// sum returns the answer to a Compare section, and notes which keys each bucket has.
func (d *draft) sum(compare *feed.Section) *feed.Sums {
	sums := feed.NewSums(compare)
	d.buckets = make([][]string, compare.Buckets)
	ordered.ScanMap(d.rows.tree, func(key string, r *row) bool {
		if d.access.IsPaused(key) {
			return true
		}
		bucket := feed.BucketOf(key, compare.Buckets)
		if r.awaited == nil {
			sums.Buckets[bucket] += feed.HashOf(new(r.entry(key)))
		} else {
			sums.Buckets[bucket] += r.awaited.Sum
		}
		d.buckets[bucket] = append(d.buckets[bucket], key)
		return true
	})
	return sums
}

func (d *draft) replaceBucket(s *feed.Section, old *table) {
	for _, key := range d.buckets[s.Bucket] {
		d.set(key, nil)
	}
	d.buckets[s.Bucket] = nil
	for i := range s.Entries {
		d.set(s.Entries[i].Key, d.rowOf(s, i, old))
	}
}

// isWorthComparing reports whether an unfinished catch-up of a published copy has come so far that the
// sums cost less than resuming again from the copy's token.
func (d *draft) isWorthComparing() bool {
	if d == nil || len(d.changed) == 0 {
		return false
	}
	// If a catch-up is cut twice, it may be longer than any connection. Only comparisons then make progress.
	keepsBeingCut := d.isRepeated && (d.phase == catchingUp || d.isFullCopy)
	return keepsBeingCut || len(d.changed)*sumsPerEntry > feed.BucketsFor(d.rows.tree.Len())
}
