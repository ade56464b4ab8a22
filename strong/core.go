package strong

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/store"
)

const (
	// stallTicks is how long a write may take before the node keeps out of its groups.
	stallTicks = 2 * shard.ElectionTicks
	// greetTicks is how often nodes greet each other.
	greetTicks = 2
	// flushTicks is how often the state is written. A crash loses nothing by that: the log has it all.
	flushTicks = 20
)

// Config says what a node is.
type Config struct {
	// Name is where the others send frames. It stays the same from start to start.
	Name string
	// IsVolatile says that the store ends with the process. Such a node votes in no group that it
	// founds with others.
	IsVolatile bool
	// MaxPendingBytes bounds the calls that wait; 0 means 64 MiB. Beyond it they get kv.ErrOverloaded.
	MaxPendingBytes int
	Tuning          shard.Tuning
	// Release is the highest that the node says it understands; 0 means shard.LatestRelease. Others are for tests.
	Release uint64
	// Rand must give other numbers at each start; nil means a source with a random seed.
	Rand *rand.Rand
}

// Core is all groups of a node. It reads its store, and leaves all else to whoever calls Step. It is
// not safe for concurrent use.
type Core struct {
	host      shard.Host
	disks     diskTracker
	outbox    outbox
	admission admission
	bootstrap bootstrapper
	groups    []*group
	// arrival is the frame that was read last; its memory serves the next.
	arrival frame
	// ticks counts all ticks, and busyTicks those since the write that is under way began.
	ticks, busyTicks int
	mustGreet        bool
	err              error
}

// NewCore starts a node from what its store has. The monotonic time of its steps counts from here.
func NewCore(cfg Config, s store.Store) (*Core, error) {
	if cfg.Name == "" || min(cfg.MaxPendingBytes, cfg.Tuning.ChunkBytes, cfg.Tuning.CacheBytes, cfg.Tuning.LogBytes, cfg.Tuning.SnapshotBytesPerSecond) < 0 || cfg.Tuning.KeepLog < 0 {
		return nil, errors.New("start consistent tables: give a Name, and no negative MaxPendingBytes or Tuning")
	}
	c := &Core{mustGreet: true, host: shard.Host{
		Address: shard.Address{Node: cfg.Name}, Disc: store.NewBuffer(s), Tuning: cfg.Tuning, Release: cfg.Release,
		Rand: cmp.Or(cfg.Rand, rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))),
	}}
	c.disks.host, c.admission.freeBytes = &c.host, cmp.Or(cfg.MaxPendingBytes, 64<<20)
	c.bootstrap = bootstrapper{core: c, isVolatile: cfg.IsVolatile}
	if err := errors.Join(c.disks.start(), c.bootstrap.load()); err != nil {
		return nil, fmt.Errorf("start consistent tables: %w", err)
	}
	c.outbox.from = c.disks.incarnation()
	replicas, err := shard.Load(&c.host)
	if err != nil {
		return nil, fmt.Errorf("start consistent tables: %w", err)
	}
	for _, r := range replicas {
		c.group(r.Status().Group.Shard).replica = r
	}
	return c, nil
}

// Step takes what has happened. The more inputs come at once, the more they share entries, frames and syncs.
func (c *Core) Step(now shard.Now, inputs ...Input) Effects {
	c.host.Now = now
	for _, in := range inputs {
		in.applyTo(c)
	}
	if c.err == nil {
		c.advance()
	}
	e := Effects{Frames: c.outbox.take(), Replies: c.admission.replies, Events: c.host.Events, Write: c.host.Disc.Take(), Wake: c.host.Wake}
	c.admission.replies, c.host.Events, c.host.Wake = e.Replies[:0], nil, 0
	if !c.isActive() {
		e.Frames = nil
	}
	return e
}

// Close ends the core, and returns the replies to the calls that were waiting.
func (c *Core) Close() []Reply {
	c.stop(kv.ErrClosed)
	return c.Step(c.host.Now).Replies
}

