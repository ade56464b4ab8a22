package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/features/schema"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// The catalogue.
//
// The cluster's metadata must stay writable during a network split, like the data. It is therefore
// kept in a built-in replica, the catalogue, with the same clocks, merge and repair as any table.
// It holds the tables and their options, plugins with their bytes, handler activations,
// quarantines, members, retirement records and the token secret. Frames address it as the table
// with the empty name, and a joining node repairs it before any table.
//
// Concurrent writes to a record become siblings. No handler runs on them: package catalogue has a
// fixed rule for each kind of record, and derives a consistent set of facts (catalogue.Facts) from
// the siblings. Nodes with equal records derive equal facts.
//
// A write goes through decideCatalogue, which reads and replaces a record under one lock. After
// every change, local or remote, store.refresh updates the facts and opens, replaces or closes
// tables to match. The next step then reacts to the new facts (Core.applyCatalogueChanges). API
// calls wait until all connected members have their change.
//
// A table is identified by its name and epoch. A drop increments the epoch and the highest epoch
// wins, so late writes to a dropped table cannot reach its successor. catalogue_drop.go protects
// tables that the drop did not know of, and catalogue_drop.go the writes that it has not
// seen. catalogue_strong.go handles names that strong tables use.

// putCatalogue writes a catalogue record, replacing all versions that this node knows.
func (sh *sharedState) putCatalogue(key string, record []byte, now clock.Timestamp) (clock.Dot, []Event, error) {
	return sh.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return record, nil })
}

// deleteCatalogue deletes a catalogue record.
func (sh *sharedState) deleteCatalogue(key string, now clock.Timestamp) (clock.Dot, []Event, error) {
	return sh.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// deleteRecords deletes obsolete records, and reports any error as an event.
func (sh *sharedState) deleteRecords(keys []string) {
	for _, key := range keys {
		_, events, err := sh.deleteCatalogue(key, sh.stamp())
		sh.reportWritten(events, err)
	}
}

// reportWritten reports the outcome of a catalogue write that no client is waiting for.
func (sh *sharedState) reportWritten(events []Event, err error) {
	sh.report(events...)
	if err != nil {
		sh.report(Event{Kind: EventError, Err: err})
	}
}

// decision computes a catalogue record from its current versions, which are in canonical order.
// Returning nil deletes the record, and returning an error leaves it unchanged.
type decision func(held []replica.Version) ([]byte, error)

// decideCatalogue replaces a record with the result of decide. Both happen under one lock, so the
// write never covers a version that decide has not seen.
func (sh *sharedState) decideCatalogue(key string, now clock.Timestamp, decide decision) (clock.Dot, []Event, error) {
	var done replica.Written
	events, err := sh.changeCatalogue([]string{key}, func(r *replica.Replica) error {
		record, err := decide(replica.Canonical(r.Get(key)))
		if err == nil {
			done, err = r.Write(replica.Write{Key: key, Value: record, Delete: record == nil, Now: now})
		}
		return err
	})
	return done.Dot, events, err
}

// changeCatalogue runs change under the catalogue's lock, and then refreshes the facts that depend
// on keys. It returns ErrClosed if a later incarnation has adopted the replica.
func (sh *sharedState) changeCatalogue(keys []string, change func(r *replica.Replica) error) ([]Event, error) {
	err := kv.ErrClosed
	sh.store.catalogue.update(func(r *replica.Replica) {
		if r.Self() == sh.cfg.Actor {
			err = change(r)
		}
	})
	if err != nil {
		return nil, err
	}
	sh.store.markToSend(sh.store.catalogue)
	return sh.store.refresh(keys), nil
}

// decide replaces one catalogue record with the result of decide, and waits until the connected
// members have it.
func (e *Engine) decide(ctx context.Context, key string, decide decision) error {
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.shared.decideCatalogue(key, e.shared.stamp(), decide) })
}

