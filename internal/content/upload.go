package content

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/content/ref"
	"github.com/kvnode/kvnode/internal/content/valueio"
	"github.com/kvnode/kvnode/kv"
)

type buffer = [ref.ChunkBytes]byte

// takeBuffer returns a buffer for the next chunk of an upload, and a function that frees it. If
// there is no spare memory, it waits until the chunk in the upload's reservation is stored.
func (n *Node) takeBuffer(u *upload) (b *buffer, release func()) {
	isSpare := false
	if !u.reservation.TryLock() {
		if isSpare = n.spare.TryAcquire(ref.ChunkBytes); !isSpare {
			u.reservation.Lock()
		}
	}
	b, ok := n.buffers.Get().(*buffer)
	if !ok {
		b = new(buffer)
	}
	return b, func() {
		n.buffers.Put(b)
		if isSpare {
			n.spare.Release(ref.ChunkBytes)
		} else {
			u.reservation.Unlock()
		}
	}
}

// Upload reads a value to its end and stores its chunks. It returns what the table is to store:
// the value itself if it is small, and otherwise a reference with the marker.
func (p *Put) Upload(ctx context.Context, marker ref.Marker, from io.Reader) (stored []byte, err error) {
	u := upload{from: bufio.NewReaderSize(&stickyReader{from: from}, ref.MaxInlineBytes+1), ref: ref.Reference{Marker: marker}}
	if start, err := u.from.Peek(ref.MaxInlineBytes + 1); errors.Is(err, errEnd) && ref.IsInline(start) {
		return start, nil
	}
	if err := reserve(ctx, p.node.uploads, ref.ChunkBytes, "uploads"); err != nil {
		return nil, err
	}
	defer p.node.uploads.Release(ref.ChunkBytes)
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
	b, release := p.node.takeBuffer(u)
	c, err := u.next(b)
	if err != nil {
		release()
		return err
	}
	stores.Go(func() error {
		defer release()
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
	// reservation is locked while a chunk uses the memory that the upload has reserved.
	reservation sync.Mutex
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
