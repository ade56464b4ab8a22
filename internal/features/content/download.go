package content

import (
	"context"
	"io"
	"io/fs"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/model/ref"
)

// A download whose client has stopped reading gives up its reservations. Its chunks are parked, which
// makes them part of a bounded cache, or else dropped and fetched again when the client continues.
const (
	// parkAfter is well below the time that others wait for memory.
	parkAfter = 100 * time.Millisecond
	// dropAfter is how long chunks stay parked, so that slow clients get the cache, and not those that are gone.
	dropAfter = 10 * time.Second
	// maxParkedBytes is the size of the cache, before it is scaled to the node's limit.
	maxParkedBytes = 256 << 20
	// cautiousChunks is for how many chunks a download does not read ahead after it has dropped some.
	cautiousChunks = 16
)

// Open returns a reader of a value. It fetches nothing before the first read, and reads ahead once
// the caller has moved from one chunk to the next. The reader is not safe for concurrent use.
func (n *Node) Open(ctx context.Context, r ref.Reference) io.ReadSeekCloser {
	d := &download{node: n, ref: r, ctx: ctx}
	d.SectionReader = io.NewSectionReader(readerAt(d.readAt), 0, r.Size)
	d.idle = time.AfterFunc(dropAfter, d.onIdle)
	return d
}

// ParkedBytes returns the memory of the chunks that paused downloads keep.
func (n *Node) ParkedBytes() int64 { return n.parked.Load() }

type readerAt func(p []byte, offset int64) (int, error)

func (f readerAt) ReadAt(p []byte, offset int64) (int, error) { return f(p, offset) }

// download reads a value. It owns the goroutines of its fetches, and Close waits for them.
type download struct {
	*io.SectionReader

	node *Node
	ref  ref.Reference
	ctx  context.Context //nolint:containedctx // Read cannot take one
	idle *time.Timer     // calls onIdle

	mu       sync.Mutex // held during a read; guards the fields below
	isClosed bool
	// fetches are those of consecutive chunks, starting with the one that is being read.
	fetches []*fetch
	// caution is the number of chunks to read before reading ahead again.
	caution int
	// lastRead is when the last successful read ended.
	lastRead time.Time
}

type fetch struct {
	index  int
	size   int64
	budget *budget // nil if the chunk is parked
	cancel context.CancelFunc
	done   chan struct{} // closed when data or err is set
	data   []byte
	err    error
}

func (d *download) readAt(p []byte, offset int64) (n int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.isClosed {
		return 0, fs.ErrClosed
	}
	for n < len(p) {
		at := offset + int64(n)
		data, err := d.chunk(int(at/ref.ChunkBytes), n > 0 || !d.lastRead.IsZero())
		if err != nil {
			d.dropFrom(0) // so that the next read tries again
			return n, err
		}
		n += copy(p[n:], data[at%ref.ChunkBytes:])
	}
	d.lastRead = time.Now()
	d.idle.Reset(parkAfter)
	return n, nil
}

func (d *download) chunk(index int, hasBegun bool) ([]byte, error) {
	isSequential := len(d.fetches) > 0 && d.fetches[0].index == index-1
	for len(d.fetches) > 0 && d.fetches[0].index != index {
		d.drop(0)
	}
	if len(d.fetches) == 0 {
		if err := d.node.downloads.reserve(d.ctx, int64(d.ref.Chunk(index).Size), hasBegun); err != nil {
			return nil, err
		}
		d.start(index, d.node.downloads)
	}
	if isSequential {
		d.readAhead()
	}
	f := d.fetches[0]
	<-f.done
	return f.data, f.err
}

// readAhead starts further fetches, as far as there is memory to spare.
func (d *download) readAhead() {
	if d.caution > 0 {
		d.caution--
		return
	}
	for len(d.fetches) < ChunksInFlight {
		next := d.fetches[0].index + len(d.fetches)
		if next == d.ref.NumChunks() || !d.node.spare.tryReserve(int64(d.ref.Chunk(next).Size)) {
			return
		}
		d.start(next, d.node.spare)
	}
}

// start fetches a chunk whose memory has been reserved in a budget.
func (d *download) start(index int, b *budget) {
	ctx, cancel := context.WithCancel(d.ctx)
	c := d.ref.Chunk(index)
	f := &fetch{index: index, size: int64(c.Size), budget: b, cancel: cancel, done: make(chan struct{})}
	d.fetches = append(d.fetches, f)
	go func() {
		defer close(f.done)
		f.data, f.err = d.node.Fetch(ctx, c)
	}()
}

// onIdle parks or drops the chunks. Those that were read ahead may use only half of the cache.
func (d *download) onIdle() {
	if !d.mu.TryLock() {
		d.idle.Reset(parkAfter) // a read is running
		return
	}
	defer d.mu.Unlock()
	switch paused := time.Since(d.lastRead); {
	case paused < parkAfter || len(d.fetches) == 0: // a read or Close came first
		return
	case paused >= dropAfter:
		d.dropFrom(0)
		return
	}
	d.idle.Reset(dropAfter)
	room := d.node.cfg.Memory.Scale(maxParkedBytes)
	for i, f := range d.fetches {
		if !d.node.park(f, room>>min(i, 1)) {
			d.dropFrom(i)
			d.caution = cautiousChunks
			return
		}
	}
}

// park moves a chunk from its budget to the cache, unless that would then have more than room bytes.
func (n *Node) park(f *fetch, room int64) bool {
	if f.budget == nil {
		return true
	}
	if n.parked.Add(f.size) > room {
		n.parked.Add(-f.size)
		return false
	}
	f.budget.release(f.size)
	f.budget = nil
	return true
}

func (d *download) dropFrom(first int) {
	for len(d.fetches) > first {
		d.drop(first)
	}
}

func (d *download) drop(i int) {
	f := d.fetches[i]
	f.cancel()
	<-f.done
	if f.budget != nil {
		f.budget.release(f.size)
	} else {
		d.node.parked.Add(-f.size)
	}
	d.fetches = slices.Delete(d.fetches, i, i+1)
}

func (d *download) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isClosed = true
	d.idle.Stop()
	d.dropFrom(0)
	return nil
}
