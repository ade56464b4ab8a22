package shard

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Entry is the state of a key after a transaction. Its value must not be modified.
type Entry struct {
	Key     Key
	Value   []byte
	Version Version
	// Ends is the key's expiry time, in the shard's time; 0 means that it does not expire.
	Ends Time
	Fate ChangeKind
	// RecordsPrevious is the flag of the latest write; see previous.go.
	RecordsPrevious bool
	// Previous is set only in the change log, and only with RecordsPrevious.
	Previous *Previous
}

// ChangeKind says what a change did to its key.
type ChangeKind uint8

// The kinds of change. Their numbers are stored on disk.
const (
	Stored ChangeKind = iota
	Deleted
	Expired
	// Discarded replaces Stored in the change log once the value has been removed; see [Discard].
	Discarded
)

func (e *Entry) code(c *codec.Coder) {
	e.codeFate(c)
	c.Require(e.Fate <= Expired)
	codec.Number(c, &e.Version)
	codec.Number(c, &e.Ends)
	codec.Bytes(c, &e.Value)
}

func (e *Entry) encode() []byte {
	c := codec.Writer(make([]byte, 0, len(e.Value)+24))
	e.code(&c)
	return c.Written()
}

// decodeEntry decodes a data row. A nil row is an absent key.
func decodeEntry(k Key, row []byte) (Entry, error) {
	e := Entry{Key: k}
	if row == nil {
		return e, nil
	}
	c := codec.Reader(row)
	if e.code(&c); c.End() != nil {
		return e, fmt.Errorf("row of %v: %w", k, c.End())
	}
	return e, nil
}

func (e *Entry) size() int { return len(e.Key) + len(e.Value) }

// View is an immutable snapshot of a shard at one version. It is reference-counted: whoever
// receives a view must close it exactly once. It is safe for concurrent use.
type View struct {
	contents
	frozen     store.Frozen
	users      atomic.Int64
	origin     uint64
	generation Generation
}

// Origin returns the origin of the view's group; see [Group].
func (v *View) Origin() uint64 { return v.origin }

// WasRecovered reports whether the group of a local view has ever been recovered.
func (v *View) WasRecovered() bool { return v.generation != 0 }

// StateID increases whenever a snapshot or a recovery replaces the state on this node. Anything
// derived from a view with another ID must be recomputed, because after a fork (see fork.go) the
// same version can have different contents.
func (v *View) StateID() uint64 { return v.stateID }

// Share adds a reference to the view, which must be closed too.
func (v *View) Share() *View {
	v.users.Add(1)
	return v
}

// Throttled returns a view whose reads from the store pass through t. The caller closes the result
// instead of v.
func (v *View) Throttled(t *store.Throttle) *View {
	other := v.at(v.time)
	other.rows = t.Wrap(v.rows)
	return other
}

// Close releases a reference to the view.
func (v *View) Close() {
	if v.users.Add(-1) == 0 {
		v.frozen.Close()
	}
}

// contents reads the data and the change log of a shard.
type contents struct {
	rows               store.Reader
	cache              *store.Cache // nil in a remote view
	id                 ID
	prefix, data       string
	keys               Span
	served             servedKeys
	version, compacted Version
	stateID            uint64
	// level is the group's level at this version.
	level uint64
	// A key is absent if it expires at or before the field time. No key expires before nextExpiry.
	time, nextExpiry Time
	// open holds the changes of the entry being applied. It is empty in a View.
	open []byte
}

// Version returns the version of the shard.
func (c contents) Version() Version { return c.version }

// Get returns the entry of a key. If the key is absent or expired, the entry has version 0.
func (c contents) Get(k Key) (Entry, error) {
	e, err := c.stored(k)
	if c.isExpired(&e) {
		return Entry{Key: k}, err
	}
	return e, err
}

