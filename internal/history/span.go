package history

// A bulk undo is one write for many edits, none of which may be undone again. Its write ID says which they are, because
// the ID reaches every node and every backup with the write itself:
//
//	checksum (2 bytes), hash of the author (2), time of the first edit (6), time of the last (6)
//
// That is combined with a hash of the key.

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
)

// tick is a time of acceptance in 48 bits: the milliseconds, and six bits that follow the counter.
type tick uint64

const tickBits = 48

// tickOf tells apart the first 32 writes of a millisecond. Their counters grow by one, or by 1024 if they name a user.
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
}

// authorHash stands for a user with all devices, and deviceHash for a user with one.
func authorHash(h *Head) uint16 { return uint16(xxh3.HashString(h.User)) }
func deviceHash(h *Head) uint16 { return uint16(xxh3.HashString(h.User + "\x00" + h.Device)) }

func (s span) has(h *Head) bool {
	at := tickOf(h.Accepted)
	isWithin := s.from <= at && at <= s.to
	return isWithin && (s.author == authorHash(h) || s.author == deviceHash(h))
}

func (s span) id(key string) (id ID) {
	binary.BigEndian.PutUint64(id[8:], uint64(s.to))
	binary.BigEndian.PutUint64(id[2:], uint64(s.author)<<tickBits|uint64(s.from))
	binary.BigEndian.PutUint16(id[:], uint16(xxh3.Hash(id[2:])))
	return id.withKey(key)
}

// span reports whether the edit is a bulk undo. Of other IDs, one in two million has a valid checksum and plausible
// times, and its span then has no edits unless the author's hash matches too.
func (p Position) span(key string) (_ span, isBulk bool) {
	const mask = 1<<tickBits - 1
	id := p.ID.withKey(key)
	first := binary.BigEndian.Uint64(id[2:])
	s := span{uint16(first >> tickBits), tick(first & mask), tick(binary.BigEndian.Uint64(id[8:]) & mask)}
	latest := tickOf(clock.TimestampOf(p.Accepted.Time().Add(clock.MaxDrift)))
	isPlausible := latest/2 < s.from && s.from <= s.to && s.to <= latest
	return s, isPlausible && s.id(key) == p.ID
}

// isInEffect reports whether an edit is not undone, or has been redone as often as undone.
func isInEffect(id ID, has func(ID) bool) bool {
	is := true
	for id = id.OfUndo(); has(id); id = id.OfUndo() {
		is = !is
	}
	return is
}

type spans []span

// bulkUndos returns the spans of those that are in effect.
func (k *keyHistory) bulkUndos() (inEffect spans) {
	if !k.HasBulkUndos {
		return nil
	}
	var all spans
	k.b.scan(k.row(entryTag, nil), prefixEnd(k.row(entryTag, nil)), func(row, _ []byte) bool {
		if s, isBulk := positionAtEnd(row).span(k.key); isBulk {
			all = append(all, s)
		}
		return true
	})
	for _, s := range all {
		if isInEffect(s.id(k.key), k.has) {
			inEffect = append(inEffect, s)
		}
	}
	return inEffect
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
