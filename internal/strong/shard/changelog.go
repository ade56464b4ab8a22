package shard

// The change log.
//
// The change log lists the most recent changes to keys, in version order. It is part of the
// replicated state and of snapshots, and is distinct from the Raft log. Certification uses it to
// validate range reads, and watchers read their events from it.
//
// It is stored as one page per Raft entry, and is bounded by Rules.ChangeLogBytes. Compaction
// depends only on the accounted size of the pages, so all replicas drop the same pages at the same
// entry.
//
// Storing values in pages would write each one a third time, after the Raft log and the data row.
// So a page starts out referring to the values in its Raft entry, and gets its own copy only if
// that entry is truncated first, or when it is sent in a snapshot.
//
// Invariant: a Raft entry is never truncated while a page still refers to it.

import (
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// maxFillBytes is roughly how much of the change log is rewritten in one tick.
const maxFillBytes = 4 << 20

// appendPage adds the changes of the entry that was just applied to the change log.
func (s *state) appendPage(index uint64) {
	if len(s.page.changes) > 0 {
		s.page.index = index
		s.disk.Set(pageRow(s.prefix, s.version), s.page.encode())
		s.changeBytes += s.page.bytes
		if s.page.previousBytes > maxEntryBytes {
			s.page.changes = nil // too large to keep for reuse
		}
		s.page = page{changes: s.page.changes[:0]}
	}
}

// compact drops the oldest pages if the change log is over its limit. It frees a sixteenth more
// than necessary, so that it rarely has to run.
func (s *state) compact() {
	if s.changeBytes <= s.rules.ChangeLogBytes {
		return
	}
	goal, from := s.rules.ChangeLogBytes-s.rules.ChangeLogBytes/16, pageRow(s.prefix, s.compacted+1)
	s.disk.Fail(scanPages(s.disk, s.prefix, s.compacted, func(last Version, p *page) bool {
		s.compacted = last
		s.changeBytes -= p.bytes
		return s.changeBytes > goal
	}))
	s.disk.Queue(store.Op{Kind: store.Clear, Key: from, To: pageRow(s.prefix, s.compacted+1)})
}

// inlineValues copies values from the Raft entries up to index upTo into their pages, so that those
// entries can be truncated. The parameter room is roughly the most bytes to copy. It returns the
// index that it has reached. Under heavy load there is nothing to copy, because pages are compacted
// long before their entries are truncated.
func (s *state) inlineValues(l *log, upTo uint64, room int) uint64 {
	var pages []page
	var lasts []Version
	s.disk.Fail(scanPages(s.disk, s.prefix, max(s.inlined, s.compacted), func(last Version, p *page) bool {
		if p.index > upTo || room <= 0 {
			upTo = min(upTo, p.index-1)
			return false
		}
		if room, s.inlined = room-p.bytes, last; p.values == nil {
			pages, lasts = append(pages, *p), append(lasts, last)
		}
		return true
	}))
	for i := range pages {
		s.disk.Fail(pages[i].fill(l.dataAt))
		s.disk.Set(pageRow(s.prefix, lasts[i]), pages[i].encode())
	}
	return upTo
}

// changeOverhead is the size charged for a change in addition to its key and value. It must be the
// same on all replicas.
const changeOverhead = 24

// page is the part of the change log that one Raft entry produced. While that entry is in the Raft
// log, the page omits the values and refers to them by their source. Whether a page has its values
// may differ between replicas. In snapshots it always has them.
type page struct {
	index uint64
	// bytes is the accounted size of the changes, including their values.
	bytes int
	// previousBytes is the part of bytes that is previous values. It is not stored.
	previousBytes int
	// changes are encoded back to back, ordered by version and then by key.
	changes []byte
	// values is nil, or has one element for each change.
	values [][]byte
}

func (p *page) code(c *codec.Coder) {
	c.Numbers(&p.index)
	codec.Number(c, &p.bytes)
	codec.Bytes(c, &p.changes)
	codec.List(c, &p.values, func(v *[]byte, c *codec.Coder) { codec.Bytes(c, v) })
}

// change is an Entry without its new value. If the key was stored, source locates the value.
type change struct {
	Entry
	source
}

// source locates a write within a Raft entry, by the index of the proposal and of the write within
// it.
type source struct{ proposal, write uint64 }

func (h *change) code(c *codec.Coder) {
	codec.Bytes(c, &h.Key)
	h.codeFate(c)
	c.Require(h.Fate <= Discarded)
	codec.Number(c, &h.Version)
	codec.Number(c, &h.Ends)
	c.Numbers(&h.proposal, &h.write)
	if h.RecordsPrevious {
		if c.Reads() {
			h.Previous = new(Previous)
		}
		h.Previous.code(c)
	}
}

func (p *page) add(h change) {
	c := codec.Writer(p.changes)
	h.code(&c)
	p.changes = c.Written()
	p.bytes += h.size() + changeOverhead
}

func (p *page) encode() []byte {
	size := len(p.changes) + 24
	if p.values != nil {
		size += p.bytes
	}
	return codec.Append(make([]byte, 0, size), p.code)
}

func (p *page) decodeChanges() (all []change, err error) {
	err = codec.Decode(p.changes, func(c *codec.Coder) { codec.Rest(c, &all, (*change).code) })
	if err == nil && p.values != nil && len(p.values) != len(all) {
		err = codec.ErrUnreadable
	}
	return all, err
}

// visit passes the changes after a version to the callback, with their values if the page has them.
// It returns false if the callback did, or if the page is unreadable.
func (p *page) visit(after Version, visit func(Entry) bool) (bool, error) {
	all, err := p.decodeChanges()
	for i := 0; err == nil && i < len(all); i++ {
		if p.values != nil {
			all[i].Value = p.values[i]
		}
		if all[i].Version > after && !visit(all[i].Entry) {
			return false, nil
		}
	}
	return err == nil, err
}

// fill loads the page's values from its Raft entry, unless it already has them.
func (p *page) fill(entryAt func(index uint64) ([]byte, error)) error {
	if p.values != nil {
		return nil
	}
	data, err := entryAt(p.index)
	if err != nil {
		return err
	}
	var a entryPayload
	all, err := p.decodeChanges()
	if err != nil || codec.Decode(data, a.code) != nil {
		return codec.ErrUnreadable
	}
	p.values = make([][]byte, len(all))
	for i, h := range all {
		if h.Fate != Stored {
			continue
		}
		w := a.writeAt(h.source)
		if w.Key != h.Key {
			return codec.ErrUnreadable
		}
		p.values[i] = w.Value
	}
	return nil
}

func (a *entryPayload) writeAt(s source) Write {
	if s.proposal >= uint64(len(a.proposals)) || s.write >= uint64(len(a.proposals[s.proposal].Writes)) {
		return Write{}
	}
	return a.proposals[s.proposal].Writes[s.write]
}

// pageRow returns the key of the page whose last version is last.
func pageRow(prefix string, last Version) string { return prefix + changeRows + ordered(last) }

// scanPages visits the pages that have changes after a version.
func scanPages(rows store.Reader, prefix string, after Version, visit func(last Version, p *page) bool) error {
	log := prefix + changeRows
	return scanRows(rows, pageRow(prefix, after+1), log+prefixEnd, store.Ascending, (*page).code, func(key string, p page) bool {
		return visit(Version(numberAt(key[len(log):])), &p)
	})
}

// maxKeptChanged is the largest capacity of the list of changed keys that is kept for reuse.
const maxKeptChanged = 4096

// changedKeys lists the keys that have changed since the last TakeChanged.
type changedKeys struct {
	// isWanted is set by the first TakeChanged. Nothing is recorded before that.
	isWanted bool
	keys     []Read
}

func (c *changedKeys) note(k Key, v Version) {
	if c.isWanted {
		c.keys = append(c.keys, Read{k, v})
	}
}

// TakeChanged visits the keys that have changed since the previous call, with the version of each
// change, in change log order. isComplete is false if changes may be missing: on the first call,
// and after a snapshot has replaced the state. Once it has been called it must be called regularly,
// or the list grows without bound.
func (r *Replica) TakeChanged(visit func(Key, Version)) (isComplete bool) {
	c := &r.state.changed
	for _, change := range c.keys {
		visit(change.Key, change.Version)
	}
	clear(c.keys)
	if c.keys = c.keys[:0]; cap(c.keys) > maxKeptChanged {
		c.keys = nil
	}
	isComplete, c.isWanted = c.isWanted, true
	return isComplete
}
