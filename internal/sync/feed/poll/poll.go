// Package poll carries a feed in responses that end, for a device behind a proxy that passes on only complete ones.
//
// The feed runs in a goroutine of its own and writes into a bounded buffer, which each poll empties. A poll names how
// many bytes the device has received. Nothing is sent twice, so a lost response ends the feed, as a broken connection
// would. A feed also ends if a poll is canceled, or if none comes for a while.
package poll

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	// MaxBytes limits what a feed buffers, and so one response.
	MaxBytes = 128 << 10
	// maxWait is how long a poll waits for bytes. Many proxies give up after 30 seconds.
	maxWait = 20 * time.Second
	// gatherTime delays each response, so that a busy feed takes at most 40 requests a second.
	gatherTime = 25 * time.Millisecond
	// maxIdle is how long a feed lasts after a poll has begun. It is enough for MaxBytes at 16 kbit/s.
	maxIdle = 90 * time.Second
)

// ErrEnded is also returned for the feed of another user.
var ErrEnded = reword.As("the feed has ended, or a response was lost: open a new feed", kv.ErrNotReady)

// Feeds has the polled feeds of a node. The zero value is ready, and safe for concurrent use.
type Feeds struct {
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	buffers  map[Name]*Buffer
	isClosed bool
}

// Name identifies a polled feed.
type Name struct{ User, ID string }

// Start runs serve until it returns, and keeps the feed until its bytes have been taken. It then calls release.
// If serve fails, a poll returns its error.
func (f *Feeds) Start(ctx context.Context, name Name, serve func(context.Context, *Buffer) error, release func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isClosed {
		release()
		return
	}
	if f.buffers == nil {
		f.buffers = map[Name]*Buffer{}
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	b := &Buffer{
		cancel: cancel, canceled: ctx.Done(), idle: time.AfterFunc(maxIdle, cancel),
		hasBytes: make(chan struct{}, 1), hasRoom: make(chan struct{}, 1), served: make(chan struct{}),
	}
	f.buffers[name] = b
	f.running.Go(func() {
		defer release()
		b.err = serve(ctx, b)
		close(b.served)
		<-ctx.Done()
		b.idle.Stop()
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.buffers, name)
	})
}

// Poll waits for the bytes of a feed from an offset on. It returns none if the feed stays idle.
func (f *Feeds) Poll(ctx context.Context, name Name, offset uint64) ([]byte, error) {
	f.mu.Lock()
	b := f.buffers[name]
	f.mu.Unlock()
	if b == nil {
		return nil, ErrEnded
	}
	data, err := b.poll(ctx, offset)
	if err != nil {
		b.cancel()
	}
	return data, err
}

// Close ends all feeds, and waits for them.
func (f *Feeds) Close() {
	defer f.running.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.isClosed = true
	for _, b := range f.buffers {
		b.cancel()
	}
}

// Buffer has the bytes of a feed that no poll has taken yet.
type Buffer struct {
	cancel            func()
	canceled          <-chan struct{}
	idle              *time.Timer
	hasBytes, hasRoom chan struct{}
	// served is closed when nothing more will be written. err may be read from then on.
	served chan struct{}
	err    error

	mu     sync.Mutex // guards the fields below
	data   []byte
	offset uint64
}

// Write blocks while the buffer is full.
func (b *Buffer) Write(p []byte) (int, error) {
	for n := b.add(p); n < len(p); n += b.add(p[n:]) {
		select {
		case <-b.hasRoom:
		case <-b.canceled:
			return n, io.ErrClosedPipe
		}
	}
	return len(p), nil
}

// Flush does nothing, because a poll may take whatever has been written.
func (*Buffer) Flush() error { return nil }

func (b *Buffer) add(p []byte) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(p), MaxBytes-len(b.data))
	b.data = append(b.data, p[:n]...)
	signal(b.hasBytes)
	return n
}

func (b *Buffer) poll(ctx context.Context, offset uint64) ([]byte, error) {
	b.idle.Reset(maxIdle)
	select {
	case <-b.hasBytes:
	case <-b.served:
	case <-time.After(maxWait):
	case <-ctx.Done():
	}
	if !wait.Sleep(ctx, gatherTime) {
		return nil, ctx.Err()
	}
	select {
	case <-b.served:
		return b.takeLast(offset)
	default:
		return b.take(offset)
	}
}

func (b *Buffer) takeLast(offset uint64) ([]byte, error) {
	defer b.cancel()
	if b.err != nil {
		return nil, b.err
	}
	data, _ := b.take(offset) // it has none after an error
	if len(data) == 0 {
		return nil, ErrEnded
	}
	return data, nil
}

func (b *Buffer) take(offset uint64) ([]byte, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if offset != b.offset {
		return nil, ErrEnded
	}
	data := b.data
	b.data = nil
	b.offset += uint64(len(data))
	select {
	case <-b.hasBytes: // of writes during the gatherTime
	default:
	}
	signal(b.hasRoom)
	return data, nil
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
