package feed

// An entry with patches has a form byte of its own, the Bytes and Sum of a reference, a list with the form of each
// value, and then an ordinary entry in which the patches take the place of their values. The list describes the
// entry's own value, those of its siblings, and that of its base.

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/kv"
)

// The forms of a value.
const (
	wholeValue = iota
	// patchedValue is a patch: of the entry's own value against an earlier one, and of any other against that value.
	patchedValue
	// sameValue is equal to the entry's own value, and is left out.
	sameValue
)

// Patched describes an entry that must be expanded before it is used.
type Patched struct {
	// Reference lets a device fetch the entry if it cannot expand it.
	Reference

	forms []byte
}

// SourceID names a value from which a patch may be made. Zero names none.
type SourceID uint64

// IsWorthPatching reports whether a value is of a size at which it may be a patch's source or result.
func IsWorthPatching(value []byte) bool {
	return len(value) >= patch.MinBytes && len(value) <= kv.MaxValueBytes
}

// SourceIDOf returns the ID of a value, or zero if that is not worth patching.
func SourceIDOf(value []byte) SourceID {
	if !IsWorthPatching(value) {
		return 0
	}
	return SourceID(xxh3.Hash(value))
}

// AppendPatched takes the place of AppendEntry and AppendOverlaps for a replica with Request.ReadsPatches. source is
// the key's value at the replica, or nil. It appends nothing, and returns false, if no value is worth a patch.
func AppendPatched(b []byte, e *kv.Entry, source []byte) (_ []byte, ok bool) {
	hasOtherValues := len(e.Siblings) > 1 || e.Base != nil
	hasLargeValue := e.Exists() && len(e.Values) == 0 && IsWorthPatching(e.Value)
	if !hasLargeValue || source == nil && !hasOtherValues {
		return b, false
	}
	packed, p := *e, Patched{}
	values := valuesOf(&packed)
	addValue(&p, values[0], source)
	for _, value := range values[1:] {
		if bytes.Equal(*value, e.Value) {
			p.forms, *value = append(p.forms, sameValue), nil
		} else {
			addValue(&p, value, e.Value)
		}
	}
	// Beyond maxSiblingBytes, AppendEntry leaves values out, and both forms must give the same entry.
	if !slices.Contains(p.forms, patchedValue) || p.Bytes > maxSiblingBytes/2 {
		return b, false
	}
	p.Sum = HashOf(e)
	return p.append(b, &packed), true
}

// valuesOf gives an entry siblings and a base of its own, and returns the places of all its values.
func valuesOf(e *kv.Entry) []*[]byte {
	values := []*[]byte{&e.Value}
	e.Siblings = slices.Clone(e.Siblings)
	for i := range e.Siblings {
		values = append(values, &e.Siblings[i].Value)
	}
	if e.Base != nil {
		e.Base = new(*e.Base)
		values = append(values, &e.Base.Value)
	}
	return values
}

// addValue notes the next value of an entry, and replaces it by a patch if that saves enough.
func addValue(p *Patched, value *[]byte, source []byte) {
	p.Bytes += len(*value)
	form := byte(wholeValue)
	if source != nil && IsWorthPatching(*value) {
		if made := patch.Make(source, *value, patch.XXH3); made != nil {
			form, *value = patchedValue, made
		}
	}
	p.forms = append(p.forms, form)
}

func (p Patched) append(b []byte, packed *kv.Entry) []byte {
	b = binary.BigEndian.AppendUint64(binary.AppendUvarint(append(b, entryWithPatches), uint64(p.Bytes)), p.Sum)
	return AppendOverlaps(AppendEntry(varfield.AppendText(b, p.forms), packed), packed)
}

// Expand returns the entry that was encoded. One of the sources must be the value from which the core has made its
// patch, if it has made one. The errors are those of patch.Apply.
func (p Patched) Expand(packed kv.Entry, sources ...[]byte) (kv.Entry, error) {
	for i, value := range valuesOf(&packed) {
		var err error
		switch p.forms[i] {
		case patchedValue:
			*value, err = applyToAny(sources, *value)
		case sameValue:
			*value = packed.Value
		}
		if err != nil {
			return kv.Entry{}, fmt.Errorf("expand the entry of key %.64q: %w", packed.Key, err)
		}
		if i == 0 {
			sources = [][]byte{packed.Value}
		}
	}
	return packed, nil
}

func applyToAny(sources [][]byte, p []byte) (value []byte, err error) {
	err = patch.ErrMismatch
	for i := 0; i < len(sources) && err != nil; i++ {
		value, err = patch.Apply(sources[i], p, kv.MaxValueBytes)
	}
	return value, err
}

// addPatched parses an entry with patches after its form byte.
func (p *parser) addPatched(s *Section) {
	if s.Patched == nil {
		s.Patched = map[int]Patched{}
	}
	patched, packed := p.patched()
	s.Patched[len(s.Entries)], s.Entries = patched, appendCharged(p, s.Entries, packed)
}

// patched charges the parser for the expanded values, so that a small message cannot claim much memory.
func (p *parser) patched() (Patched, kv.Entry) {
	patched := Patched{Bytes: int(p.UpTo(MaxFrameBytes)), Sum: p.sum(), forms: p.Bytes()}
	p.Need(p.Byte() == storedEntry)
	packed := p.entry(storedEntry)
	values := valuesOf(&packed)
	if !p.Need(len(patched.forms) == len(values) && slices.Max(patched.forms) <= sameValue) {
		return Patched{}, kv.Entry{}
	}
	for i, value := range values {
		if patched.forms[i] == patchedValue {
			size, _ := patch.ResultBytes(*value) // Expand refuses a patch that is damaged or too large
			p.room -= min(size, kv.MaxValueBytes)
		}
	}
	p.Need(p.room >= 0)
	return patched, packed
}

// decodePatched is DecodeEntry for what AppendPatched has appended.
func decodePatched(b []byte, sources [][]byte) (kv.Entry, error) {
	p := &parser{Parser: varfield.NewParser(b[1:], errTruncated), room: MaxFrameBytes}
	patched, packed := p.patched()
	if err := p.End(); err != nil {
		return kv.Entry{}, err
	}
	return patched.Expand(packed, sources...)
}
