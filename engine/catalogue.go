package engine

import (
	"github.com/kvnode/kvnode/clock"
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
