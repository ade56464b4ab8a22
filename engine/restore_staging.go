package engine

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// Staged tables.
//
// A restore must leave a table either as it was or wholly restored. So it fills a staged table: a later
// epoch of the same name, which is replicated, repaired and persisted beside the current one, but which no
// client, handler or expiry sweep can reach.
//
//  1. The restoring node writes a catalogue.Staging record, and every member opens the staged table.
//  2. It writes the keys of the backup there (restore_write.go).
//  3. It writes the table's own record with the staged epoch. The highest epoch wins, so
//     every member closes the old table and serves the staged one. No data move, in memory or on disk.
//  4. A member that has missed some of the keys does not serve the table until repair has brought them
//     (restore_completion.go).
//
// Deleting the record of step 1 discards the staged table. A restore that fails does that itself, and the
// other members do it for one whose node has died.
//
// A staged table acknowledges mutations like any other, which needs care in two places. A client's write
// counts a member only once that has made the table current (mayBeStagedAt). And the other members remember
// what a discarded table had, so a node that needs it after all continues under a new actor (noteReopenedLocked).
//
// An epoch must never be used twice, or keys of a failed restore would appear in a later table. Drops
// count epochs up by one, on any side of a network split, so a restore picks a random one far ahead.

const (
	// A staged epoch is at least minEpochStep, and less than twice that, above the table's. That leaves
	// room for millions of restores below 2^53, up to which JSON numbers are exact.
	minEpochStep = 1 << 29
	// abandonAfter is how long the node of a restore may be unreachable before its staged tables are
	// discarded.
	abandonAfter = time.Minute
	// maxDiscarded bounds the discarded tables that a node remembers.
	maxDiscarded = 4096
)

// tableID identifies one epoch of a table.
type tableID struct {
	name  string
	epoch uint64
}

// stagedTables is the part of the store that concerns restores. Its mutex guards what is not atomic.
type stagedTables struct {
	// staged holds the tables that restores are filling, and promoted those of them that have become
	// current since the last step.
	staged   map[tableID]*table
	promoted []tableID
	// discarded lists the latest staged tables that this incarnation has discarded. hasReopened is
	// set if one of them has been opened again since the last step.
	discarded   []tableID
	hasReopened bool
	// hasStagings is set while there is a Staging record, and hasIncomplete while a table lacks restored keys.
	hasStagings, hasIncomplete atomic.Bool
}

// learnStagingLocked applies a change of a Staging record: it opens or discards the staged table.
func (s *store) learnStagingLocked(key string) {
	before, existed := s.facts.Stagings[key]
	s.facts.Learn(key, replica.Canonical(s.catalogue.versions(key)))
	switch rec, exists := s.facts.Stagings[key]; {
	case exists:
		s.openStagedLocked(rec)
	case existed:
		s.discardStagedLocked(tableID{before.Table, before.Epoch})
	}
	s.hasStagings.Store(len(s.facts.Stagings) > 0)
}

func (s *store) openStagedLocked(rec catalogue.Staging) {
	id := tableID{rec.Table, rec.Epoch}
	if s.staged[id] != nil || s.facts.Tables[rec.Table].Epoch >= rec.Epoch {
		return
	}
	rec.Options.Evict = "" // no key is evicted from it, so it counts as permanent data
	t := newTable(rec.Table, rec.Epoch, rec.Options, s.self)
	t.isStaged, t.isPersistent = true, rec.Options.Storage == kv.OnDisk
	s.staged[id] = t
	s.noteContentLocked(t.hasReferences())
	s.openLocked(t)
}

func (s *store) discardStagedLocked(id tableID) {
	t, isOpen := s.staged[id]
	if !isOpen {
		return
	}
	delete(s.staged, id)
	s.releaseLocked(t)
	s.discarded = append(s.discarded[max(len(s.discarded)+1-maxDiscarded, 0):], id)
}

// isDiscardedLocked reports whether a partition belongs to a staged table that has been discarded. After a
// crash, only its epoch shows that.
func (s *store) isDiscardedLocked(id catalogue.PartitionID) bool {
	fact, known := s.facts.Tables[id.Table]
	wasStaged := known && id.Epoch >= fact.Epoch+minEpochStep || slices.Contains(s.discarded, tableID{id.Table, id.Epoch})
	return wasStaged && s.openAtLocked(id.Table, id.Epoch) == nil
}

