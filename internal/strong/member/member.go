// Package member runs the strong tables inside a kvnode process. It gives a strong.Node its disk
// and its network, and runs the background tasks around it.
//
// A [Member] is one node with one store, and serves the tables through the embedded tables.Store. A
// [Slot] owns the current Member. It starts one only when strong tables are first needed, and
// replaces it when its store has failed or is obsolete. A slot outlives the bus connections that it
// is attached to.
//
// Besides the frames of package strong, nodes broadcast a hello four times a second (network.go).
// Hellos reach nodes that are not members of the groups, or are members of other groups, and so
// drive everything that cannot go through Raft: discovering new nodes for the autopilot, waiting
// for all replicas, requesting a recovery, and detecting independently bootstrapped groups.
//
// # Terms
//
//   - A node is present while its hellos keep arriving.
//   - A seat is the place of one disk in a group, as voter or learner (package seats).
//   - The origin of a group identifies the bootstrap that created it. A group with another origin
//     is foreign.
//   - A recovery restarts the groups from one replica after the majority is lost, and increments
//     their generation. A replica of an earlier generation is orphaned if it may have writes that
//     the new one lacks, and otherwise obsolete.
//
// # Files
//
//	slot.go      starting and replacing the member
//	member.go    the member, and its background tasks
//	disk.go      the store, and running out of disk space
//	memory.go    the sizes of a small node, and running out of memory
//	window.go    bounding the large writes in progress
//	network.go   hellos, and routing frames by node name
//	shards.go    the second node and store, which host sharded tables
//	voters.go    changing the voters, and leaving the cluster
//	sites.go     the sites of the nodes, and the round trips between them
//	health.go    health checks, and reporting a lost majority
//	recovery.go  coordinating a recovery
//	foreign.go   detecting other groups, and name clashes with them
//	adoption.go  merging this node's tables into another group
package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/internal/voters"
	"github.com/kvnode/kvnode/internal/strong/seats"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// closeTimeout is how long close waits for a disk write in progress. It then closes the store
// anyway.
const closeTimeout = 5 * time.Second

// Config configures a member.
type Config struct {
	// Name is the node's name. It must stay the same across restarts.
	Name string
	// Dir is the directory of the store. If it is empty, the store is in memory.
	Dir string
	// Logger receives events, and Alarm those that need an operator. Both are required.
	Logger *slog.Logger
	Alarm  func(error)
	// Functions finds the commands of transforms. A member without it runs no jobs.
	Functions functions.Source
	// JobFinished, unless it is nil, receives the jobs that this member completes or fails.
	JobFinished func(kv.Job)
	// ShardEvent, unless it is nil, is told when this member has "split" or "merged" a shard, or is
	// "moving" one.
	ShardEvent func(kind, table, detail string)
	// Elected, if set, is called when this node becomes the leader of the main shard or of another one. It
	// must not block, and is for internal use.
	Elected func(isMain bool)
	// ShardDelays is for tests.
	ShardDelays sharddelay.Delays
	// Memory is the node's memory limit. It may be nil, and is for internal use.
	Memory *memlimit.Limit
	// HasSite makes the member wait for Slot.NoteSites before it moves seats. It is for internal use.
	HasSite bool

	openDisk func(Config) (strong.Disk, func() error, error) // set only by tests
}

// Member serves the strong tables from one store. Its Slot stops its goroutines. It is safe for
// concurrent use.
type Member struct {
	*tables.Store

	cfg       Config
	node      *strong.Node
	closeDisk func() error
	network   *network
	window    writeWindow
	// names caches the table names of the local replica. Like the other atomic fields, it is
	// updated by a background task, and may be slightly stale.
	names          atomic.Pointer[[]string]
	isBootstrapped atomic.Bool
	hasLeader      atomic.Bool
	failure        atomic.Pointer[error] // the store's failure, once the slot has noticed it
	// adoption is the local replica's adoption state, and dominant the hello of a foreign group
	// that outweighs ours, or nil.
	adoption atomic.Pointer[tables.AdoptionState]
	dominant atomic.Pointer[hello]
	// lastView is the latest view of the voters.
	lastView atomic.Pointer[voters.View]
	// shards is the running host of sharded tables, or nil. shardsFailure is why it has last stopped.
	shards        atomic.Pointer[shardHost]
	shardsFailure atomic.Pointer[error]

	stop  context.CancelFunc
	tasks sync.WaitGroup
}

