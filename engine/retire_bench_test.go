package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
)

// A node has the maximum number of retirement records, each of an actor that wrote to all
// partitions of ten tables.
const many = 4096 // as many as are kept

func BenchmarkManyIncarnationsThatAreOver(b *testing.B) {
	t := &testing.T{}
	s := newSolo(t)
	for i := range 10 {
		s.create("t" + strconv.Itoa(i))
	}
	c := s.core()
	var entries []catalogue.RetirementEntry
	for _, p := range c.shared.everyPartition() {
		entries = append(entries, catalogue.RetirementEntry{ID: p.id, Known: []uint64{1, 9}})
	}
	for i := range many {
		actor := clock.ActorFrom([16]byte{200, byte(i >> 8), byte(i)})
		rec := catalogue.Retirement{Actor: actor, Retired: true, Time: uint64(s.now.UnixMilli()), Entries: entries}
		_, _, _ = c.shared.putCatalogue(catalogue.KeyRetirement+actor.String(), c.shared.codec.Encode(rec), c.shared.stamp())
	}
	began := time.Now()
	s.step()
	b.Logf("learnt in %v", time.Since(began))
	began = time.Now()
	c.retirement.retireDeferred(clock.Actor{})
	b.Logf("removed in %v", time.Since(began))
	b.Run("change of the catalogue", func(b *testing.B) {
		for b.Loop() {
			c.retirement.applyRetirements()
		}
	})
	b.Run("tick", func(b *testing.B) {
		for b.Loop() {
			c.tick()
		}
	})
	b.Run("round", func(b *testing.B) {
		for b.Loop() {
			c.retirement.startRound()
		}
	})
	b.Run("question of a member", func(b *testing.B) {
		for b.Loop() {
			c.shared.store.reports()
		}
	})
}
