package journal

// A segment begins with fileHeader, which has the version of the format. Records follow:
//
//	length    of the head, in four bytes, big-endian
//	head      storedHead
//	summary   storedSummary: what a brief listing shows
//	values    storedValues, compressed with S2
//
// The last three are CBOR, each followed by its CRC-32C. They are maps with numbers as keys, so that later
// releases can add fields. A record that says only how a conflict ended has no summary and no values.

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"regexp"
	"slices"
	"time"

	"github.com/klauspost/compress/s2"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/kv"
)

const (
	fileHeader   = "kvnode journal 1\n"
	maxHeadBytes = 16 << 10
	// largeValuesBytes is the size from which the compressor looks for repetitions that are far apart, as
	// they are between the versions of a large document.
	largeValuesBytes = 32 << 10
)

var (
	errChecksum = errors.New("a checksum does not match")
	errFormat   = errors.New("the file has the format of a later release")
	errDelta    = errors.New("a value refers to bytes that its entry does not have")
)

//nolint:gochecknoglobals // immutable
var codec = record.NewCodec()

// sizes are those of the two parts of a record's body.
type sizes struct {
	_               struct{} `cbor:",toarray"`
	Summary, Values uint32
}

func (s sizes) total() int64 { return int64(s.Summary) + int64(s.Values) }

type storedHead struct {
	ID       string   `cbor:"1,keyasint"`
	Table    string   `cbor:"2,keyasint"`
	Key      []byte   `cbor:"3,keyasint"`
	Position int64    `cbor:"4,keyasint"`
	Handler  uint64   `cbor:"5,keyasint,omitempty"`
	End      kv.State `cbor:"6,keyasint,omitempty"`
	Rank     Rank     `cbor:"7,keyasint,omitempty"`
	Sizes    sizes    `cbor:"8,keyasint"`
}

type storedSummary struct {
	State       kv.State      `cbor:"1,keyasint,omitempty"`
	Verdict     string        `cbor:"2,keyasint,omitempty"`
	Reason      string        `cbor:"3,keyasint,omitempty"`
	Plugin      string        `cbor:"4,keyasint,omitempty"`
	SHA256      string        `cbor:"5,keyasint,omitempty"`
	Fuel        uint64        `cbor:"6,keyasint,omitempty"`
	Took        time.Duration `cbor:"7,keyasint,omitempty"`
	Merger      string        `cbor:"8,keyasint,omitempty"`
	Restarted   string        `cbor:"9,keyasint,omitempty"`
	Time        int64         `cbor:"10,keyasint"` // Unix nanoseconds
	Type        kv.ValueType  `cbor:"11,keyasint,omitempty"`
	New         bool          `cbor:"12,keyasint,omitempty"`
	ThreeWay    bool          `cbor:"13,keyasint,omitempty"`
	NumVersions int           `cbor:"14,keyasint,omitempty"`
	NumCalls    int           `cbor:"15,keyasint,omitempty"`
	Overlaps    []string      `cbor:"16,keyasint,omitempty"`
	NumOverlaps int           `cbor:"17,keyasint,omitempty"`
	MergedAt    string        `cbor:"18,keyasint,omitempty"`
	Config      []byte        `cbor:"19,keyasint,omitempty"`
	Discarded   bool          `cbor:"20,keyasint,omitempty"`
}

// storedValues has each distinct value once, in Values. The other fields refer to them.
type storedValues struct {
	Values   [][]byte        `cbor:"1,keyasint,omitempty"`
	Result   valueRef        `cbor:"2,keyasint,omitempty"`
	Versions []storedVersion `cbor:"3,keyasint,omitempty"`
	Base     *storedVersion  `cbor:"4,keyasint,omitempty"`
	Edits    []storedVersion `cbor:"5,keyasint,omitempty"`
	Calls    []storedCall    `cbor:"6,keyasint,omitempty"`
	Details  []storedOverlap `cbor:"7,keyasint,omitempty"`
	Deltas   []storedDelta   `cbor:"8,keyasint,omitempty"`
}

