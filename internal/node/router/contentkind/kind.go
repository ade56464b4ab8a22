// Package contentkind connects content tables to a node's router.
//
// The engine stores a content table like any other, with references as its values, and package
// content stores the chunks. This package puts the two together. Every verb on such a table passes
// through a [Table], which turns values into references on the way in, and references into values
// or into their hash and size on the way out. No client ever sees a reference.
//
// A [Kind] lives as long as the node, and owns the chunk store. A [Link] lives as long as one
// incarnation, and owns the port on the bus and the background work. Neither opens anything until
// the cluster has a content table.
package contentkind

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/base/format/dirlayout"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/node/router"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

const (
	// DefaultMemoryBytes limits the chunk store of a node without a data directory.
	DefaultMemoryBytes = 1 << 30
	// reserveBytes is the free disk space that chunks leave, so that tables can still grow.
	reserveBytes = disk.DefaultReserve + 128<<20
	// alarmInterval is the least time between two alarms about damaged chunks.
	alarmInterval = time.Minute
)

// Config configures a Kind. Most fields are those of kvnode.ContentConfig, without defaults.
type Config struct {
	Name, DataDir                string
	MaxBytes, BytesPerSecond     int64
	Grace, Interval, ScrubPeriod time.Duration
	// PlainTable is the table of the plain HTTP API, or empty. CreateTable creates it.
	PlainTable  string
	CreateTable func(context.Context, string, kv.TableOptions) (kv.TableInfo, error)
	// HasLostKeys reports whether the node's disk was damaged, and keys may be missing.
	HasLostKeys func() bool
	// Alarm tells the operator of a problem.
	Alarm func(error)
	// Memory is the node's memory limit. Default: none.
	Memory *memlimit.Limit
}

// Kind is the router.Kind of content tables. It is safe for concurrent use.
type Kind struct {
	// Counters and DamagedChunks are for metrics.
	Counters      content.Counters
	DamagedChunks atomic.Int64

	cfg       Config
	host      router.Host
	key       []byte // of content hashes
	link      atomic.Pointer[Link]
	nextAlarm atomic.Int64 // in Unix seconds

	mu    sync.Mutex // guards store
	store *chunkstore.Store
}

var _ router.Kind = (*Kind)(nil)

// New returns the content tables of a node. It does no I/O.
func New(cfg Config, host router.Host) *Kind { return &Kind{cfg: cfg, host: host} }

// Kind implements router.Kind.
func (*Kind) Kind() kinds.Kind { return kinds.Content }

// Option implements router.Kind.
func (*Kind) Option() string { return "copies" }

// InUse implements router.Kind.
func (k *Kind) InUse(*engine.Engine) bool {
	l := k.link.Load()
	return l != nil && l.source.IsInUse()
}

// Has reports whether a table is known to be a content table. It never waits.
func (k *Kind) Has(table string) bool {
	if !k.InUse(nil) {
		return false
	}
	_, isContent, _ := k.link.Load().engine.Classify(table)
	return isContent
}

// Claim implements router.Kind. It also claims a table that has lost its name, so that the engine
// never serves its references.
func (k *Kind) Claim(ctx context.Context, e *engine.Engine, table string) router.Claim {
	if e == nil {
		return router.Claim{}
	}
	switch t := k.Table(table); {
	case t == nil:
		return router.Claim{}
	case kv.CallOptionsOf(ctx).AtLeast > 0:
		return router.Claim{Err: router.ErrNoVersions, IsCertain: k.Has(table)}
	default:
		return router.Claim{Backend: t, IsCertain: k.Has(table)}
	}
}

// Table returns what serves a content table, or nil if the engine has none of that name.
func (k *Kind) Table(name string) *Table {
	l := k.link.Load()
	if o, isContent := l.source.Options(name); isContent {
		return &Table{link: l, options: o}
	}
	return nil
}

// readyLink returns the current link once its engine is ready.
func (k *Kind) readyLink(ctx context.Context) (*Link, error) {
	_, err := router.ReadyEngine(ctx, k.host)
	return k.link.Load(), err
}

