package shard

import (
	"github.com/kvnode/kvnode/strong/store"
)

// maxFillBytes is roughly how much of the change log is rewritten in one tick.
const maxFillBytes = 4 << 20

// appendPage adds the changes of the entry that was just applied to the change log.
func (s *state) appendPage(index uint64) {
	if len(s.page.changes) > 0 {
		s.page.index = index
		s.disk.Set(pageRow(s.prefix, s.version), s.page.encode())
		s.changeBytes += s.page.bytes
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
// entries can be truncated. It stops after about room bytes, and returns the index that it has
// reached. Under heavy load there is nothing to copy, because pages are compacted long before their
// entries are truncated.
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
