package strong

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const (
	// stallTicks is how long a disk write may take before the node withdraws from its groups.
	stallTicks = 2 * shard.ElectionTicks
	// greetTicks is the interval between greetings.
	greetTicks = 2
	// flushTicks is the interval at which the state machine's changes are written to disk. A crash
	// in between loses nothing, because they are replayed from the Raft log.
	flushTicks = 20
)

// Config configures a node.
type Config struct {
	// Name is the address to which other nodes send frames. It must stay the same across restarts.
	Name string
	// IsVolatile says that the store is lost when the process exits. Such a node does not become a
	// voter when it bootstraps together with others.
	IsVolatile bool
	// MaxPendingBytes bounds the total size of unanswered calls; 0 means 64 MiB. Further calls fail
	// with kv.ErrOverloaded.
	MaxPendingBytes int
	Tuning          shard.Tuning
	// Release is the highest feature level that the node claims to understand; 0 means
	// shard.LatestRelease. Other values are for tests.
	Release uint64
	// Rand must yield a different sequence on each start; nil means a randomly seeded source.
	Rand *rand.Rand
	// Multi, unless it is nil, makes the node host sharded tables; see multi.go. It is for internal use.
	Multi *multiraft.Config
	// Memory is the node's memory limit, and Throttle that of its store. Both may be nil, and are for
	// internal use.
	Memory   *memlimit.Limit
	Throttle *store.Throttle
	// Uptime lets the time between a graceful stop and the next start count towards expiry; see
	// restart.go. It may be nil, and is for internal use. The pointer keeps Config comparable.
	Uptime *func() Uptime
	// RoundTrip is asked on each tick for shard.Host.RoundTrip. It may be nil, and is for internal use.
	RoundTrip *func() time.Duration
}

// Core is the deterministic part of a node, covering all its Raft groups. It reads from its store,
// and leaves writing, sending and timers to the caller of Step. It is not safe for concurrent use.
type Core struct {
	host      shard.Host
	disks     diskTracker
	outbox    outbox
	admission admission
	bootstrap bootstrapper
	groups    []*group
	multi     *multi // nil unless the core hosts sharded tables
	// arrival is the most recently decoded frame. Its memory is reused for the next one.
	arrival frame
	// ticks counts all ticks, and busyTicks those since the disk write in flight began.
	ticks, busyTicks int
	mustGreet        bool
	err              error
	uptime           *func() Uptime
	roundTrip        *func() time.Duration
	// agesSaved completes once a stopping node has written its first stopRecord.
	agesSaved store.Ticket
}

// NewCore loads a node's state from its store. The monotonic time passed to Step must count from
// this call.
func NewCore(cfg Config, s store.Store) (*Core, error) {
	if cfg.Name == "" || min(cfg.MaxPendingBytes, cfg.Tuning.ChunkBytes, cfg.Tuning.CacheBytes, cfg.Tuning.LogBytes, cfg.Tuning.SnapshotBytesPerSecond) < 0 || cfg.Tuning.KeepLog < 0 {
		return nil, errors.New("start strong tables: Name must be set, and MaxPendingBytes and Tuning must not be negative")
	}
	c := &Core{mustGreet: true, uptime: cfg.Uptime, roundTrip: cfg.RoundTrip, host: shard.Host{
		Address: shard.Address{Node: cfg.Name}, Disc: store.NewBuffer(s), Tuning: cfg.Tuning, Release: cfg.Release, Memory: cfg.Memory,
		Rand: cmp.Or(cfg.Rand, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))),
	}}
	c.disks.host, c.admission.freeBytes = &c.host, cmp.Or(cfg.MaxPendingBytes, 64<<20)
	c.bootstrap = bootstrapper{core: c, isVolatile: cfg.IsVolatile}
	if err := errors.Join(c.disks.start(), c.bootstrap.load()); err != nil {
		return nil, fmt.Errorf("start strong tables: %w", err)
	}
	c.outbox.from, c.outbox.pool.limit = c.disks.incarnation(), cfg.Memory
	replicas, err := shard.Load(&c.host)
	if err == nil && cfg.Multi != nil {
		c.multi, err = newMulti(c, *cfg.Multi)
	}
	if err != nil {
		return nil, fmt.Errorf("start strong tables: %w", err)
	}
	for _, r := range replicas {
		c.group(r.Status().Group.Shard).replica = r
	}
	if err := c.loadAges(); err != nil {
		return nil, fmt.Errorf("start strong tables: %w", err)
	}
	return c, nil
}

