package sharding

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/internal/multiraft"
	"github.com/kvnode/kvnode/internal/strong/internal/sites"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// dropDelay is how long the shards of a dropped table are kept, so that commits in flight get their
// answers and watchers see the drop.
const dropDelay = 5 * time.Second

// Config configures a node's part in the sharded tables.
type Config struct {
	// Node hosts the shards; see [HostConfig].
	Node      strong.Caller
	Scheduler strong.Scheduler
	// Random must be safe for concurrent use.
	Random func() uint64
	Delays sharddelay.Delays
	// Rules are those of new shards.
	Rules shard.Rules
	// StepBytes bounds the rows that one log entry of a handover carries; 0 means 1 MiB.
	StepBytes int
	// ReserveBytes is the free space below which a node counts as full.
	ReserveBytes uint64
	// IsVolatile says that the node has no data directory. It then gets no copies, unless it is a voter
	// of the main shard.
	IsVolatile bool
	// Report receives what this node has done. It must not block.
	Report func(Event)
}

// Event is a change that this node has made to a shard, or the failure of a background task.
type Event struct {
	Kind  EventKind
	Table string
	Shard shard.ID
	// Detail is for people.
	Detail string
}

// EventKind says what has happened.
type EventKind string

// The kinds of event.
const (
	Split     EventKind = "split"
	Merged    EventKind = "merged"
	Moving    EventKind = "moving"
	Withdrawn EventKind = "withdrawn"
	Recovered EventKind = "recovered"
	Retried   EventKind = "retried"
)

// Catalogue reads the table records in a view of the main shard.
type Catalogue interface {
	// Sharded lists the sharded tables that exist, and those that restores are filling.
	Sharded(main *shard.View) ([]Table, error)
	// IsReplaced reports whether a table was dropped, or another one was published in its place.
	IsReplaced(main *shard.View, t Definition) bool
}

// Table is a sharded table, as the main shard has it.
type Table struct {
	Definition

	// Policy has no zero fields, apart from the separator.
	Policy kv.ShardPolicy
}

// Environment is what a node knows from the main shard's Raft group and from the rest of the cluster.
type Environment struct {
	// Peers names the connected nodes, Voters those of the main shard, and Full those that have only
	// their reserve left on disk.
	Peers, Voters, Full []string
	// Sites has the sites of the known nodes.
	Sites sites.Map
	// LeadsMain makes this node the planner.
	LeadsMain bool
	// MainLeader names the leader of the main shard, if it is known.
	MainLeader string
	// FreeBytes is the free space on the disk of the shards, or 0 if it is not known.
	FreeBytes uint64
}

// mainState is what the latest Step has found in the local replica of the main shard.
type mainState struct {
	Environment

	version shard.Version
	tables  []Table
	byName  map[string]*Table // without the staged ones
	byID    map[uint64]*Table
	disks   []disk
	// replaced has the IDs of the tables that still have shards, but were dropped or lost against another
	// creation.
	replaced     map[uint64]bool
	wasRecovered bool
}

// Cluster is one node's access to all sharded tables. It is safe for concurrent use.
type Cluster struct {
	cfg       Config
	node      strong.Caller
	main      strong.Client
	catalogue Catalogue

	mainState atomic.Pointer[mainState]
	shards    atomic.Pointer[shardMap]
	history   atomic.Pointer[history]
	// looked is when the map was last requested for a retry.
	looked atomic.Int64
	// handles maps a shard.ID to its *Shard.
	handles sync.Map
	// hasRegistered says that this process has seen its disk listed as usable.
	hasRegistered atomic.Bool
	pollers       pollers

	mu       sync.Mutex // guards running and isClosed
	running  map[any]bool
	isClosed bool
	tasks    sync.WaitGroup
}

// New returns a node's Cluster. Step must have succeeded once before it is used.
func New(cfg Config, main strong.Caller, catalogue Catalogue) *Cluster {
	c := &Cluster{cfg: cfg, node: cfg.Node, main: strong.Client{Node: main, Shard: strong.Data}, catalogue: catalogue, running: map[any]bool{}}
	c.history.Store(new(history))
	c.pollers.byID = map[shard.ID]*poller{}
	return c
}

// Close waits for the background tasks. They end once the node that hosts the shards is closed, and
// the context of Step is cancelled.
func (c *Cluster) Close() {
	c.mu.Lock()
	c.isClosed = true
	c.mu.Unlock()
	c.tasks.Wait()
}

