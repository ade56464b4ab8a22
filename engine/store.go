package engine

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/erasure"
	"github.com/kvnode/kvnode/kv"
)

// store holds this node's data: the catalogue and the tables. It is shared by the step and by
// client goroutines, and is carried over to the next incarnation.
type store struct {
	self  clock.Actor
	codec record.Codec
	// catalogue is the built-in replica that holds the metadata; see catalogue.go.
	catalogue *partition

	// mu guards the fields down to dropped. A partition's lock is taken after it, never before.
	mu     sync.RWMutex
	tables map[string]*table
	// sorted has the same tables, by name. withHandlers has the sorted names of those in tablesWithHandlers.
	sorted       []*table
	withHandlers []string
	facts        *catalogue.Facts
	stagedTables
	// creations holds, by table, the creation records from which the facts were derived. moved
	// lists the epoch moves that the step has yet to process.
	creations map[string][]creation
	moved     []Moved
	// relearned names the tables whose records have changed since the last takeEpochs.
	relearned []string
	// dropped lists the tables that other nodes have dropped, and that the step has yet to process.
	dropped []droppedTable

	// invited is closed, and isInvited set, when the first table directory is known.
	invited   chan struct{}
	isInvited atomic.Bool
	// contentInUse is closed when the first content table or marker is known. isContentInUse says
	// the same, and is cheaper to check.
	contentInUse   chan struct{}
	isContentInUse atomic.Bool
	// historyInUse is closed, and isHistoryInUse set, when the first table with a history is known.
	historyInUse   chan struct{}
	isHistoryInUse atomic.Bool
	unwrittenEdits editQueue
	// opened is incremented whenever a table is opened or closed.
	opened atomic.Uint64
	// closed is incremented after a table is closed.
	closed atomic.Uint64
	// scopeChanges is incremented whenever the scope of a table changes.
	scopeChanges atomic.Uint64
	// viewsVersion is incremented whenever some table's conflicts may resolve differently.
	viewsVersion atomic.Uint64
	// pluginsChanged is closed and replaced, under mu, whenever a plugin's record changes.
	pluginsChanged atomic.Pointer[chan struct{}]
	// retired is the set of actors that were removed from all local clocks. It is replaced, never
	// modified.
	retired atomic.Pointer[map[clock.Actor]struct{}]
	// protocolLevel is the latest level that every known member supports, or 0 while this node is not ready.
	protocolLevel atomic.Int64
	// unprunedBytes is the size of the mutations made and received since the last pruneHistory.
	unprunedBytes atomic.Int64
	// clusterTime is the latest result of the step's clusterClock.
	clusterTime atomic.Pointer[clockReading]
	// markLease is the timestamp until which no peer can have a mark that this node lacks; see erase.go.
	markLease atomic.Uint64
	// now is Config.Now, or nil until an incarnation has the store.
	now atomic.Pointer[func() time.Time]

	memory       memoryAccount
	spill        spillState
	signer       signer
	finals       finalEntries
	mergedValues mergedValues
	fallbacks    fallbackResults
	marks        erasure.Index
	spared       sparedEntries
	caches       caches
	watches      watchCounts
	counters     counters
	runs         *runs
	shadows      *shadowReports
	backlog      *backlog
	// changeLogs bounds the total memory of the tables' change logs.
	changeLogs *changes.Budget
	// indexWork has an element if some index may have to catch up.
	indexWork chan struct{}

	// dirtySet tracks what must be written to disk. It is nil if there is no disk.
	dirtySet atomic.Pointer[dirtySet]
	// neededFormat is the highest format that anything written to disk has needed, or 0.
	neededFormat atomic.Int64
	// peerLevel is the lowest level of this node and its peers. Unlike protocolLevel, it does not fall for a new member
	// whose level record has not arrived yet.
	peerLevel atomic.Int64

	toSendMu sync.Mutex
	toSend   []*partition
}

func newCatalogue(self clock.Actor) *replica.Replica { return replica.New(self, catalogueOptions()) }

func catalogueOptions() replica.Options { return replica.Options{Ordered: true, MaxDotKeys: 1 << 20} }

