package strong

import (
	"cmp"
	"errors"
	"time"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// Limits on a series, in addition to shard.MaxSeries. They do not apply to its first call.
const (
	maxSeriesBytes = 1 << 20
	maxSeriesTime  = 10 * time.Millisecond
)

// relative is a flag in the version of an entry that an earlier call of the same series has
// written. The real version is not known before the commit, so the other bits say how many calls
// earlier it was written.
const relative shard.Version = 1 << 63

var errKeysOnly = errors.New("a queued call can neither scan nor lock: use a transaction")

// AbsoluteVersion returns the real version of an entry that a [QueuedCall] has read, given the
// version at which that call committed. Versions that are already absolute are returned unchanged.
func AbsoluteVersion(read, own shard.Version) shard.Version {
	if read&relative == 0 {
		return read
	}
	return own - read&^relative
}

// series runs transaction functions in sequence on one view, so that each sees the writes of those
// before it, and builds the single request that commits them all.
type series struct {
	view *shard.View
	// now estimates the shard's time.
	now shard.Time
	// reads includes the reads of functions that failed, because their errors depend on them.
	reads   btree.Map[shard.Key, shard.Version]
	writes  []shard.Write
	lengths []int
	bytes   int
	// written holds the latest write to each key. Its Version is the index of the function that
	// wrote it, and its ttl is never shard.KeepTTL.
	written btree.Map[shard.Key, txEntry]
}

// add runs a function and returns its error. An error discards the function's writes. If its reads
// and writes do not fit, the series is left unchanged.
func (s *series) add(do func(*Tx) error) (fits bool, err error) {
	tx := newTx(
		func() (*shard.View, error) { return s.view.Share(), nil },
		func(shard.Request) error { return errKeysOnly },
		func() error { return nil },
	)
	tx.series = s
	defer tx.close()
	err = do(tx)
	r := tx.commit()
	invalid := r.Validate()
	if len(r.Ranges) > 0 {
		invalid = errKeysOnly
	}
	if invalid != nil { // its reads cannot be certified, so it runs alone in a series that commits nothing
		return len(s.lengths) == 0 && s.takeLast(), cmp.Or(tx.err, err, invalid)
	}
	if err = cmp.Or(tx.err, err); err != nil {
		r.Writes = nil
	}
	return s.take(&r), err
}

// takeLast adds a transaction that writes nothing, and marks the series as full.
func (s *series) takeLast() bool {
	s.lengths, s.bytes = append(s.lengths, 0), maxSeriesBytes+1
	return true
}

// take adds a transaction if it fits.
func (s *series) take(r *shard.Request) bool {
	bytes, keys := s.bytes+r.Size(), max(s.reads.Len()+len(r.Reads), len(s.writes)+len(r.Writes))
	if len(s.lengths) > 0 && (bytes > maxSeriesBytes || keys > shard.MaxKeys) {
		return false
	}
	for _, read := range r.Reads {
		s.reads.Set(read.Key, read.Version)
	}
	for _, w := range r.Writes {
		s.written.Set(w.Key, s.entryAfter(w))
	}
	s.bytes, s.writes, s.lengths = bytes, append(s.writes, r.Writes...), append(s.lengths, len(r.Writes))
	return true
}

// entryAfter returns the entry that later functions see after a write. Its expiry time is an
// estimate, because the shard counts a time to live from the commit.
func (s *series) entryAfter(w shard.Write) txEntry {
	e := txEntry{shard.Entry{Key: w.Key, Value: w.Value, Version: shard.Version(len(s.lengths)), Ends: w.Ends}, w.TTL, w.Ends}
	switch {
	case w.Delete:
		e.Fate = shard.Deleted
	case w.TTL == shard.KeepTTL:
		old, ok := s.written.Get(w.Key)
		if !ok {
			old.Entry, _ = s.view.Get(w.Key) // a function that keeps the TTL has read the key, and seen any error
			old.ends = old.Ends
		}
		e.Ends, e.ttl, e.ends = old.Ends, old.ttl, old.ends
	case w.TTL > 0:
		e.Ends = s.now + shard.Time(w.TTL)
	}
	return e
}

// get returns the latest write to a key by the functions so far, if any. The series may be nil.
func (s *series) get(k shard.Key) (e txEntry, ok bool) {
	if s != nil {
		e, ok = s.written.Get(k)
		e.Version = relative | (shard.Version(len(s.lengths)) - e.Version)
	}
	return e, ok
}

// request returns the commit request. A single transaction is sent as a plain Commit, which a group
// of any release understands.
func (s *series) request() shard.Request {
	r := shard.Request{At: s.view.Version(), Writes: s.writes, Reads: make([]shard.Read, 0, s.reads.Len())}
	for k, version := range s.reads.Scan {
		r.Reads = append(r.Reads, shard.Read{Key: k, Version: version})
	}
	if len(s.lengths) > 1 {
		r.Verb, r.Lengths = shard.Series, s.lengths
	}
	return r
}
