package replica

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	scratchfile "github.com/kvnode/kvnode/internal/base/scratch"
	"github.com/kvnode/kvnode/internal/model/erasure"
)

// locator is what a spilled cell has instead of its value. The scratch file has the value, followed by the notes.
type locator struct {
	offset             int64
	valueLen, notesLen int
	valueHash          xxh3.Uint128
	notesHash          uint32
}

const locatorSize = 32

func (l locator) encode() []byte {
	b := binary.LittleEndian.AppendUint64(make([]byte, 0, locatorSize), uint64(l.offset)<<16|uint64(l.notesLen))
	b = binary.LittleEndian.AppendUint64(b, uint64(l.valueLen)<<32|uint64(l.notesHash))
	return binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, l.valueHash.Hi), l.valueHash.Lo)
}

func decodeLocator(b []byte) locator {
	word := func(i int) uint64 { return binary.LittleEndian.Uint64(b[8*i:]) }
	return locator{
		offset: int64(word(0) >> 16), notesLen: int(uint16(word(0))), valueLen: int(word(1) >> 32), notesHash: uint32(word(1)),
		valueHash: xxh3.Uint128{Hi: word(2), Lo: word(3)},
	}
}

// Spilled is a key's only version, whose value and notes are in the scratch file. It is not a [Version], and becomes one
// only with bytes that have its hashes. It may be used without the lock.
type Spilled struct {
	key  string
	head Version // without its value and notes
	at   locator
}

// Key returns the key.
func (s *Spilled) Key() string { return s.key }

// Place returns where the scratch file has the bytes for [Spilled.With].
func (s *Spilled) Place() scratchfile.Place {
	return scratchfile.Place{Offset: s.at.offset, Size: s.at.valueLen + s.at.notesLen}
}

// Size returns the length of the value.
func (s *Spilled) Size() int { return s.at.valueLen }

// Dot returns the version's dot.
func (s *Spilled) Dot() clock.Dot { return s.head.Dot }

// Ends returns the version's expiry time.
func (s *Spilled) Ends() Instant { return s.head.Ends }

// Provenance returns the version's provenance.
func (s *Spilled) Provenance() erasure.Provenance { return s.head.Provenance() }

// With returns the whole version, and reports whether b is what was spilled. The version retains b.
func (s *Spilled) With(b []byte) (_ Version, ok bool) {
	n := s.at.valueLen
	isIntact := len(b) == n+s.at.notesLen && xxh3.Hash128(b[:n]) == s.at.valueHash && uint32(xxh3.Hash(b[n:])) == s.at.notesHash
	if !isIntact {
		return Version{}, false
	}
	v := s.head
	v.Value = b[:n:n]
	v.Past = v.Past.withMetadata(v.metadata().WithNotes(merge.Notes(b[n:])))
	return v, true
}

// WithPersisted is With for the key's [PersistedObject], which it does not retain.
func (s *Spilled) WithPersisted(object []byte) (_ Version, ok bool) {
	_, b, _ := cutSum(object[min(len(object), 1):])
	d, err := ParseDelta(b)
	hasOneVersion := err == nil && len(d.Objects) == 1 && len(d.Objects[0].Object.Versions) == 1
	if !hasOneVersion {
		return Version{}, false
	}
	v := &d.Objects[0].Object.Versions[0]
	return s.With(append(slices.Clone(v.Value), v.Notes()...))
}

func (s *Spilled) isSame(other *Spilled) bool {
	return s.at == other.at && s.head.Dot == other.head.Dot
}

// fingerprint is that of the whole version.
func (s *Spilled) fingerprint() sum128 {
	var buf [256]byte
	b := append(binary.AppendUvarint(buf[:0], uint64(len(s.key))), s.key...)
	h := xxh3.Hash128(s.head.appendFingerprint(b, s.at.valueHash))
	return sum128{h.Hi, h.Lo}
}

// Spillable is a value that may leave memory. It may be used without the lock.
type Spillable struct {
	key     hashedKey
	version Version
	at      locator
}

// Store writes the value to a scratch file. After that it must be passed to [Replica.Spill].
func (s *Spillable) Store(f *scratchfile.File) error {
	value, notes := s.version.Value, s.version.Notes()
	place, err := f.Write(append(slices.Clip(value), notes...))
	s.at = locator{
		offset: place.Offset, valueLen: len(value), notesLen: len(notes),
		valueHash: xxh3.Hash128(value), notesHash: uint32(xxh3.HashString(string(notes))),
	}
	return err
}

// pastWithoutNotes returns the Past of a version without ancestors, in memory that it shares with no value.
func (cs *cells) pastWithoutNotes(v *Version) *Ancestry {
	var past *Ancestry
	switch {
	case v.Past.isRoot():
		past = cs.rootAncestry
	case v.Past.isForgotten():
		past = cs.forgotten
	}
	m := v.metadata().WithNotes("")
	if m == nil {
		return past
	}
	provenance := erasure.Provenance(strings.Clone(string(m.Provenance)))
	return past.withMetadata(&merge.Metadata{User: strings.Clone(m.User), Device: m.Device, Provenance: provenance})
}
