package continuous

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/ref"
)

// stream describes a stored increment or full backup.
type stream struct {
	// ID is the number of the first entry that may need it, a hyphen, and a random text.
	ID string `cbor:"1,keyasint"`
	// Inline has its bytes if they are few.
	Inline []byte `cbor:"2,keyasint,omitempty"`
	// These count its files in dataFolder, usesFolder and erasuresFolder.
	NumData     int `cbor:"3,keyasint,omitempty"`
	NumUses     int `cbor:"4,keyasint,omitempty"`
	NumErasures int `cbor:"5,keyasint,omitempty"`
	// NumBases counts the copies of the base that its entry has stored; see positions.go.
	NumBases int `cbor:"8,keyasint,omitempty"`
	// HasLinkedMarks says that all its marks are in those files, as a marksFile each. It is false in format 1.
	HasLinkedMarks bool `cbor:"7,keyasint,omitempty"`
	// Bytes includes the chunks that were uploaded for it.
	Bytes int64 `cbor:"6,keyasint"`
}

func (s *stream) file(folder string, part int) string {
	return fmt.Sprintf("%s%s-%d", folder, s.ID, part)
}

// files names all its files, apart from the chunks.
func (s *stream) files() (names []string) {
	add := func(folder string, n int) {
		for part := range n {
			names = append(names, s.file(folder, part))
		}
	}
	add(dataFolder, s.NumData)
	add(usesFolder, s.NumUses)
	add(erasuresFolder, s.NumErasures)
	for i := range s.NumBases {
		names = append(names, baseName(s.ID, i))
	}
	return names
}

func (d Destination) records(ctx context.Context, s *stream) iter.Seq2[increment.Record, error] {
	next := 0
	return increment.Read(&partsReader{left: s.Inline, next: func() ([]byte, error) {
		if next == s.NumData {
			return nil, io.EOF
		}
		next++
		return d.read(ctx, s.file(dataFolder, next-1))
	}})
}

// partsReader joins the parts that next returns.
type partsReader struct {
	left []byte
	next func() ([]byte, error)
	err  error
}

func (r *partsReader) Read(p []byte) (int, error) {
	for len(r.left) == 0 && r.err == nil {
		r.left, r.err = r.next()
	}
	n := copy(p, r.left)
	r.left = r.left[n:]
	return n, r.err
}

// usedChunk is an element of a file in usesFolder: a chunk's ID, followed by the size of its file. Format 1 has only the
// ID, so its size reads as 0. Decoded as a ref.Hash, it is the ID.
type usedChunk [len(ref.Hash{}) + 4]byte

func newUsedChunk(id ref.Hash, storedSize int64) usedChunk {
	return usedChunk(binary.BigEndian.AppendUint32(id[:], uint32(storedSize)))
}

func (c usedChunk) id() ref.Hash { return ref.Hash(c[:]) }

func (c usedChunk) storedSize() int64 { return int64(binary.BigEndian.Uint32(c[len(ref.Hash{}):])) }

func chunkName(id ref.Hash) string { return fmt.Sprintf("%s%02x/%s", chunksFolder, id[0], id) }

func (d Destination) readChunk(ctx context.Context, c ref.Chunk) ([]byte, error) {
	return d.read(ctx, chunkName(d.Key.chunkID(c.Hash)))
}
