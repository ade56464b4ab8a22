package changes_test

import (
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/changes"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func writtenWithin(b *changes.Budget) *written {
	w := newWritten()
	b.Add(&w.Log)
	return w
}

func heapBytes() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestLogsShareOneBudgetAndTheLargestIsTrimmed(t *testing.T) {
	testsize.SkipUnderRace(t)
	const limit = 4 << 20
	before, budget := heapBytes(), changes.NewBudget(limit)
	quiet := writtenWithin(budget)
	quietSince := quiet.position()
	quiet.write("k")
	padding := strings.Repeat("k", 500)
	var busy []*written
	for range 20 {
		w := writtenWithin(budget)
		since := w.position()
		for i := range 8000 {
			w.write(padding + strconv.Itoa(i))
		}
		require.LessOrEqual(t, budget.Used(), int64(limit))
		_, err := w.Resume(since)
		require.ErrorIs(t, err, changes.ErrForgotten)
		busy = append(busy, w)
	}
	require.Less(t, heapBytes()-before, int64(limit*3/2))
	require.InDelta(t, busy[0].Len(), busy[19].Len(), 30, "busy logs get equal shares")
	r, err := quiet.Resume(quietSince)
	require.NoError(t, err)
	require.Equal(t, []string{"k"}, keysOf(t, r))
}

func TestBudgetGetsBackWhatAgesOrCloses(t *testing.T) {
	budget := changes.NewBudget(1 << 20)
	w := writtenWithin(budget)
	w.write("k")
	used := budget.Used()
	require.Positive(t, used)
	w.write("k")
	require.Equal(t, used, budget.Used())
	w.Close()
	require.Zero(t, budget.Used())
	w.Reopen()
	require.Equal(t, used, budget.Used())
	w.Age(0)
	w.Age(changes.Retention)
	require.Zero(t, budget.Used())
}