// Owned implements router.Kind.
func (k *Kind) Owned(ctx context.Context, names []string) ([]string, error) {
	_, err := k.readyLink(ctx)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !k.Has(name) }), err
}

// Tables implements router.Kind.
func (k *Kind) Tables(ctx context.Context) (all []kv.TableInfo, err error) {
	l, err := k.readyLink(ctx)
	if err != nil {
		return nil, err
	}
	for _, name := range l.tableNames() {
		if info, err := l.describe(ctx, name); err == nil { // otherwise it has just been dropped
			all = append(all, info)
		}
	}
	return all, nil
}

// CheckCreate implements router.Kind.
func (k *Kind) CheckCreate(ctx context.Context, name string, o kv.TableOptions) (holdsName bool, err error) {
	l, err := k.readyLink(ctx)
	if err != nil {
		return false, err
	}
	if isOwn, isTaken := l.engine.Whose(name); isOwn {
		return !isTaken, nil // the engine compares the options
	}
	return false, l.source.CheckCreate(name, o)
}

// CreateTable implements router.Kind. It writes the marker first, so that the first puts at
// different nodes do not each create one.
func (k *Kind) CreateTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	l, err := k.readyLink(ctx)
	if err != nil {
		return kv.TableInfo{}, err
	}
	if isOwn, _ := l.engine.Whose(name); !isOwn {
		if err = l.engine.Vacate(ctx, name); err == nil {
			_, err = l.source.Marker(ctx)
		}
	}
	if err != nil {
		return kv.TableInfo{}, err
	}
	info, err := l.engine.CreateTable(ctx, name, o)
	return l.withChunkBytes(ctx, info), err
}

// StatusOfAll describes the chunk store of each member; see [kv.ContentStore].
func (k *Kind) StatusOfAll(ctx context.Context) ([]kv.ContentStatus, error) {
	l, err := k.readyLink(ctx)
	if err != nil || !l.source.IsInUse() {
		return []kv.ContentStatus{}, err
	}
	n, err := l.start()
	if err != nil {
		return nil, err
	}
	return n.StatusOfAll(ctx), nil
}

// Room says how full this node's chunk store is.
func (k *Kind) Room() (room quota.Room) {
	if n := k.startedNode(); n != nil {
		room.Used, room.Capacity = n.Fill()
	}
	return room
}

// CollectedUntil is that of content.Node, or the zero time.
func (k *Kind) CollectedUntil() time.Time {
	if n := k.startedNode(); n != nil {
		return n.CollectedUntil()
	}
	return time.Time{}
}

func (k *Kind) startedNode() *content.Node {
	if l := k.link.Load(); l != nil {
		return l.node.Load()
	}
	return nil
}

// openStore returns the chunk store, and opens it if necessary.
func (k *Kind) openStore() (*chunkstore.Store, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.store != nil {
		return k.store, nil
	}
	var files chunkstore.Files = chunkstore.NewMemory()
	maxBytes := k.cfg.MaxBytes
	if k.cfg.DataDir != "" {
		files = chunkstore.Dir{Path: filepath.Join(k.cfg.DataDir, dirlayout.Content), ReserveBytes: reserveBytes}
	} else if maxBytes == 0 {
		maxBytes = DefaultMemoryBytes
	}
	store, err := chunkstore.Open(files, maxBytes, k.noteDamage)
	if err != nil {
		return nil, fmt.Errorf("open the chunk store: %w", err)
	}
	k.store = store
	k.cfg.Memory.Track(memlimit.Content, store.MemoryBytes) // the store lives as long as the limit
	return store, nil
}

func (k *Kind) noteDamage(cause error) {
	k.DamagedChunks.Add(1)
	if n := k.link.Load().node.Load(); n != nil {
		n.NoteLoss()
	}
	if now, due := time.Now(), k.nextAlarm.Load(); now.Unix() >= due && k.nextAlarm.CompareAndSwap(due, now.Add(alarmInterval).Unix()) {
		k.cfg.Alarm(fmt.Errorf("a chunk is damaged or unreadable, and will be fetched from another node if one has it; check the disk: %w", cause))
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