func (e *Engine) decideWhenReady(ctx context.Context, key string, decide decision) error {
	if err := e.AwaitReady(ctx); err != nil {
		return err
	}
	if err := e.decide(ctx, key, decide); !errors.Is(err, errUnchanged) {
		return err
	}
	return nil
}

// writeRecord changes the catalogue and waits until the connected members have the change. It fails
// first if no disk could persist the change.
func (e *Engine) writeRecord(ctx context.Context, write func() (clock.Dot, []Event, error)) error {
	if err := e.shared.checkCatalogueDisks(); err != nil {
		return err
	}
	dot, events, err := write()
	if err != nil {
		return err
	}
	e.shared.report(events...)
	return e.awaitRecord(ctx, waitDot{p: e.shared.store.catalogue, dot: dot})
}

// awaitRecord waits until all connected members have the given catalogue mutations.
func (e *Engine) awaitRecord(ctx context.Context, dots ...waitDot) error {
	e.wakeLoop()
	_, err := e.awaitWaiter(ctx, &waiter{dots: dots, level: kv.AckAll, timeout: e.shared.cfg.AckTimeout, followsProgress: true})
	return err
}

// errUnchanged is returned by a decision that leaves its record unchanged.
var errUnchanged = errors.New("the record is unchanged")

// catalogueDots returns the dots of a catalogue record's versions.
func (s *store) catalogueDots(key string) (dots []clock.Dot) {
	for _, v := range s.catalogue.versions(key) {
		dots = append(dots, v.Dot)
	}
	return dots
}

// recordDots is catalogueDots in the form that a waiter needs.
func (s *store) recordDots(key string) (out []waitDot) {
	for _, dot := range s.catalogueDots(key) {
		out = append(out, waitDot{p: s.catalogue, dot: dot})
	}
	return out
}

// refresh rederives the facts that depend on the given catalogue keys, and opens and closes tables
// to match.
func (s *store) refresh(keys []string) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	var events []Event
	for _, key := range keys { // tables first, while the facts still describe the open ones
		if name, isTable := strings.CutPrefix(key, catalogue.KeyTable); isTable {
			events = append(events, s.learnTableLocked(name)...)
		}
	}
	for _, key := range keys {
		if strings.HasPrefix(key, catalogue.KeyStaging) {
			s.learnStagingLocked(key)
		}
		if strings.HasPrefix(key, catalogue.KeyTable) || strings.HasPrefix(key, catalogue.KeyStaging) {
			continue
		}
		s.learnMarksLocked(key)
		name, _ := s.facts.Learn(key, replica.Canonical(s.catalogue.versions(key)))
		if strings.HasPrefix(key, catalogue.KeyPlugin) {
			s.notePluginsChanged()
		}
		if table, is := strings.CutPrefix(key, catalogue.KeyRenamed); is {
			events = append(events, s.hideLocked(table)...)
		}
		if name != "" {
			events = append(events, s.alignLocked(name)...)
		}
	}
	events = append(events, s.alignSettingsLocked(s.affectedTablesLocked(keys))...)
	s.wakeIndexer() // conflicts may resolve differently
	s.inviteLocked()
	s.noteContentLocked(len(s.facts.Markers) > 0)
	return events
}

// alignSettingsLocked gives open tables what their options and handlers imply.
func (s *store) alignSettingsLocked(tables []*table) []Event {
	s.alignExpiryRulesLocked(tables)
	s.alignMergeModesLocked(tables)
	events := s.alignChecksLocked(tables)
	if len(s.caches.list()) > 0 || slices.ContainsFunc(tables, (*table).evicts) {
		s.alignCachesLocked()
	}
	return events
}

// affectedTablesLocked returns the open tables whose handlers or options may depend on the given catalogue keys. The
// caller must not modify the result.
func (s *store) affectedTablesLocked(keys []string) (tables []*table) {
	for _, key := range keys {
		name, isOfOneTable := strings.CutPrefix(key, catalogue.KeyTable)
		if !isOfOneTable {
			name, isOfOneTable = strings.CutPrefix(key, catalogue.KeyHandler)
		}
		if !isOfOneTable {
			return s.sorted
		}
		if t, isOpen := s.tables[name]; isOpen {
			tables = append(tables, t)
		}
	}
	return tables
}

