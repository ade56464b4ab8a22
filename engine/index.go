package engine

// Indexes.
//
// Only the definitions of indexes are replicated, as records of the catalogue (api_indexes.go). Each
// node derives the rows from what its own readers see, and keeps them in memory (package memindex).
// A restart in place carries them over with the tables, and a new process builds them again.
//
// A replica reports every key that it stores to the indexes of its table, whatever the cause: a
// write, a repair, an expiry or an audit. They only note the key, since the partition is locked. A
// background task reads the noted keys shortly afterwards, and a lookup does so first, so it finds
// every write that the node has. Either may run the table's handler, like any reader. Keys with
// siblings are also read again after each change of the catalogue that may affect their handler.
//
// Rows know nothing of expiry times. An expired key keeps its rows until it is deleted, and lookups
// skip it because they read each key that they find.

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/features/memindex"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// indexInterval is the least time between two rounds of the background task. A key that changes
// several times in between is indexed once.
const indexInterval = 50 * time.Millisecond

// index is one index of an open table.
type index struct {
	*memindex.Index

	// stamp identifies its record in the catalogue, and is the ID of its job.
	stamp uint64
}

func (x index) fact() catalogue.IndexFact {
	return catalogue.IndexFact{Index: x.Definition.Index, Stamp: x.stamp}
}

// indexSet holds the indexes of a table. All copies of the table share it, so that one which a watcher
// still has does not keep the rows of a dropped index.
type indexSet struct{ current atomic.Pointer[[]index] }

// indexes returns the table's indexes, oldest first. The caller must not modify the result.
func (t *table) indexes() []index {
	if all := t.indexSet.current.Load(); all != nil {
		return *all
	}
	return nil
}

func (t *table) hasIndexes() bool { return len(t.indexes()) > 0 }

func (t *table) findIndex(field string) (index, bool) {
	for _, x := range t.indexes() {
		if x.Field == field {
			return x, true
		}
	}
	return index{}, false
}

// indexDefinitions lists the table's indexes, oldest first.
func (t *table) indexDefinitions() (all []kv.Index) {
	for _, x := range t.indexes() {
		all = append(all, x.Definition.Index)
	}
	return all
}

// alignIndexesLocked gives an open table the indexes that the catalogue lists.
func (s *store) alignIndexesLocked(name string) {
	t, isOpen := s.tables[name]
	if !isOpen {
		return
	}
	wanted := s.facts.Indexes(name, t.epoch)
	if slices.EqualFunc(t.indexes(), wanted, func(x index, f catalogue.IndexFact) bool { return x.fact() == f }) {
		return
	}
	var next []index
	for _, f := range wanted {
		x, _ := t.findIndex(f.Field)
		if x.Index == nil || x.Definition.Index != f.Index {
			x.Index = memindex.New(f.Index, Partitions, s.wakeIndexer)
		}
		next = append(next, index{Index: x.Index, stamp: f.Stamp})
	}
	for _, p := range t.parts {
		p.update(func(*replica.Replica) {
			p.indexes = next
			p.observeLocked()
		})
	}
	t.indexSet.current.Store(&next)
	s.wakeIndexer()
}

// observeLocked makes the replica report its changes to the indexes.
func (p *partition) observeLocked() {
	if len(p.indexes) == 0 {
		p.rep.Observe(nil)
		return
	}
	p.rep.Observe(func(key string) {
		for _, x := range p.indexes {
			x.Note(p.id.Index, key)
		}
	})
}

// reindexLocked is called after the partition has got another replica.
func (p *partition) reindexLocked() {
	p.observeLocked()
	for _, x := range p.indexes {
		x.Reset(p.id.Index)
	}
}

// reindex makes the indexes read keys again whose siblings may resolve differently.
func (t *table) reindex(keys []string) {
	for _, x := range t.indexes() {
		for _, key := range keys {
			x.Note(t.partition(key).id.Index, key)
		}
	}
}

func (s *store) wakeIndexer() {
	select {
	case s.indexWork <- struct{}{}:
	default:
	}
}

// maintainIndexes is the background task. It builds new indexes, and keeps the work of lookups short.
func (e *Engine) maintainIndexes() {
	s := e.shared.store
	select {
	case <-e.ready: // before that, handlers would get incomplete siblings
	case <-e.ctx.Done():
		return
	}
	for {
		if indexed := s.tablesWhere((*table).hasIndexes); len(indexed) > 0 {
			e.catchUpTables(indexed)
			if !wait.Sleep(e.ctx, indexInterval) {
				return
			}
		}
		select {
		case <-s.indexWork:
		case <-e.ctx.Done():
			return
		}
	}
}