// stored is like Get, but also returns an expired key that has not been removed yet.
func (c contents) stored(k Key) (Entry, error) {
	if !c.keys.Has(k) {
		return Entry{Key: k}, misplaced(k.Span())
	}
	usesCache := c.cache != nil && c.served.has(k)
	if usesCache {
		if row, ok := c.cache.Get(string(k), uint64(c.version)); ok {
			return decodeEntry(k, row)
		}
	}
	row, err := c.rows.Get(c.data + string(k))
	if err != nil {
		return Entry{Key: k}, err
	}
	e, err := decodeEntry(k, row)
	if err == nil && usesCache {
		c.cache.Offer(string(k), store.Cached{Row: row, Since: uint64(cmp.Or(e.Version, c.version))}, uint64(c.version))
	}
	return e, err
}

// Scan visits the entries of a span that have not expired, until visit returns false.
func (c contents) Scan(s Span, order store.Order, visit func(Entry) bool) error {
	if !c.keys.covers(s) {
		return misplaced(s)
	}
	return scanRows(c.rows, c.data+string(s.From), c.data+string(s.To), order, (*Entry).code, func(key string, e Entry) bool {
		e.Key = Key(key[len(c.data):])
		return c.isExpired(&e) || visit(e)
	})
}

// Changes visits the changes after a version, ordered by version and then by key, until visit
// returns false. The error is a *CompactedError if the change log no longer reaches back that far.
func (c contents) Changes(after Version, visit func(Entry) bool) error {
	return c.changes(after, func(p *page) error { return p.fill(c.entryAt) }, visit)
}

// changes is like Changes, but calls prepare on each page before visiting it.
func (c contents) changes(after Version, prepare func(*page) error, visit func(Entry) bool) error {
	switch {
	case after < c.compacted:
		return &CompactedError{Version: c.version}
	case after >= c.version:
		return nil
	}
	var unreadable error
	wantsMore := true
	err := scanPages(c.rows, c.prefix, after, func(_ Version, p *page) bool {
		if unreadable = prepare(p); unreadable == nil {
			wantsMore, unreadable = p.visit(after, visit)
		}
		return unreadable == nil && wantsMore
	})
	if err = cmp.Or(err, unreadable); err == nil && wantsMore {
		_, err = (&page{changes: c.open}).visit(after, visit)
	}
	return err
}

// entryAt returns the data of an applied Raft entry.
func (c contents) entryAt(index uint64) ([]byte, error) {
	e, err := readEntry(c.rows, c.id, index)
	return e.GetData(), err
}

// snapshotRow returns a row as it is sent in a snapshot. Change log pages get their values, since
// the receiver lacks the Raft entries.
func (c contents) snapshotRow(key string, value []byte) ([]byte, error) {
	if !strings.HasPrefix(key, c.prefix+changeRows) {
		return value, nil
	}
	var p page
	if err := decodeRow(key, value, p.code); err != nil || p.values != nil {
		return value, err
	}
	err := p.fill(c.entryAt)
	return p.encode(), err
}

// Confirms reports whether the Reads and Ranges of a request are known to be unchanged.
func (c contents) Confirms(r *Request) (bool, error) {
	for _, read := range r.Reads {
		if e, err := c.Get(read.Key); err != nil || e.Version != read.Version {
			return false, err
		}
	}
	if len(r.Ranges) == 0 {
		return true, nil
	}
	// The change log does not show an expiry until the key is removed, so it cannot confirm a range
	// while expired keys may remain.
	if r.At < c.compacted || r.At > c.version || !r.ReadsCoverExpiry && c.mayHaveExpired() {
		return false, nil
	}
	ranges, isValid := spans(MergeSpans(r.Ranges)), true
	err := c.changes(r.At, func(*page) error { return nil }, func(e Entry) bool {
		isValid = r.ReadsCoverExpiry && e.Fate == Expired || !ranges.overlaps(e.Key.Span())
		return isValid
	})
	return isValid && err == nil, err
}

func misplaced(s Span) error {
	return fmt.Errorf("%w: keys from %v to %v belong to another shard", ErrBadRequest, s.From, s.To)
}
