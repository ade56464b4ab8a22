package strongkind

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/functions"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/restoring"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/strong/member"
	"github.com/kvnode/kvnode/internal/strong/tables"
	"github.com/kvnode/kvnode/kv"
)

// Host is the node that the strong tables run in.
type Host interface {
	router.Host

	// Identify returns the incarnation of the node that listens at a route address.
	Identify(ctx context.Context, addr string) (string, error)
	// Alarm reports a problem to the operator.
	Alarm(err error)
}

// Config is what the strong tables need of the node's configuration.
type Config struct {
	// Name is the node's name.
	Name string
	// HasSite says that the node is not in the default site.
	HasSite bool
	// DataDir is the node's data directory, or empty if it has none.
	DataDir string
	// Join lists the addresses that the node was told to join.
	Join   []string
	Logger *slog.Logger
	// Functions finds the commands of transforms.
	Functions functions.Source
	// ShardEvent and ShardDelays are as in member.Config.
	ShardEvent  func(kind, table, detail string)
	ShardDelays sharddelay.Delays
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
}

// Kind is the strong tables of one node. It is safe for concurrent use.
type Kind struct {
	cfg  Config
	host Host
	slot *member.Slot
	// backend caches the adapter of the current member, so that routing a call does not allocate.
	backend atomic.Value // a *memberBackend; with atomic.Pointer, each importer would compile its promoted methods
	resumed atomic.Pointer[member.Member]
	// waived is the set of Config.Join addresses whose promise a bootstrap does not need.
	waived sync.Map
	// jobsDone and jobsFailed count the jobs that this node has finished.
	jobsDone, jobsFailed          atomic.Uint64
	splits, merges, moves         atomic.Uint64
	mainElections, shardElections atomic.Uint64
}

var _ router.Kind = (*Kind)(nil)

// New returns the strong tables of a node. It starts nothing.
func New(cfg Config, host Host) *Kind {
	k := &Kind{cfg: cfg, host: host}
	slot := member.Config{Name: cfg.Name, Logger: cfg.Logger.With("node", cfg.Name), Alarm: k.alarm, Functions: cfg.Functions, JobFinished: k.jobFinished}
	slot.ShardEvent, slot.ShardDelays = k.shardEvent, cfg.ShardDelays
	slot.Elected, slot.Memory, slot.HasSite = k.elected, cfg.Memory, cfg.HasSite
	if cfg.DataDir != "" {
		// The engine's store may be set aside or rebuilt from memory, and a voter must never forget anything. So they share none.
		slot.Dir = filepath.Join(cfg.DataDir, dirlayout.Strong)
	}
	k.slot = member.NewSlot(slot)
	return k
}

func (k *Kind) alarm(err error) { k.host.Alarm(fmt.Errorf("strong tables: %w", err)) }

// Resume starts the member if an earlier process has left a store.
func (k *Kind) Resume() {
	k.slot.Resume()
	k.resumed.Store(k.slot.Member())
}

// IsResumed reports whether Resume has started a member, which thus has all that the node had ever synced.
func (k *Kind) IsResumed(m *member.Member) bool { return m == k.resumed.Load() }

// Running returns the current member, or nil. It never waits.
func (k *Kind) Running() *member.Member { return k.slot.Member() }

// Close hands over any leadership and stops the member. It may be called more than once.
func (k *Kind) Close() error { return k.slot.Close() }

// Greet sends the member's status to the other nodes now, ahead of the periodic greeting.
func (k *Kind) Greet() { k.slot.Greet() }

// NoteFull tells the member which nodes have reached the reserve of their disk or of their memory.
func (k *Kind) NoteFull(members []kv.Member) {
	var disks, memory []string
	for _, m := range members {
		if m.DiskFull {
			disks = append(disks, m.Name)
		}
		if m.MemoryFull {
			memory = append(memory, m.Name)
		}
	}
	k.slot.NoteFullDisks(disks)
	k.slot.NoteFullMemory(memory)
}

// Health describes this node's replica. It is nil in a cluster without strong tables.
func (k *Kind) Health(ctx context.Context) *kv.ReplicaStatus { return k.slot.Health(ctx) }

// Kind implements router.Kind.
func (*Kind) Kind() kinds.Kind { return kinds.Strong }

// Option implements router.Kind.
func (*Kind) Option() string { return "consistency=" + string(kv.Strong) }

// InUse implements router.Kind.
func (k *Kind) InUse(e *engine.Engine) bool { return e.IsInvited() || k.slot.IsWanted() }

