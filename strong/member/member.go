// Package member is one process's part in the consistent tables of a cluster: its store, its way to
// the other nodes, and the chores that somebody has to do. It outlives the networks that it is
// attached to.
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

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/strong"
	"github.com/kvnode/kvnode/strong/internal/voters"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
	"github.com/kvnode/kvnode/strong/tables"
)

// closePatience is how long Close waits for a write before it closes the store under it.
const closePatience = 5 * time.Second

// Config says what a member is.
type Config struct {
	// Name stays the same from start to start.
	Name string
	// Dir is the directory of its store; without one that is in memory.
	Dir string
	// Logger is told what happens, and Alarm what needs an operator. Both are required.
	Logger *slog.Logger
	Alarm  func(error)

	openDisc func(Config) (strong.Disk, func() error, error) // nil but in tests
}

// Member serves consistent tables from one disc. Its Slot ends its goroutines. It is safe for concurrent use.
type Member struct {
	*tables.Store

	cfg       Config
	node      *strong.Node
	closeDisc func() error
	network   *network
	// names are the tables of the copy here, a moment ago.
	names     atomic.Pointer[[]string]
	isFounded atomic.Bool
	hasLeader atomic.Bool
	failure   atomic.Pointer[error] // of its store, once the slot has seen it
	// lineage is that of the copy here, and rival the hello of a larger group or nil, a moment ago.
	lineage atomic.Pointer[tables.Lineage]
	rival   atomic.Pointer[hello]
	// lastView is what the node knew of the voters a moment ago.
	lastView atomic.Pointer[voters.View]

	stop   context.CancelFunc
	chores sync.WaitGroup
}

func open(cfg Config, network *network) (*Member, error) {
	if cfg.openDisc == nil {
		cfg.openDisc = openDisc
	}
	disc, closeDisc, err := cfg.openDisc(cfg)
	if err != nil {
		return nil, fmt.Errorf("open the store of consistent tables: %w", err)
	}
	disc = watchSpace(disc, &network.space, cfg.Alarm)
	m := &Member{cfg: cfg, closeDisc: closeDisc, network: network}
	if m.node, err = strong.Start(strong.Config{Name: cfg.Name, IsVolatile: cfg.Dir == ""}, disc, m.network, m.report); err != nil {
		return nil, errors.Join(err, closeDisc())
	}
	m.Store = tables.New(gate{m})
	m.names.Store(new([]string))
	m.lineage.Store(new(tables.Lineage))
	m.lastView.Store(new(voters.View))
	ctx, stop := context.WithCancel(context.Background())
	m.stop = stop
	m.look(ctx)
	m.chores.Go(func() { repeat(ctx, m.look) })
	m.chores.Go(func() { repeat(ctx, m.sweep) })
	m.chores.Go(func() { repeat(ctx, m.mind) })
	m.chores.Go(func() { m.confirm(ctx) })
	m.chores.Go(func() { m.watchMajority(ctx) })
	steward := seats.NewAutopilot(seats.DefaultTimeouts())
	m.chores.Go(func() { repeat(ctx, func(ctx context.Context) { m.tend(ctx, steward) }) })
	return m, nil
}

// close hands the member's leaderships over, and ends it. It may be called more than once.
func (m *Member) close() error {
	m.stop()
	defer time.AfterFunc(closePatience, func() { _ = m.closeDisc() }).Stop() // the call below returns its error
	m.node.Close()
	m.chores.Wait()
	return m.closeDisc()
}

// Knows reports whether the copy here had a table a moment ago. It never waits.
func (m *Member) Knows(table string) bool {
	_, ok := slices.BinarySearch(*m.names.Load(), table)
	return ok
}

// Known returns the tables that the copy here had when it last answered.
func (m *Member) Known() []string { return slices.Clone(*m.names.Load()) }

