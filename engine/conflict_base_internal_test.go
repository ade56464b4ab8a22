package engine

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// numAncestries counts the keys of carts whose versions have an ancestry.
func (s *solo) numAncestries() (n int) {
	s.t.Helper()
	t, err := s.core().shared.store.table("carts")
	require.NoError(s.t, err)
	for _, p := range t.parts {
		n += p.numAncestries()
	}
	return n
}

// TestAncestriesOfALocalTableArePrunedInSlices checks that they are gone ten minutes after the last
// write, and that no single step prunes a whole large table.
func TestAncestriesOfALocalTableArePrunedInSlices(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	const keys, batch = 20_000, 1000
	s := newSolo(t)
	s.call(func(ctx context.Context, e *Engine) error {
		_, err := e.CreateTable(ctx, "carts", kv.TableOptions{Local: true})
		return err
	})
	for i := range 2 * keys / batch {
		kvs := make([]kv.KV, batch)
		for j := range kvs {
			kvs[j] = kv.KV{Key: strconv.Itoa((i*batch + j) % keys), Value: []byte(strconv.Itoa(i))}
		}
		s.call(func(ctx context.Context, e *Engine) error {
			_, err := e.Put(ctx, "carts", kvs)
			return err
		})
	}
	s.now = s.now.Add(historyRetention - cleanupInterval - time.Second)
	s.run(time.Second)
	require.Equal(t, keys, s.numAncestries())
	turns := 0
	for end := s.now.Add(3 * cleanupInterval); s.now.Before(end) && s.numAncestries() > 0; {
		before := s.numAncestries()
		s.step()
		if s.numAncestries() < before {
			turns++
		}
	}
	require.Zero(t, s.numAncestries())
	require.Greater(t, turns, 2)
	require.Less(t, time.Duration(turns)*TickInterval, cleanupInterval, "the next look finds nothing left of these")
}

func TestSearchForABaseWaitsForAMemberThatOnlyAPeerReaches(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.step(s.hello("b", peerActor(2)))
	c := s.core()
	carts, err := c.shared.store.table("carts")
	require.NoError(t, err)
	numAttempts := func(key string) (n int) {
		job := Job{t: carts, key: key, siblings: "x y", base: &replica.Ancestor{Lacks: true}}
		for ; c.conflicts.fetchBase(job); n++ {
			c.now = c.now.Add(handlerRetry)
		}
		return n
	}
	c.members.links.add("c", linkUnheard)
	require.Equal(t, baseRounds, numAttempts("nobody reaches c"))
	c.members.sorted[0].links.add("c", linkWorks)
	require.Equal(t, int(healTimeout/handlerRetry), numAttempts("b reaches c"))
}
