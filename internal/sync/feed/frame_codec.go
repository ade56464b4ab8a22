package feed

// A frame is its length in four bytes, the version, a header, and sections up to the end. A section
// is its kind, its table, the fields that its kind has, entries, a zero byte, and the
// token. Sections do not depend on their frame, so a core encodes each once for all replicas.

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// MaxFrameBytes limits an encoded frame. Most are below 1 MiB, but neither a transaction nor an entry
// is ever split.
const MaxFrameBytes = 128 << 20

const (
	lengthBytes = 4
	// keptBufferBytes is the largest buffer that a Decoder keeps between frames.
	keptBufferBytes = 4 << 20
)

// Append appends the encoded frame.
func (f *Frame) Append(b []byte) []byte { return f.AppendStart(b, 0) }

// AppendStart appends the start of a frame that continues with the given number of bytes of further
// sections, which are encoded already.
func (f *Frame) AppendStart(b []byte, moreBytes int) []byte {
	start, hasLineage := len(b), f.Cluster != nil && !f.Cluster.Lineage.IsZero()
	b = appendFlags(append(b, 0, 0, 0, 0, Version), f.Cluster != nil, f.Strong != nil, f.Refusal != nil, f.Replicas > 0, f.ShouldMove, hasLineage,
		len(f.Confirmed) > 0, f.AcceptsPatches)
	b = binary.AppendUvarint(appendTime(varfield.AppendText(b, f.Feed), f.Time), f.Answered)
	if c := f.Cluster; c != nil {
		b = appendList(varfield.AppendText(varfield.AppendText(b, c.Name), c.Self), c.Cores, func(b []byte, c Core) []byte {
			return appendFlags(varfield.AppendText(varfield.AppendText(b, c.Name), c.HTTP), c.IsReached)
		})
	}
	if hasLineage {
		b = f.Cluster.Lineage.append(b)
	}
	if s := f.Strong; s != nil {
		b = binary.AppendVarint(appendTime(s.append(b), s.Time), int64(s.Staleness))
	}
	if r := f.Refusal; r != nil {
		b = varfield.AppendText(varfield.AppendText(b, string(r.Reason)), r.Message)
	}
	if f.Replicas > 0 {
		b = binary.AppendUvarint(b, uint64(f.Replicas))
	}
	if len(f.Confirmed) > 0 {
		b = appendBits(b, f.Confirmed)
	}
	for i := range f.Sections {
		b = f.Sections[i].Append(b)
	}
	binary.BigEndian.PutUint32(b[start:], uint32(len(b)-start-lengthBytes+moreBytes))
	return b
}

// announcement is the JSON with which a section describes its table. It may grow: a replica ignores the
// fields that it does not know, and one that ignores the indexes forwards their reads.
type announcement struct {
	kv.TableOptions

	Indexes []kv.Index `json:"indexes,omitempty"`
	Access  FullAccess `json:"access,omitzero"`
}

// Append appends the encoded section.
func (s *Section) Append(b []byte) []byte {
	b = StartSection(b, s.Kind, s.Table)
	switch {
	case s.Kind == Compare:
		b = binary.AppendUvarint(binary.AppendUvarint(b, s.Comparison), uint64(s.Buckets))
	case s.Kind == Bucket:
		b = binary.AppendUvarint(b, uint64(s.Bucket))
	case s.Kind == Delivered:
		b = varfield.AppendText(b, s.Key)
	case s.Kind.announces():
		options, _ := json.Marshal(announcement{s.Options, s.Indexes, FullAccessOf(s.Access)}) //nolint:errchkjson // it has only strings, integers and booleans
		b = varfield.AppendText(binary.AppendUvarint(b, s.ID), options)
	}
	for i := range s.Entries {
		if r, isReference := s.References[i]; isReference {
			b = AppendReference(b, s.Entries[i].Key, r)
		} else if patched, isPatched := s.Patched[i]; isPatched {
			b = patched.append(b, &s.Entries[i])
		} else {
			b = AppendOverlaps(AppendEntry(b, &s.Entries[i]), &s.Entries[i])
		}
	}
	return EndSection(b, s.Token)
}

// StartSection appends the start of a Live or CatchUp section. Continue with [AppendEntry] and
// [EndSection].
func StartSection(b []byte, kind Kind, table string) []byte {
	return varfield.AppendText(append(b, byte(kind)), table)
}

// EndSection appends the end of a section.
func EndSection(b []byte, token string) []byte {
	return varfield.AppendText(append(b, endOfEntries), token)
}

func (k Kind) announces() bool { return k == Begin || k == Alter || k == Local || k == Forwarded }