// noteReopenedLocked is called for each table that is opened, and notes if this incarnation has discarded
// it before.
func (s *store) noteReopenedLocked(t *table) {
	s.hasReopened = s.hasReopened || t.isReplicated() && slices.Contains(s.discarded, tableID{t.name, t.epoch})
}

// promoteStagedLocked returns the staged table that a new record has made the current one, or nil. It
// discards those that can no longer win.
func (s *store) promoteStagedLocked(name string, want catalogue.TableFact) (promoted *table) {
	for id, t := range s.staged {
		switch {
		case id.name != name || id.epoch > want.Epoch:
		case id.epoch == want.Epoch && want.Live:
			served := *t
			served.isStaged, promoted = false, &served
			delete(s.staged, id)
			s.opened.Add(1)
			s.promoted = append(s.promoted, id)
		default:
			s.discardStagedLocked(id)
		}
	}
	return promoted
}

// notePromoted looks for conflicts in the staged tables that have become current since the last step. It
// restarts the node if one of them had been discarded here.
func (c *Core) notePromoted() {
	promoted, hasReopened := c.shared.store.takePromoted()
	if hasReopened {
		c.retirement.reincarnate("a restore has succeeded whose data this node had discarded")
	}
	for _, id := range promoted {
		if t, err := c.shared.store.tableAt(id.name, id.epoch); err == nil {
			c.outgoing.changed(t.parts[0], t.conflicts())
		}
	}
}

func (s *store) takePromoted() (promoted []tableID, hasReopened bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	promoted, hasReopened = s.promoted, s.hasReopened
	s.promoted, s.hasReopened = nil, false
	return promoted, hasReopened
}

// isRestoredAfter reports whether a restore has replaced a table that was closed.
func (s *store) isRestoredAfter(t *table) bool {
	fact, _ := s.tableFact(t.name)
	return fact.Live && fact.Epoch >= t.epoch+minEpochStep
}

// openAtLocked returns the current or staged table with a name and an epoch, or nil.
func (s *store) openAtLocked(name string, epoch uint64) *table {
	if t, isOpen := s.tables[name]; isOpen && t.epoch == epoch {
		return t
	}
	return s.staged[tableID{name, epoch}]
}

func (s *store) openAt(name string, epoch uint64) *table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.openAtLocked(name, epoch)
}

// allTables returns the current and the staged tables, sorted by name and epoch. It is for what concerns
// the replicas as such: replication, persistence and memory.
func (s *store) allTables() []*table {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.allTablesLocked()
}

func (s *store) allTablesLocked() []*table {
	all := s.sortedTablesLocked()
	if len(s.staged) > 0 {
		all = slices.AppendSeq(all, maps.Values(s.staged))
		slices.SortFunc(all, func(a, b *table) int { return cmp.Or(cmp.Compare(a.name, b.name), cmp.Compare(a.epoch, b.epoch)) })
	}
	return all
}

// stagings returns the Staging records in a fixed order.
func (s *store) stagings() (all []catalogue.Staging) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(s.facts.Stagings) == 0 {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(s.facts.Stagings)) {
		all = append(all, s.facts.Stagings[key])
	}
	return all
}

