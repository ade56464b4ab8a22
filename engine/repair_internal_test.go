package engine

import (
	"runtime"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

func TestHelloConfirmsNoWriteThatComesWhileItIsCompared(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	carts, err := s.core().store.table("carts")
	require.NoError(t, err)
	first, last := carts.parts[0], carts.parts[Partitions-1]
	member := &peer{actor: clock.ActorFrom([16]byte{2}), hello: helloFrame{Tables: s.core().digests()}}

	var step sync.WaitGroup
	last.mu.RLock()
	step.Go(func() { s.core().repair.compareDigests(member) })
	for last.mu.TryRLock() { // until the step waits for it
		last.mu.RUnlock()
		runtime.Gosched()
	}
	var done replica.Written
	first.update(func(r *replica.Replica) { done, err = r.Write(replica.Write{Key: "k", Value: []byte("v")}) })
	last.mu.RUnlock()
	step.Wait()

	require.NoError(t, err)
	require.False(t, first.knows(member.actor, done.Dot))
}