// valueRef is an index into storedValues.Values plus one, or 0 for no value.
type valueRef int

// storedVersion is a kv.Version or, with the fields from At to Merged, a kv.Excerpt.
type storedVersion struct {
	Value   valueRef        `cbor:"1,keyasint,omitempty"`
	Stamp   clock.Timestamp `cbor:"2,keyasint,omitempty"`
	Actor   clock.Actor     `cbor:"3,keyasint"`
	Dot     string          `cbor:"4,keyasint,omitempty"`
	Deleted bool            `cbor:"5,keyasint,omitempty"`
	Expires int64           `cbor:"6,keyasint,omitempty"` // Unix milliseconds
	Node    string          `cbor:"7,keyasint,omitempty"`
	User    string          `cbor:"8,keyasint,omitempty"`
	At      string          `cbor:"9,keyasint,omitempty"`
	Absent  bool            `cbor:"10,keyasint,omitempty"`
	Cut     bool            `cbor:"11,keyasint,omitempty"`
	Merged  bool            `cbor:"12,keyasint,omitempty"`
	Type    kv.ValueType    `cbor:"13,keyasint,omitempty"`
	Device  string          `cbor:"14,keyasint,omitempty"`
}

type storedCall struct {
	Versions    []storedVersion `cbor:"1,keyasint"`
	Base        *storedVersion  `cbor:"2,keyasint,omitempty"`
	New         bool            `cbor:"3,keyasint,omitempty"`
	Verdict     string          `cbor:"4,keyasint"`
	Result      valueRef        `cbor:"5,keyasint,omitempty"`
	Merged      int             `cbor:"6,keyasint,omitempty"`
	Overlaps    []string        `cbor:"7,keyasint,omitempty"`
	NumOverlaps int             `cbor:"8,keyasint,omitempty"`
	Stamps      valueRef        `cbor:"9,keyasint,omitempty"`
	Edit        int             `cbor:"10,keyasint,omitempty"`
}

type storedOverlap struct {
	Place  string          `cbor:"1,keyasint"`
	Call   int             `cbor:"2,keyasint"`
	Result storedVersion   `cbor:"3,keyasint"`
	Base   storedVersion   `cbor:"4,keyasint"`
	Sides  []storedVersion `cbor:"5,keyasint"`
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func appendChecked(b, part []byte) []byte {
	return binary.BigEndian.AppendUint32(append(b, part...), checksum(part))
}

// checked returns a part without its checksum.
func checked(b []byte) ([]byte, error) {
	end := len(b) - crc32.Size
	if end < 0 || checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return nil, errChecksum
	}
	return b[:end], nil
}

func decodeChecked[T any](b []byte) (v T, err error) {
	if b, err = checked(b); err != nil {
		return v, err
	}
	return record.Decode[T](codec, b)
}

// isOfLaterRelease reports whether a file begins with the intact header of another format.
func isOfLaterRelease(start []byte) bool {
	return !bytes.HasPrefix(start, []byte(fileHeader)) && regexp.MustCompile(`^kvnode journal \d+\n`).Match(start)
}

// mayBeHead is a quick test of whether b begins with a small length, and a CBOR map whose first key is 1.
func mayBeHead(b []byte) bool {
	return len(b) > 5 && b[0] == 0 && b[1] == 0 && b[4]>>5 == 5 && b[5] == 1
}

func encodeHead(h Head, s sizes) []byte {
	head := codec.Encode(storedHead{ID: h.ID, Table: h.Table, Key: []byte(h.Key), Position: h.Position, Handler: h.Handler, End: h.End, Rank: h.Rank, Sizes: s})
	return appendChecked(binary.BigEndian.AppendUint32(nil, uint32(len(head)+crc32.Size)), head)
}

