package content

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/kvnode/kvnode/internal/content/chunkstore"
	"github.com/kvnode/kvnode/internal/content/ref"
	"github.com/kvnode/kvnode/kv"
)

// errMemberFailed is the case of kv.ErrContentUnavailable in which a connected member has failed.
var errMemberFailed = fmt.Errorf("%w", kv.ErrContentUnavailable)

// Fetch returns a verified chunk, which the caller must not modify. It tries the local store, the
// members in the chunk's order, and then all others. Errors: kv.ErrContentUnavailable if some
// member could not be asked, and otherwise kv.ErrContentLost.
func (n *Node) Fetch(ctx context.Context, c ref.Chunk) ([]byte, error) {
	if data, err := n.store.Read(c.Hash); err == nil && len(data) == int(c.Size) {
		return data, nil
	}
	data, err := n.search(ctx, c)
	if errors.Is(err, kv.ErrContentLost) {
		return n.search(ctx, c) // a handoff may have moved the chunk to a member that was asked earlier
	}
	return data, err
}

func (n *Node) search(ctx context.Context, c ref.Chunk) ([]byte, error) {
	l := n.layout()
	order := l.order(nil, c)
	for i := range l {
		if !slices.Contains(order, &l[i]) {
			order = append(order, &l[i])
		}
	}
	var failure, absence error
	for _, m := range order {
		out, err := n.call(ctx, m.Member, Request{Op: OpFetch, Hashes: []ref.Hash{c.Hash}, Size: c.Size})
		switch {
		case err == nil && len(out.Data) == int(c.Size) && ref.Sum(out.Data) == c.Hash:
			return out.Data, nil
		case ctx.Err() != nil:
			return nil, fmt.Errorf("fetch a chunk: %w", ctx.Err())
		case errors.Is(err, ErrDown):
			absence = cmp.Or(absence, err)
		case !errors.Is(err, chunkstore.ErrMissing):
			failure = cmp.Or(failure, err, fmt.Errorf("node %s: it sent wrong bytes", m.Name))
		}
	}
	switch {
	case failure != nil:
		return nil, fmt.Errorf("%w (%s)", errMemberFailed, failure.Error())
	case absence != nil:
		return nil, fmt.Errorf("%w (%s)", kv.ErrContentUnavailable, absence.Error())
	}
	return nil, kv.ErrContentLost
}

// Open returns a reader of a value. It fetches nothing before the first read, and reads ahead once
// the caller has moved from one chunk to the next. The reader is not safe for concurrent use.
func (n *Node) Open(ctx context.Context, r ref.Reference) io.ReadSeekCloser {
	d := &download{node: n, ref: r}
	d.ctx, d.cancel = context.WithCancel(ctx)
	d.SectionReader = io.NewSectionReader(readerAt(d.readAt), 0, r.Size)
	return d
}

type readerAt func(p []byte, offset int64) (int, error)

func (f readerAt) ReadAt(p []byte, offset int64) (int, error) { return f(p, offset) }

// download reads a value. It owns the goroutines of its fetches, and Close waits for them.
type download struct {
	*io.SectionReader

	node     *Node
	ref      ref.Reference
	ctx      context.Context //nolint:containedctx // Read cannot take one
	cancel   context.CancelFunc
	isClosed bool
	// reserved is the memory for the first of fetches. The others use spare memory.
	reserved int64
	// fetches are those of consecutive chunks, starting with the one that is being read.
	fetches []*fetch
}

type fetch struct {
	index int
	done  chan struct{} // closed when data or err is set
	data  []byte
	err   error
}

func (d *download) readAt(p []byte, offset int64) (n int, err error) {
	if d.isClosed {
		return 0, fs.ErrClosed
	}
	if d.reserved == 0 {
		size := min(d.ref.Size, ref.ChunkBytes)
		if err := reserve(d.ctx, d.node.downloads, size, "downloads"); err != nil {
			return 0, err
		}
		d.reserved = size
	}
	for n < len(p) {
		at := offset + int64(n)
		data, err := d.chunk(int(at / ref.ChunkBytes))
		if err != nil {
			return n, err
		}
		n += copy(p[n:], data[at%ref.ChunkBytes:])
	}
	return n, nil
}

func (d *download) chunk(index int) ([]byte, error) {
	isSequential := len(d.fetches) > 0 && d.fetches[0].index == index-1
	for len(d.fetches) > 0 && d.fetches[0].index != index {
		d.dropFirst()
	}
	if len(d.fetches) == 0 {
		d.start(index)
	}
	if isSequential {
		d.readAhead()
	}
	f := d.fetches[0]
	<-f.done
	if f.err != nil {
		d.dropFirst() // so that the next read tries again
	}
	return f.data, f.err
}

// readAhead starts further fetches, as far as there is memory to spare.
func (d *download) readAhead() {
	for len(d.fetches) < ChunksInFlight {
		next := d.fetches[0].index + len(d.fetches)
		if next == d.ref.NumChunks() || !d.node.spare.TryAcquire(ref.ChunkBytes) {
			return
		}
		d.start(next)
	}
}

func (d *download) start(index int) {
	f := &fetch{index: index, done: make(chan struct{})}
	d.fetches = append(d.fetches, f)
	go func() {
		defer close(f.done)
		f.data, f.err = d.node.Fetch(d.ctx, d.ref.Chunk(index))
	}()
}

func (d *download) dropFirst() {
	<-d.fetches[0].done
	if len(d.fetches) > 1 {
		d.node.spare.Release(ref.ChunkBytes)
	}
	d.fetches = slices.Delete(d.fetches, 0, 1)
}

func (d *download) Close() error {
	d.isClosed = true
	d.cancel()
	for len(d.fetches) > 0 {
		d.dropFirst()
	}
	d.node.downloads.Release(d.reserved)
	d.reserved = 0
	return nil
}
