package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// unseen counts, by key, the mutations that made no visible change.
type unseen map[string]int

func (u unseen) Changed(key string, n replica.KeyChange) {
	if !n.IsShown {
		u[key] += len(n.Learnt)
	}
}

func (unseen) Skipped(clock.Actor, uint64, clock.Entry) {}

func (unseen) Missed() {}

func TestListenerHearsOfAValueThatCameAndWentUnseen(t *testing.T) {
	a, b, heard := open(1), open(2), unseen{}
	b.Listen(heard)
	put(t, a, "k", "apple")
	del(t, a, "k")
	send(t, a, b)
	require.Equal(t, unseen{"k": 2}, heard)
}