func open(cfg Config, network *network) (*Member, error) {
	if cfg.openDisk == nil {
		cfg.openDisk = openDisk
	}
	backing, closeDisk, err := cfg.openDisk(cfg)
	if err != nil {
		return nil, fmt.Errorf("open the store of strong tables: %w", err)
	}
	nodeCfg := strong.Config{Name: cfg.Name, IsVolatile: cfg.Dir == "", Tuning: cfg.tuning(), Memory: cfg.Memory, Throttle: throttleOf(backing), Uptime: new(machineUptime)}
	backing = watchSpace(backing, &network.space, cfg.Alarm)
	m := &Member{cfg: cfg, closeDisk: closeDisk, network: network, window: writeWindow{limit: cfg.Memory}}
	nodeCfg.RoundTrip = new(m.roundTrip)
	if m.node, err = strong.Start(nodeCfg, backing, m.network, m.report); err != nil {
		return nil, errors.Join(err, closeDisk())
	}
	m.Store = tables.New(gate{m})
	m.names.Store(new([]string))
	m.adoption.Store(new(tables.AdoptionState))
	m.lastView.Store(new(voters.View))
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.refresh(ctx)
	m.tasks.Go(func() { repeat(ctx, m.refresh) })
	m.tasks.Go(func() { repeat(ctx, m.sweep) })
	m.tasks.Go(func() { repeat(ctx, (&jobRunner{member: m}).run) })
	m.tasks.Go(func() { repeat(ctx, m.handleRecovery) })
	m.tasks.Go(func() { m.reportVersions(ctx) })
	m.tasks.Go(func() { m.watchMajority(ctx) })
	m.tasks.Go(func() { (&shardRunner{member: m}).run(ctx) })
	autopilot := seats.NewAutopilot(seats.DefaultTimeouts())
	m.tasks.Go(func() { repeat(ctx, func(ctx context.Context) { m.runAutopilot(ctx, autopilot) }) })
	return m, nil
}

// close transfers the member's leaderships and stops it. It may be called more than once.
func (m *Member) close() error {
	m.stop()
	return closeNode(m.node, m.closeDisk, m.tasks.Wait)
}

// closeNode stops a node, waits for the tasks that use it, and closes its store.
func closeNode(n *strong.Node, closeDisk func() error, awaitTasks func()) error {
	defer time.AfterFunc(closeTimeout, func() { _ = closeDisk() }).Stop() // the call below returns the error
	n.Close()
	awaitTasks()
	return closeDisk()
}

// Knows reports whether the local replica recently had a table. It never blocks.
func (m *Member) Knows(table string) bool {
	_, ok := slices.BinarySearch(*m.names.Load(), table)
	return ok
}

// Known returns the names of the tables that the local replica had when it was last read.
func (m *Member) Known() []string { return slices.Clone(*m.names.Load()) }

// IsFounded reports whether the groups have been bootstrapped: this node, or one that it can hear,
// has a replica.
func (m *Member) IsFounded() bool { return m.isBootstrapped.Load() || m.network.hasHeardOfGroups() }

// HasLeader reports whether this node recently knew of a leader.
func (m *Member) HasLeader() bool { return m.hasLeader.Load() }

// Found bootstraps the groups. All the named nodes must take part.
func (m *Member) Found(ctx context.Context, nodes []string) error {
	err := m.node.Call(ctx, strong.Call{Birth: &strong.Bootstrap{Nodes: nodes, Rules: m.cfg.rules(nodes), Sites: m.topology().sites}}).Err
	m.refresh(ctx)
	return err
}

// CreateTable creates a table. Its storage is determined by the voters (disk, or memory for a
// single node without a data directory), and asking for the other kind is an error.
func (m *Member) CreateTable(ctx context.Context, name string, o kv.TableOptions) error {
	_, err := m.EnsureTable(ctx, name, o)
	return err
}

// EnsureTable is like CreateTable, and also reports whether the table existed.
func (m *Member) EnsureTable(ctx context.Context, name string, o kv.TableOptions) (existed bool, err error) {
	storage, err := m.storage(ctx)
	if err != nil {
		return false, err
	}
	if o.Storage = cmp.Or(o.Storage.Canonical(), storage); o.Storage != storage {
		return false, fmt.Errorf("%w: storage: strong tables are on disk if their voters have --data, and otherwise in memory: leave it out", kv.ErrBadOption)
	}
	defer m.refresh(ctx)
	return m.Store.EnsureTable(ctx, name, o)
}

// Restore restores a backup. The tables get the storage of the voters, whatever the backup and the
// options say.
func (m *Member) Restore(ctx context.Context, from io.Reader, o kv.RestoreOptions) ([]kv.RestoredTable, error) {
	return m.RestoreWithin(ctx, from, o, nil)
}

