package engine

import (
	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// putCatalogue writes one record of the catalogue, over all that this node knows of it.
func (g *ground) putCatalogue(key string, record []byte, now clock.Timestamp) (clock.Dot, []Event, error) {
	return g.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return record, nil })
}

// deleteCatalogue removes one record of the catalogue.
func (g *ground) deleteCatalogue(key string, now clock.Timestamp) (clock.Dot, []Event, error) {
	return g.decideCatalogue(key, now, func([]replica.Version) ([]byte, error) { return nil, nil })
}

// deleteRecords removes records that the node does not need any more.
func (g *ground) deleteRecords(keys []string) {
	for _, key := range keys {
		_, events, err := g.deleteCatalogue(key, g.stamp())
		g.reportWritten(events, err)
	}
}

// reportWritten reports what came of a record that the node has written by itself.
func (g *ground) reportWritten(events []Event, err error) {
	g.report(events...)
	if err != nil {
		g.report(Event{Kind: EventError, Err: err})
	}
}

// decision makes a catalogue record out of the versions held, given in canonical order: nil deletes it, an error leaves it as it is.
type decision func(held []replica.Version) ([]byte, error)

// decideCatalogue replaces a record by what decide makes of it. Decision and write are one step, so that nothing is covered that the decision has not
// seen.
func (g *ground) decideCatalogue(key string, now clock.Timestamp, decide decision) (clock.Dot, []Event, error) {
	var done replica.Written
	events, err := g.changeCatalogue([]string{key}, func(r *replica.Replica) error {
		record, err := decide(replica.Canonical(r.Get(key)))
		if err == nil {
			done, err = r.Write(replica.Write{Key: key, Value: record, Delete: record == nil, Now: now})
		}
		return err
	})
	return done.Dot, events, err
}

// changeCatalogue lets change write these records in one step. ErrClosed when a later incarnation has taken the replica over.
func (g *ground) changeCatalogue(keys []string, change func(r *replica.Replica) error) ([]Event, error) {
	err := ErrClosed
	g.space.catalogue.change(func(r *replica.Replica) {
		if r.Self() == g.cfg.Actor {
			err = change(r)
		}
	})
	if err != nil {
		return nil, err
	}
	g.space.touch(g.space.catalogue)
	return g.space.refresh(keys), nil
}
