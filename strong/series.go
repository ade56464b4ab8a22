package strong

import (
	"cmp"
	"errors"
	"time"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/strong/shard"
)

// The limits of a series, beside shard.MaxSeries. They do not apply to its first call.
const (
	maxSeriesBytes = 1 << 20
	maxSeriesTime  = 10 * time.Millisecond
)

// relative marks the version of an entry that an earlier call of the same series has written. The other
// bits say how many calls earlier, since the versions themselves are not known before the commit.
const relative shard.Version = 1 << 63

var errKeysOnly = errors.New("a queued call can neither scan nor lock: use a transaction")

// AbsoluteVersion returns the real version of an entry that a [QueuedCall] has read, given the version of
// that call. It returns the version of any other entry as it is.
func AbsoluteVersion(read, own shard.Version) shard.Version {
	if read&relative == 0 {
		return read
	}
	return own - read&^relative
}

// series runs functions one after the other on one view, each on the writes of those before it, and
// builds the request that commits them all.
type series struct {
	view *shard.View
	// now is about the shard's time.
	now shard.Time
	// reads are those of all functions, also of those that failed: their answers rest on them.
	reads   btree.Map[shard.Key, shard.Version]
	writes  []shard.Write
	lengths []int
	bytes   int
	// written has the last write to each key. Its Version is the index of its function.
	written btree.Map[shard.Key, shard.Entry]
}

// add runs a function and returns its error, which discards its writes. If the series has no room for
// what the function has read and written, it stays as it was.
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

// takeLast adds a transaction that writes nothing, and leaves no room for another.
func (s *series) takeLast() bool {
	s.lengths, s.bytes = append(s.lengths, 0), maxSeriesBytes+1
	return true
}

// take adds a transaction if there is room.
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

// entryAfter returns what later functions find after a write. Its expiry time is an estimate: the shard
// counts a time to live from the commit.
func (s *series) entryAfter(w shard.Write) shard.Entry {
	e := shard.Entry{Key: w.Key, Value: w.Value, Version: shard.Version(len(s.lengths))}
	switch {
	case w.Delete:
		e.Fate = shard.Deleted
	case w.TTL == shard.KeepTTL:
		old, ok := s.written.Get(w.Key)
		if !ok {
			old, _ = s.view.Get(w.Key) // who keeps an expiry time has read the key, and has met any error
		}
		e.Ends = old.Ends
	case w.TTL > 0:
		e.Ends = s.now + shard.Time(w.TTL)
	}
	return e
}

// get returns what the functions so far have written to a key, if anything. The series may be nil.
func (s *series) get(k shard.Key) (e shard.Entry, ok bool) {
	if s != nil {
		e, ok = s.written.Get(k)
		e.Version = relative | (shard.Version(len(s.lengths)) - e.Version)
	}
	return e, ok
}

// request returns the commit. One transaction needs no series, and so suits a group of any release.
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
