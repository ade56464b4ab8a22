package engine

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// putCatalogue writes one record of the catalogue, over all that this node knows of it.
func (en *env) putCatalogue(key string, record []byte, now clock.Timestamp) (clock.Dot, []Event, error) {
	return en.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return record, nil })
}

// deleteCatalogue removes one record of the catalogue.
func (en *env) deleteCatalogue(key string, now clock.Timestamp) (clock.Dot, []Event, error) {
	return en.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// deleteRecords removes records that the node does not need any more.
func (en *env) deleteRecords(keys []string) {
	for _, key := range keys {
		_, events, err := en.deleteCatalogue(key, en.stamp())
		en.reportWritten(events, err)
	}
}

// reportWritten reports what came of a record that the node has written by itself.
func (en *env) reportWritten(events []Event, err error) {
	en.report(events...)
	if err != nil {
		en.report(Event{Kind: EventError, Err: err})
	}
}

// decision makes a catalogue record out of the versions held, given in canonical order: nil deletes it, an error leaves it as it is.
type decision func(held []replica.Version) ([]byte, error)

// decideCatalogue replaces a record by what decide makes of it. Decision and write are one step, so that nothing is covered that the decision has not
// seen.
func (en *env) decideCatalogue(key string, now clock.Timestamp, decide decision) (clock.Dot, []Event, error) {
	var done replica.Written
	events, err := en.changeCatalogue([]string{key}, func(r *replica.Replica) error {
		record, err := decide(replica.Canonical(r.Get(key)))
		if err == nil {
			done, err = r.Write(replica.Write{Key: key, Value: record, Delete: record == nil, Now: now})
		}
		return err
	})
	return done.Dot, events, err
}

// changeCatalogue lets change write these records in one step. ErrClosed when a later incarnation has taken the replica over.
func (en *env) changeCatalogue(keys []string, change func(r *replica.Replica) error) ([]Event, error) {
	err := ErrClosed
	en.store.catalogue.update(func(r *replica.Replica) {
		if r.Self() == en.cfg.Actor {
			err = change(r)
		}
	})
	if err != nil {
		return nil, err
	}
	en.store.markToSend(en.store.catalogue)
	return en.store.refresh(keys), nil
}

// decide replaces one record of the catalogue by what becomes of it, and waits until the connected members have that.
func (e *Engine) decide(ctx context.Context, key string, decide decision) error {
	return e.writeRecord(ctx, func() (clock.Dot, []Event, error) { return e.core.decideCatalogue(key, e.core.stamp(), decide) })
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

// writeRecord changes the catalogue, unless no disk would take that, and waits until the connected members have the change.
func (e *Engine) writeRecord(ctx context.Context, write func() (clock.Dot, []Event, error)) error {
	if err := e.core.checkCatalogueDisks(); err != nil {
		return err
	}
	dot, events, err := write()
	if err != nil {
		return err
	}
	e.core.report(events...)
	return e.awaitRecord(ctx, waitDot{p: e.core.store.catalogue, dot: dot})
}

// awaitRecord waits until all connected members have these records of the catalogue.
func (e *Engine) awaitRecord(ctx context.Context, dots ...waitDot) error {
	e.wakeLoop()
	_, err := e.awaitWaiter(ctx, &waiter{dots: dots, level: AckAll, timeout: e.core.cfg.AckTimeout})
	return err
}

// errUnchanged ends a decision that changes nothing.
var errUnchanged = errors.New("the record is as it should be")

// catalogueDots names the mutations that a record of the catalogue consists of.
func (s *store) catalogueDots(key string) (dots []clock.Dot) {
	for _, v := range s.catalogue.versions(key) {
		dots = append(dots, v.Dot)
	}
	return dots
}

// recordDots are these mutations, to be waited for.
func (s *store) recordDots(key string) (out []waitDot) {
	for _, dot := range s.catalogueDots(key) {
		out = append(out, waitDot{p: s.catalogue, dot: dot})
	}
	return out
}

// refresh derives the facts that depend on these catalogue keys, and opens and closes tables to match.
func (s *store) refresh(keys []string) []Event {
	s.mu.Lock()
	defer s.mu.Unlock()
	var events []Event
	for _, key := range keys { // tables first, while the facts still say what an open table was until now
		if name, isTable := strings.CutPrefix(key, catalogue.KeyTable); isTable {
			events = append(events, s.learnTableLocked(name)...)
		}
	}
	for _, key := range keys {
		if strings.HasPrefix(key, catalogue.KeyTable) {
			continue
		}
		name, _ := s.facts.Learn(key, replica.Canonical(s.catalogue.versions(key)))
		if table, is := strings.CutPrefix(key, catalogue.KeyRenamed); is {
			events = append(events, s.hideLocked(table)...)
		}
		if name != "" {
			events = append(events, s.alignLocked(name)...)
		}
	}
	s.inviteLocked()
	return events
}

// alignLocked opens, replaces or closes the table so that it is what the catalogue says. Tables are replaced, never altered: readers hold them.
func (s *store) alignLocked(name string) []Event {
	want, known := s.facts.Tables[name]
	have, open := s.tables[name]
	live := known && want.Live
	var events []Event
	if open && (!live || have.epoch != want.Epoch) {
		s.closeLocked(have)
		open = false
		events = append(events, Event{Kind: EventTableDropped, Table: name})
	}
	switch {
	case live && !open:
		s.opened.Add(1)
		t := newTable(name, want.Epoch, want.Options, s.self)
		s.changeLogs.Add(t.log)
		t.storageChange, t.isPersistent = want.Shift, want.IsKept()
		s.tables[name] = t
		s.placeTable(t)
	case live && (have.options != want.Options || have.storageChange != want.Shift):
		same := *have // the other side's options win; the index that the keys are in stays as it was built here
		same.options, same.storageChange, same.isPersistent = want.Options, want.Shift, want.IsKept()
		s.tables[name] = &same
		s.placeTable(&same)
		s.invalidateViews(&same)
	}
	return events
}

// closeLocked takes a table out of the space.
func (s *store) closeLocked(t *table) {
	delete(s.tables, t.name)
	for _, p := range t.parts {
		s.place(p, false)
		p.leavingDisk.Store(0)
	}
	t.log.Close()
	s.opened.Add(1)
}

// optionsDiffer tells that two sides of a split wanted different options.
func optionsDiffer(table string, f catalogue.TableFact) Event {
	attrs := []slog.Attr{slog.Any("held", f.Options)}
	for _, r := range f.Rejected {
		attrs = append(attrs, slog.Any("rejected", r))
	}
	return Event{Kind: EventOptionsDiffer, Table: table, Attrs: attrs}
}
