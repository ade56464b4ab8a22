package changes_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// written is a log of one actor's mutations.
type written struct {
	changes.Log

	counter uint64
}

func newWritten() *written {
	w := &written{}
	w.Turn(1, func(clock.Actor) bool { return false })
	return w
}

func (w *written) write(key string) {
	w.counter++
	dot := clock.Dot{Actor: clock.ActorFrom([clock.ActorSize]byte{1}), Counter: w.counter}
	w.Listener(3).Changed(key, replica.KeyChange{Learnt: []replica.Learnt{{Dot: dot, Base: w.counter}}, IsShown: true})
}

func (w *written) position() changes.Position {
	r := w.Follow()
	defer r.Close()
	return r.Position()
}

func keysOf(t *testing.T, r *changes.Reader) (keys []string) {
	t.Helper()
	for {
		key, wakeup, err := r.Next()
		if wakeup != nil || err != nil {
			require.NoError(t, err)
			return keys
		}
		keys = append(keys, key)
	}
}

func TestHotKeyEvictsNoOtherKey(t *testing.T) {
	w := newWritten()
	from := w.position()
	w.write("cold")
	for range 3 * changes.MaxKeys {
		w.write("hot")
	}
	r, err := w.Resume(from)
	require.NoError(t, err)
	require.Equal(t, []string{"cold", "hot"}, keysOf(t, r))
	require.LessOrEqual(t, w.Len(), 1024)
}

func TestMutationBelowTheFloorIsKeptOnlyForCurrentReaders(t *testing.T) {
	w, actor := newWritten(), clock.ActorFrom([clock.ActorSize]byte{1})
	w.Listener(3).Skipped(actor, 4, clock.Entry{Ext: []clock.Interval{{Lo: 4, Hi: 4}}})
	w.write("unwatched")
	require.Zero(t, w.Len())

	r := w.Follow()
	w.write("watched")
	require.Equal(t, []string{"watched"}, keysOf(t, r))
	r.Close()

	w.counter = 4
	w.write("above the floor")
	require.Equal(t, 2, w.Len())
}

func TestAFullLogForgetsTheOldestKeyAndSaysSo(t *testing.T) {
	w := newWritten()
	tooOld, slow := w.position(), w.Follow()
	w.write("oldest")
	oldest := w.position()
	for i := range changes.MaxKeys {
		w.write(strconv.Itoa(i))
	}
	_, err := w.Resume(tooOld)
	require.ErrorIs(t, err, changes.ErrForgotten)
	_, _, err = slow.Next()
	require.ErrorIs(t, err, changes.ErrOverrun)
	r, err := w.Resume(oldest)
	require.NoError(t, err)
	require.Len(t, keysOf(t, r), changes.MaxKeys)

	r, err = w.Resume(r.Position())
	require.NoError(t, err)
	w.write("newest")
	require.Equal(t, []string{"newest"}, keysOf(t, r), "what it had seen may go")
}

func TestOldChangesStayUntilEveryReaderHasThem(t *testing.T) {
	w := newWritten()
	slow := w.Follow()
	w.write("k")
	w.Age(0)
	w.Age(changes.Retention)
	require.Equal(t, []string{"k"}, keysOf(t, slow))
	w.Age(changes.Retention)
	require.Zero(t, w.Len())
}

func FuzzParsePosition(f *testing.F) {
	w := newWritten()
	w.write("k")
	f.Add(w.position().AppendBinary(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		p, err := changes.ParsePosition(b)
		if err != nil {
			return
		}
		again, err := changes.ParsePosition(p.AppendBinary(nil))
		require.NoError(t, err)
		require.Equal(t, p, again)
		if r, err := w.Resume(p); err == nil {
			defer r.Close()
			require.LessOrEqual(t, len(keysOf(t, r)), 1)
		}
	})
}

func TestReaderIsNotCaughtUpWhileAMissedKeyHasChangedAgain(t *testing.T) {
	w := newWritten()
	from := w.position()
	w.write("hot")
	r, err := w.Resume(from)
	require.NoError(t, err)
	w.write("other")
	w.write("hot")
	var keys []string
	for !r.IsCaughtUp() {
		key, _, err := r.Next()
		require.NoError(t, err)
		keys = append(keys, key)
	}
	require.Contains(t, keys, "hot")
}

func TestWithdrawnLogResumesOnlyFromItsOwnLaterPositions(t *testing.T) {
	self := clock.ActorFrom([clock.ActorSize]byte{2})
	w, other := newWritten(), newWritten()
	before := w.position()
	w.Withdraw(self)
	own := w.position()
	w.Withdraw(self)
	w.write("k")
	_, err := w.Resume(before)
	require.ErrorIs(t, err, changes.ErrForgotten)
	_, err = other.Resume(own)
	require.ErrorIs(t, err, changes.ErrForgotten)
	r, err := w.Resume(own)
	require.NoError(t, err)
	require.Equal(t, []string{"k"}, keysOf(t, r))

	w.Turn(3, func(clock.Actor) bool { return true })
	w.Withdraw(self)
	_, err = w.Resume(own)
	require.ErrorIs(t, err, changes.ErrForgotten, "it has withdrawn a second time")
}