// RestoreWithin is like Restore, but also considers the room of other members. It is for internal use.
func (m *Member) RestoreWithin(ctx context.Context, from io.Reader, o kv.RestoreOptions, peers []restoring.Room) (counts []kv.RestoredTable, err error) {
	if o.Storage, err = m.storage(ctx); err != nil {
		return nil, err
	}
	defer m.refresh(ctx)
	return m.Store.RestoreWithin(ctx, from, o, peers)
}

func (m *Member) storage(ctx context.Context) (kv.Storage, error) {
	status, err := m.status(ctx)
	if m.isSingleInMemory(status.Shards[strong.Data].Roster) {
		return kv.InMemory, err
	}
	return kv.OnDisk, err
}

// status returns the node's status. It has a timeout, because the event loop may be blocked in a
// disk read.
func (m *Member) status(ctx context.Context) (strong.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, strong.DefaultTimeout)
	defer cancel()
	return m.node.Status(ctx)
}

func (m *Member) report(e shard.Event) {
	m.countElection(e)
	switch {
	case e.Kind == strong.LeftBehind:
		m.cfg.Alarm(strong.ErrSuperseded)
	case e.Kind == strong.Failed:
		m.cfg.Alarm(fmt.Errorf("stopped: %w", e.Err))
	case e.Err != nil:
		m.cfg.Alarm(fmt.Errorf("%s: %w", e.Kind, e.Err))
	case e.Kind == strong.Stalled:
		m.cfg.Alarm(errors.New("disk does not answer"))
	case e.Kind == shard.Diverged || e.Kind == shard.Forked:
		m.cfg.Alarm(errors.New(string(e.Kind)))
	default:
		m.cfg.Logger.Info("strong tables", "event", string(e.Kind), "shard", uint64(e.Shard))
	}
}

func (m *Member) countElection(e shard.Event) {
	if e.Kind == shard.Elected && e.Shard != strong.Meta && m.cfg.Elected != nil {
		m.cfg.Elected(e.Shard == strong.Data)
	}
}

func (m *Member) hasGroups() bool { return m.IsFounded() || m.network.hasDirectories() }

// awaitBootstrap returns nil if the groups exist, and kv.ErrNoTable if they do not. While this node
// takes part in an unfinished bootstrap, it cannot tell. It then waits for the outcome if mayWait
// is set, and returns kv.ErrNotReady if there is none yet.
func (m *Member) awaitBootstrap(ctx context.Context, mayWait bool) error {
	ctx, cancel := withDefaultTimeout(ctx)
	defer cancel()
	err := fmt.Errorf("%w (this node is waiting for a group of voters that is being bootstrapped)", kv.ErrNotReady)
	poll(ctx, func() bool {
		switch status, failure := m.status(ctx); {
		case failure != nil:
			err = failure
		case len(status.Shards) > 0 || m.hasGroups():
			err = nil
		case status.Origin == 0:
			err = kv.ErrNoTable
		default:
			return !mayWait
		}
		return true
	})
	return err
}

// gate is the strong.Caller through which the tables reach the node. It fails calls early if there
// are no groups, the store has failed or the disk is full, and adds explanations to errors.
type gate struct{ m *Member }

func (g gate) Now() time.Duration { return g.m.node.Now() }

func (g gate) JobFinished(j kv.Job) {
	if report := g.m.cfg.JobFinished; report != nil {
		report(j)
	}
}

func (g gate) Call(ctx context.Context, call strong.Call) strong.Reply {
	if failure := g.m.failure.Load(); failure != nil {
		return strong.Reply{Err: reword.As("the strong tables of this node have stopped: "+(*failure).Error(), kv.ErrNotReady)}
	}
	if !g.m.hasGroups() {
		if err := g.m.awaitBootstrap(ctx, !call.Read.Local); err != nil {
			return strong.Reply{Err: err}
		}
	}
	if err := cmp.Or(g.m.checkSpace(ctx, call.Request, call.MayUseReserve), g.m.checkMemory(call.Request)); err != nil {
		return strong.Reply{Err: err}
	}
	reply := g.m.window.call(ctx, g.m.node, call)
	switch {
	case errors.Is(reply.Err, kv.ErrNoQuorum) && !call.Read.Local && !errors.Is(reply.Err, context.Canceled):
		reply.Err = g.m.errNoQuorum(call.Shard, reply.Err)
	case !errors.Is(reply.Err, strong.ErrNoReplica):
	case g.m.network.hasHeardOfGroups():
		reply.Err = fmt.Errorf("%w (%w)", kv.ErrNotReady, reply.Err)
	default:
		reply.Err = errNoCopies(reply.Err)
	}
	return reply
}

// taskInterval is the period of the background tasks. Whatever fails in one round is retried in the
// next.
const taskInterval = 250 * time.Millisecond

