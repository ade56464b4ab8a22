package feed

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/partial"
	"github.com/kvnode/kvnode/kv"
)

// The first byte of an entry says which form it has.
const (
	endOfEntries = iota
	deletedEntry
	storedEntry
	// overlapsOfEntry is not an entry, but adds the overlaps to the one before it.
	overlapsOfEntry
	referenceToEntry
	entryWithPatches
	// hashesOfSiblings belongs to the entry before it, too.
	hashesOfSiblings
)

// maxSiblingBytes limits the values of an entry's siblings and base, so that every entry fits into a
// frame. Values beyond it are left out; the entry's own value never is.
const maxSiblingBytes = 64 << 20

// AppendEntry appends an entry of a section.
func AppendEntry(b []byte, e *kv.Entry) []byte { return appendEntry(b, e, varfield.AppendText) }

// EntryBytes returns the size of what AppendEntry and AppendOverlaps append, without copying the values. It is an
// estimate for an entry whose siblings exceed their limit.
func EntryBytes(e *kv.Entry) int {
	valueBytes := 0
	rest := appendEntry(nil, e, func(b, value []byte) []byte {
		valueBytes += len(value)
		return binary.AppendUvarint(b, uint64(len(value)))
	})
	return len(AppendOverlaps(rest, e)) + min(valueBytes, len(e.Value)+maxSiblingBytes)
}

func appendEntry(b []byte, e *kv.Entry, appendValue func(b, value []byte) []byte) []byte {
	if !e.Exists() {
		return varfield.AppendText(append(b, deletedEntry), e.Key)
	}
	hasConflict := e.State != kv.Single || e.Reason != "" || e.Conflict != ""
	b = appendFlags(varfield.AppendText(append(b, storedEntry), e.Key), e.Persistent, e.New, len(e.Values) > 0, hasConflict, e.Base != nil)
	if len(e.Values) > 0 {
		b = appendList(b, e.Values, varfield.AppendText)
	} else {
		b = appendValue(b, e.Value)
	}
	b = appendTime(varfield.AppendText(b, e.Context), e.Expires)
	if hasConflict {
		b = varfield.AppendText(varfield.AppendText(varfield.AppendText(b, string(e.State)), e.Reason), e.Conflict)
	}
	end := len(b) + maxSiblingBytes
	b = binary.AppendUvarint(b, uint64(len(e.Siblings)))
	for i := range e.Siblings {
		b = appendVersion(b, &e.Siblings[i], e.Value, end, appendValue)
	}
	if e.Base != nil {
		b = appendVersion(b, e.Base, e.Value, end, appendValue)
	}
	return b
}

// AppendOverlaps follows AppendEntry, and appends the entry's overlaps if it has any.
func AppendOverlaps(b []byte, e *kv.Entry) []byte {
	if e.NumOverlaps == 0 || !e.Exists() {
		return b
	}
	return appendList(binary.AppendUvarint(append(b, overlapsOfEntry), uint64(e.NumOverlaps)), e.Overlaps, varfield.AppendText)
}

// appendVersion appends a version. It omits the value if that is the one shown, or would take b
// beyond the length end.
func appendVersion(b []byte, v *kv.Version, shown []byte, end int, appendValue func(b, value []byte) []byte) []byte {
	isShown := (v.Value == nil) == (shown == nil) && bytes.Equal(v.Value, shown)
	hasValue, hasActor := !isShown && v.Value != nil && len(b)+len(v.Value) <= end, v.Actor != clock.Actor{}
	if b = appendFlags(b, v.Deleted, isShown, hasValue, hasActor); hasValue {
		b = appendValue(b, v.Value)
	}
	if hasActor {
		actor := v.Actor.Bytes()
		b = append(b, actor[:]...)
	}
	return appendTime(varfield.AppendText(appendTime(binary.AppendUvarint(b, uint64(v.Stamp)), v.Time), v.Dot), v.Expires)
}

func (p *parser) entry(form byte) kv.Entry {
	e := kv.Entry{Key: p.Text(), Deleted: form == deletedEntry}
	if p.Need(form <= storedEntry); e.Deleted {
		return e
	}
	var hasValues, hasConflict, hasBase bool
	if p.flags(&e.Persistent, &e.New, &hasValues, &hasConflict, &hasBase); hasValues {
		e.Values = parseList(p, p.Bytes)
		p.Need(len(e.Values) > 0)
	} else {
		e.Value = p.Bytes()
	}
	if e.Context, e.Expires, e.State = p.Text(), p.time(), kv.Single; hasConflict {
		e.State, e.Reason, e.Conflict = kv.State(p.Text()), p.Text(), p.Text()
	}
	e.Siblings = parseList(p, func() kv.Version { return p.version(e.Value) })
	if p.Need(len(e.Siblings) > 0); hasBase {
		e.Base = &appendCharged(p, nil, p.version(e.Value))[0]
	}
	// Merged is not encoded, and stored copies have no such flag.
	e.Merged = e.State == kv.Resolved && partial.ListsVersions(e.Context)
	if len(p.Left()) > 0 && p.Left()[0] == overlapsOfEntry {
		p.Take(1)
		e.NumOverlaps, e.Overlaps = int(min(p.Number(), math.MaxInt32)), parseList(p, p.Text)
		p.Need(e.NumOverlaps > 0)
	}
	p.skipSiblingHashes(&e)
	return e
}

func (p *parser) version(shown []byte) (v kv.Version) {
	var isShown, hasValue, hasActor bool
	switch p.flags(&v.Deleted, &isShown, &hasValue, &hasActor); {
	case isShown:
		v.Value = shown
	case hasValue:
		v.Value = p.Bytes()
	}
	if hasActor {
		var actor [clock.ActorSize]byte
		copy(actor[:], p.Take(clock.ActorSize))
		v.Actor = clock.ActorFrom(actor)
	}
	v.Stamp, v.Time, v.Dot, v.Expires = clock.Timestamp(p.Number()), p.time(), p.Text(), p.time()
	return v
}