// Step processes inputs and returns the effects that the caller must carry out. Inputs that are
// passed together share log entries, frames and disk syncs.
func (c *Core) Step(now shard.Now, inputs ...Input) Effects {
	c.host.Now = now
	for _, in := range inputs {
		in.applyTo(c)
	}
	if c.err == nil {
		c.advance()
	}
	if c.err != nil && c.multi != nil {
		c.multi.viewServer.stop()
	}
	e := Effects{Frames: c.outbox.take(), Replies: c.admission.replies, Events: c.host.Events, Write: c.host.Disc.Take(), Wake: c.host.Wake}
	c.admission.replies, c.host.Events, c.host.Wake = e.Replies[:0], nil, 0
	if !c.isActive() {
		e.Frames = nil
	}
	return e
}

// Close stops the core and returns the replies to the calls that were still waiting.
func (c *Core) Close() []Reply {
	c.stop(kv.ErrClosed)
	return c.Step(c.host.Now).Replies
}

// Status describes a node and its replicas.
type Status struct {
	Address shard.Address
	// Origin identifies the groups that the node belongs to or has promised to join, or is 0.
	Origin   uint64
	Standing GenerationStatus
	// Starts maps each known disk, including the node's own, to the number of times it was started.
	Starts map[uint64]uint64
	Shards map[shard.ID]shard.Status
	// Err is the reason why the node has stopped, or nil.
	Err error
}

// Status returns the node's current status.
func (c *Core) Status() Status {
	s := Status{Address: c.host.Address, Origin: c.bootstrap.origin, Standing: c.bootstrap.status, Starts: c.disks.counts(), Shards: map[shard.ID]shard.Status{}, Err: c.err}
	for _, g := range c.groups {
		if g.replica != nil {
			s.Shards[g.id] = g.replica.Status()
		}
	}
	return s
}

// IsNeeded reports whether stopping the node now could make others wait for an election: it leads a
// group, or a group has no leader and may need its vote. It is also true until a stopping node has
// recorded the age of its logs.
func (c *Core) IsNeeded() bool {
	if c.err == nil && !c.host.Disc.IsWritten(c.agesSaved) {
		return true
	}
	return slices.ContainsFunc(c.groups, func(g *group) bool {
		s := g.status()
		return c.err == nil && c.bootstrap.status == Current && len(s.Roster.Voters) > 1 && (s.Leads() || s.Reign.Leader == 0)
	})
}

func (Tick) applyTo(c *Core) {
	c.ticks++
	if c.roundTrip != nil {
		c.host.RoundTrip = (*c.roundTrip)()
	}
	c.mustGreet = c.mustGreet || c.ticks%greetTicks == 0
	c.host.Disc.SetFlushBytes(int(c.host.Memory.ScaleDownTo(store.FlushBytes, 1<<20)))
	if c.ticks%flushTicks == 0 {
		c.host.Disc.Flush()
	}
	if c.host.Disc.IsBusy() && c.err == nil {
		c.busyTicks++
	}
	if c.busyTicks == stallTicks {
		c.emit(Stalled, nil)
	}
	if c.multi != nil {
		c.multi.tick()
	}
	for _, g := range c.groups {
		g.tick(c.isActive())
	}
	c.bootstrap.tick()
	if c.host.IsLeaving {
		c.saveAges()
	}
	c.abandon(func(w waiter) bool { return w.deadline <= c.host.Now.Mono }, nil)
}

func (Woken) applyTo(*Core) {}

func (w Written) applyTo(c *Core) {
	if w.Err != nil {
		c.fail(fmt.Errorf("write: %w", w.Err))
		return
	}
	if c.busyTicks >= stallTicks {
		c.emit(Resumed, nil)
	}
	c.busyTicks = 0
	c.host.Disc.Written()
}

func (call Call) applyTo(c *Core) {
	w, err := c.admission.admit(call, c.host.Now.Mono)
	switch err = cmp.Or(c.err, err); {
	case err != nil:
		c.admission.reply(w, Reply{Err: err})
	case c.bootstrap.status != Current && !call.Read.Local:
		c.admission.reply(w, Reply{Err: c.bootstrap.status.refusal()})
	case call.Recovery != nil:
		c.admission.reply(w, Reply{Err: c.recover(*call.Recovery)})
	case call.Birth != nil:
		c.bootstrap.add(w, *call.Birth)
	case call.Command != nil && c.multi != nil:
		c.admission.reply(w, c.multi.execute(call.Shard, call.Command))
	case call.fetch != nil:
		c.multi.viewClient.fetch(w, call.fetch)
	case c.multi != nil && c.multi.isRetired(call.Shard):
		c.admission.reply(w, Reply{Err: multiraft.ErrRetired})
	case c.multi == nil && !isKnown(call.Shard):
		c.admission.reply(w, Reply{Err: ErrNoReplica})
	case call.Request != nil:
		c.group(call.Shard).writes.add(w, call.Request)
	case call.Watch != nil:
		c.group(call.Shard).watches.add(w, call.Watch, c.host.Now.Mono)
	default:
		c.group(call.Shard).reads.add(w, call, c.host.Now.Mono)
	}
}

