package shard

import (
	"errors"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// state is the replicated state machine. It is determined by the log alone, and is identical on all
// replicas at the same applied index.
//
// The data, the change log and the expiry index are read from the store. Everything else is also
// kept in memory. A failed read fails the whole buffer, so that no effect of the current entry is
// written.
type state struct {
	head
	metadata
	disk     *store.Buffer
	id       ID
	prefix   string
	data     string // the prefix of the data rows
	stateID  uint64 // see View.StateID
	sessions sessions
	locks    lockTable
	// nextExpiry is a lower bound on the expiry times of all keys.
	nextExpiry Time
	// cache is the row cache, and cacheBytes its capacity.
	cache      *store.Cache
	cacheBytes int
	discards   discards
	// page collects the changes of the entry being applied, and proposalIndex is the position
	// within that entry.
	page          page
	proposalIndex uint64
	// changed feeds the watches; see TakeChanged.
	changed changedKeys
	// growth is the change in each table's size since the last save.
	growth map[Table]Size
	// inlined is a version up to which no page refers to the Raft log.
	inlined Version
	// hasNewRange says that the served keys have changed, and that no event has reported it yet.
	hasNewRange bool
	// proposals and scratch are buffers that are reused for each entry.
	proposals []Proposal
	scratch   [48]byte
}

// head is the part of the state that changes with every entry.
type head struct {
	applied uint64
	version Version
	time    Time
	// hash is a running hash of all changes and answers; see audit.go.
	hash uint64
	// compacted is the version after which the change log holds all changes. changeBytes is their
	// size.
	compacted   Version
	changeBytes int
	lastAge     Age
	lastSession uint64
}

func (h *head) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&h.applied, &h.hash, &h.lastSession)
	codec.Number(c, &h.version)
	codec.Number(c, &h.time)
	codec.Number(c, &h.compacted)
	codec.Number(c, &h.changeBytes)
	codec.Number(c, &h.lastAge)
}

// entryPayload is the data of a normal Raft entry: the shard's time, and a batch of proposals.
type entryPayload struct {
	time      Time
	proposals []Proposal
}

func (a *entryPayload) code(c *codec.Coder) {
	c.Format(format)
	codec.Number(c, &a.time)
	codec.Rest(c, &a.proposals, (*Proposal).code)
}

func newState(h *Host, id ID) *state {
	disk, prefix, room := h.Disc, id.rows(stateRows), h.rowCacheBytes()
	h.numStates++
	return &state{
		disk: disk, id: id, prefix: prefix, data: id.dataPrefix(), stateID: h.numStates, nextExpiry: never, growth: map[Table]Size{},
		cache: store.NewCache(room), cacheBytes: room,
		sessions: sessions{disk: disk, prefix: prefix + sessionRows},
		locks:    lockTable{disk: disk, prefix: prefix + lockRows},
	}
}

func loadState(h *Host, id ID) (*state, error) {
	s, disk := newState(h, id), h.Disc
	err := errors.Join(readRow(disk, s.prefix+headRow, s.head.code), readRow(disk, s.prefix+metadataRow, s.metadata.code))
	_, s.nextExpiry = s.expiredKeys(0, 0)
	return s, errors.Join(err, s.sessions.load(), s.locks.load(), s.loadDiscards(), disk.Err())
}

// apply applies one entry. If any part of it is not understood, none of it is applied.
func (s *state) apply(index uint64, data []byte, understood uint64) error {
	a := entryPayload{proposals: s.proposals}
	defer func() { s.proposals = slices.Delete(a.proposals, 0, len(a.proposals)) }()
	if codec.Decode(data, a.code) != nil {
		return ErrUnknownEntry
	}
	if level := s.levelAfter(&a); level > s.level {
		if err := checkLevel(level, understood); err != nil {
			return err
		}
		s.level = level
		s.saveMetadata()
	}
	s.time = max(s.time, a.time)
	s.expireKeys(a.proposals)
	s.locks.dropIf(func(c *lockSet) bool { return c.expires <= s.time })
	for i := range a.proposals {
		s.proposalIndex = uint64(i)
		s.applyProposal(&a.proposals[i])
	}
	for _, id := range s.sessions.expire(s.time) {
		s.locks.dropSession(id)
	}
	s.appendPage(index)
	s.compact()
	return nil
}

func (s *state) applyProposal(p *Proposal) {
	switch p.Verb {
	case open:
		s.sessions.open(p.Session, &s.lastSession).touch(s.time.add(s.rules.SessionLife))
	case raise: // already applied, before the rest of its entry
	case evict:
		s.locks.dropSession(p.Session)
	case Commit, Series, Lock, Release, Reseat, Discard, Control:
		session := s.sessions.find(p.Session)
		if session == nil || !session.isNew(p.Number) {
			return
		}
		answer := s.decide(p)
		answer.Version = s.version
		c := codec.Writer(s.scratch[:0])
		answer.Code(&c)
		s.hash = xxh3.HashSeed(c.Written(), s.hash)
		session.remember(p, answer)
		session.touch(s.time.add(s.rules.SessionLife))
	}
}

// save writes the in-memory part of the state to the buffer. It must be called before the buffer's
// batch is taken, so that the applied index is written atomically with the effects of the entries.
func (s *state) save() {
	s.sessions.save()
	s.saveSizes()
	s.disk.Set(s.prefix+headRow, codec.Encode(s.head.code))
}

