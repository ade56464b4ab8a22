package history

// A bulk undo is one write for many edits, none of which may be undone again. Its write ID says which they are, because
// the ID reaches every node and every backup with the write itself:
//
//	checksum (2 bytes), hash of the author (2), time of the first edit (6), time of the last (6)
//
// That is combined with a hash of the key. The ID of a correction (correct.go) has the same form, with an inverted checksum.

import (
	"encoding/binary"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// tick is a time of acceptance in 48 bits: the milliseconds, and six bits that follow the counter.
type tick uint64

const tickBits = 48

// tickOf tells apart the first 32 writes of a millisecond. Their counters grow by one, or by 1024 if they have a user's tag.
func tickOf(t clock.Timestamp) tick {
	counter := t & 0xffff
	return tick(t>>16<<6 | (min(counter, 32) + min(counter>>10, 31)))
}

// withKey makes an ID specific to a key, and is its own inverse. The keys of a batch are edited at the same time, and a
// partition would take the second write with one ID for a repetition of the first.
func (id ID) withKey(key string) ID {
	for i, b := range xxh3.HashString128(key).Bytes() {
		id[i] ^= b
	}
	return id
}

// span is the edits of one author that were accepted from one time to another, including both.
type span struct {
	author   uint16
	from, to tick
	// isCorrection says that the span has no edits. Its write has only computed the value again, from the time from on.
	isCorrection bool
}

// authorHash stands for a user with all devices, and deviceHash for a user with one.
func authorHash(h *Head) uint16 { return uint16(xxh3.HashString(h.User)) }
func deviceHash(h *Head) uint16 { return uint16(personOf(h)) }

func (s span) has(h *Head) bool {
	at := tickOf(h.Accepted)
	isWithin := s.from <= at && at <= s.to
	return isWithin && !s.isCorrection && (s.author == authorHash(h) || s.author == deviceHash(h))
}

func (s span) id(key string) (id ID) {
	binary.BigEndian.PutUint64(id[8:], uint64(s.to))
	binary.BigEndian.PutUint64(id[2:], uint64(s.author)<<tickBits|uint64(s.from))
	checksum := uint16(xxh3.Hash(id[2:]))
	if s.isCorrection {
		checksum = ^checksum
	}
	binary.BigEndian.PutUint16(id[:], checksum)
	return id.withKey(key)
}

// span reports whether the edit is a bulk undo. Of other IDs, one in a million has a valid checksum and plausible
// times, and its span then has no edits unless the author's hash matches too.
func (p Position) span(key string) (_ span, isBulk bool) {
	const mask = 1<<tickBits - 1
	id := p.ID.withKey(key)
	first := binary.BigEndian.Uint64(id[2:])
	s := span{author: uint16(first >> tickBits), from: tick(first & mask), to: tick(binary.BigEndian.Uint64(id[8:]) & mask)}
	s.isCorrection = binary.BigEndian.Uint16(id[:]) != uint16(xxh3.Hash(id[2:]))
	latest := tickOf(clock.TimestampOf(p.Accepted.Time().Add(clock.MaxDrift)))
	isPlausible := latest/2 < s.from && s.from <= s.to && s.to <= latest
	return s, isPlausible && s.id(key) == p.ID
}

func (p Position) isCorrection(key string) bool {
	s, isBulk := p.span(key)
	return isBulk && s.isCorrection
}

type spans []span

// undos collects the undos that are in effect. It must visit a key's edits newest first, since any undo may itself have
// been taken back by a later one, alone or in bulk.
type undos struct {
	key      string
	bulk     spans
	isUndone map[ID]bool
}

func newUndos(key string) *undos { return &undos{key: key, isUndone: map[ID]bool{}} }

// has reports whether one of the undos has taken an edit back.
func (u *undos) has(h *Head) bool { return u.isUndone[h.ID] || u.bulk.covering(u.key, h) != (ID{}) }

// visit reports whether an edit is in effect.
func (u *undos) visit(h *Head) bool {
	if u.has(h) {
		return false
	}
	if s, isBulk := h.span(u.key); isBulk {
		u.bulk = append(u.bulk, s)
	} else {
		u.isUndone[h.ID.undone()] = true
	}
	return true
}

func (k *keyHistory) idsOfBulkUndos() (ids []ID) {
	if k.BulkUndos != nil {
		return *k.BulkUndos
	}
	k.b.scan(k.row(entryTag, nil), prefixEnd(k.row(entryTag, nil)), func(row, _ []byte) bool {
		at := positionAtEnd(row)
		if _, isBulk := at.span(k.key); isBulk {
			ids = append(ids, at.ID)
		}
		return true
	})
	return ids
}

// bulkUndos returns the spans of those that are in effect.
func (k *keyHistory) bulkUndos() spans {
	if !k.HasBulkUndos {
		return nil
	}
	var heads []Head
	for _, id := range k.idsOfBulkUndos() {
		for h, found := k.head(id); found; h, found = k.head(h.ID.OfUndo()) {
			heads = append(heads, h)
		}
	}
	slices.SortFunc(heads, func(a, b Head) int { return b.compareAcceptance(a.Position) })
	inEffect := newUndos(k.key)
	for i := range heads {
		inEffect.visit(&heads[i])
	}
	return inEffect.bulk
}

// markUndone sets IsUndone and BulkUndo. An undo does not count once a bulk undo has taken it back.
func (k *keyHistory) markUndone(h *Head, bulkUndos spans) {
	h.BulkUndo = bulkUndos.covering(k.key, h)
	h.IsUndone = k.HasUndos && k.has(h.ID.OfUndo())
	if h.IsUndone && len(bulkUndos) > 0 {
		undo, _ := k.head(h.ID.OfUndo())
		h.IsUndone = bulkUndos.covering(k.key, &undo) == ID{}
	}
}

// covering returns the ID of the first span that has an edit, or the zero ID.
func (all spans) covering(key string, h *Head) ID {
	for _, s := range all {
		if s.has(h) {
			return s.id(key)
		}
	}
	return ID{}
}