// Decoder reads the frames of a feed. Its memory grows with the bytes that arrive, and not with the
// sizes that they claim.
type Decoder struct {
	from   io.Reader
	buffer bytes.Buffer
}

// NewDecoder returns a decoder that reads from r, and never beyond the frame that it returns.
func NewDecoder(r io.Reader) *Decoder { return &Decoder{from: r} }

// Next returns the next frame, which shares no memory with others. The error is io.EOF between
// frames, io.ErrUnexpectedEOF within one, ErrMalformed, ErrVersion or that of the reader.
func (d *Decoder) Next() (Frame, error) {
	var length [lengthBytes]byte
	if _, err := io.ReadFull(d.from, length[:]); err != nil {
		return Frame{}, err
	}
	n := int64(binary.BigEndian.Uint32(length[:]))
	if n > MaxFrameBytes {
		return Frame{}, fmt.Errorf("%w: a frame of %d bytes: check that the address is that of a node", ErrMalformed, n)
	}
	if d.buffer.Reset(); d.buffer.Cap() > keptBufferBytes {
		d.buffer = bytes.Buffer{}
	}
	switch _, err := io.CopyN(&d.buffer, d.from, n); {
	case errors.Is(err, io.EOF):
		return Frame{}, io.ErrUnexpectedEOF
	case err != nil:
		return Frame{}, err
	}
	p := newParser(d.buffer.Bytes(), MaxFrameBytes, Version)
	f := p.frame()
	if err := p.End(); err != nil {
		return Frame{}, err
	}
	return f, nil
}

func (p *parser) frame() Frame {
	var hasCluster, hasStrong, hasRefusal, hasReplicas, shouldMove, hasLineage, hasConfirmed, acceptsPatches bool
	p.flags(&hasCluster, &hasStrong, &hasRefusal, &hasReplicas, &shouldMove, &hasLineage, &hasConfirmed, &acceptsPatches)
	f := Frame{Feed: p.Text(), Time: p.time(), Answered: p.Number(), ShouldMove: shouldMove, AcceptsPatches: acceptsPatches}
	if hasCluster {
		f.Cluster = &Cluster{Name: p.Text(), Self: p.Text(), Cores: parseList(p, p.core)}
	}
	if p.Need(hasCluster || !hasLineage); hasCluster && hasLineage {
		f.Cluster.Lineage = p.lineage()
	}
	if hasStrong {
		f.Strong = &StrongState{Position: p.position(), Time: p.time(), Staleness: time.Duration(p.Signed())}
	}
	if hasRefusal {
		f.Refusal = &RefusalError{Reason: Reason(p.Text()), Message: p.Text()}
	}
	if hasReplicas {
		f.Replicas = int(min(p.Number(), math.MaxInt32))
	}
	if hasConfirmed {
		f.Confirmed = p.bits(MaxDeliveries)
	}
	for p.Err() == nil && len(p.Left()) > 0 {
		f.Sections = appendCharged(p, f.Sections, p.section())
	}
	return f
}

func (p *parser) core() Core {
	c := Core{Name: p.Text(), HTTP: p.Text()}
	p.flags(&c.IsReached)
	return c
}

func (p *parser) section() Section {
	s := Section{Kind: Kind(p.Byte()), Table: p.Text()}
	isOfTable := s.Kind >= Live && s.Kind <= Delivered
	p.Need(isOfTable && isName(s.Table) || s.Kind == Identity && s.Table == "")
	switch {
	case s.Kind == Compare:
		s.Comparison, s.Buckets = p.Number(), int(p.UpTo(MaxBuckets))
		p.Need(s.Buckets > 0)
	case s.Kind == Bucket:
		s.Bucket = int(p.UpTo(MaxBuckets - 1))
	case s.Kind == Delivered:
		s.Key = p.Text()
	case s.Kind.announces():
		s.ID = p.Number()
		var a announcement
		p.Need(json.Unmarshal(p.Take(p.Number()), &a) == nil && len(a.Indexes) <= jsonindex.MaxMergedIndexes)
		s.Options, s.Indexes, s.Access = a.TableOptions, a.Indexes, a.Access.AsAccess()
	}
	for form := p.Byte(); form != endOfEntries && p.Err() == nil; form = p.Byte() {
		p.Need(s.Kind == Live || s.Kind == CatchUp || s.Kind == Bucket)
		switch form {
		case referenceToEntry:
			p.addReference(&s)
		case entryWithPatches:
			p.addPatched(&s)
		default:
			s.Entries = appendCharged(p, s.Entries, p.entry(form))
		}
	}
	s.Token = p.Text()
	return s
}