// mayBeStagedAt reports whether a member may still have the current table of a partition as a staged one.
// Its readers would not see a write there, and it might discard it. If another restore has replaced the table
// meanwhile, that lasts until the member knows of the second one.
func (s *store) mayBeStagedAt(member clock.Actor, id catalogue.PartitionID) bool {
	if id.Epoch < minEpochStep || !s.hasStagings.Load() {
		return false
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	t := s.tables[id.Table]
	_, hasRecord := s.facts.Stagings[catalogue.Staging{Table: id.Table, Epoch: id.Epoch}.Key()]
	isRestoredHere := t != nil && t.epoch >= id.Epoch && !t.completion.record.Actor.IsZero()
	return hasRecord && isRestoredHere && !s.catalogue.knows(member, t.completion.record)
}

// deleteStagings deletes the Staging records that are no longer needed, or whose restore has been abandoned.
// It waits until the catalogues are equal, since a member may be about to report that a restore has succeeded.
func (c *Core) deleteStagings() {
	var keys []string
	var absentSince map[clock.Actor]time.Time
	for _, rec := range c.shared.store.stagings() {
		_, isConnected := c.members.peers[rec.Actor]
		switch fact, _ := c.shared.store.tableFact(rec.Table); {
		case fact.Epoch > rec.Epoch, fact.Epoch == rec.Epoch && !c.shared.published.Load().hasAbsentMembers():
			keys = append(keys, rec.Key())
		case fact.Epoch == rec.Epoch, isConnected, rec.Actor == c.shared.cfg.Actor:
		default:
			if absentSince == nil {
				absentSince = map[clock.Actor]time.Time{}
			}
			if absentSince[rec.Actor] = cmp.Or(c.restorersAbsentSince[rec.Actor], c.now); c.isAbandoned(rec, absentSince[rec.Actor]) {
				keys = append(keys, rec.Key())
			}
		}
	}
	c.restorersAbsentSince = absentSince
	if len(keys) > 0 && c.boot.ready && !slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return !c.retirement.hasSameCatalogue(p) }) {
		c.shared.deleteRecords(keys)
	}
}

// isAbandoned reports whether the node of a restore has restarted, or has been unreachable for too long. If
// the restore is still running then, it fails.
func (c *Core) isAbandoned(rec catalogue.Staging, absentSince time.Time) bool {
	return c.now.Sub(absentSince) >= abandonAfter || rec.Node == c.shared.cfg.Name ||
		slices.ContainsFunc(c.members.sorted, func(p *peer) bool { return p.hello.Name == rec.Node && p.hello.Ready })
}

// discardUnreachable discards what unreachable nodes have staged of some tables, without waiting for
// abandonAfter. An operator who repeats their restore needs the room.
func (sh *sharedState) discardUnreachable(tables []string) {
	var keys []string
	v := sh.published.Load()
	for _, rec := range sh.store.stagings() {
		isReachable := rec.Actor == sh.cfg.Actor || slices.ContainsFunc(v.peers, func(p peerView) bool { return p.actor == rec.Actor })
		if fact, _ := sh.store.tableFact(rec.Table); !isReachable && fact.Epoch < rec.Epoch && slices.Contains(tables, rec.Table) {
			keys = append(keys, rec.Key())
		}
	}
	sh.deleteRecords(keys)
}

// Opening a staged table, and making it the current one.
//
// With kv.RestoreReplace, the new epoch comes with the tombstones of a drop. Otherwise the table was empty
// or absent when the restore began, but clients may have written to it since, or on the other side of a
// network split. So it survives, as it would a drop that did not know of it, and every member merges it
// into the staged table (catalogue_drop.go).

var (
	errStagingDiscarded = reword.As("the other members lost contact with this node, or another restore of the table has overtaken this one: "+
		"check the table, and repeat the restore", kv.ErrNotReady)
	errChangedMeanwhile = fmt.Errorf("%w: it was created or altered during the restore: drop it, or restore with --replace", kv.ErrTableExists)
)

// stage opens a staged table on all connected members.
func (o *restoration) stage(ctx context.Context, t *restored) error {
	options, err := o.stagedOptions(t)
	if err != nil {
		return err
	}
	return o.engine.writeRecord(ctx, func() (dot clock.Dot, events []Event, err error) {
		t.staging = o.shared.newStaging(t.Name, options)
		dot, events, err = o.shared.putCatalogue(t.staging.Key(), o.shared.codec.Encode(t.staging), o.shared.stamp())
		if t.staged = o.shared.store.openAt(t.Name, t.staging.Epoch); err == nil && t.staged == nil {
			err = errStagingDiscarded
		}
		return dot, events, err
	})
}

// stagedOptions returns the options that a table will have: its own, if it exists and is not replaced.
func (o *restoration) stagedOptions(t *restored) (kv.TableOptions, error) {
	if kept, absent := o.shared.store.table(t.Name); absent == nil && o.asked.Mode != kv.RestoreReplace {
		if !kept.understandsValuesOf(t.Options) || kept.hasReferences() != kinds.Has(t.Options, kinds.References) {
			return kv.TableOptions{}, errChangedMeanwhile
		}
		return kept.options, nil
	}
	options, err := kinds.NormalizeEventual(t.Options, t.Name)
	if err != nil {
		return options, err
	}
	return o.shared.creatable(options, "restore into memory with --storage memory")
}