// Step updates what the node knows, and starts the background tasks that are due. It waits for no
// other node, and must be called several times a second, by one goroutine. The error is ErrLostDisk if
// the store must be replaced.
func (c *Cluster) Step(ctx context.Context, env Environment) error {
	view, _, err := c.main.View(ctx, strong.Read{Local: true})
	if err != nil {
		return err
	}
	defer view.Close()
	main, err := c.readMain(view, env)
	if err != nil {
		return err
	}
	c.mainState.Store(main)
	lost := lostDisks(main.disks)
	own := note{numLost: len(lost), loads: c.measureLoads(main), freeBytes: roundFreeBytes(env.FreeBytes)}
	m, err := c.survey(ctx, 0, multiraft.Command{Op: multiraft.Update, Note: codec.Encode(own.code), Lost: lost, Peers: env.Peers})
	if err != nil {
		return err
	}
	if slices.Contains(lost, m.self().Disc) {
		return ErrLostDisk
	}
	c.history.Store(c.history.Load().next(m, c.node.Now(), c.cfg.Delays))
	c.maybeRegister(ctx, main, m.self())
	for _, s := range m.all {
		c.maintain(ctx, view, s, s.leader == m.self())
	}
	if env.LeadsMain || m.standsInFor(env.MainLeader) {
		c.spawn("plan", func() error { return c.plan(ctx) })
	}
	return nil
}

func (c *Cluster) readMain(view *shard.View, env Environment) (main *mainState, err error) {
	main = &mainState{Environment: env, version: view.Version(), byName: map[string]*Table{}, byID: map[uint64]*Table{}}
	if main.tables, err = c.catalogue.Sharded(view); err != nil {
		return nil, err
	}
	for i, t := range main.tables {
		if main.byID[t.ID] = &main.tables[i]; !t.IsStaged() {
			main.byName[t.Name] = &main.tables[i]
		}
	}
	main.replaced, main.wasRecovered = c.replacedTables(view, main), view.WasRecovered()
	main.disks, err = readDisks(view)
	return main, err
}

func (c *Cluster) replacedTables(view *shard.View, main *mainState) map[uint64]bool {
	replaced := map[uint64]bool{}
	if m := c.shards.Load(); m != nil {
		for _, s := range m.all {
			if !main.has(s.Table) && c.catalogue.IsReplaced(view, s.Table) {
				replaced[s.Table.ID] = true
			}
		}
	}
	return replaced
}

func (main *mainState) has(t Definition) bool { return main.byID[t.ID] != nil }

// maintain retires a shard whose time has come, or continues its handover if this node leads it.
func (c *Cluster) maintain(ctx context.Context, main *shard.View, s *info, leads bool) {
	age := c.history.Load().unchangedFor(s)
	mayBeObsolete := age >= dropDelay && !c.mainState.Load().has(s.Table) &&
		(s.Table.Revision == Dropped || s.Table.IsStaged() || s.phase == emptied || c.isUnused(main, s, leads))
	switch {
	case s.phase == emptied && age >= c.cfg.Delays.Retire, mayBeObsolete && c.catalogue.IsReplaced(main, s.Table):
		if mayBeObsolete && s.Table.Revision == Dropped {
			c.retireLeftovers(ctx, main, s.Table)
		}
		c.retire(ctx, s.id)
	case leads && s.phase != idle && s.phase != emptied && !s.awaitsRepair():
		c.spawn(s.id, func() error { return c.drive(ctx, s.id) })
	case c.mayBeUnwanted(s, age):
		c.spawn(s.id, func() error { return c.retireIfUnwanted(ctx, s) })
	}
}

// isUnused reports whether a shard has nothing worth keeping once its table is gone. The first shard of
// a creation that has lost against another one has never had a key. One that still takes part in a
// handover is left to finish it.
func (c *Cluster) isUnused(main *shard.View, s *info, leads bool) bool {
	if !main.WasRecovered() && c.isStranded(s) { // no table was forgotten, so this copy has missed the drop
		return true
	}
	_, hasClaim := s.claim()
	return (!hasClaim || s.Epoch == 0 && s.size.Keys == 0) && (leads && (s.IsServing || s.awaitsRepair()) || c.isStranded(s))
}

// retireLeftovers retires the shards of a dropped table that the drop could not reach. They had lost
// their keys to others, and no recovery will look at them again.
func (c *Cluster) retireLeftovers(ctx context.Context, main *shard.View, t Definition) {
	for _, s := range c.shards.Load().byTable[t.ID] {
		if s.Table.Revision != Dropped && (s.awaitsRepair() || !s.hasMajority()) && c.catalogue.IsReplaced(main, t) {
			c.retire(ctx, s.id)
		}
	}
}

// mayBeUnwanted reports whether a shard with a local copy cannot finish a handover for lack of a
// majority. One that has served is given as long as an emptied one, for its watchers.
func (c *Cluster) mayBeUnwanted(s *info, age time.Duration) bool {
	isDue := age >= dropDelay && (s.Epoch == 0 && !s.IsServing || age >= c.cfg.Delays.Retire)
	return isDue && !s.hasMajority() && s.replicas[0].at == c.shards.Load().self()
}

