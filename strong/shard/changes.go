package shard

import (
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/strong/store"
)

// write applies the writes of one transaction. first is the index of writes[0] within its request.
func (s *state) write(writes []Write, first int) {
	for i, w := range writes {
		e := Entry{Key: w.Key, Value: w.Value}
		switch {
		case w.Delete:
			e.Value, e.Fate = nil, Deleted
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

// change is the only function that modifies a key. It keeps the change log, the hash, the table
// sizes, the expiry index and the cache consistent with the data.
func (s *state) change(e Entry, from source) {
	old, err := s.contents(s.disk).stored(e.Key)
	s.disk.Fail(err)
	if old.Version == 0 && e.Fate != Stored {
		return
	}
	if old.Ends != 0 {
		s.disk.Set(s.expiryRow(old.Ends, e.Key), nil)
	}
	if e.Ends != 0 {
		s.disk.Set(s.expiryRow(e.Ends, e.Key), []byte{format})
		s.nextExpiry = min(s.nextExpiry, e.Ends)
	}
	e.Version = s.version
	key, row := dataRows+string(e.Key), e.encode()
	s.count(&old, &e)
	s.page.add(change{e, from})
	s.changed.note(e.Key, e.Version)
	s.hash = xxh3.HashSeed(row, xxh3.HashStringSeed(key, s.hash))
	if e.Fate != Stored {
		row = nil
	}
	s.disk.Set(key, row)
	s.cache.Change(key[len(dataRows):], store.Cached{Row: row, Since: uint64(e.Version)})
}
