package strong

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/tidwall/btree"

	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// Tx is one run of a transaction's function. It reads the shard at one version, overlaid with its
// own buffered writes, which have version 0. It is not safe for concurrent use.
type Tx struct {
	open    func() (*shard.View, error)
	request func(shard.Request) error
	// checkDeadline returns an error once the transaction has timed out or been cancelled.
	checkDeadline func() error
	// series is set if this function is one of several that run in sequence and share a commit
	// (series.go). The function then sees the writes of the earlier ones.
	series *series

	// views is empty until the first read. The last view is current; running scans may still use
	// earlier ones.
	views  []*shard.View
	scans  int
	reads  btree.Map[shard.Key, shard.Version]
	ranges []shard.Span
	// expiring is the key that expires first among those found by scans, and expires is its expiry
	// time, or 0. The commit includes it as a read: as long as it has not expired, neither have the
	// others.
	expiring shard.Read
	expires  shard.Time
	writes   *btree.Map[string, txEntry]
	bytes    int // total size of writes
	hasLocks bool
	// mayUseReserve is set by AllowReserve.
	mayUseReserve bool
	// err aborts the run, even if the function ignores it.
	err error
}

// txEntry is an entry as a transaction sees it. If the transaction wrote it, ttl and ends are those
// of the write.
type txEntry struct {
	shard.Entry
	ttl  time.Duration
	ends shard.Time
}

func (d txEntry) size() int { return len(d.Key) + len(d.Value) }

func newTx(open func() (*shard.View, error), request func(shard.Request) error, checkDeadline func() error) *Tx {
	return &Tx{open: open, request: request, checkDeadline: checkDeadline, writes: new(btree.Map[string, txEntry])}
}

// Get returns the entry of a key, or kv.ErrNotFound.
func (tx *Tx) Get(k shard.Key) (shard.Entry, error) {
	d, isOwn := tx.writes.Get(string(k))
	if !isOwn {
		d, isOwn = tx.series.get(k)
	}
	if !isOwn {
		d.Entry = tx.read(k)
	} else if tx.err == nil { // a function can spend any time on reading and rewriting its own writes
		tx.err = tx.checkDeadline()
	}
	if tx.err != nil || d.Fate == shard.Deleted || !isOwn && d.Version == 0 {
		return shard.Entry{}, cmp.Or(tx.err, kv.ErrNotFound)
	}
	return d.Entry, nil
}

// Expiry returns the TTL and Ends with which another write in this transaction expires at exactly
// the same time as a key. Both are 0 if the key is absent or does not expire. Unlike Entry.Ends, it
// is also exact for writes that have not been committed.
func (tx *Tx) Expiry(k shard.Key) (ttl time.Duration, ends shard.Time, err error) {
	if d, ok := tx.writes.Get(string(k)); ok && d.ttl != shard.KeepTTL {
		return d.ttl, d.ends, tx.err
	}
	if d, ok := tx.series.get(k); ok {
		return d.ttl, d.ends, tx.err
	}
	return 0, tx.read(k).Ends, tx.err
}

// read reads a key from the view, and makes the commit depend on it.
func (tx *Tx) read(k shard.Key) (e shard.Entry) {
	if tx.prepare() {
		e, tx.err = tx.view().Get(k)
		tx.reads.Set(k, e.Version)
	}
	return e
}

// Written returns the number and the total size of the writes so far.
func (tx *Tx) Written() (keys, bytes int) { return tx.writes.Len(), tx.bytes }

// Fits reports whether the commit has room for that many more writes, with that total size.
func (tx *Tx) Fits(keys, bytes int) bool {
	r := tx.conditions()
	return tx.writes.Len()+keys <= shard.MaxKeys && r.Size()+tx.bytes+bytes <= shard.MaxBytes
}

// IsQueued reports whether the function runs as a [QueuedCall].
func (tx *Tx) IsQueued() bool { return tx.series != nil }

// Put sets a key to a copy of value.
func (tx *Tx) Put(k shard.Key, value []byte) error {
	return tx.Write(shard.Write{Key: k, Value: value})
}

// Delete removes a key, if it exists.
func (tx *Tx) Delete(k shard.Key) error { return tx.Write(shard.Write{Key: k, Delete: true}) }