// catchUpTables goes through the partitions in its outer loop, so that the build of a large index does
// not hold up the others for long.
func (e *Engine) catchUpTables(tables []*table) {
	for i := range Partitions {
		for _, t := range tables {
			for _, x := range t.indexes() {
				_ = e.catchUpIndex(e.ctx, t, x, i) // it fails only if the engine closes, or until there is room
			}
		}
	}
}

// indexSource implements memindex.Source.
type indexSource struct {
	e *Engine
	t *table
	p *partition
}

// Rules implements memindex.Source. All three counters only grow.
func (s indexSource) Rules() uint64 {
	store := s.e.shared.store
	facts := store.versions()
	return facts.handlers + facts.modules + store.viewsVersion.Load()
}

// Bytes implements memindex.Source.
func (s indexSource) Bytes() (n int64) {
	s.p.view(func(r *replica.Replica) { n = r.Bytes() - r.SpillCounts().SpilledBytes })
	return n
}

// All implements memindex.Source.
func (s indexSource) All() (all []memindex.Document) {
	s.p.view(func(r *replica.Replica) {
		all = make([]memindex.Document, 0, r.Len())
		for key, versions := range r.AllInMemory() { // a spilled value is read later, like the result of siblings
			d := memindex.Document{Key: key, Kind: memindex.Resolved}
			if len(versions) == 1 {
				d.Value, d.Kind = versions[0].Value, memindex.Single
			}
			all = append(all, d)
		}
	})
	return all
}

// Read implements memindex.Source.
func (s indexSource) Read(ctx context.Context, key string) memindex.Document {
	d := memindex.Document{Key: key}
	if v, isSole := s.p.sole(key); isSole && !v.Deleted {
		d.Value = v.Value
		return d
	}
	all := s.p.versions(key)
	if replica.IsAbsent(all) {
		return d
	}
	t := s.e.shared.store.current(s.t) // its options must not be older than Rules
	v := s.e.visibleView(ctx, t, key, t.readable(key, replica.Canonical(all)))
	if d.Kind = memindex.Resolved; v.state == kv.Unavailable || v.isIncomplete {
		d.Kind = memindex.Provisional
	}
	if !v.absent {
		d.Value = v.value
	}
	return d
}

// readableIndex returns the index on a field, once it has all changes that the node has now. It helps
// with a build, but gives up if that takes longer than a write may wait.
func (e *Engine) readableIndex(ctx context.Context, t *table, field string) (index, error) {
	x, exists := t.findIndex(field)
	if !exists {
		return x, cmp.Or(kinds.Of(t.options).Refuse(kinds.Indexes, t.name), jsonindex.NoIndex(field))
	}
	start := e.shared.cfg.Now()
	for i := range t.parts {
		if !x.IsReady() && e.shared.cfg.Now().Sub(start) > e.shared.cfg.AckTimeout {
			return x, jsonindex.Building(field)
		}
		if err := e.catchUpIndex(ctx, t, x, i); err != nil {
			return x, err
		}
	}
	return x, nil
}

// scanIndex is scan for a query that names an index.
func (e *Engine) scanIndex(ctx context.Context, t *table, q kv.Query, s backend.Selection, yield func(kv.Entry) bool) error {
	span, err := memindex.SpanOf(q.Index, &s)
	if err != nil {
		return err
	}
	x, err := e.readableIndex(ctx, t, q.Index.Field)
	if err != nil {
		return err
	}
	checker := memindex.Checker{Definition: x.Definition}
	withValues := kv.Query{Pattern: q.Pattern} // the checker needs them
	for name := range x.Names(span) {
		entry, isSelected, err := e.pickWithinMemory(ctx, t, &s, memindex.KeyOf(name), &withValues)
		if err != nil {
			return fmt.Errorf("read entries: %w", err)
		}
		if !isSelected || !entry.Exists() || !checker.Has(name, entry.Value) {
			continue
		}
		if e.shared.store.becameContent(t) {
			return errBecameContent
		}
		if q.KeysOnly {
			entry = kv.Entry{Key: entry.Key}
		}
		entry.IndexPosition = name
		if s.Limit--; !yield(entry) || s.Limit == 0 {
			break
		}
	}
	return nil
}

// describeIndexes adds this node's view of the table's indexes, and of their builds, to info.
func (t *table) describeIndexes(info *kv.TableInfo) {
	for _, x := range t.indexes() {
		about := x.Info()
		info.Indexes, info.Jobs = append(info.Indexes, about), append(info.Jobs, x.job(t, about.Ready, info.Keys))
	}
}

// job describes the build of the index on this node, for a table with the given number of keys.
func (x index) job(t *table, isReady bool, keys int) kv.Job {
	j := kv.Job{Table: t.name, ID: x.stamp, Kind: kv.IndexJob, State: kv.JobRunning, Field: x.Field, Done: x.BuiltKeys(), Total: keys}
	if isReady {
		j.State, j.Total = kv.JobDone, j.Done
	}
	return j
}
