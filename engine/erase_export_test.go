package engine

import (
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/catalogue"
	"github.com/kvnode/kvnode/engine/replica"
)

// Copies names the places in which a node's memory has something of a key of the table carts. overwritten is
// a version that the key has had.
func Copies(e *Engine, key string, overwritten clock.Dot) (places []string) {
	s, j := e.shared.store, e.shared.journal
	t, _ := s.table("carts")
	note := func(place string, has bool) {
		if has {
			places = append(places, place)
		}
	}
	j.mu.Lock()
	note("journal", slices.ContainsFunc(j.order, func(entry *journalEntry) bool { return entry.Key == key }))
	j.mu.Unlock()
	for h := range j.log.Before(newestHead()) {
		note("log", h.Key == key)
	}
	t.partition(key).view(func(r *replica.Replica) {
		_, has := r.ValueOf(key, overwritten)
		note("overwritten", has)
	})
	s.mergedValues.erase("carts", func(of string, _ clock.Timestamp) bool {
		note("merged", of == key)
		return false
	})
	note("view", t.views.siblingsByKey()[key] != "")
	return slices.Compact(places)
}

// Erasures returns a node's Erasure records as they are stored, with their keys.
func Erasures(e *Engine) (all []string) {
	e.shared.store.catalogue.view(func(r *replica.Replica) {
		for key, versions := range r.Prefix(catalogue.KeyErasure) {
			all = append(all, key+string(versions[0].Value))
		}
	})
	return all
}

// HasRecord reports whether a node has the record of an edit of a key of the table carts.
func HasRecord(e *Engine, key string, d clock.Dot) (has bool) {
	t, _ := e.shared.store.table("carts")
	t.partition(key).view(func(r *replica.Replica) { has = r.Edits().HasRecord(key, d) })
	return has
}
