package publisher

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/sync/device/parts"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// Errors of Sync.
var (
	// ErrNoFeed is also returned for the feed of another user.
	ErrNoFeed      = errors.New("no such feed: open a new one")
	ErrSyncPending = errors.New("the feed's previous sync is not answered yet: wait for its answer")
)

// writeBufferBytes is how much a connection gathers for one write.
const writeBufferBytes = 64 << 10

// Config configures a Publisher. Zero fields mean the defaults.
type Config struct {
	// Source is the core. Required.
	Source feed.Source
	// Devices is the core too. Required.
	Devices feed.DeviceSource
	// RingBytes limits the batches that wait for slow replicas. Default 64 MiB, scaled by Memory.
	RingBytes int
	// ChunkBytes is the size at which a frame of live changes, or of a catch-up, takes no more
	// entries. Each catch-up holds one such frame. Default 1 MiB, scaled by Memory.
	ChunkBytes int
	// SourceBytes limits the values that are remembered as sources of patches. Default 64 MiB, scaled by Memory.
	SourceBytes int
	// MaxFeeds limits the open feeds of replicas that are not devices. Default 1024.
	MaxFeeds int
	// MaxDevices limits those of devices, which cost less. Default 8192.
	MaxDevices int
	// Metrics receives the publisher's figures. Successive publishers may share one.
	Metrics *Metrics
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
	// Erasures returns a number that changes when any key is erased. It may be nil.
	Erasures func() uint64
}

// ringBytes has room for two batches with the largest value, so that a replica which is still being
// sent one does not miss the next.
func (c *Config) ringBytes() int {
	return cmp.Or(c.RingBytes, int(c.Memory.ScaleDownTo(64<<20, 3*kv.MaxValueBytes)))
}

func (c *Config) chunkBytes() int {
	return cmp.Or(c.ChunkBytes, int(c.Memory.ScaleDownTo(1<<20, 256<<10)))
}

func (c *Config) sourceBytes() int64 {
	return cmp.Or(int64(c.SourceBytes), c.Memory.ScaleDownTo(64<<20, 5<<20))
}

func (c *Config) erasures() uint64 {
	if c.Erasures == nil {
		return 0
	}
	return c.Erasures()
}

// Metrics holds a publisher's figures.
type Metrics struct {
	// Feeds is the number of open feeds, and RingBytes the current size of the ring buffer.
	Feeds, RingBytes atomic.Int64
	// SentBytes counts what was written to all feeds, and Overruns the feeds that lost changes.
	SentBytes, Overruns atomic.Uint64
	// Resumes and FullCopies count the catch-ups of tables that were completed.
	Resumes, FullCopies atomic.Uint64
}

// Client is the user of a feed. Its functions must consult the current rights, and must not block.
type Client struct {
	// User is the only one who may sync the feed.
	User string
	// MayRead reports whether the user may read a table of this name.
	MayRead func(table string) bool
	// Keys returns the keys on which the user has a role, in a table with the given options. Only the
	// feed of a device needs it.
	Keys func(role access.Role, table string, o kv.TableOptions) access.Keys
	// CheckLogin fails once the user's credentials have been revoked, or with kv.ErrNotReady if the core no longer knows
	// the user's rights. It may be nil.
	CheckLogin func() error
	// SpacesEpoch returns feed.Access.SpacesEpoch. It may be nil.
	SpacesEpoch func() string
	// SpacesProofs returns feed.Access.SpacesProofs for some readable prefixes. It may be nil.
	SpacesProofs func(prefixes []string) map[string]string
	// PausedTables get feed.Access.SpacesPaused. Keys must have no spaces in them.
	PausedTables []string
	// SpacesVersion returns feed.Access.Spaces, and OnChange registers a function for when that changes. Both may be nil.
	SpacesVersion func(table string) string
	OnChange      func(changed func()) (stop func())
	// Charge is told about how much processor time the comparison of a device's copy has taken. It may be nil, and may block.
	Charge func(table string, d time.Duration)
	// Reports returns the digest of the reports that a device is shown. Unless mustCheck is set, it may overlook a change
	// of the rights. It may be nil.
	Reports func(deviceID string, mustCheck bool) string
	// HidesAddresses leaves the members' addresses out of the feed.
	HidesAddresses bool
}

// Sink carries a feed to its replica. Its methods may block, but must fail soon after the context of
// Serve is done.
type Sink interface {
	io.Writer
	// Flush sends what has been written.
	Flush() error
}

// Publisher serves the feeds of one core. It is safe for concurrent use. It needs no Close, because
// it has no goroutines once every call of Serve has returned, and its caches expire.
type Publisher struct {
	cfg Config
	// turn has room for the one catch-up that may encode. Its waiters are served in order.
	turn chan struct{}
	// comparisonTurn is the same for comparisons, which may read a whole table without filling a chunk.
	comparisonTurn chan struct{}
	buffers        sync.Pool
	compressor     feed.Compressor
	entries        *parts.Store
	sent           *sentValues

	mu    sync.Mutex // guards the fields below, the ring, and the shared fields of connections
	feeds map[string]*connection
	ring  *ring // nil without feeds
	// numDevices counts the feeds of devices.
	numDevices int
	// departed describes the devices whose feeds have ended since the last call of Devices.
	departed []kv.ReadReplica
}

