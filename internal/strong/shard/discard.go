package shard

// Discarding the values of dropped tables.
//
// The change log would keep the values of a dropped table until newer changes push them out, which
// on a quiet shard is never. A Discard request lets each replica remove them in the background.
//
// Keys, versions and the accounted sizes of pages are preserved, and certification reads nothing
// else. Replicas therefore make the same decisions however far each has progressed, and the changes
// of other tables are kept for as long as they would have been.

import (
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

const (
	// discardInterval is the time between scans of the change log. A table waits for at least
	// one full interval, during which its watchers can still read its last changes.
	discardInterval = 15 * time.Second
	// manyChanges is the number of changes to discarded tables at which a pass also clears the row
	// cache, which holds an item for each deleted key.
	manyChanges = 10_000
)

// AllowsDiscard reports whether every member of the group understands Discard requests.
func (v *View) AllowsDiscard() bool { return v.level >= level2 }

// discards tracks the dropped tables whose values may still be in the change log. Each has a row in
// the store, so that the work survives a restart.
type discards struct {
	// A table moves from fresh to waiting to active, one stage per interval.
	fresh, waiting, active []Table
	due                    time.Duration
	// The field at is the version that the pass for the active tables has reached. numChanges is
	// how many of their changes it has seen.
	at         Version
	numChanges int
}

func (d *discards) isEmpty() bool { return len(d.fresh)+len(d.waiting)+len(d.active) == 0 }

func (s *state) discardRow(t Table) string { return s.prefix + discardRows + ordered(t) }

func (s *state) discard(t Table) {
	s.disk.Set(s.discardRow(t), []byte{format})
	s.discards.fresh = append(s.discards.fresh, t)
}

func (s *state) loadDiscards() error {
	prefix := s.prefix + discardRows
	return s.disk.Scan(prefix, prefix+prefixEnd, store.Ascending, func(key string, _ []byte) bool {
		s.discards.fresh = append(s.discards.fresh, Table(numberAt(key[len(prefix):])))
		return true
	})
}

// tickDiscards does a bounded amount of discarding.
func (s *state) tickDiscards(now time.Duration) {
	d := &s.discards
	if len(d.active) == 0 && !d.isEmpty() && now >= d.due {
		*d = discards{waiting: d.fresh, active: d.waiting, due: now + discardInterval}
		slices.Sort(d.active)
	}
	if len(d.active) == 0 || s.stripPages() {
		return
	}
	for _, t := range d.active {
		s.disk.Set(s.discardRow(t), nil)
	}
	if d.numChanges >= manyChanges {
		s.cache = store.NewCache(s.cacheBytes) // existing views keep the old cache
	}
	d.active = nil
}

// stripPages removes the active tables' values from the next pages, and reports whether more may follow.
func (s *state) stripPages() (hasMore bool) {
	var rows []row // from the first modified page on
	d, room, numNeeded := &s.discards, maxFillBytes, 0
	s.disk.Fail(scanPages(s.disk, s.prefix, max(d.at, s.compacted), func(last Version, p *page) bool {
		isChanged, err := d.strip(p)
		s.disk.Fail(err)
		if isChanged || len(rows) > 0 {
			rows = append(rows, row{pageRow(s.prefix, last), p.encode()})
		}
		if isChanged {
			numNeeded = len(rows)
		}
		d.at, room = last, room-p.bytes
		return room > 0
	}))
	if rows = rows[:numNeeded]; len(rows) > 0 {
		// The store reclaims deleted ranges promptly, but overwritten rows only under write load.
		s.disk.Queue(store.Op{Kind: store.Clear, Key: rows[0].key, To: rows[len(rows)-1].key + "\x00"})
	}
	for _, r := range rows {
		s.disk.Set(r.key, r.value)
	}
	return room <= 0
}

// strip removes the active tables' new and previous values from a page, and reports whether it had
// any.
func (d *discards) strip(p *page) (isChanged bool, _ error) {
	all, err := p.decodeChanges()
	if err != nil {
		return false, err
	}
	for i := range all {
		if _, isActive := slices.BinarySearch(d.active, all[i].Key.Table()); !isActive {
			continue
		}
		if old := all[i].Previous; old != nil && len(old.Value) > 0 {
			*old, isChanged = Previous{IsOmitted: true}, true
		}
		if d.numChanges++; all[i].Fate != Stored {
			continue
		}
		if all[i].Fate, isChanged = Discarded, true; p.values != nil {
			p.values[i] = nil
		}
	}
	if isChanged {
		p.changes = codec.Encode(func(c *codec.Coder) { codec.Rest(c, &all, (*change).code) })
	}
	return isChanged, nil
}
