package merge_test

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
)

const never = math.MinInt64

// storedLog is an ID log with a disk.
type storedLog struct {
	*merge.Store

	disk    map[string][]byte
	written uint64
}

func newStoredLog() *storedLog { return &storedLog{Store: &merge.Store{}, disk: map[string][]byte{}} }

func idOf(n uint64) merge.ID { return merge.ID{1, byte(n), byte(n >> 8)} }

// write logs a write, whose record is collected at once.
func (l *storedLog) write() {
	l.written++
	v := versionAt(l.written)
	l.Receive("k", []merge.Record{{Version: v, ID: idOf(l.written)}}, nil, []merge.Version{v})
	l.Remove("k")
}

func (l *storedLog) store() {
	for _, c := range l.TakeIDChanges() {
		if c.Value == nil {
			delete(l.disk, c.Key)
		} else {
			l.disk[c.Key] = c.Value
		}
	}
}

func (l *storedLog) restart() error {
	l.Store = &merge.Store{}
	return l.RestoreIDs(func(yield func([]byte, []byte) bool) {
		for _, key := range slices.Sorted(maps.Keys(l.disk)) {
			yield([]byte(key), l.disk[key])
		}
	}, merge.Vector{versionAt(l.written).Dot})
}

// reachesBack reports whether a retry of that age, which is not in the log, would be applied.
func (l *storedLog) reachesBack(age int64) bool {
	return l.CheckAttempt(&merge.Key{Name: "k"}, merge.Edit{ID: merge.ID{2}, RetryAge: age}, nil) == nil
}

func TestStoredLogMatchesGoldenFile(t *testing.T) {
	datadriven.RunTest(t, "testdata/id_log", func(t *testing.T, _ *datadriven.TestData) string {
		t.Helper()
		l := newStoredLog()
		l.NoteGap()
		l.NoteAuthor(versionAt(1).Dot.Actor)
		for now := int64(1); now <= 2; now++ {
			l.ForgetIDs(now*minute, never, math.MaxInt64)
			l.write()
			l.store()
		}
		var b strings.Builder
		for _, key := range slices.Sorted(maps.Keys(l.disk)) {
			fmt.Fprintf(&b, "key %x: %s\n", key, hex.EncodeToString(l.disk[key]))
		}
		require.NoError(t, l.restart())
		require.Equal(t, versionAt(2).Dot, l.FindAttempt("k", idOf(2)))
		return b.String()
	})
}

func TestGapKeepsItsAgeAcrossRestarts(t *testing.T) {
	l := newStoredLog()
	l.NoteGap()
	l.ForgetIDs(minute, never, math.MaxInt64)
	l.store()
	l.ForgetIDs(20*minute, never, math.MaxInt64)
	require.True(t, l.AreIDsDue(), "although nothing was written")
	l.store()
	for range 2 {
		require.NoError(t, l.restart())
		l.ForgetIDs(0, never, math.MaxInt64)
		require.True(t, l.reachesBack(18*minute))
		require.False(t, l.reachesBack(19*minute))
		l.store()
	}
}

func TestStoredLogIsBoundedAndNeverClaimsWhatItHasDropped(t *testing.T) {
	const room = 100
	l, now := newStoredLog(), int64(0)
	for round := range 500 {
		for range round % 5 {
			l.write()
		}
		now += second
		l.ForgetIDs(now, never, room*80)
		l.store()
		if round%70 == 69 {
			require.NoError(t, l.restart())
			now = 0
		}
	}
	require.Less(t, len(l.disk), room)
	require.Equal(t, clock.Dot{}, l.FindAttempt("k", idOf(l.written-room)))
	require.Equal(t, versionAt(l.written-room+1).Dot, l.FindAttempt("k", idOf(l.written-room+1)))
	require.True(t, l.reachesBack(40*second))
	require.False(t, l.reachesBack(50*second), "two writes a second")
}

func TestStoredLogKeepsTheNewDotsOfLostWrites(t *testing.T) {
	l := newStoredLog()
	l.ResetStoredIDs()
	for now := int64(1); now <= 3; now++ {
		l.ForgetIDs(now*minute, never, math.MaxInt64)
		l.write()
		l.store()
	}
	successor := clock.ActorFrom([clock.ActorSize]byte{9})
	l.RenameLost(&merge.Succession{Actor: versionAt(1).Dot.Actor, Successor: successor, Accepted: clock.Entry{Base: 1}, Had: clock.Entry{Base: 3}})
	require.True(t, l.AreIDsDue(), "although nothing was written")
	l.store()
	require.Len(t, l.disk, 4, "the header, and a chunk for each minute")

	require.NoError(t, l.restart())
	require.Equal(t, versionAt(1).Dot, l.FindAttempt("k", idOf(1)))
	for n := uint64(2); n <= 3; n++ {
		require.Equal(t, clock.Dot{Actor: successor, Counter: n}, l.FindAttempt("k", idOf(n)))
	}
}

func TestDamagedLogHasAGap(t *testing.T) {
	l := newStoredLog()
	l.ResetStoredIDs()
	for range 3 {
		l.write()
		l.store()
	}
	whole := maps.Clone(l.disk)
	require.NoError(t, l.restart())
	require.True(t, l.reachesBack(minute))
	for key, value := range whole {
		l.disk = maps.Clone(whole)
		l.disk[key] = value[:len(value)-1]
		require.ErrorIs(t, l.restart(), merge.ErrDamagedIDs)
		require.False(t, l.reachesBack(minute))
	}
}

// A node restarts many times, and each of its actors is finalized without a lost write, and retired. Their successors are
// in no clock and are never retired, so a log that listed them would grow with every restart.
func TestStoredLogDoesNotGrowWithActorsThatHaveLostNothing(t *testing.T) {
	storedBytes := func(restarts byte) int {
		l := newStoredLog()
		for i := range restarts {
			actor, successor := clock.ActorFrom([clock.ActorSize]byte{1, i}), clock.ActorFrom([clock.ActorSize]byte{2, i})
			l.NoteAuthor(actor)
			l.RenameLost(&merge.Succession{Actor: actor, Successor: successor, Accepted: clock.Entry{Base: 1}, Had: clock.Entry{Base: 1}})
			l.Retire(actor, func(clock.Dot) bool { return false })
		}
		l.write()
		l.store()
		return len(slices.Concat(slices.Collect(maps.Values(l.disk))...))
	}
	require.LessOrEqual(t, storedBytes(20), storedBytes(1))
}