// isStranded reports whether a shard has no majority, and no absent copy that could know more than
// the connected ones.
func (c *Cluster) isStranded(s *info) bool { return !s.hasMajority() && c.knowsAllCopies() }

// IsLost reports whether no copy of a shard is left, and other shards serve all keys of its table.
func (c *Cluster) IsLost(table uint64, id shard.ID) bool {
	return c.shards.Load().byID[id] == nil && c.knowsAllCopies() && c.IsAvailable(table)
}

func (c *Cluster) knowsAllCopies() bool {
	return !slices.ContainsFunc(c.mainState.Load().disks, func(d disk) bool {
		n := c.shards.Load().node(d.Disc)
		return d.status != lost && (n == nil || n.IsIncomplete)
	})
}

func (c *Cluster) retire(ctx context.Context, id shard.ID) {
	_, _ = c.survey(context.WithoutCancel(ctx), id, multiraft.Command{Op: multiraft.Retire}) // it fails only if the node has stopped
}

// spawn starts a background task, unless the one with this key is still running. It reports
// whether it did.
func (c *Cluster) spawn(key any, task func() error) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.running[key] || c.isClosed {
		return false
	}
	c.running[key] = true
	c.tasks.Add(1)
	c.cfg.Scheduler.Go(func() {
		defer c.tasks.Done()
		if err := task(); err != nil {
			id, _ := key.(shard.ID)
			c.cfg.Report(Event{Kind: Retried, Shard: id, Detail: err.Error()})
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.running, key)
	})
	return true
}

// survey gives a command to the local host, and updates the map from its reply.
func (c *Cluster) survey(ctx context.Context, id shard.ID, cmd multiraft.Command) (*shardMap, error) {
	reply := c.node.Call(ctx, strong.Call{Shard: id, Timeout: strong.DefaultTimeout, Command: &cmd})
	if reply.Err != nil {
		return nil, reply.Err
	}
	return c.updateMap(reply.Survey), nil
}

// updateMap returns the newest map. Goroutines may get here in any order, and an older map could lack a shard that a split has
// just created.
func (c *Cluster) updateMap(s *multiraft.Survey) *shardMap {
	var next *shardMap
	for {
		known := c.shards.Load()
		if known != nil && (known.number > multiraft.NumberOf(s) || slices.Equal(known.nodes, s.Inventories)) {
			return known
		}
		if next == nil {
			next = newMap(s.Inventories, c.cfg.ReserveBytes)
			next.number = multiraft.NumberOf(s)
		}
		if c.shards.CompareAndSwap(known, next) {
			return next
		}
	}
}

// errTimeout means that a wait has ended without what it was waiting for.
var errTimeout = errors.New("timed out")

// await waits until the map satisfies a condition. It returns the latest map, also with an error.
func (c *Cluster) await(ctx context.Context, timeout time.Duration, isMet func(*shardMap) bool) (*shardMap, error) {
	for b := (backoff{c: c, deadline: c.node.Now() + min(timeout, remaining(ctx, timeout))}); ; {
		switch m, err := c.survey(context.WithoutCancel(ctx), 0, multiraft.Command{}); {
		case err != nil:
			return c.shards.Load(), err
		case isMet(m):
			return m, nil
		case !b.wait(ctx):
			return m, errTimeout
		}
	}
}

// freshMap returns a map whose inventories were all made during this call. If a connected node does
// not answer in time, the error is errTimeout.
func (c *Cluster) freshMap(ctx context.Context) (*shardMap, error) {
	m, err := c.survey(ctx, 0, multiraft.Command{Op: multiraft.Refresh})
	if err != nil {
		return c.shards.Load(), err
	}
	round := m.nodes[0].Round
	return c.await(ctx, 3*time.Second/2, func(m *shardMap) bool {
		return !slices.ContainsFunc(m.nodes, func(n *multiraft.Inventory) bool { return n.Round < round })
	})
}

// backoff paces the retries of one operation.
type backoff struct {
	c               *Cluster
	deadline, pause time.Duration
}

const minPause, maxPause = 2 * time.Millisecond, 50 * time.Millisecond

// newBackoff returns a backoff that ends with the context, or after a timeout if that has no deadline.
func (c *Cluster) newBackoff(ctx context.Context, timeout time.Duration) backoff {
	return backoff{c: c, deadline: c.node.Now() + remaining(ctx, timeout)}
}

func remaining(ctx context.Context, otherwise time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return time.Until(deadline)
	}
	return otherwise
}

// wait pauses, and reports whether there is time for another attempt.
func (b *backoff) wait(ctx context.Context) bool {
	if b.pause = min(max(b.pause*3/2, minPause), maxPause); b.c.node.Now()+2*b.pause >= b.deadline {
		return false
	}
	b.c.cfg.Scheduler.Await(ctx, nil, b.pause)
	return ctx.Err() == nil
}