// newStaging returns the record of a staged table, with an epoch that no other attempt will pick.
func (sh *sharedState) newStaging(name string, options kv.TableOptions) catalogue.Staging {
	fact, _ := sh.store.tableFact(name)
	id, numChanges := sh.cfg.Actor.Bytes(), sh.store.catalogue.entry(sh.cfg.Actor).Max()
	random := xxh3.Hash(binary.BigEndian.AppendUint64(append(id[:], name...), numChanges))
	epoch := firstEpochFrom(fact.Epoch+minEpochStep+random%minEpochStep, options)
	return catalogue.Staging{Table: name, Epoch: epoch, Options: options, Node: sh.cfg.Name, Actor: sh.cfg.Actor}
}

// discardStaged discards the staged tables that have not become current. A node that is closing leaves
// that to Core.deleteStagings.
func (o *restoration) discardStaged() {
	for _, t := range o.order {
		if t.staged != nil && o.engine.ctx.Err() == nil {
			o.shared.deleteRecords([]string{t.staging.Key()})
		}
	}
	o.engine.wakeLoop()
}

// swapFilled makes the filled tables current, and waits until the connected members have done the same.
func (o *restoration) swapFilled(ctx context.Context) error {
	filled := o.filled
	if o.filled = nil; len(filled) == 0 {
		return nil
	}
	swaps, dots := make([]swap, len(filled)), make([]waitDot, len(filled))
	for i, t := range filled {
		var err error
		if swaps[i], err = o.prepareSwap(ctx, t); err != nil {
			return fmt.Errorf("restore table %s: %w", t.Name, err)
		}
	}
	if err := cmp.Or(ctx.Err(), o.shared.checkCatalogueDisks()); err != nil {
		return err
	}
	for i, t := range filled {
		if err := o.noteImport(t); err != nil {
			return err
		}
		dot, err := o.shared.swapIn(swaps[i])
		if err != nil {
			return fmt.Errorf("restore table %s: %w", t.Name, err)
		}
		dots[i] = waitDot{p: o.shared.store.catalogue, dot: dot}
		t.state, t.staged, o.hasReplaced = whole, nil, o.hasReplaced || swaps[i].replaces
	}
	o.engine.wakeLoop()
	if _, err := o.engine.awaitWaiter(ctx, restoreWaiter(dots, false)); err != nil {
		return err
	}
	for i, t := range filled {
		if err := o.loadHandler(ctx, t.Name, swaps[i].handlers); err != nil {
			return fmt.Errorf("restore the handler of table %s: %w", t.Name, err)
		}
	}
	return nil
}

// swap is what makes a staged table current.
type swap struct {
	staging  catalogue.Staging
	staged   *table
	replaces bool
	// handlers and indexes are those of the backup that the table is to get.
	handlers *catalogue.Handlers
	indexes  []kv.Index
}

// prepareSwap does everything that can fail or wait before a table becomes current.
func (o *restoration) prepareSwap(ctx context.Context, t *restored) (swap, error) {
	s := swap{staging: t.staging, staged: t.staged, replaces: o.asked.Mode == kv.RestoreReplace, indexes: t.OptionalIndexes}
	kept, absent := o.shared.store.table(t.Name)
	switch {
	case absent != nil || s.replaces:
		if err := o.engine.installBuiltin(ctx, t.askedHandler()); err != nil {
			return s, err
		}
	case kept.options != t.staging.Options:
		return s, errChangedMeanwhile
	default:
		s.indexes = slices.DeleteFunc(slices.Clone(s.indexes), func(x kv.Index) bool {
			_, exists := kept.findIndex(x.Field)
			return exists
		})
	}
	if t.Handler == nil || t.hasHandler {
		return s, nil
	}
	next := &table{name: t.Name, epoch: t.staging.Epoch, options: t.staging.Options, traits: kinds.TraitsOf(&t.staging.Options)}
	handlers, found, err := o.restoredHandlers(ctx, next, t)
	if implicit, _ := o.shared.store.handler(next); found && !isRestoredAs(implicit, handlers) {
		handlers.Active.Epoch = 1
		s.handlers = &handlers
	}
	return s, err
}

