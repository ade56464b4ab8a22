package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// batchOfConflicts returns conflicts of the keys with the numbers from, and up to but without to.
func batchOfConflicts(from, to int, value []byte) conflictBatch {
	b := conflictBatch{t: &table{name: "t", epoch: 1}, time: time.Unix(int64(from), 0)}
	actor := clock.ActorFrom([clock.ActorSize]byte{1})
	for i := from; i < to; i++ {
		versions := []replica.Version{{Dot: clock.Dot{Actor: actor, Counter: 1}, Value: value}, {Dot: clock.Dot{Actor: actor, Counter: 2}}}
		b.add(noticedConflict{key: strconv.Itoa(i), merger: "a", versions: versions, origin: origin{isNew: true}})
	}
	return b
}

func TestBatchesLeaveTheSameJournalAsSingleConflicts(t *testing.T) {
	const size = 1000
	batched, single := newJournal(), newJournal()
	for from := 0; from < 3*maxJournal; from += size {
		b := batchOfConflicts(from, from+size, []byte("x"))
		batched.noteBatch(b)
		require.Less(t, batched.numBatched, maxJournal+size)
		for _, n := range b.conflicts {
			single.noteOf(b.t.epoch, n.versions, n.entry(b.t, b.time))
		}
	}
	require.Empty(t, batched.order, "nobody has used the journal yet")
	require.Len(t, batched.list(), maxJournal)
	require.Equal(t, single.list(), batched.list())
}

func TestVerdictAmendsAConflictOfABatch(t *testing.T) {
	j, b := newJournal(), batchOfConflicts(0, 1, []byte("x"))
	j.noteBatch(b)
	require.False(t, j.note(Conflict{ID: b.conflicts[0].entry(b.t, b.time).ID, State: Resolved}))
	all := j.list()
	require.Len(t, all, 1)
	require.Equal(t, Resolved, all[0].State)
	require.Len(t, all[0].Versions, 2)
}

func TestBatchesCountTowardsTheBytesOfTheJournal(t *testing.T) {
	j, value := newJournal(), make([]byte, maxJournalBytes/16)
	for from := 0; from < 40; from += 4 {
		j.noteBatch(batchOfConflicts(from, from+4, value))
		require.LessOrEqual(t, j.bytes+j.batchedBytes, maxJournalBytes)
	}
	require.Len(t, j.list(), 16)
}
