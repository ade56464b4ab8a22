package content

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/content/ref"
	"github.com/kvnode/kvnode/internal/content/valueio"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxStreamBytes bounds the chunks that all uploads and downloads of a node hold in memory.
	maxStreamBytes = 256 << 20
	// memoryTimeout is how long one of them waits for its share.
	memoryTimeout = 10 * time.Second
	// ChunksInFlight is how many chunks one upload or download moves at a time.
	ChunksInFlight = 4
)

// reserve takes memory for a chunk. The caller releases it.
func (n *Node) reserve(ctx context.Context, size int32) error {
	if n.memory.TryAcquire(int64(size)) {
		return nil
	}
	waiting, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	if n.memory.Acquire(waiting, int64(size)) == nil {
		return nil
	}
	return cmp.Or(ctx.Err(), fmt.Errorf("%w: uploads and downloads hold %d MiB", kv.ErrOverloaded, maxStreamBytes>>20))
}

type buffer = [ref.ChunkBytes]byte

func (n *Node) takeBuffer(ctx context.Context) (*buffer, error) {
	if err := n.reserve(ctx, ref.ChunkBytes); err != nil {
		return nil, err
	}
	if b, ok := n.buffers.Get().(*buffer); ok {
		return b, nil
	}
	return new(buffer), nil
}

func (n *Node) returnBuffer(b *buffer) {
	n.buffers.Put(b)
	n.memory.Release(ref.ChunkBytes)
}

// Upload reads a value to its end and stores its chunks. It returns what the table is to store:
// the value itself if it is small, and otherwise a reference with the marker.
func (p *Put) Upload(ctx context.Context, marker ref.Marker, from io.Reader) (stored []byte, err error) {
	u := upload{from: bufio.NewReaderSize(&stickyReader{from: from}, ref.MaxInlineBytes+1), ref: ref.Reference{Marker: marker}}
	if start, err := u.from.Peek(ref.MaxInlineBytes + 1); errors.Is(err, errEnd) && ref.IsInline(start) {
		return start, nil
	}
	u.hasher = ref.NewHasher(p.node.cfg.Key)
	stores, ctx := errgroup.WithContext(ctx)
	stores.SetLimit(ChunksInFlight)
	for err == nil && !u.hasEnded {
		err = p.uploadChunk(ctx, &u, stores)
	}
	if err := cmp.Or(stores.Wait(), err); err != nil {
		return nil, err
	}
	return u.ref.Encode(), nil
}

// uploadChunk reads the next chunk, and starts to store it.
func (p *Put) uploadChunk(ctx context.Context, u *upload, stores *errgroup.Group) error {
	b, err := p.node.takeBuffer(ctx)
	if err != nil {
		return err
	}
	c, err := u.next(b)
	if err != nil {
		p.node.returnBuffer(b)
		return err
	}
	stores.Go(func() error {
		defer p.node.returnBuffer(b)
		return p.Add(ctx, c, b[:c.Size])
	})
	return ctx.Err()
}

// upload cuts a value into chunks, and builds its reference.
type upload struct {
	from     *bufio.Reader
	hasher   hash.Hash
	ref      ref.Reference
	hasEnded bool
}

// next reads a chunk. It looks one byte ahead, because the slot of an only chunk is special.
func (u *upload) next(b *buffer) (ref.Chunk, error) {
	size, err := io.ReadFull(u.from, b[:])
	if err == nil {
		_, err = u.from.Peek(1)
	}
	u.hasEnded = errors.Is(err, errEnd)
	if err != nil && !u.hasEnded {
		return ref.Chunk{}, fmt.Errorf("read the value: %w", err)
	}
	if u.ref.Size += int64(size); u.ref.Size > kv.MaxContentBytes {
		return ref.Chunk{}, valueio.ErrTooLarge
	}
	_, _ = u.hasher.Write(b[:size]) // a hash never fails
	sum := ref.Sum(b[:size])
	u.ref.Chunks = append(u.ref.Chunks, sum[:]...)
	if !u.hasEnded {
		return ref.Chunk{Hash: sum, Size: int32(size), Slot: sum[0]}, nil
	}
	u.ref.Hash = ref.Hash(u.hasher.Sum(nil))
	return u.ref.Chunk(u.ref.NumChunks() - 1), nil
}

// errEnd replaces io.EOF, which io.ReadFull would turn into io.ErrUnexpectedEOF. An interrupted
// request body fails with that error too, and must not be taken for a complete value.
var errEnd = errors.New("end of the value")

// stickyReader repeats the first error of a reader, with errEnd for io.EOF.
type stickyReader struct {
	from io.Reader
	err  error
}

func (r *stickyReader) Read(p []byte) (n int, err error) {
	if r.err == nil {
		if n, err = r.from.Read(p); err == io.EOF {
			err = errEnd
		}
		r.err = err
	}
	return n, r.err
}
