package feed

// The messages with which a device fetches large entries beside its feed. The package comment has the rules.

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/kvnode/kvnode/internal/base/format/varfield"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

const (
	// MaxInlineBytes is the size above which an encoded entry is large.
	MaxInlineBytes = 16 << 10
	// maxHeadBytes limits an encoded EntryHead, which may have a long context.
	maxHeadBytes = 1 << 20
)

// Reference takes the place of an entry that the device has to fetch.
type Reference struct {
	// Bytes is about the size of the encoded entry.
	Bytes int
	// Sum is its HashOf.
	Sum uint64
}

// AppendReference appends a reference to a section: a form byte of its own, the key, Bytes as a varint, and
// Sum in eight bytes. Only a device with Request.FetchesLarge may get it.
func AppendReference(b []byte, key string, r Reference) []byte {
	b = varfield.AppendText(append(b, referenceToEntry), key)
	return binary.BigEndian.AppendUint64(binary.AppendUvarint(b, uint64(r.Bytes)), r.Sum)
}

// addReference parses a reference after its form byte.
func (p *parser) addReference(s *Section) {
	s.Entries = appendCharged(p, s.Entries, kv.Entry{Key: p.Text()})
	s.SetReference(len(s.Entries)-1, Reference{Bytes: int(p.UpTo(MaxFrameBytes)), Sum: p.sum()})
}

// SetReference replaces the entry at an index by a reference.
func (s *Section) SetReference(i int, r Reference) {
	if s.References == nil {
		s.References = map[int]Reference{}
	}
	s.References[i], s.Entries[i] = r, kv.Entry{Key: s.Entries[i].Key}
}

func (p *parser) sum() uint64 {
	var b [sumBytes]byte
	copy(b[:], p.Take(sumBytes))
	return binary.BigEndian.Uint64(b[:])
}

// EntryRequest asks the core of a feed for the current entry of a key, or for the rest of an earlier one.
type EntryRequest struct {
	Table   string
	TableID uint64
	Key     string
	// Offset is how many bytes the device has of the entry with the Digest. Both are zero at first.
	Offset int
	Digest push.Digest
	// ReadsPatches allows an entry with patches. Its source may be the value in the device's copy, which came with the
	// causal Context, or that of its pending write.
	ReadsPatches  bool
	Copy, Pending SourceID
	Context       string
	// More asks for further entries of the table in the same response. The core may leave out any number at the end.
	More []EntryRequest
}

// EntryHead starts the response to an EntryRequest. Some or all of the bytes from Offset on follow it.
//
// Those bytes are the entry with an empty key and an empty context, as in a section. The context travels
// here, because it differs between cores and changes with writes to other keys.
type EntryHead struct {
	// Offset is that of the request if the core continues that entry, and 0 if it starts with the current one.
	Offset int
	// Bytes and Digest describe all of the entry's bytes.
	Bytes  int
	Digest push.Digest
	// Sum is the entry's HashOf.
	Sum     uint64
	Context string
}

// FetchEncoding says in which forms a reader accepts an entry. The zero value asks for the whole entry.
type FetchEncoding struct {
	// HashesSiblings applies HashSiblings.
	HashesSiblings bool
	// AllowsPatches applies AppendPatched with Source, which may be nil.
	AllowsPatches bool
	Source        []byte
}

// EncodeFetched returns the head and the bytes of an entry, which may be a delete.
func EncodeFetched(e kv.Entry, how FetchEncoding) (_ EntryHead, encoded []byte) {
	var hashes []byte
	if how.HashesSiblings {
		var hashed *kv.Entry
		hashed, hashes = HashSiblings(&e)
		e = *hashed
	}
	head := EntryHead{Sum: HashOf(&e), Context: e.Context}
	e.Key, e.Context = "", ""
	if how.AllowsPatches {
		encoded, _ = AppendPatched(nil, &e, how.Source)
	}
	if encoded == nil {
		encoded = AppendOverlaps(AppendEntry(nil, &e), &e)
	}
	encoded = append(encoded, hashes...)
	head.Bytes, head.Digest = len(encoded), push.DigestOf(encoded)
	return head, encoded
}

// DecodeFetched is the inverse of EncodeFetched, and checks the digest. Errors: ErrMalformed, and
// those of Patched.Expand.
func DecodeFetched(key string, head EntryHead, encoded []byte, sources ...[]byte) (e kv.Entry, err error) {
	if push.DigestOf(encoded) != head.Digest {
		return kv.Entry{}, fmt.Errorf("%w: a large entry does not match its digest", ErrMalformed)
	}
	if len(encoded) > 0 && encoded[0] == entryWithPatches {
		e, err = decodePatched(encoded, sources)
	} else {
		e, err = DecodeEntry(encoded)
	}
	e.Key, e.Context = key, head.Context
	return e, err
}

// Append appends the encoded head: its length in four bytes, the version, Offset and Bytes as varints,
// Digest, Sum in eight bytes, and Context.
func (h EntryHead) Append(b []byte) []byte {
	fields := binary.AppendUvarint(binary.AppendUvarint([]byte{Version}, uint64(h.Offset)), uint64(h.Bytes))
	fields = varfield.AppendText(binary.BigEndian.AppendUint64(append(fields, h.Digest[:]...), h.Sum), h.Context)
	return append(binary.BigEndian.AppendUint32(b, uint32(len(fields))), fields...)
}

// ReadEntryHead reads a head, and nothing beyond it. Errors: ErrMalformed, ErrVersion and those of r.
func ReadEntryHead(r io.Reader) (EntryHead, error) {
	var length [lengthBytes]byte
	if _, err := io.ReadFull(r, length[:]); err != nil {
		return EntryHead{}, err
	}
	n := binary.BigEndian.Uint32(length[:])
	if n > maxHeadBytes {
		return EntryHead{}, errTruncated
	}
	fields := make([]byte, n)
	if _, err := io.ReadFull(r, fields); err != nil {
		return EntryHead{}, err
	}
	p := newParser(fields, maxHeadBytes, Version)
	h := EntryHead{Offset: int(p.UpTo(MaxFrameBytes)), Bytes: int(p.UpTo(MaxFrameBytes))}
	copy(h.Digest[:], p.Take(uint64(len(h.Digest))))
	h.Sum, h.Context = p.sum(), p.Text()
	p.Need(h.Offset < h.Bytes)
	return h, p.End()
}
