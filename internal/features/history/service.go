package history

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/base/turns"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

const (
	// interval is the pause between the rounds of sweeping, and of copying.
	interval = time.Second
	// A sweep reads the summaries of all keys. The next one waits for a multiple of the time that this has taken.
	sweepPause, minSweepPause = 50, 2
	// maxSweepPause is the time after which even an unchanged history is swept.
	maxSweepPause = time.Hour
)

// Engine is what a Service needs of its node's engine.
type Engine interface {
	// Store returns the store to which the engine commits.
	Store() *Store
	// Ready reports whether the node has caught up.
	Ready() bool
	// Done is closed when the engine has stopped.
	Done() <-chan struct{}
	// Members lists the known nodes, including this one.
	Members() []source.Member
	// Tables lists the tables that have a history.
	Tables() []*Table
	// Table finds a table, once the edits that it has so far are in the store. It fails if the table has no history.
	Table(ctx context.Context, name string) (*Table, error)
	// AwaitEdits waits until the edits that one key has so far are in the store.
	AwaitEdits(ctx context.Context, t *Table, key string) error
	// ThreeWayTable is Table for any table that takes saves.
	ThreeWayTable(ctx context.Context, name string) (_ *Table, hasHistory bool, _ error)
	// Read returns what readers get for a key.
	Read(ctx context.Context, t *Table, key string) Value
	// Shape returns that of the table's plugin. It may be used until ctx is done.
	Shape(ctx context.Context, t *Table, key string) (Shape, error)
	// State describes a table.
	State(t *Table) State
	// IsAbsent reports whether readers find no value for a key.
	IsAbsent(ctx context.Context, t *Table, key string) bool
	// IsAhead reports whether the write of an edit has yet to arrive at this node.
	IsAhead(t *Table, e *Edit) bool
	// MayBeRebasedElsewhere reports whether another member may know an edit as its author has sent it.
	MayBeRebasedElsewhere(t *Table, e *Edit) bool
	// Origins tells a table from that of another cluster with the same TableID. It has one number for each of the clusters
	// that have merged into this one, and at least one.
	Origins(t *Table) []uint64
	// Erasures returns the marks that a table has gained since State.Erasures had some value.
	Erasures(t *Table, since uint64) []erasure.Named
	// Stamper returns nil if the table's edits get no field stamps. The errors of its handlers name the edit being undone.
	Stamper(ctx context.Context, t *Table, undone *Edit) Stamper
	// Undo makes the write of an undo.
	Undo(ctx context.Context, t *Table, u *Undo) (acked int, _ error)
}

// State is what the background work needs to know of a table.
type State struct {
	DataBytes int64
	// Gaps changes whenever writes arrive without their edits, and Erasures whenever the node learns of an erasure.
	Gaps, Erasures uint64
	// HasRoom is set if the node has a disk that is not nearly full.
	HasRoom bool
}

// Config configures a Service. All fields are required.
type Config struct {
	// Name is that of this node.
	Name   string
	Engine Engine
	// Call passes a request to Serve at the member with an ID.
	Call func(ctx context.Context, id string, request []byte) ([]byte, error)
	// Owner returns the end user's prefix to which a key belongs, or "", and its quota.
	Owner func(table, key string) (prefix string, quota int64)
}

// Service answers for the histories of the whole cluster at one node. It is safe for concurrent use.
type Service struct {
	cfg    Config
	engine Engine
	store  *Store
	// copying belongs to the goroutine that copies.
	copying map[TableID]copyState
	// undoing has a lock for each key that is being undone.
	undoing turns.ByName
	locks   keyLocks

	mu sync.Mutex // guards filledGaps
	// filledGaps has State.Gaps as of each table's last complete round of copying. It is nil until Start.
	filledGaps map[TableID]uint64
}

var _ kv.HistoryStore = (*Service)(nil)

// NewService returns a service, of which the caller must then call Start and Run.
func NewService(cfg Config) *Service {
	return &Service{cfg: cfg, engine: cfg.Engine, store: cfg.Engine.Store(), copying: map[TableID]copyState{}}
}