func newStore(self clock.Actor) *store {
	s := &store{
		self:         self,
		catalogue:    &partition{rep: newCatalogue(self)},
		tables:       map[string]*table{},
		staged:       map[tableID]*table{},
		facts:        catalogue.NewFacts(),
		creations:    map[string][]creation{},
		codec:        record.NewCodec(),
		contentInUse: make(chan struct{}),
		historyInUse: make(chan struct{}),
		invited:      make(chan struct{}),
		backlog:      newBacklog(),
		changeLogs:   changes.NewBudget(changes.MaxBytes),
		indexWork:    make(chan struct{}, 1),
		runs:         newRuns(),
		shadows:      newShadowReports(),
	}
	s.catalogue.memory.account = &s.memory
	s.memory.granule.Store(maxGranule)
	s.caches.sampler.from = xxh3.HashString(self.String()) // nodes should not choose the same keys
	s.setRetired(nil)
	s.notePluginsChanged()
	return s
}

// adopt transfers all replicas to a new incarnation. Calls of the earlier one that are still in
// progress fail with ErrClosed.
func (s *store) adopt(self clock.Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.self, s.discarded, s.hasReopened = self, nil, false
	s.adoptPartition(s.catalogue)
	for _, t := range s.allTablesLocked() {
		for _, p := range t.parts {
			if s.adoptPartition(p); !t.isReplicated() {
				p.update(dropReplicationState) // a replica read from disk does not know that it has no peers
			}
		}
		t.log.Reopen()
	}
}

// adoptPartition transfers one replica. The new incarnation sends whatever is in its outbox.
func (s *store) adoptPartition(p *partition) {
	var pending bool
	p.update(func(r *replica.Replica) {
		r.Adopt(s.self)
		pending = r.Pending() > 0
	})
	if pending {
		s.markToSend(p)
	}
}

func (s *store) table(name string) (*table, error) {
	s.mu.RLock()
	t, ok := s.tables[name]
	s.mu.RUnlock()
	if !ok {
		return nil, kv.ErrNoTable
	}
	return t, nil
}

// tableAt returns the named table if it has the given epoch, and ErrNoTable otherwise.
func (s *store) tableAt(name string, epoch uint64) (*table, error) {
	if t, err := s.table(name); err == nil && t.epoch == epoch {
		return t, nil
	}
	return nil, kv.ErrNoTable
}

// current returns the latest version of t, whose options may have changed. If the table was
// dropped, it returns t.
func (s *store) current(t *table) *table {
	if now, err := s.tableAt(t.name, t.epoch); err == nil {
		return now
	}
	return t
}

// sortedTables returns the open tables, sorted by name.
func (s *store) sortedTables() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sortedTablesLocked()
}

func (s *store) sortedTablesLocked() []*table { return slices.Clone(s.sorted) }

// setTableLocked adds a table, or replaces the one with its name.
func (s *store) setTableLocked(t *table) {
	s.tables[t.name] = t
	if i, isOpen := s.positionLocked(t.name); isOpen {
		s.sorted[i] = t
	} else {
		s.sorted = slices.Insert(s.sorted, i, t)
	}
}

func (s *store) removeTableLocked(name string) {
	delete(s.tables, name)
	if i, isOpen := s.positionLocked(name); isOpen {
		s.sorted = slices.Delete(s.sorted, i, i+1)
	}
	if i, isNoted := slices.BinarySearch(s.withHandlers, name); isNoted {
		s.withHandlers = slices.Delete(s.withHandlers, i, i+1)
	}
}

func (s *store) positionLocked(name string) (_ int, isOpen bool) {
	return slices.BinarySearchFunc(s.sorted, name, func(t *table, name string) int { return strings.Compare(t.name, name) })
}

// handler returns the active handler record of an open table; see catalogue.Facts.Handler.
func (s *store) handler(t *table) (catalogue.Handler, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Handler(t.name, t.epoch, t.options.Handler)
}

// tablesWithHandlers returns the open tables that have, or have had, a handler record or a shadow record, sorted by name.
func (s *store) tablesWithHandlers() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.tablesWithHandlersLocked()
}

func (s *store) tablesWithHandlersLocked() []*table {
	tables := make([]*table, len(s.withHandlers))
	for i, name := range s.withHandlers {
		tables[i] = s.tables[name]
	}
	return tables
}

func (s *store) noteHandlerLocked(table string) {
	if i, isNoted := slices.BinarySearch(s.withHandlers, table); !isNoted {
		s.withHandlers = slices.Insert(s.withHandlers, i, table)
	}
}

// handlers is handler together with the earlier records.
func (s *store) handlers(t *table) (_ catalogue.Handlers, hasActive bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	active, hasActive := s.facts.Handler(t.name, t.epoch, t.options.Handler)
	return catalogue.Handlers{Active: active, Earlier: s.facts.Earlier(t.name, t.epoch)}, hasActive
}

