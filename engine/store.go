package engine

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/changes"
	"github.com/kvnode/kvnode/engine/record"
	"github.com/kvnode/kvnode/engine/replica"
)

// store holds what this node stores: the catalogue and the tables. It is shared by the state machine, the readers and the writers.
type store struct {
	self clock.Actor
	// catalogue is the built-in replica of tables, handlers, modules, quarantines and members.
	catalogue *partition
	// mu guards tables and facts. A partition's lock is taken after it, never before.
	mu     sync.RWMutex
	tables map[string]*table
	facts  *catalogue.Facts
	// creations are, by table, those that the facts were derived from; moved are the moves that the step has yet to see.
	creations map[string][]creation
	moved     []Moved
	codec     record.Codec
	// invited is closed with the first census.
	invited chan struct{}
	// opened counts the tables that were opened or closed.
	opened atomic.Uint64
	// viewsVersion counts how often some table may have got another judge.
	viewsVersion atomic.Uint64
	// retired are the incarnations that no clock names any more; the set is replaced, never changed.
	retired atomic.Pointer[map[clock.Actor]struct{}]
	// release is the latest that every known member understands; 0 before anybody has asked.
	release atomic.Int64
	// reportedRelease is what the last event said of that; the step owns it.
	reportedRelease Release
	// runTime is how long the incarnations of this process have been at work; the step owns it.
	runTime time.Duration
	// runTimeAtResume is what had passed when the node last came back from a long absence, and looked when it last looked at the time; see wake.
	runTimeAtResume time.Duration
	lastRunning     time.Time

	signer       signer
	clusterClock clusterClock
	watches      watchCounts
	counters     counters
	runs         *runs
	shadows      *shadowReports
	backlog      *backlog
	// changeLogs bounds what all tables remember for watchers.
	changeLogs *changes.Budget

	// dirtySet is what is to be written on disc; nil where there is none.
	dirtySet atomic.Pointer[dirtySet]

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
		facts:        catalogue.NewFacts(),
		creations:    map[string][]creation{},
		codec:        record.NewCodec(),
		invited:      make(chan struct{}),
		clusterClock: clusterClock{heard: map[string]peerClock{}},
		backlog:      newBacklog(),
		changeLogs:   changes.NewBudget(changes.MaxBytes),
		runs:         newRuns(),
		shadows:      newShadowReports(),
	}
	s.setRetired(nil)
	return s
}

// adopt makes everything that an earlier incarnation held this one's. Calls of the earlier one that are still under way find that it is over.
func (s *store) adopt(self clock.Actor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.self = self
	s.adoptPartition(s.catalogue)
	for _, t := range s.tables {
		for _, p := range t.parts {
			if s.adoptPartition(p); t.options.Local {
				p.update(dropReplicationState) // also after a start from disc, where it could not know that nobody lacks anything
			}
		}
		t.log.Reopen()
	}
}

// adoptPartition hands one replica over; what waits in its outbox goes out under the new incarnation.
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
	defer s.mu.RUnlock()
	t, ok := s.tables[name]
	if !ok {
		return nil, ErrNoTable
	}
	return t, nil
}

// tableAt returns a table, unless it was dropped since it had this epoch.
func (s *store) tableAt(name string, epoch uint64) (*table, error) {
	if t, err := s.table(name); err == nil && t.epoch == epoch {
		return t, nil
	}
	return nil, ErrNoTable
}

// current returns the table as it is now: its options may have changed since t was found. A table that is dropped stays as it was.
func (s *store) current(t *table) *table {
	if now, err := s.tableAt(t.name, t.epoch); err == nil {
		return now
	}
	return t
}

// sortedTables returns the open tables by name.
func (s *store) sortedTables() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.sortedTablesLocked()
}

func (s *store) sortedTablesLocked() []*table {
	out := make([]*table, 0, len(s.tables))
	for _, t := range s.tables {
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b *table) int { return strings.Compare(a.name, b.name) })
	return out
}

// handler returns the record in force for an open table; see catalogue.Facts.Handler.
func (s *store) handler(t *table) (catalogue.Handler, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Handler(t.name, t.epoch, t.options.Handler)
}

// modulesVersion counts the changes of modules' bytes that are known here.
func (s *store) modulesVersion() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Modules
}