// Write is like Put or Delete, and can also set a time to live.
func (tx *Tx) Write(w shard.Write) error {
	if err := cmp.Or(tx.err, w.Validate()); err != nil {
		return err
	}
	if own, ok := tx.writes.Get(string(w.Key)); ok && w.TTL == shard.KeepTTL {
		w.TTL, w.Ends = own.ttl, own.ends
	}
	d := txEntry{shard.Entry{Key: w.Key, Value: bytes.Clone(w.Value), RecordsPrevious: w.RecordsPrevious}, w.TTL, w.Ends}
	if w.Delete {
		d.Fate = shard.Deleted
	}
	old, _ := tx.writes.Set(string(w.Key), d)
	if tx.bytes += d.size() - old.size(); tx.writes.Len() > shard.MaxKeys || tx.bytes > shard.MaxBytes {
		tx.err = shard.ErrTooLarge
	}
	return tx.err
}

// Scan iterates over the entries of a span as of the start of the loop. The part of the span that
// the loop covers, including absent keys, is validated at commit.
func (tx *Tx) Scan(s shard.Span, order store.Order) iter.Seq2[shard.Entry, error] {
	return func(yield func(shard.Entry, error) bool) {
		wantsMore := true
		if tx.prepare() {
			tx.scan(s, order, func(e shard.Entry) bool {
				wantsMore = yield(e, nil)
				return wantsMore
			})
		}
		if wantsMore && tx.err != nil {
			yield(shard.Entry{}, tx.err)
		}
	}
}

// First returns the first entry of a table. Like Last, Next and Prev, it returns kv.ErrNotFound if
// there is none.
func (tx *Tx) First(t shard.Table) (shard.Entry, error) { return tx.nearest(t.Span(), store.Ascending) }

// Last returns the last entry of a table.
func (tx *Tx) Last(t shard.Table) (shard.Entry, error) { return tx.nearest(t.Span(), store.Descending) }

// Next returns the first entry after k in its table. k need not exist.
func (tx *Tx) Next(k shard.Key) (shard.Entry, error) {
	return tx.nearest(shard.Span{From: k.Next(), To: k.Table().Span().To}, store.Ascending)
}

// Prev returns the last entry before k in its table. k need not exist.
func (tx *Tx) Prev(k shard.Key) (shard.Entry, error) {
	return tx.nearest(shard.Span{From: k.Table().Span().From, To: k}, store.Descending)
}

// Nest runs do as a nested transaction. If do returns an error or panics, its writes are rolled
// back. Its reads and locks are kept, because the rest of the transaction depends on them.
func (tx *Tx) Nest(do func(*Tx) error) error {
	kept, size := tx.writes.Copy(), tx.bytes
	defer func() { tx.writes, tx.bytes = kept, size }()
	err := do(tx)
	if err == nil {
		kept, size = tx.writes, tx.bytes
	}
	return err
}

// Lock takes exclusive locks. Until this transaction finishes, others cannot write or lock these
// keys, nor commit writes that depend on reading them. An older transaction may preempt the locks,
// in which case this one runs again.
func (tx *Tx) Lock(s ...shard.Span) error { return tx.lock(shard.Request{Exclusive: s}) }

// RLock is like Lock, but takes shared locks: others may still read and RLock the keys.
func (tx *Tx) RLock(s ...shard.Span) error { return tx.lock(shard.Request{Shared: s}) }

func (tx *Tx) lock(r shard.Request) error {
	if tx.err != nil {
		return tx.err
	}
	r.Verb, r.HasLocks = shard.Lock, tx.hasLocks
	if tx.err = tx.request(r); tx.err == nil {
		tx.hasLocks = true
		tx.err = tx.catchUp()
	}
	return tx.err
}

// catchUp moves the transaction to a version at which a newly granted lock is held. It reports a
// conflict if anything read so far differs at that version.
func (tx *Tx) catchUp() error {
	if len(tx.views) == 0 {
		return nil
	}
	view, err := tx.open()
	if err != nil {
		return err
	}
	read := tx.conditions()
	if tx.scans == 0 {
		tx.closeViews()
	}
	tx.views = append(tx.views, view)
	if isValid, err := view.Confirms(&read); !isValid {
		return cmp.Or(err, kv.ErrConflict)
	}
	return nil
}