// IsFounded reports whether this node, or one that it hears, has a replica.
func (m *Member) IsFounded() bool { return m.isFounded.Load() || m.network.hasHeardOfGroups() }

// HasLeader reports whether this node knew of a leader a moment ago.
func (m *Member) HasLeader() bool { return m.hasLeader.Load() }

// Found founds the groups with the promises of all these nodes.
func (m *Member) Found(ctx context.Context, nodes []string) error {
	err := m.node.Call(ctx, strong.Call{Birth: &strong.Bootstrap{Nodes: nodes}}).Err
	m.look(ctx)
	return err
}

// CreateTable creates a table where the voters keep theirs, and refuses another storage.
func (m *Member) CreateTable(ctx context.Context, name string, o kv.TableOptions) error {
	storage, err := m.storage(ctx)
	if err != nil {
		return err
	}
	if o.Storage = cmp.Or(o.Storage, storage); o.Storage != storage {
		return fmt.Errorf("%w: storage: consistent tables are on disc if their voters have --data, and else in memory: leave it out", kv.ErrBadOption)
	}
	defer m.look(ctx)
	return m.Store.CreateTable(ctx, name, o)
}

// Restore makes its tables where the voters keep theirs, whatever the backup and the options say.
func (m *Member) Restore(ctx context.Context, from io.Reader, o kv.RestoreOptions) (counts []kv.RestoredTable, err error) {
	if o.Storage, err = m.storage(ctx); err != nil {
		return nil, err
	}
	defer m.look(ctx)
	return m.Store.Restore(ctx, from, o)
}

func (m *Member) storage(ctx context.Context) (kv.Storage, error) {
	status, err := m.status(ctx)
	if m.isLoneInMemory(status.Shards[strong.Data].Roster) {
		return kv.InMemory, err
	}
	return kv.OnDisk, err
}

// status does not wait for ever for a step that hangs in a read.
func (m *Member) status(ctx context.Context) (strong.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, strong.DefaultTimeout)
	defer cancel()
	return m.node.Status(ctx)
}

func (m *Member) report(e shard.Event) {
	switch {
	case e.Kind == strong.LeftBehind:
		m.cfg.Alarm(strong.ErrSuperseded)
	case e.Err != nil:
		m.cfg.Alarm(fmt.Errorf("%s: %w", e.Kind, e.Err))
	case e.Kind == strong.Stalled || e.Kind == shard.Diverged || e.Kind == shard.Forked:
		m.cfg.Alarm(errors.New(string(e.Kind)))
	default:
		m.cfg.Logger.Info("consistent tables", "event", string(e.Kind), "shard", uint64(e.Shard))
	}
}

func (m *Member) hasGroups() bool { return m.IsFounded() || m.network.recallsGroups() }

// awaitBirth returns kv.ErrNoTable unless there are groups. A promise may end in some, or be taken back.
func (m *Member) awaitBirth(ctx context.Context, mayWait bool) error {
	ctx, cancel := limited(ctx)
	defer cancel()
	err := fmt.Errorf("%w (this node has promised to wait for a group of voters that is being founded)", kv.ErrNotReady)
	until(ctx, func() bool {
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

// gate lets no call wait for groups that nobody has founded.
type gate struct{ m *Member }

func (g gate) Now() time.Duration { return g.m.node.Now() }

func (g gate) Call(ctx context.Context, call strong.Call) strong.Reply {
	if failure := g.m.failure.Load(); failure != nil {
		return strong.Reply{Err: &ExplainedError{Text: "the consistent tables of this node have stopped: " + (*failure).Error(), As: []error{kv.ErrNotReady}}}
	}
	if !g.m.hasGroups() {
		if err := g.m.awaitBirth(ctx, !call.Read.Local); err != nil {
			return strong.Reply{Err: err}
		}
	}
	if err := g.m.checkSpace(ctx, call.Request); err != nil {
		return strong.Reply{Err: err}
	}
	reply := g.m.node.Call(ctx, call)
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