// swapWrites returns the records of a swap that replace others, including the one for the table's own key.
func (sh *sharedState) swapWrites(s swap, now clock.Timestamp) (ws []replica.Write) {
	name := s.staging.Table
	add := func(key string, rec any) {
		ws = append(ws, replica.Write{Key: key, Value: sh.codec.Encode(rec), Now: now})
	}
	if s.handlers != nil {
		add(catalogue.KeyHandler+name, *s.handlers)
	}
	for i, x := range s.indexes {
		add(catalogue.KeyOfIndex(name, x.Field), catalogue.IndexFact{Index: x, Stamp: sh.nextIndexStamp(name) + uint64(i)}.Record(s.staging.Epoch))
	}
	restore := catalogue.Restore{Epoch: s.staging.Epoch, Actor: sh.cfg.Actor, Replaces: s.replaces}
	for _, p := range s.staged.parts {
		restore.Counters = append(restore.Counters, p.entry(sh.cfg.Actor).Max())
	}
	add(catalogue.KeyTable+name, restore)
	return ws
}

// swapIn writes all records of a swap under one lock, so that nobody finds the table without its handler.
func (sh *sharedState) swapIn(s swap) (dot clock.Dot, err error) {
	name, now := s.staging.Table, sh.stamp()
	key, ws, described := catalogue.KeyTable+name, sh.swapWrites(s, now), sh.describeDrop(name)
	keys := make([]string, len(ws))
	for i, w := range ws {
		keys[i] = w.Key
	}
	events, err := sh.changeCatalogue(keys, func(r *replica.Replica) error {
		held := replica.Canonical(r.Get(key))
		if fact, _ := catalogue.TableOf(sh.codec.Codec, held); fact.Epoch >= s.staging.Epoch || len(r.Get(s.staging.Key())) == 0 || s.staged.parts[0].isClosed.Load() {
			return errStagingDiscarded
		}
		for _, w := range ws {
			if _, err := r.Write(w); err != nil {
				return err
			}
		}
		for _, v := range append(sh.recordsAfter(s, held, creationStamp(r, now)), sh.dropRecords(held, described, now)...) {
			dot = r.AddSibling(key, v)
		}
		return nil
	})
	if sh.report(events...); err == nil && s.replaces {
		sh.dropAltered(name)
		sh.dropHandlers(name)
		sh.dropIndexes(name)
	}
	return dot, err
}

// recordsAfter returns the records that a table has after a swap, in place of held. A creation is known by its
// timestamp, so those that are to survive keep theirs. If there is none, the table gets the timestamp created.
func (sh *sharedState) recordsAfter(s swap, held []replica.Version, created clock.Timestamp) (out []replica.Version) {
	live := catalogue.Table{Epoch: s.staging.Epoch, Live: true, Options: s.staging.Options}
	removed := removedIn(sh.codec.Codec, held, 0)
	var surviving []clock.Timestamp
	for _, c := range creationsIn(sh.codec.Codec, held) {
		switch {
		case slices.Contains(removed, c.stamp), slices.Contains(surviving, c.stamp):
		case s.replaces || sh.store.isRetired(c.actor):
			removed = append(removed, c.stamp)
		default:
			surviving = append(surviving, c.stamp)
		}
	}
	if len(surviving) == 0 {
		surviving = append(surviving, created)
	}
	for _, stamp := range removed[max(0, len(removed)-maxRemoved):] {
		out = append(out, replica.Version{Stamp: stamp, Value: sh.codec.Encode(catalogue.Table{Epoch: live.Epoch, Options: live.Options})})
	}
	for _, stamp := range surviving {
		out = append(out, replica.Version{Stamp: stamp, Value: sh.codec.Encode(live)})
	}
	return out
}

// loadHandler loads the handler of a table that has become current. written is its record, or nil if the
// table has its handler by name.
func (o *restoration) loadHandler(ctx context.Context, name string, written *catalogue.Handlers) error {
	t, err := o.shared.store.table(name)
	switch {
	case err != nil, written != nil && written.Active.Disabled:
		return nil //nolint:nilerr // a table that has been dropped since was still restored
	case written == nil:
		return o.engine.upgradeBuiltin(ctx, t)
	}
	_, err = o.engine.activated(ctx, t, written.Active)
	return err
}