// New returns a publisher. It starts nothing.
func New(cfg Config) *Publisher {
	cfg.MaxFeeds, cfg.Metrics = cmp.Or(cfg.MaxFeeds, 1024), cmp.Or(cfg.Metrics, new(Metrics))
	cfg.MaxDevices = cmp.Or(cfg.MaxDevices, 8192)
	p := &Publisher{cfg: cfg, turn: make(chan struct{}, 1), comparisonTurn: make(chan struct{}, 1), feeds: map[string]*connection{}}
	p.entries, p.sent = newEntryCache(cfg.Memory, cfg.Erasures), newSentValues(cfg)
	p.buffers.New = func() any { return bufio.NewWriterSize(nil, writeBufferBytes) }
	return p
}

// Serve writes a feed until ctx is done, the sink fails or the core has to refuse.
//
// It returns an error only if it has not used the sink: feed.ErrMalformed,
// kv.ErrOverloaded, or that of a source that is not ready. Any later reason for ending is sent in the feed.
func (p *Publisher) Serve(ctx context.Context, client Client, req feed.Request, sink Sink) error {
	if err := req.Validate(); err != nil {
		return err
	}
	if _, err := p.cfg.Source.Tables(); err != nil {
		return err
	}
	c := newConnection(p, feed.NewID(p.cfg.Source.Cluster().Self), client, req, sink)
	if err := p.attach(ctx, c); err != nil {
		return err
	}
	defer p.detach(c)
	if client.OnChange != nil {
		defer client.OnChange(c.recheckRights)()
	}
	c.serve(ctx)
	return nil
}

// Sync asks for an answer in a feed, and returns without waiting for it. Errors: ErrNoFeed,
// ErrSyncPending, feed.ErrMalformed.
func (p *Publisher) Sync(user, id string, s feed.Sync) error {
	if err := s.Validate(); err != nil {
		return err
	}
	p.mu.Lock()
	c := p.feeds[id]
	p.mu.Unlock()
	if c == nil || c.client.User != user {
		return ErrNoFeed
	}
	var confirmed []bool
	if c.device != nil {
		confirmed = p.confirm(c.client, s.Deliveries) // before the sync's step is chosen
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.feeds[id] != c {
		return ErrNoFeed // it has ended meanwhile
	}
	if c.device != nil && s.ID <= c.lastSync {
		return nil // the device has repeated a request that seemed lost
	}
	if c.sync != nil {
		return ErrSyncPending
	}
	if len(s.Tables) > 0 {
		wanted := union(c.wanted, s.Tables)
		if len(wanted) > feed.MaxPatterns {
			return wanted.Validate()
		}
		c.ring.countWantsLocked(c, -1)
		c.wanted = wanted
		c.ring.countWantsLocked(c, 1)
	}
	c.ring.unparkLocked(c)
	c.lastSync = s.ID
	c.sync = &pendingSync{id: s.ID, isUrgent: s.IsUrgent, step: c.ring.step + 1, selection: c.wanted, confirmed: confirmed}
	if c.device != nil {
		c.device.acceptSumsLocked(s.Sums)
	}
	if c.device.hasOpening() && s.Sums != nil {
		c.sync.hold()
	}
	c.progress.report, c.progress.heardAt = s.Report, time.Now()
	c.ring.noteSyncLocked(s.IsUrgent, c.progress.heardAt)
	return nil
}

// attach makes a connection a position at the end of the ring buffer, which it starts if necessary.
func (p *Publisher) attach(ctx context.Context, c *connection) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case c.device == nil && len(p.feeds)-p.numDevices >= p.cfg.MaxFeeds, c.device != nil && p.numDevices >= p.cfg.MaxDevices:
		return fmt.Errorf("%w: %d replicas follow this node: follow another", kv.ErrOverloaded, len(p.feeds))
	case c.device != nil:
		p.numDevices++
	}
	if p.ring == nil {
		p.ring = startRing(context.WithoutCancel(ctx), p)
	}
	c.ring, c.next, p.feeds[c.id] = p.ring, p.ring.end(), c
	c.ring.active = append(c.ring.active, c)
	c.ring.countWantsLocked(c, 1)
	p.cfg.Metrics.Feeds.Add(1)
	return nil
}

// detach removes a connection. The last one stops the ring buffer's goroutine, and waits for it.
func (p *Publisher) detach(c *connection) {
	defer p.cfg.Metrics.Feeds.Add(-1)
	p.mu.Lock()
	r := c.ring
	if delete(p.feeds, c.id); c.device != nil {
		p.numDevices--
		r.devices.set(c, nil)
		p.noteDepartureLocked(c)
	}
	r.unparkLocked(c)
	r.active = slices.DeleteFunc(r.active, func(other *connection) bool { return other == c })
	r.countWantsLocked(c, -1)
	isLast := len(r.active)+len(r.parked) == 0
	if isLast && p.ring == r {
		p.ring = nil
	}
	p.mu.Unlock()
	if isLast {
		r.stop()
	}
}

// signal wakes the receiver of a channel with room for one, unless it has been woken already.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