func repeat(ctx context.Context, task func(context.Context)) {
	tick := time.NewTicker(taskInterval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			task(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// refresh updates the member's cached state from the local replica, and broadcasts a hello. It
// waits for no other node.
func (m *Member) refresh(ctx context.Context) {
	if names, err := m.Names(kv.WithCallOptions(ctx, kv.CallOptions{Local: true})); err == nil {
		m.names.Store(&names)
	}
	if adoption, err := m.Lineage(ctx); err == nil {
		m.adoption.Store(&adoption)
	}
	m.announce(ctx)
	m.dominant.Store(m.network.dominant())
}

func (m *Member) announce(ctx context.Context) {
	status, err := m.status(ctx)
	if err != nil {
		return
	}
	data := status.Shards[strong.Data]
	m.hasLeader.Store(data.Reign.Leader != 0)
	if data.Group.Origin != 0 {
		m.isBootstrapped.Store(true)
	}
	own := hello{
		Address: status.Address, origin: data.Group.Origin, logEnd: data.Reach, version: data.Version, isVolatile: m.cfg.Dir == "",
		isOrphaned: status.Standing == strong.Orphaned, adopted: m.adoption.Load().Adopted, weight: m.weight(status),
	}
	if data.Reign.Leader == 0 {
		own.adopted = append(slices.Clip(own.adopted), noLeader)
	}
	if slices.ContainsFunc(m.network.all(), func(h hello) bool { return h.isForeignTo(&own) }) {
		own.tables = *m.names.Load()
	}
	m.network.announce(own)
}

// weight returns the number of voters in the member's group, or 0 if the group cannot take in
// another's tables; see hello.weight.
func (m *Member) weight(status strong.Status) int {
	data := status.Shards[strong.Data]
	if m.adoption.Load().IsCeded || status.Standing != strong.Current || data.IsConcluding {
		return 0
	}
	return len(data.Roster.Voters)
}

// runAutopilot feeds the autopilot, and proposes its changes for the groups that this member leads.
func (m *Member) runAutopilot(ctx context.Context, autopilot *seats.Autopilot) {
	ctx, cancel := context.WithTimeout(ctx, presenceTimeout) // the autopilot must observe without long gaps
	defer cancel()
	autopilot.See(m.node.Now(), m.nodes())
	if !m.mayPlan() {
		return
	}
	autopilot.SetSites(m.topology().sites)
	if all := m.network.all(); all[0].weight == 0 || slices.ContainsFunc(all, func(h hello) bool { return h.outweighs(&all[0]) }) {
		return // leave new disks to the group that will survive
	}
	status, _ := m.status(ctx) // on error it leads nothing
	m.findRenamed(ctx, status.Shards[strong.Data].Roster)
	for id, s := range status.Shards {
		if next, ok := autopilot.Next(status, id); ok && !m.isSingleInMemory(s.Roster) {
			m.logFailure("change seats", strong.Client{Node: m.node, Shard: id}.Reseat(ctx, next))
		}
	}
}

// findRenamed greets members that have come back under another node name. They may not know this
// node's current name either.
func (m *Member) findRenamed(ctx context.Context, r shard.Configuration) {
	for _, h := range m.network.present() {
		if h.Node != m.cfg.Name && slices.ContainsFunc(r.Members, func(m shard.Member) bool { return m.Disc == h.Disc && m.Node != h.Node }) {
			m.node.Sight(ctx, h.Address)
		}
	}
}

// sweep runs the tables' cleanup (tables.Store.Tidy) if this member leads the data group.
func (m *Member) sweep(ctx context.Context) {
	if m.leadsData(ctx) {
		m.logFailure("tidy", m.Tidy(ctx))
	}
}

func (m *Member) leadsData(ctx context.Context) bool {
	status, err := m.status(ctx)
	return err == nil && status.Shards[strong.Data].Leads()
}

func (m *Member) logFailure(task string, err error) {
	if err != nil {
		m.cfg.Logger.Debug("background task of strong tables will be retried", "task", task, "error", err)
	}
}

// ErrNoVoters is returned by operations that need a group, before one has been bootstrapped.
var ErrNoVoters = fmt.Errorf("%w: there are no voters before the first 'kvnode table create --consistency strong'", kv.ErrUnsupported)

// ExplainedError matches the errors in As, but replaces their text, which would be misleading.
type ExplainedError = reword.Error

func errNoCopies(cause error) error {
	return reword.As(
		"no reachable node has a copy of the strong tables: start the nodes that have one; if all copies are gone, 'kvnode cluster forget' the members that are down, "+
			"and then restore, create or drop the tables",
		kv.ErrNotReady, cause,
	)
}