// readHead reads a record up to its body, and returns the number of bytes that it has read.
func readHead(r io.Reader) (_ *item, n int64, _ error) {
	var length [4]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return nil, 0, err
	}
	size := binary.BigEndian.Uint32(length[:])
	if size > maxHeadBytes {
		return nil, 0, errChecksum
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, 0, err
	}
	h, err := decodeChecked[storedHead](b)
	head := Head{ID: h.ID, Table: h.Table, Key: string(h.Key), Position: h.Position, Handler: h.Handler, End: h.End, Rank: h.Rank}
	return &item{Head: head, sizes: h.Sizes}, int64(len(length) + len(b)), err
}

func encodeBody(c *kv.Conflict) ([]byte, sizes) {
	summary := codec.Encode(storedSummary{
		State: c.State, Verdict: c.Verdict, Reason: c.Reason, Plugin: c.Plugin, SHA256: c.SHA256, Fuel: c.Fuel, Took: c.Took, Merger: c.Merger,
		Restarted: c.Restarted, Time: c.Time.UnixNano(), Type: c.Type, New: c.New, ThreeWay: c.ThreeWay, NumVersions: len(c.Versions),
		NumCalls: c.NumCalls, Overlaps: c.Overlaps, NumOverlaps: c.NumOverlaps, MergedAt: c.MergedAt, Config: []byte(c.Config),
		Discarded: c.Discarded,
	})
	values := codec.Encode(storeValues(c))
	if len(values) < largeValuesBytes {
		values = s2.Encode(nil, values) //nolint:staticcheck // S2 is part of the format, which earlier releases must read
	} else {
		values = s2.EncodeBetter(nil, values) //nolint:staticcheck // likewise
	}
	s := sizes{Summary: uint32(len(summary) + crc32.Size), Values: uint32(len(values) + crc32.Size)}
	return appendChecked(appendChecked(make([]byte, 0, s.total()), summary), values), s
}

// decodeBody is the inverse of encodeBody. Without withValues, body may end after the summary.
func decodeBody(body []byte, sz sizes, withValues bool) (kv.Conflict, error) {
	s, err := decodeChecked[storedSummary](body[:sz.Summary])
	c := kv.Conflict{
		State: s.State, Verdict: s.Verdict, Reason: s.Reason, Plugin: s.Plugin, SHA256: s.SHA256, Fuel: s.Fuel, Took: s.Took, Merger: s.Merger,
		Restarted: s.Restarted, Time: time.Unix(0, s.Time).UTC(), Type: s.Type, New: s.New, ThreeWay: s.ThreeWay,
		NumCalls: s.NumCalls, Overlaps: s.Overlaps, NumOverlaps: s.NumOverlaps, MergedAt: s.MergedAt, Config: string(s.Config),
		Discarded: s.Discarded,
	}
	if err != nil || !withValues {
		c.Brief, c.NumVersions = true, s.NumVersions
		return c, err
	}
	b, err := checked(body[sz.Summary:])
	if err != nil {
		return c, err
	}
	if b, err = s2.Decode(nil, b); err != nil {
		return c, fmt.Errorf("decompress an entry: %w", err)
	}
	values, err := record.Decode[storedValues](codec, b)
	if err == nil {
		err = values.applyDeltas()
	}
	values.fill(&c)
	return c, err
}

func storeValues(c *kv.Conflict) *storedValues {
	s := &storedValues{}
	s.Versions, s.Base, s.Edits, s.Result = convert(c.Versions, s.storeVersion), convertOptional(c.Base, s.storeVersion), convert(c.Edits, s.storeVersion), s.store(c.Value)
	s.Calls = convert(c.Calls, func(call kv.MergeCall) storedCall {
		return storedCall{
			Versions: convert(call.Versions, s.storeVersion), Base: convertOptional(call.Base, s.storeVersion), New: call.New, Verdict: call.Verdict,
			Result: s.store(call.Value), Merged: call.Merged, Overlaps: call.Overlaps, NumOverlaps: call.NumOverlaps,
			Stamps: s.store(call.Stamps), Edit: call.Edit,
		}
	})
	s.Details = convert(c.Details, func(o kv.Overlap) storedOverlap {
		return storedOverlap{Place: o.Place, Call: o.Call, Result: s.storeExcerpt(o.Result), Base: s.storeExcerpt(o.Base), Sides: convert(o.Sides, s.storeExcerpt)}
	})
	s.makeDeltas()
	return s
}