// retirements returns the records of dead incarnations, in the order of their actors.
func (s *store) retirements() []catalogue.Retirement {
	s.mu.RLock()
	defer s.mu.RUnlock()
	all := maps.Clone(s.facts.Seals)
	for a := range s.facts.Told {
		all[a], _ = s.facts.Seal(a)
	}
	return slices.SortedFunc(maps.Values(all), func(a, b catalogue.Retirement) int { return a.Actor.Compare(b.Actor) })
}

// retirement returns the record of a dead incarnation.
func (s *store) retirement(a clock.Actor) (catalogue.Retirement, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Seal(a)
}

// setRetired says which incarnations no clock names any more.
func (s *store) setRetired(actors map[clock.Actor]struct{}) {
	set := maps.Clone(actors)
	s.retired.Store(&set)
}

// isRetired says whether no clock names the incarnation any more.
func (s *store) isRetired(a clock.Actor) bool {
	_, retired := (*s.retired.Load())[a]
	return retired
}

// hasLostMutation reports whether an object has a mutation that does not count, of an incarnation that is over. Its sender will
// make that again. Until then no part of it may be taken: what the mutation has replaced would go with nothing in its place.
// The replicas see to that for incarnations that they still name.
func (s *store) hasLostMutation(p *partition, object replica.Packed) bool {
	return object.Brings(func(d clock.Dot) bool {
		if !s.isRetired(d.Actor) {
			return false
		}
		rec, known := s.retirement(d.Actor)
		return known && !rec.Of(p.id).Has(d.Counter)
	})
}

// secrets are what tokens are authenticated with, the current one first. They must not be changed.
func (s *store) secrets() [][]byte {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.facts.Secrets
}

// hasLocalKeys says whether a table that is not replicated has keys.
func (s *store) hasLocalKeys() bool {
	return slices.ContainsFunc(s.sortedTables(), func(t *table) bool { return t.options.Local && slices.ContainsFunc(t.parts[:], (*partition).hasKeys) })
}

// find returns the partition that a frame names, nil when this node has no such table of this epoch.
func (s *store) find(id catalogue.PartitionID) *partition {
	if id.Table == "" {
		return s.catalogue
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, ok := s.tables[id.Table]
	if !ok || t.epoch != id.Epoch || t.options.Local || id.Index < 0 || id.Index >= Partitions {
		return nil
	}
	return t.parts[id.Index]
}

// replicated returns the partitions of a table that peers hold too; of the catalogue for the empty name.
func (s *store) replicated(name string, epoch uint64) []*partition {
	if name == "" {
		return []*partition{s.catalogue}
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t, ok := s.tables[name]
	if !ok || t.epoch != epoch || t.options.Local {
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

// takeToSend returns the partitions that have mutations to send, in a fixed order.
func (s *store) takeToSend() []*partition {
	s.toSendMu.Lock()
	out := s.toSend
	s.toSend = nil
	s.toSendMu.Unlock()
	slices.SortFunc(out, func(a, b *partition) int { return catalogue.ComparePartitions(a.id, b.id) })
	return out
}

// putBack returns partitions that could not be sent.
func (s *store) putBack(ps []*partition) {
	s.toSendMu.Lock()
	defer s.toSendMu.Unlock()
	s.toSend = append(s.toSend, ps...)
}

// tablesWhere returns some of the open tables, by name.
func (s *store) tablesWhere(is func(*table) bool) (out []*table) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, t := range s.tables {
		if is(t) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *table) int { return strings.Compare(a.name, b.name) })
	return out
}

func (s *store) tableFact(name string) (catalogue.TableFact, bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f, ok := s.facts.Tables[name]
	return f, ok
}

// discard empties the outboxes of partitions.
func (s *store) discard(toSend []*partition) {
	for _, p := range toSend {
		p.hasOutgoing.Store(false)
		p.update(func(r *replica.Replica) {
			r.Discard()
			s.backlog.release(p.backlogBytes)
			p.backlogBytes = 0
		})
	}
}

// understands says whether every known member understands what a release has brought. It is cheap, and safe for concurrent use.
func (s *store) understands(r Release) bool { return Release(s.release.Load()) >= r }