// alignLocked opens, replaces or closes a table to match the catalogue. Tables are replaced, never
// modified, because readers hold pointers to them.
func (s *store) alignLocked(name string) []Event {
	want, known := s.facts.Tables[name]
	have, open := s.tables[name]
	live := known && want.Live
	s.noteContentLocked(live && kinds.Has(want.Options, kinds.References))
	var events []Event
	if open && (!live || have.epoch != want.Epoch) {
		s.closeLocked(have)
		open = false
		events = append(events, Event{Kind: EventTableDropped, Table: name})
		if live && want.Epoch >= have.epoch+minEpochStep {
			events[0].Attrs = []slog.Attr{slog.String("reason", "a restore has replaced it")}
		}
	}
	if promoted := s.promoteStagedLocked(name, want); promoted != nil {
		s.setTableLocked(promoted)
		have, open = promoted, true
		s.countOpenTablesLocked()
	}
	switch {
	case live && !open:
		t := newTable(name, want.Epoch, want.Options, s.self)
		t.storageChange, t.isPersistent = want.Shift, want.IsKept()
		s.setTableLocked(t)
		s.openLocked(t)
	case live && (have.options != want.Options || have.storageChange != want.Shift):
		same := *have // the new options win, but the key index stays as it was built
		same.options, same.storageChange, same.isPersistent = want.Options, want.Shift, want.IsKept()
		same.traits, same.schema = kinds.TraitsOf(&same.options), schema.New(same.options.Schema)
		s.setTableLocked(&same)
		if same.isPerSite() != have.isPerSite() {
			s.scopeChanges.Add(1)
		}
		s.placeTable(&same)
		same.countIn(&s.memory)
		s.invalidateViews(&same)
	}
	s.alignIndexesLocked(name)
	return events
}

// openLocked starts to count and persist a table that has just been added to the store.
func (s *store) openLocked(t *table) {
	s.opened.Add(1)
	s.noteReopenedLocked(t)
	s.changeLogs.Add(t.log)
	s.openScratch(t)
	s.placeTable(t)
	t.countIn(&s.memory)
	s.countOpenTablesLocked()
}

// closeLocked removes a table from the store.
func (s *store) closeLocked(t *table) {
	s.removeTableLocked(t.name)
	s.releaseLocked(t)
	s.mergedValues.erase(t.name, func(string, clock.Timestamp) bool { return true })
}

// releaseLocked undoes openLocked.
func (s *store) releaseLocked(t *table) {
	for _, p := range t.parts {
		s.place(p, false)
		p.leavingDisk.Store(0)
		p.isClosed.Store(true)
	}
	t.countIn(nil)
	s.spill.noteDropped(t)
	s.countOpenTablesLocked()
	t.log.Close()
	t.endWait()
	s.closed.Add(1)
	s.opened.Add(1)
}

// optionsDiffer returns the event for a table that was created concurrently with different options.
func optionsDiffer(table string, f catalogue.TableFact) Event {
	attrs := []slog.Attr{slog.Any("held", f.Options)}
	for _, r := range f.Rejected {
		attrs = append(attrs, slog.Any("rejected", r))
	}
	return Event{Kind: EventOptionsDiffer, Table: table, Attrs: attrs}
}

// Content tables in the catalogue.
//
// To the engine a content table is an ordinary table with the option Copies, on which no handler
// runs. Its values are references, which package internal/features/content writes and follows. The option is
// part of the table's own record, so it arrives with the table and follows it through every rename,
// replay and move. Two further kinds of record hold the markers of references, which all tables of
// a cluster share, and each member's placement.

var (
	errContentClash = errors.New("this name was created both as a content table and as an ordinary one: " +
		"they are merged into a content table, which has no handler; check its keys and options")
	errBecameContent  = reword.As("the table has just become a content table: try again", kv.ErrNotReady)
	errContentDropped = fmt.Errorf("the content table was dropped meanwhile: %w", kv.ErrNoTable)
)

