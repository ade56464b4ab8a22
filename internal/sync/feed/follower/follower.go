package follower

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/stopwatch"
	"github.com/kvnode/kvnode/internal/sync/feed"
)

const (
	// syncTimeout is how long a core may take to accept a sync.
	syncTimeout = 5 * time.Second
	// maxQueuedEvents limits the events that wait for the callback. Further ones are dropped.
	maxQueuedEvents = 4096
)

// ErrMisconfigured marks an error, such as one of Transport.Open, which means that the core is up, but that the
// replica's settings, such as its login, do not fit it.
var ErrMisconfigured = errors.New("the replica's settings do not fit the node")

var errEnded = errors.New("it has ended the feed")

// Transport reaches the cores. It must be safe for concurrent use.
type Transport interface {
	// Open opens a feed, and returns its encoded frames. Reading fails once ctx is done.
	Open(ctx context.Context, addr string, r feed.Request) (io.ReadCloser, error)
	// Sync sends a sync, whose answer arrives in the feed.
	Sync(ctx context.Context, addr, feedID string, s feed.Sync) error
	// OpenEntry returns the decompressed response to a device's request for an entry.
	OpenEntry(ctx context.Context, addr, feedID string, r feed.EntryRequest) (io.ReadCloser, error)
}

// Follower runs a Machine. It has one goroutine for ticks, one for events, and one for each feed,
// sync and fetch, and Close waits for all. It is safe for concurrent use.
type Follower struct {
	transport Transport
	device    *DeviceConfig // nil for another replica
	running   *stopwatch.Stopwatch
	current   atomic.Pointer[publication]
	numLate   atomic.Uint64

	events              chan Event
	stop                func()
	workers, dispatcher sync.WaitGroup

	mu      sync.Mutex // guards the fields below
	machine *Machine
	streams map[uint64]*stream
}

// publication is a snapshot with a channel that is closed when there is a newer one.
type publication struct {
	snapshot *Snapshot
	replaced chan struct{}
}

// stream is an open feed or fetch.
type stream struct {
	ctx     context.Context //nolint:containedctx // the stream's syncs end with it
	cancel  context.CancelFunc
	body    io.Reader
	hasRead atomic.Bool // since the last tick
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	n, err := s.body.Read(p)
	if n > 0 {
		s.hasRead.Store(true)
	}
	return n, err
}

// Start starts a follower. It calls onEvent with one event at a time, and with no lock held. A
// device has loaded its copy when Start returns.
func Start(cfg Config, transport Transport, random *rand.Rand, onEvent func(Event)) *Follower {
	f := &Follower{
		transport: transport, device: cfg.Device, running: stopwatch.Start(), events: make(chan Event, maxQueuedEvents),
		machine: NewMachine(cfg, random), streams: map[uint64]*stream{},
	}
	f.step(func(time.Duration) {
		if f.device != nil {
			f.machine.Load(f.device.Storage)
		}
	})
	stopped := make(chan struct{})
	f.stop = sync.OnceFunc(func() {
		f.step(func(time.Duration) { f.machine.Flush() })
		f.step(f.closeLocked)
		close(stopped)
		f.workers.Wait()
		close(f.events)
		f.dispatcher.Wait()
	})
	f.workers.Go(func() { f.tickUntil(stopped) })
	f.dispatcher.Go(func() {
		for e := range f.events {
			onEvent(e)
		}
	})
	return f
}

// Close stops the follower, and waits until its events have been handled. It is idempotent.
func (f *Follower) Close() { f.stop() }

func (f *Follower) closeLocked(time.Duration) {
	f.machine.Stop()
	for _, s := range f.streams {
		s.cancel()
	}
}

// Report adds an event of the caller's. It must not be called after Close.
func (f *Follower) Report(e Event) { f.step(func(time.Duration) { f.machine.emit(e) }) }

// Snapshot returns the current snapshot.
func (f *Follower) Snapshot() *Snapshot { return f.current.Load().snapshot }

// Now reads a monotonic clock that counts sleep.
func (f *Follower) Now() time.Duration { return f.running.Elapsed() }

// step runs an input of the machine, and carries out the output.
func (f *Follower) step(input func(now time.Duration)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	input(f.Now())
	if f.device != nil {
		f.saveLocked()
	}
	out := f.machine.Drain()
	if out.Snapshot != nil {
		f.publishLocked(out.Snapshot, out.Changes)
	}
	for _, open := range out.Opens {
		s := f.newStreamLocked(open.Stream)
		f.workers.Go(func() { f.fail(open.Stream, f.receive(s, open)) })
	}
	for _, request := range out.Syncs {
		s := f.streams[request.Stream]
		f.workers.Go(func() { f.sendSync(s.ctx, request) })
	}
	for _, request := range out.Fetches {
		s := f.newStreamLocked(request.Stream)
		f.workers.Go(func() { f.fail(request.Stream, f.fetch(s, request)) })
	}
	for _, id := range out.Closes {
		f.streams[id].cancel()
		delete(f.streams, id)
	}
	for _, e := range out.Events {
		select {
		case f.events <- e:
		default:
		}
	}
}

func (f *Follower) newStreamLocked(id uint64) *stream {
	ctx, cancel := context.WithCancel(context.Background())
	f.streams[id] = &stream{ctx: ctx, cancel: cancel}
	return f.streams[id]
}

func (f *Follower) saveLocked() {
	if ops := f.machine.Unsaved(f.Now(), time.Now()); ops != nil {
		err := f.device.Storage.Commit(ops)
		f.machine.Saved(f.Now(), err)
	}
}

func (f *Follower) publishLocked(s *Snapshot, changes []Change) {
	if old := f.current.Swap(&publication{snapshot: s, replaced: make(chan struct{})}); old != nil {
		close(old.replaced)
	}
	if f.device != nil && f.device.OnPublish != nil {
		f.device.OnPublish(s, changes)
	}
}

func (f *Follower) tickUntil(stopped <-chan struct{}) {
	ticker := time.NewTicker(TickInterval)
	defer ticker.Stop()
	for {
		select {
		case <-stopped:
			return
		case <-ticker.C:
			f.step(f.tickLocked)
		}
	}
}

func (f *Follower) tickLocked(now time.Duration) {
	for id, s := range f.streams {
		if s.hasRead.Swap(false) {
			f.machine.Hear(now, id)
		}
	}
	f.machine.Tick(now)
}

// receive passes the frames of a feed to the machine, and returns why it has ended.
func (f *Follower) receive(s *stream, open Open) error {
	body, err := f.transport.Open(s.ctx, open.Addr, open.Request)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }() // nothing was written
	s.body = body
	for frames, isFirst := feed.NewDecoder(s), true; ; isFirst = false {
		frame, err := frames.Next()
		switch {
		case errors.Is(err, io.EOF):
			return errEnded
		case err != nil:
			return fmt.Errorf("read the feed: %w", err)
		case isFirst && f.device != nil && f.device.BeforeFeed != nil:
			f.device.BeforeFeed(s.ctx)
		}
		f.step(func(now time.Duration) { f.machine.Receive(now, open.Stream, &frame) })
	}
}

func (f *Follower) sendSync(ctx context.Context, s Sync) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	if err := f.transport.Sync(ctx, s.Addr, s.Feed, s.Request); err != nil {
		f.fail(s.Stream, fmt.Errorf("sync: %w", err))
	}
}

func (f *Follower) fail(stream uint64, err error) {
	f.step(func(now time.Duration) { f.machine.Fail(now, stream, err) })
}