func (s *state) saveMetadata() { s.disk.Set(s.prefix+metadataRow, codec.Encode(s.metadata.code)) }

// due returns the earliest time at which a key, a lock or a session expires.
func (s *state) due() Time { return min(s.nextExpiry, s.locks.due(), s.sessions.due()) }

// contents returns a reader of the shard over rows, which must reflect the current state.
func (s *state) contents(rows store.Reader) contents {
	return contents{
		rows: rows, cache: s.cache, id: s.id, prefix: s.prefix, keys: s.keys, version: s.version, compacted: s.compacted, open: s.page.changes,
		level: s.level, time: s.time, nextExpiry: s.nextExpiry, stateID: s.stateID, data: s.data, served: s.served,
	}
}

// commit applies the writes of a certified request. Every transaction of a series takes a version,
// even one that writes nothing, so that a client can compute its own version by counting back from
// the last.
func (s *state) commit(r *Request) {
	for first, writes := range r.transactions() {
		if len(writes) > 0 || r.Verb == Series {
			s.version++
		}
		s.write(writes, first)
	}
}

// write applies the writes of one transaction. first is the index of writes[0] within its request.
func (s *state) write(writes []Write, first int) {
	for i, w := range writes {
		e := Entry{Key: w.Key, Value: w.Value, RecordsPrevious: w.RecordsPrevious}
		switch {
		case w.Delete, w.Ends != 0 && w.Ends <= s.time:
			e.Value, e.Fate = nil, Deleted
		case w.Ends != 0:
			e.Ends = w.Ends
		case w.TTL == KeepTTL:
			old, err := s.contents(s.disk).Get(w.Key)
			s.disk.Fail(err)
			e.Ends = old.Ends
		case w.TTL > 0:
			e.Ends = s.time.add(w.TTL)
		}
		s.change(e, source{s.proposalIndex, uint64(first + i)})
	}
}

// change is the only function that modifies a key that the shard serves. It keeps the change log
// and the cache consistent with the data.
func (s *state) change(e Entry, from source) {
	old, err := s.contents(s.disk).stored(e.Key)
	s.disk.Fail(err)
	if old.Version == 0 && e.Fate != Stored {
		return
	}
	if e.Ends != 0 {
		s.nextExpiry = min(s.nextExpiry, e.Ends)
	}
	if e.RecordsPrevious || e.Fate == Expired && old.RecordsPrevious {
		e.RecordsPrevious, e.Previous = true, s.previousOf(old)
	}
	e.Version = s.version
	key, row := s.replaceRow(&old, &e)
	s.page.add(change{e, from})
	s.changed.note(e.Key, e.Version)
	s.cache.Change(key[len(s.data):], store.Cached{Row: row, Since: uint64(e.Version)})
}

// replaceRow writes or deletes a data row, and updates the hash, the table sizes and the expiry index.
func (s *state) replaceRow(old, e *Entry) (key string, row []byte) {
	if old.Ends != 0 {
		s.disk.Set(s.expiryRow(old.Ends, e.Key), nil)
	}
	if e.Ends != 0 {
		s.disk.Set(s.expiryRow(e.Ends, e.Key), []byte{format})
	}
	key, row = s.data+string(e.Key), e.encode()
	s.count(old, e)
	s.hash = xxh3.HashSeed(row, xxh3.HashStringSeed(key, s.hash))
	if e.Fate != Stored {
		row = nil
	}
	s.disk.Set(key, row)
	return key, row
}

// Size is the size of a table within a shard.
type Size struct {
	Keys int64
	// Bytes is the total length of the key names and values.
	Bytes int64
}

func (z *Size) code(c *codec.Coder) {
	codec.Number(c, &z.Keys)
	codec.Number(c, &z.Bytes)
}

func (z Size) plus(other Size) Size { return Size{z.Keys + other.Keys, z.Bytes + other.Bytes} }

func (e *Entry) signedSize(sign int64) Size {
	if e.Version == 0 || e.Fate != Stored {
		return Size{}
	}
	return Size{sign, sign * int64(len(e.Key.Name())+len(e.Value))}
}

// StoredSize returns a table's stored totals, which include expired rows.
func (c contents) StoredSize(t Table) (z Size, err error) {
	key := sizeRow(c.prefix, t)
	row, err := c.rows.Get(key)
	if err == nil && row != nil {
		err = decodeRow(key, row, z.code)
	}
	return z, err
}

func sizeRow(prefix string, t Table) string { return prefix + sizeRows + ordered(t) }

// count updates the table's size for the replacement of one entry by another.
func (s *state) count(before, after *Entry) {
	t := after.Key.Table()
	s.growth[t] = s.growth[t].plus(before.signedSize(-1)).plus(after.signedSize(1))
}

// saveSizes writes the changed totals. An empty table has no row.
func (s *state) saveSizes() {
	for t, growth := range s.growth {
		if growth == (Size{}) {
			continue
		}
		z, err := s.contents(s.disk).StoredSize(t)
		s.disk.Fail(err)
		var row []byte
		if z = z.plus(growth); z.Keys != 0 {
			row = codec.Encode(z.code)
		}
		s.disk.Set(sizeRow(s.prefix, t), row)
	}
	clear(s.growth)
}
