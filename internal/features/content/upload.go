package content

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/internal/model/valueio"
	"github.com/kvnode/kvnode/kv"
)

// Upload reads a value to its end and stores its chunks. It returns what the table is to store:
// the value itself if it is small, and otherwise a reference with the marker.
func (p *Put) Upload(ctx context.Context, marker ref.Marker, from io.Reader) (stored []byte, err error) {
	n := p.node
	if err := n.cfg.Memory.Reserve(ctx, readerBytes); err != nil {
		return nil, err
	}
	defer n.cfg.Memory.Release(readerBytes)
	u := upload{from: n.takeReader(from), ref: ref.Reference{Marker: marker}}
	defer n.releaseReader(u.from)
	start, err := u.from.Peek(readerBytes)
	isSmall := errors.Is(err, errEnd)
	if isSmall && ref.IsInline(start) {
		return bytes.Clone(start), nil
	}
	u.hasher = ref.NewHasher(n.cfg.Key)
	if isSmall {
		u.hasEnded = true
		err = p.Add(ctx, u.add(start), start)
	} else {
		err = p.uploadChunks(ctx, &u)
	}
	if err != nil {
		return nil, err
	}
	return u.ref.Encode(), nil
}

func (n *Node) takeReader(from io.Reader) *bufio.Reader {
	r, ok := n.readers.Get().(*bufio.Reader)
	if !ok {
		r = bufio.NewReaderSize(nil, readerBytes)
	}
	r.Reset(&stickyReader{from: from})
	return r
}

func (n *Node) releaseReader(r *bufio.Reader) {
	r.Reset(nil)
	n.readers.Put(r)
}

func (p *Put) uploadChunks(ctx context.Context, u *upload) (err error) {
	stores, ctx := errgroup.WithContext(ctx)
	stores.SetLimit(ChunksInFlight)
	for err == nil && !u.hasEnded {
		err = p.uploadChunk(ctx, u, stores)
	}
	return cmp.Or(stores.Wait(), err)
}

// uploadChunk reads the next chunk, and starts to store it.
func (p *Put) uploadChunk(ctx context.Context, u *upload, stores *errgroup.Group) error {
	b, err := p.node.takeBuffer(ctx, u)
	if err != nil {
		return err
	}
	data, err := u.next(b)
	if err != nil {
		b.release()
		return err
	}
	c := u.add(data)
	stores.Go(func() error {
		defer b.release()
		return p.Add(ctx, c, data)
	})
	return ctx.Err()
}

// upload cuts a value into chunks, and builds its reference.
type upload struct {
	from     *bufio.Reader
	hasher   hash.Hash
	ref      ref.Reference
	hasEnded bool
	// reservation is locked while a chunk uses the budget of uploads.
	reservation sync.Mutex
}

// next reads a chunk, and finds out whether it is the last, because the slot of an only chunk is special.
func (u *upload) next(b *uploadBuffer) ([]byte, error) {
	data, err := b.fill(u.from)
	u.hasEnded = errors.Is(err, errEnd)
	if err != nil && !u.hasEnded {
		return nil, fmt.Errorf("receive the value: %w", err)
	}
	if u.ref.Size+int64(len(data)) > kv.MaxContentBytes {
		return nil, valueio.ErrTooLarge
	}
	return data, nil
}

// add appends a chunk to the reference.
func (u *upload) add(data []byte) ref.Chunk {
	u.ref.Size += int64(len(data))
	_, _ = u.hasher.Write(data) // a hash never fails
	sum := ref.Sum(data)
	u.ref.Chunks = append(u.ref.Chunks, sum[:]...)
	if !u.hasEnded {
		return ref.Chunk{Hash: sum, Size: int32(len(data)), Slot: sum[0]}
	}
	u.ref.Hash = ref.Hash(u.hasher.Sum(nil))
	return u.ref.Chunk(u.ref.NumChunks() - 1)
}

// errEnd replaces io.EOF itself. The error of an interrupted request body may wrap io.EOF, and must not
// be taken for the end of a complete value.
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