// Start must be called when the node has become ready. It reports whether the disk may have any history.
func (s *Service) Start() (hasHistories bool) {
	filled := map[TableID]uint64{}
	for _, t := range s.engine.Tables() {
		filled[t.ID] = unknownGaps
	}
	s.mu.Lock()
	s.filledGaps = filled
	s.mu.Unlock()
	stored, err := s.store.tables()
	return len(stored) > 0 || err != nil
}

// Run sweeps, copies and corrects until ctx is done.
func (s *Service) Run(ctx context.Context) {
	var tasks sync.WaitGroup
	last := map[TableID]lastSweep{}
	tasks.Go(func() { s.repeat(ctx, func() error { return errors.Join(s.dropUnused(), s.sweepAll(ctx, last)) }) })
	tasks.Go(func() { s.repeat(ctx, func() error { return s.copyAll(ctx) }) })
	tasks.Go(func() { s.repeat(ctx, func() error { return s.correctAll(ctx) }) })
	tasks.Wait()
}

// repeat reports only the first of a series of errors.
func (s *Service) repeat(ctx context.Context, round func() error) {
	for hasFailed := false; ctx.Err() == nil; wait.Sleep(ctx, interval) {
		err := round()
		if err != nil && !hasFailed && ctx.Err() == nil {
			s.store.report(fmt.Errorf("maintain the history: %w", err))
		}
		hasFailed = err != nil
	}
}

// dropUnused removes the histories that no table has. It reads the disk first, or it would take a new one for unused.
func (s *Service) dropUnused() error {
	stored, err := s.store.tables()
	tables := s.engine.Tables()
	if !s.engine.Ready() {
		return nil // it may not know all tables
	}
	s.store.wakeUnused(tables)
	for _, id := range stored {
		if !hasTable(tables, id) {
			err = errors.Join(err, s.store.drop(id))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.filledGaps, func(id TableID, _ uint64) bool { return !hasTable(tables, id) })
	return err
}

func hasTable(tables []*Table, id TableID) bool {
	return slices.ContainsFunc(tables, func(t *Table) bool { return t.ID == id })
}

// lastSweep is what a table's previous sweep has begun with.
type lastSweep struct {
	began            time.Time
	took             time.Duration
	number, erasures uint64
}

func (l lastSweep) isDue(t *Table, sums *totals) bool {
	pause := time.Since(l.began)
	hasOldEntry := sums.Edits > 0 && t.isTooOld(sums.Oldest)
	if sums.LastNumber != l.number || hasOldEntry {
		return pause >= min(sweepPause*l.took, time.Minute+minSweepPause*l.took)
	}
	return pause >= maxSweepPause
}

func (s *Service) sweepAll(ctx context.Context, last map[TableID]lastSweep) (failures error) {
	tables := s.engine.Tables()
	maps.DeleteFunc(last, func(id TableID, _ lastSweep) bool { return !hasTable(tables, id) })
	for _, t := range tables {
		next, err := s.sweepTable(ctx, t, last[t.ID])
		if err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		last[t.ID] = next
	}
	return failures
}

// sweepTable scans a table's history if that is due, and otherwise removes only what has been erased since.
func (s *Service) sweepTable(ctx context.Context, t *Table, last lastSweep) (_ lastSweep, err error) {
	state, sums := s.engine.State(t), s.store.loadTotals(s.store.newBatch(), t.ID)
	sweep := s.sweepOf(ctx, t, max(minTableBytes, dataFactor*state.DataBytes))
	switch {
	case sums.Bytes == 0:
		// The history is empty.
	case last.isDue(t, sums):
		began := time.Now()
		err = sweep.run(ctx)
		last = lastSweep{began, time.Since(began), sums.LastNumber, state.Erasures}
	case state.Erasures != last.erasures:
		err = sweep.removeErased(ctx, s.engine.Erasures(t, last.erasures))
		last.erasures = state.Erasures
	}
	return last, err
}

func (s *Service) sweepOf(ctx context.Context, t *Table, maxBytes int64) *sweep {
	return &sweep{
		store: s.store, table: t, maxBytes: maxBytes,
		owner:    func(key string) (string, int64) { return s.cfg.Owner(t.Name, key) },
		isAbsent: func(key string) bool { return s.engine.IsAbsent(ctx, t, key) },
	}
}