// fill is the inverse of storeValues.
func (s *storedValues) fill(c *kv.Conflict) {
	c.Versions, c.Base, c.Edits, c.Value = convert(s.Versions, s.version), convertOptional(s.Base, s.version), convert(s.Edits, s.version), s.value(s.Result)
	c.Calls = convert(s.Calls, func(call storedCall) kv.MergeCall {
		return kv.MergeCall{
			Versions: convert(call.Versions, s.version), Base: convertOptional(call.Base, s.version), New: call.New, Verdict: call.Verdict,
			Value: s.value(call.Result), Merged: call.Merged, Overlaps: call.Overlaps, NumOverlaps: call.NumOverlaps,
			Stamps: s.value(call.Stamps), Edit: call.Edit,
		}
	})
	c.Details = convert(s.Details, func(o storedOverlap) kv.Overlap {
		return kv.Overlap{Place: o.Place, Call: o.Call, Result: s.excerpt(o.Result), Base: s.excerpt(o.Base), Sides: convert(o.Sides, s.excerpt)}
	})
}

// store looks for an equal value only among the last ones, which keeps a long merge from taking quadratic
// time. The compressor finds the others.
func (s *storedValues) store(value []byte) valueRef {
	const searched = 32
	if value == nil {
		return 0
	}
	from := max(0, len(s.Values)-searched)
	if i := slices.IndexFunc(s.Values[from:], func(v []byte) bool { return bytes.Equal(v, value) }); i >= 0 {
		return valueRef(from + i + 1)
	}
	s.Values = append(s.Values, value)
	return valueRef(len(s.Values))
}

func (s *storedValues) value(ref valueRef) []byte {
	if ref <= 0 || int(ref) > len(s.Values) {
		return nil
	}
	return s.Values[ref-1]
}

func (s *storedValues) storeVersion(v kv.Version) storedVersion {
	out := storedVersion{Value: s.store(v.Value), Stamp: v.Stamp, Actor: v.Actor, Dot: v.Dot, Deleted: v.Deleted, Type: v.Type}
	if !v.Expires.IsZero() {
		out.Expires = v.Expires.UnixMilli()
	}
	if v.Author != nil {
		out.Node, out.User, out.Device = v.Author.Node, v.Author.User, v.Author.Device
	}
	return out
}

func (s *storedValues) version(v storedVersion) kv.Version {
	out := kv.Version{Value: s.value(v.Value), Stamp: v.Stamp, Actor: v.Actor, Dot: v.Dot, Deleted: v.Deleted, Type: v.Type}
	if v.Dot != "" {
		out.Time = v.Stamp.Time()
	}
	if v.Expires != 0 {
		out.Expires = time.UnixMilli(v.Expires).UTC()
	}
	author := kv.Author{Node: v.Node, User: v.User, Device: v.Device}
	if author != (kv.Author{}) {
		out.Author = new(author)
	}
	return out
}

func (s *storedValues) storeExcerpt(x kv.Excerpt) storedVersion {
	out := s.storeVersion(x.Version)
	out.At, out.Absent, out.Cut, out.Merged = x.At, x.Absent, x.Cut, x.Merged
	return out
}

func (s *storedValues) excerpt(v storedVersion) kv.Excerpt {
	return kv.Excerpt{Version: s.version(v), At: v.At, Absent: v.Absent, Cut: v.Cut, Merged: v.Merged}
}

func convert[From, To any](all []From, one func(From) To) (out []To) {
	for _, from := range all {
		out = append(out, one(from))
	}
	return out
}

func convertOptional[From, To any](from *From, one func(From) To) *To {
	if from == nil {
		return nil
	}
	return new(one(*from))
}
