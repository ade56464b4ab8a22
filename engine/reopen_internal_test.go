package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

func TestPartitionThatIsReadIsNotWrittenAgain(t *testing.T) {
	self := clock.ActorFrom([clock.ActorSize]byte{1})
	s, disk := newDirtySet(), Records{}
	was := &partition{rep: replica.New(self, replica.Options{})}
	was.persistTo(s)
	was.update(func(r *replica.Replica) {
		_, err := r.Write(replica.Write{Key: "k", Value: []byte("v"), Now: 1})
		require.NoError(t, err)
	})
	require.NoError(t, disk.Write(was.takeChangesLocked()))

	again := &partition{rep: replica.New(self, replica.Options{})}
	again.persistTo(s) // as its table is opened
	require.NoError(t, again.reopen(disk, self, replica.Options{}, s))
	require.Equal(t, 1, again.numKeys())
	require.Empty(t, again.takeChangesLocked())
	again.update(func(r *replica.Replica) {
		_, err := r.Write(replica.Write{Key: "other", Value: []byte("v"), Now: 2})
		require.NoError(t, err)
	})
	require.Len(t, again.takeChangesLocked(), 2, "a key and the clock")
}
