package merge

import "github.com/kvnode/kvnode/clock"

// What the edit log of package replica reads.

// RecordFor returns the record of a drafted write that becomes the version v, without what only Commit decides. It shares
// its dots with the draft.
func (d *Draft) RecordFor(v Version) Record {
	d.ownBase()
	r := d.record
	if r.Value.Kind == Expired {
		v.Value = r.Value
	}
	r.Version = v
	return r
}

// WholeRecord returns a copy of a write's record, if that still has what was written.
func (s *Store) WholeRecord(key string, d clock.Dot) (Record, bool) {
	held := s.histories[key].find(d)
	if !held.hasEdit() {
		return Record{}, false
	}
	r := *held
	r.expand()
	return r, true
}

// NumGaps counts the calls of NoteGap.
func (s *Store) NumGaps() uint64 { return s.numGaps }
