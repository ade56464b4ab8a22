package archive

import (
	"errors"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/internal/model/mediatype"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// contentTypesLevel is the protocol level that added media types to content tables.
const contentTypesLevel = 13

// Chunk is a part of a value of a content table. It occurs once in each table that uses it, before
// the first entry that does.
type Chunk struct {
	Data []byte `cbor:"1,keyasint"`
	// Slot says where that entry stores the chunk.
	Slot byte `cbor:"2,keyasint"`
}

// Chunked is a value that consists of chunks of 1 MiB, of which the last may be shorter.
type Chunked struct {
	// Hash is the content hash of the value.
	Hash [32]byte `cbor:"1,keyasint"`
	Size int64    `cbor:"2,keyasint"`
	// Chunks is the concatenation of the SHA-256 of each chunk.
	Chunks []byte `cbor:"3,keyasint"`
}

func (r Record) isOfContent() bool {
	return r.ContentTable != nil || r.Chunk != nil || r.ContentEntry != nil
}

func isChunked(v Version) bool { return v.Chunked != nil }

// checkNoContent validates a record that is not one of a content table. Those tables come last.
func (p *validator) checkNoContent(r Record) error {
	for _, t := range []*Table{r.Table, r.Consistent} {
		if t != nil && (t.Options.Copies != 0 || p.chunks != nil) {
			return fmt.Errorf("the table %.128q has copies, or follows a content table", t.Name)
		}
	}
	for _, e := range []*Entry{r.Entry, r.Row} {
		if e != nil && slices.ContainsFunc(e.Versions, isChunked) {
			return fmt.Errorf("the key %.64q has chunks, but is in no content table", e.Key)
		}
	}
	return nil
}

// acceptContent validates a record of a content table.
func (p *validator) acceptContent(r Record) error {
	switch t := r.ContentTable; {
	case r != Record{ContentTable: t} && r != Record{Chunk: r.Chunk} && r != Record{ContentEntry: r.ContentEntry}:
		return errors.New("a record is of several kinds")
	case t != nil && (t.Options.Copies <= 0 || t.Handler != nil || t.HasIndexesOrIsBag()):
		return fmt.Errorf("the content table %.128q has the options of another kind", t.Name)
	case t != nil:
		p.takesEntries, p.takesRows, p.chunks = false, false, map[ref.Hash]int32{}
		return p.begin(t.Name)
	case p.chunks == nil:
		return errors.New("a chunk or an entry is in no table")
	case r.Chunk == nil:
		return p.checkChunked(r.ContentEntry)
	case len(r.Chunk.Data) == 0 || len(r.Chunk.Data) > ref.ChunkBytes:
		return fmt.Errorf("a chunk has %d bytes", len(r.Chunk.Data))
	}
	p.chunks[ref.Sum(r.Chunk.Data)] = int32(len(r.Chunk.Data))
	return nil
}

// checkChunked validates an entry, all of whose chunks must have come before it.
func (p *validator) checkChunked(e *Entry) error {
	for _, v := range e.Versions {
		if normal, _ := mediatype.Normalize(v.ContentType); normal != v.ContentType || v.Deleted && normal != "" {
			return fmt.Errorf("the key %.64q has the content type %.64q", e.Key, v.ContentType)
		}
		if v.Chunked == nil {
			continue
		}
		r := ref.Reference{Size: v.Chunked.Size, Chunks: v.Chunked.Chunks}
		isComplete := r.IsValid()
		for i := range r.NumChunks() {
			isComplete = isComplete && p.chunks[r.Chunk(i).Hash] == r.Chunk(i).Size
		}
		if !isComplete {
			return fmt.Errorf("a chunk of the key %.64q is missing", e.Key)
		}
	}
	return e.check()
}