// Claim implements router.Kind. It waits for a majority only if the local replica or a table
// directory lists the name, and then only in two cases: the engine has a table of that name too, or
// the engine is not ready.
func (k *Kind) Claim(ctx context.Context, e *engine.Engine, table string) router.Claim {
	m := k.slot.Member()
	inReplica := m != nil && m.Knows(table)
	if e == nil {
		if inReplica && majorityConfirms(ctx, m, table) {
			return router.Claim{Backend: k.backendOf(m), IsCertain: true}
		}
		return router.Claim{}
	}
	inEngine, inDirectory := e.Whose(table)
	switch {
	case inEngine && inDirectory && !slices.Contains(k.names(ctx), table):
		return router.Claim{} // the directory is out of date
	case inEngine && !inDirectory && (!inReplica || !m.HasLeader() || !majorityConfirms(ctx, m, table)):
		return router.Claim{} // an ordinary eventual table, or the local replica is out of date
	case inReplica:
		return router.Claim{Backend: k.backendOf(m), IsCertain: true}
	}
	// The local replica lacks the table, but only the voters can say that it does not exist.
	m, err := k.start(e)
	if err != nil {
		return router.Claim{Err: err, IsCertain: inDirectory}
	}
	return router.Claim{Backend: k.backendOf(m), IsCertain: inDirectory}
}

// Owned implements router.Kind.
func (k *Kind) Owned(ctx context.Context, names []string) ([]string, error) {
	return slices.DeleteFunc(k.names(ctx), func(name string) bool { return !slices.Contains(names, name) }), nil
}

// Tables implements router.Kind. A node without a replica knows only the names.
func (k *Kind) Tables(ctx context.Context) (all []kv.TableInfo, _ error) {
	for _, name := range k.names(ctx) {
		info := kv.TableInfo{Name: name, Options: kv.TableOptions{Consistency: kv.Strong}}
		if m := k.slot.Member(); m != nil {
			switch described, err := describe(locally(ctx), m, name); {
			case err == nil:
				info = described
			case errors.Is(err, kv.ErrNoTable):
				continue
			}
		}
		all = append(all, info)
	}
	return all, nil
}

// CheckCreate implements router.Kind.
func (*Kind) CheckCreate(_ context.Context, name string, o kv.TableOptions) (holdsName bool, err error) {
	return false, tables.Check(name, o)
}

// CreateTable implements router.Kind. The first table bootstraps the Raft groups.
func (k *Kind) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	m, err := k.bootstrap(ctx)
	if err != nil {
		return kv.TableInfo{}, err
	}
	existed, err := m.EnsureTable(ctx, name, o)
	if err != nil {
		return kv.TableInfo{}, err
	}
	k.publishDirectory(ctx, m)
	info, err := describe(locally(ctx), m, name)
	info.Existed = existed
	return info, err
}

// Backup implements router.Kind. All tables of the snapshot are at the same version.
func (k *Kind) Backup(ctx context.Context, named []string, isIncrement bool) (router.Snapshot, error) {
	m, err := k.Member(ctx)
	if m == nil {
		return nil, err
	}
	b, err := m.Backup(ctx, named)
	switch {
	case errors.Is(err, kv.ErrNoTable): // the groups have not been bootstrapped
		return nil, nil
	case err != nil && isIncrement:
		return nil, fmt.Errorf("strong tables: %w", err)
	case err != nil:
		return nil, fmt.Errorf("strong tables (name only the other tables, or back up this node's replica with --read local): %w", err)
	}
	return snapshot{b}, nil
}

// snapshot implements router.Snapshot.
type snapshot struct{ *tables.Backup }

func (s snapshot) WriteIncrement(ctx context.Context, to *increment.Writer) error {
	return s.Backup.WriteIncrement(ctx, to)
}

// CheckRestore implements router.Kind.
func (k *Kind) CheckRestore(ctx context.Context, t archive.TableContents, mode kv.RestoreMode) error {
	m, err := k.memberToRestoreInto(ctx)
	if m == nil {
		return cmp.Or(err, tables.CheckArchived(t.Name, t.Options))
	}
	return m.CheckRestore(ctx, t.Name, t.Options, mode)
}

// PrepareRestore implements router.Kind.
func (k *Kind) PrepareRestore(ctx context.Context) error {
	_, err := k.bootstrap(ctx)
	return err
}

// PlanRestore implements router.Kind.
func (k *Kind) PlanRestore(ctx context.Context, backup io.Reader, o kv.RestoreOptions) (router.RestoreFunc, error) {
	m, err := k.memberToRestoreInto(ctx)
	if m != nil {
		peers, unknown := k.peerRooms(ctx)
		err = cmp.Or(unknown, m.CheckBackup(ctx, backup, o, peers))
	}
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, backup io.ReadSeeker, _ source.Restorer) ([]kv.RestoredTable, error) {
		return k.restore(ctx, backup, o)
	}, nil
}

func (k *Kind) restore(ctx context.Context, backup io.ReadSeeker, o kv.RestoreOptions) ([]kv.RestoredTable, error) {
	peers, err := k.peerRooms(ctx) // again, since other tables have been restored meanwhile
	if err != nil {
		return nil, err
	}
	m := k.slot.Member()
	defer k.publishDirectory(ctx, m)
	return m.RestoreWithin(ctx, backup, o, peers)
}

func (k *Kind) peerRooms(ctx context.Context) ([]restoring.Room, error) {
	e, err := k.host.AwaitEngine(ctx)
	if err != nil {
		return nil, err
	}
	return e.PeerRooms(ctx)
}