// hasHandler reports whether handler would find a record.
func (s *store) hasHandler(t *table) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.HasHandler(t.name, t.epoch, t.options.Handler)
}

// factVersions count the changes of the facts: all of them, those that may affect how conflicts are
// resolved, those of the modules' stored bytes, and those of the erasures.
type factVersions struct{ all, handlers, modules, erasures uint64 }

func (s *store) versions() factVersions {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return factVersions{all: s.facts.Version, handlers: s.facts.Judging, modules: s.facts.Modules, erasures: s.facts.Erasures.Version}
}

// secrets returns the keys that authenticate tokens, the current one first. The caller must not
// modify them.
func (s *store) secrets() [][]byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Secrets
}

// hasLocalKeys reports whether any local table has keys.
func (s *store) hasLocalKeys() bool {
	return slices.ContainsFunc(s.sortedTables(), func(t *table) bool { return !t.isReplicated() && slices.ContainsFunc(t.parts[:], (*partition).hasKeys) })
}

// find returns the partition that a frame names, or nil if this node has no such replicated table
// and epoch.
func (s *store) find(id catalogue.PartitionID) *partition {
	if id.Table == "" {
		return s.catalogue
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.openAtLocked(id.Table, id.Epoch)
	if t == nil || !t.isReplicated() || id.Index < 0 || id.Index >= Partitions {
		return nil
	}
	return t.parts[id.Index]
}

// replicated returns the partitions of a replicated table, or nil. The empty name means the
// catalogue.
func (s *store) replicated(name string, epoch uint64) []*partition {
	if name == "" {
		return []*partition{s.catalogue}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.openAtLocked(name, epoch)
	if t == nil || !t.isReplicated() {
		return nil
	}
	return t.parts[:]
}

// markToSend notes that p has mutations to send.
func (s *store) markToSend(p *partition) {
	if p.hasOutgoing.Swap(true) {
		return
	}
	s.toSendMu.Lock()
	defer s.toSendMu.Unlock()
	s.toSend = append(s.toSend, p)
}

// takeToSend returns and clears the partitions that have mutations to send, in a fixed order.
func (s *store) takeToSend() []*partition {
	s.toSendMu.Lock()
	out := s.toSend
	s.toSend = nil
	s.toSendMu.Unlock()
	slices.SortFunc(out, func(a, b *partition) int { return catalogue.ComparePartitions(a.id, b.id) })
	return out
}

// sendsOnlyEagerlySynced reports whether all mutations that wait to be sent are of tables whose writers wait for the disk.
func (s *store) sendsOnlyEagerlySynced() bool {
	s.toSendMu.Lock()
	defer s.toSendMu.Unlock()
	return !slices.ContainsFunc(s.toSend, func(p *partition) bool { return p == s.catalogue || !p.isPersistent() || p.isLazySync() })
}

// putBack requeues partitions that could not be sent.
func (s *store) putBack(ps []*partition) {
	s.toSendMu.Lock()
	defer s.toSendMu.Unlock()
	s.toSend = append(s.toSend, ps...)
}

// tablesWhere returns the open tables that match, sorted by name.
func (s *store) tablesWhere(is func(*table) bool) (out []*table) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.sorted {
		if is(t) {
			out = append(out, t)
		}
	}
	return out
}

func (s *store) tableFact(name string) (catalogue.TableFact, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f, ok := s.facts.Tables[name]
	return f, ok
}

// discard empties the outboxes of the partitions without sending anything, and returns their size.
func (s *store) discard(toSend []*partition) (bytes int64) {
	for _, p := range toSend {
		p.hasOutgoing.Store(false)
		p.update(func(r *replica.Replica) {
			r.Discard()
			s.backlog.release(p.backlogBytes)
			bytes += int64(p.backlogBytes)
			p.backlogBytes = 0
		})
	}
	return bytes
}

// hasPeerBefore reports whether this node or a connected member lacks a level.
func (s *store) hasPeerBefore(r kv.Release) bool {
	least := kv.Release(s.peerLevel.Load())
	return least != 0 && least < r
}

// understands reports whether every known member supports a level. It is false while this node is
// not ready. It is cheap, and safe for concurrent use.
func (s *store) understands(r kv.Release) bool { return kv.Release(s.protocolLevel.Load()) >= r }

// isReady reports whether the incarnation that has the store is ready.
func (s *store) isReady() bool { return s.protocolLevel.Load() != 0 }