func (tx *Tx) nearest(s shard.Span, order store.Order) (shard.Entry, error) {
	for e, err := range tx.Scan(s, order) {
		return e, err
	}
	return shard.Entry{}, kv.ErrNotFound
}

func (tx *Tx) scan(s shard.Span, order store.Order, visit func(shard.Entry) bool) {
	i := len(tx.ranges)
	tx.ranges = append(tx.ranges, s)
	tx.scans++
	defer func() { tx.scans-- }()
	merge := store.NewMerge(tx.writes.Copy(), string(s.From), string(s.To), order, func(_ string, d txEntry) bool {
		if d.Ends != 0 && (tx.expires == 0 || d.Ends < tx.expires) {
			tx.expiring, tx.expires = shard.Read{Key: d.Key, Version: d.Version}, d.Ends
		}
		switch {
		case d.Fate == shard.Deleted || visit(d.Entry):
			return tx.prepare()
		case order == store.Ascending:
			tx.ranges[i].To = d.Key.Next()
		default:
			tx.ranges[i].From = d.Key
		}
		return false
	})
	err := tx.view().Scan(s, order, func(e shard.Entry) bool { return merge.Below(string(e.Key), txEntry{Entry: e}) })
	if tx.err = cmp.Or(tx.err, err); tx.err == nil {
		merge.Finish()
	}
}

// prepare opens the view on first use, and reports whether the transaction may still read.
func (tx *Tx) prepare() bool {
	if tx.err == nil && len(tx.views) > 0 {
		tx.err = tx.checkDeadline()
	} else if tx.err == nil {
		var view *shard.View
		if view, tx.err = tx.open(); tx.err == nil {
			tx.views = append(tx.views, view)
		}
	}
	return tx.err == nil
}

func (tx *Tx) view() *shard.View { return tx.views[len(tx.views)-1] }

func (tx *Tx) version() shard.Version {
	if len(tx.views) == 0 {
		return 0
	}
	return tx.view().Version()
}

// conditions returns a request with everything that the transaction has read.
func (tx *Tx) conditions() shard.Request {
	r := shard.Request{At: tx.version(), Ranges: shard.MergeSpans(tx.ranges), HasLocks: tx.hasLocks}
	r.Reads = slices.Grow(r.Reads, tx.reads.Len())
	for k, version := range tx.reads.Scan {
		r.Reads = append(r.Reads, shard.Read{Key: k, Version: version})
	}
	if _, isRead := tx.reads.Get(tx.expiring.Key); tx.expires != 0 && !isRead {
		r.Reads = append(r.Reads, tx.expiring)
	}
	r.ReadsCoverExpiry = len(r.Ranges) > 0 && tx.view().HidesExpired()
	return r
}

func (tx *Tx) commit() shard.Request {
	r := tx.conditions()
	for _, d := range tx.writes.Scan {
		r.Writes = append(r.Writes, shard.Write{Key: d.Key, Value: d.Value, Delete: d.Fate == shard.Deleted, RecordsPrevious: d.RecordsPrevious, TTL: d.ttl, Ends: d.ends})
	}
	return r
}

func (tx *Tx) closeViews() {
	for _, view := range tx.views {
		view.Close()
	}
	tx.views = nil
}

func (tx *Tx) close() {
	tx.closeViews()
	tx.err = ErrTxOver
}

// DependOn makes the commit conflict with any write to the span, as a full scan would, without
// reading it. It is for callers that keep their own summary of keys that do not expire.
//
// The returned view does not include the transaction's own writes. It belongs to the transaction,
// and is valid until that takes a lock or ends.
func (tx *Tx) DependOn(s shard.Span) (*shard.View, error) {
	view, err := tx.View()
	if err == nil {
		tx.ranges = append(tx.ranges, s)
	}
	return view, err
}

// View is like DependOn, but the commit does not depend on anything that is read from the view.
func (tx *Tx) View() (*shard.View, error) {
	if !tx.prepare() {
		return nil, tx.err
	}
	return tx.view(), nil
}

// AllowReserve lets the commit use the disk space that is reserved for deletes, although it stores values. Removing a
// member of a space, for example, also updates two counters. Clients cannot ask for this.
func (tx *Tx) AllowReserve() { tx.mayUseReserve = true }