// routedTable is readable for a verb on keys. It fails if the name has passed to another kind of
// table since the call was routed, because references would then be taken for values, or values
// for references.
func (e *Engine) routedTable(ctx context.Context, name string) (*table, error) {
	t, err := e.readable(ctx, name)
	switch {
	case err != nil, !e.shared.store.hasContent(), t.hasReferences() == source.HasReferences(ctx):
		return t, err
	case t.hasReferences():
		return nil, errBecameContent
	}
	return nil, errContentDropped
}

// withContentStorage puts a content table on disk by default, because losing the references turns all
// chunks into garbage.
func (sh *sharedState) withContentStorage(o kv.TableOptions) kv.TableOptions {
	if !kinds.Has(o, kinds.References) {
		return o
	}
	if v := sh.published.Load(); o.Storage == "" && (v.hasDisk || len(v.membersWithDisks()) > 0) {
		o.Storage = kv.OnDisk
	}
	return o
}

// contentClashLocked returns an alarm if a content table was also created as an ordinary one.
func (s *store) contentClashLocked(name string, versions []replica.Version) []Event {
	fact := s.facts.Tables[name]
	for _, v := range versions {
		t, err := record.Decode[catalogue.Table](s.codec, v.Value)
		if err == nil && t.Live && t.Epoch == fact.Epoch && !kinds.Has(t.Options, kinds.References) && kinds.Has(fact.Options, kinds.References) {
			return []Event{{Kind: EventAlarm, Table: name, Err: errContentClash}}
		}
	}
	return nil
}

// admitReferences turns a table into a content table if it is about to get the keys of one. As
// after a network split, the two creations are siblings, and every member raises an alarm.
func (e *Engine) admitReferences(ctx context.Context, name string, from kv.TableOptions) error {
	if _, isContent := ContentSource(e).Options(name); isContent || !kinds.Has(from, kinds.References) {
		return nil
	}
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) {
		return e.shared.createRecord(name, func(held []replica.Version) ([]byte, error) { return e.shared.carriedCreation(held, from, true) })
	})
}

// hasContent reports whether the cluster is known to have, or to have had, a content table.
func (s *store) hasContent() bool { return s.isContentInUse.Load() }

func (s *store) noteContentLocked(isInUse bool) {
	if isInUse && !s.hasContent() {
		s.isContentInUse.Store(true)
		close(s.contentInUse)
	}
}

// becameContent reports whether t has merged with a content table since a reader looked it up. That
// reader would not hide the references.
func (s *store) becameContent(t *table) bool {
	return s.hasContent() && !t.hasReferences() && s.current(t).hasReferences()
}

// hasReference reports whether a conflict involves a reference. Its table may have been dropped.
func hasReference(c kv.Conflict) bool {
	is := func(v kv.Version) bool { return ref.Is(v.Value) }
	return slices.ContainsFunc(c.Versions, is) || c.Base != nil && is(*c.Base)
}

// registerPlacement writes this member's placement to the catalogue, unless it is there. The default
// needs no record.
func (m *membership) registerPlacement() {
	own := catalogue.Placement{Slots: m.shared.cfg.Placement.Slots, Weight: m.shared.cfg.Placement.Weight}
	if m.ownRecords().placement != own {
		_, events, err := m.shared.putCatalogue(catalogue.KeyPlacement+m.shared.cfg.Name, m.shared.codec.Encode(own), m.shared.stamp())
		m.shared.reportWritten(events, err)
	}
}

func (s *store) firstMarker() (m ref.Marker, isKnown bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, marker := range s.facts.Markers {
		if len(marker) == len(m) {
			return ref.Marker([]byte(marker)), true
		}
	}
	return m, false
}

func (s *store) hasMarker(m ref.Marker) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Contains(s.facts.Markers, string(m[:]))
}