func (x Cancel) applyTo(c *Core) { c.abandon(func(w waiter) bool { return w.id == x.ID }, nil) }

func (Leave) applyTo(c *Core) {
	c.host.IsLeaving = true
	c.saveAges()
}

// isActive reports whether the node exchanges messages with its peers. It does not until this
// incarnation is recorded on disk, while its disk is stalled, or once its disk is known to be a
// copy or its groups are superseded. An inactive node must not lead, campaign or vote.
func (c *Core) isActive() bool {
	return c.err == nil && !c.disks.own.isCopy && c.bootstrap.status == Current && c.busyTicks < stallTicks && c.host.Disc.IsWritten(c.disks.started)
}

func (c *Core) advance() {
	if c.multi != nil {
		c.multi.advance()
	} else {
		c.bootstrap.advance()
		for _, g := range c.groups {
			g.advance(c.isActive())
		}
	}
	if c.mustGreet && c.isActive() {
		c.greet()
	}
	for i := range c.host.Outbox {
		c.outbox.addMessage(&c.host.Outbox[i])
	}
	clear(c.host.Outbox)
	c.host.Outbox = c.host.Outbox[:0]
	if err := c.host.Disc.Err(); err != nil {
		c.fail(fmt.Errorf("read: %w", err))
	} else if c.disks.own.isCopy && c.host.Disc.IsWritten(c.disks.markedAsCopy) {
		c.fail(ErrCopiedDisk)
	}
}

// isKnown reports whether id is the meta or the data shard. Only a host of sharded tables keeps
// state for other IDs.
func isKnown(id shard.ID) bool { return id == Meta || id == Data }

// group returns the group of a known shard, creating it if necessary. It may have no local
// replica. The next advance visits it.
func (c *Core) group(id shard.ID) *group {
	i, ok := c.searchGroup(id)
	if !ok {
		c.groups = slices.Insert(c.groups, i, &group{id: id, host: &c.host, writes: writes{admission: &c.admission, host: &c.host}, reads: reads{admission: &c.admission}, watches: watches{admission: &c.admission}})
	}
	c.groups[i].isIdle = false
	return c.groups[i]
}

// findGroup returns a group, or nil if the node keeps no state for it.
func (c *Core) findGroup(id shard.ID) *group {
	if i, ok := c.searchGroup(id); ok {
		return c.groups[i]
	}
	return nil
}

func (c *Core) searchGroup(id shard.ID) (int, bool) {
	return slices.BinarySearchFunc(c.groups, id, func(g *group, id shard.ID) int { return cmp.Compare(g.id, id) })
}

// abandon fails the selected calls with cause, or with a timeout error if cause is nil.
func (c *Core) abandon(which func(waiter) bool, cause error) {
	c.bootstrap.abandon(which, cause)
	if c.multi != nil {
		c.multi.viewClient.abandon(which, cause)
	}
	for _, g := range c.groups {
		g.abandon(which, cause)
	}
}

func (c *Core) fail(err error) {
	c.stop(err)
	c.emit(Failed, err)
}

func (c *Core) stop(err error) {
	c.err = cmp.Or(c.err, err)
	c.host.Disc.Fail(err)
	c.abandon(allWaiters, err)
	for _, g := range c.groups {
		if g.replica != nil {
			g.replica.Close()
		}
	}
}

func (c *Core) emit(kind shard.EventKind, err error) {
	c.host.Events = append(c.host.Events, shard.Event{Kind: kind, Err: err})
}

// randomID returns a random nonzero number.
func randomID(r *rand.Rand) uint64 { return 1 + r.Uint64N(1<<63-1) }

// callBytes is the fixed overhead charged for each call, in addition to its keys and values.
const callBytes = 512

// waiter is a call that has not been answered yet. ID 0 marks an internal call, which gets no
// reply.
type waiter struct {
	id       uint64
	deadline time.Duration
	bytes    int
}

func allWaiters(waiter) bool { return true }

// admission bounds the memory held by waiting calls, and collects the replies of a step.
type admission struct {
	freeBytes int
	replies   []Reply
}

// admit charges a call against the limit. Even on error it returns a waiter, which must be passed
// to reply to release the charge.
func (d *admission) admit(call Call, now time.Duration) (w waiter, err error) {
	w = waiter{call.ID, now + min(cmp.Or(call.Timeout, DefaultTimeout), math.MaxInt64-now), callBytes}
	if call.Request != nil {
		w.bytes += call.Request.Size()
		err = call.Request.Validate()
	}
	if d.freeBytes -= w.bytes; d.freeBytes < 0 && err == nil {
		err = kv.ErrOverloaded
	}
	return w, err
}

func (d *admission) reply(w waiter, r Reply) {
	d.freeBytes += w.bytes
	if r.ID = w.id; r.ID != 0 {
		d.replies = append(d.replies, r)
	}
}