// Status is where a node stands.
type Status struct {
	Address shard.Address
	// Origin is that of the groups to which the node belongs, or has promised to; else 0.
	Origin   uint64
	Standing GenerationStatus
	// Starts says for each disc that the node knows, its own too, how often it was started.
	Starts map[uint64]uint64
	Shards map[shard.ID]shard.Status
	// Err is why the node has stopped.
	Err error
}

// Status returns where the node stands.
func (c *Core) Status() Status {
	s := Status{Address: c.host.Address, Origin: c.bootstrap.origin, Standing: c.bootstrap.status, Starts: c.disks.counts(), Shards: map[shard.ID]shard.Status{}, Err: c.err}
	for _, g := range c.groups {
		if g.replica != nil {
			s.Shards[g.id] = g.replica.Status()
		}
	}
	return s
}

// IsNeeded reports whether others might have to wait for an election if the node ended now: it
// leads, or they may need its vote.
func (c *Core) IsNeeded() bool {
	return slices.ContainsFunc(c.groups, func(g *group) bool {
		s := g.status()
		return c.err == nil && c.bootstrap.status == Current && len(s.Roster.Voters) > 1 && (s.Leads() || s.Reign.Leader == 0)
	})
}

func (Tick) applyTo(c *Core) {
	c.ticks++
	c.mustGreet = c.mustGreet || c.ticks%greetTicks == 0
	if c.ticks%flushTicks == 0 {
		c.host.Disc.Flush()
	}
	if c.host.Disc.IsBusy() && c.err == nil {
		c.busyTicks++
	}
	if c.busyTicks == stallTicks {
		c.emit(Stalled, nil)
	}
	for _, g := range c.groups {
		g.tick(c.isActive())
	}
	c.bootstrap.tick()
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
	case !isKnown(call.Shard):
		c.admission.reply(w, Reply{Err: ErrNoReplica})
	case call.Request != nil:
		c.group(call.Shard).writes.add(w, call.Request)
	case call.Watch != nil:
		c.group(call.Shard).watches.add(w, call.Watch, c.host.Now.Mono)
	default:
		c.group(call.Shard).reads.add(w, call.Read, c.host.Now.Mono)
	}
}

func (x Cancel) applyTo(c *Core) { c.abandon(func(w waiter) bool { return w.id == x.ID }, nil) }

func (Leave) applyTo(c *Core) { c.host.IsLeaving = true }

// isActive reports whether the node speaks and listens. It does not before its start is on disc, nor
// while its disc hangs or its groups are over: then it must neither lead, stand nor vote.
func (c *Core) isActive() bool {
	return c.err == nil && !c.disks.own.isCopy && c.bootstrap.status == Current && c.busyTicks < stallTicks && c.host.Disc.IsWritten(c.disks.started)
}

func (c *Core) advance() {
	c.bootstrap.advance()
	for _, g := range c.groups {
		g.advance(c.isActive())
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

// isKnown reports whether a cluster has such a shard. The node keeps nothing for any other.
func isKnown(id shard.ID) bool { return id == Meta || id == Data }

// group returns the group of a known shard, of which the node need not have a replica.
func (c *Core) group(id shard.ID) *group {
	i, ok := slices.BinarySearchFunc(c.groups, id, func(g *group, id shard.ID) int { return cmp.Compare(g.id, id) })
	if !ok {
		c.groups = slices.Insert(c.groups, i, &group{id: id, host: &c.host, writes: writes{admission: &c.admission}, reads: reads{admission: &c.admission}, watches: watches{admission: &c.admission}})
	}
	return c.groups[i]
}

// abandon ends some calls, for a cause or else because their time is up.
func (c *Core) abandon(which func(waiter) bool, cause error) {
	c.bootstrap.abandon(which, cause)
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

// randomID returns a random number that is not 0.
func randomID(r *rand.Rand) uint64 { return 1 + r.Uint64N(1<<63-1) }
