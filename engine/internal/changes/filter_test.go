package changes_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/changes"
)

// park reads to the end of the log.
func park(t *testing.T, r *changes.Reader) <-chan struct{} {
	t.Helper()
	keysOf(t, r)
	_, wakeup, err := r.Next()
	require.NoError(t, err)
	return wakeup
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func TestAChangeWakesExactlyTheReadersThatWantItsKey(t *testing.T) {
	type watcher struct {
		reader *changes.Reader
		wanted changes.Keys
		wakeup <-chan struct{}
	}
	w, random, watchers := newWritten(), rand.New(rand.NewPCG(1, 2)), make([]watcher, 12)
	word := func() string { return strconv.FormatUint(random.Uint64N(30)+2, 2)[1:] }
	for range 3000 {
		fresh := &watchers[random.IntN(len(watchers))]
		if fresh.reader != nil {
			fresh.reader.Close()
		}
		kinds := []changes.Keys{{Prefix: word(), IsExact: true}, {Prefix: word()}, {Suffix: word()}, {Prefix: word(), Suffix: word()}}
		*fresh = watcher{reader: w.Follow(), wanted: kinds[random.IntN(len(kinds))]}
		fresh.reader.Narrow(fresh.wanted)
		fresh.wakeup = park(t, fresh.reader)

		key := word()
		w.write(key)
		for i, each := range watchers {
			if each.reader == nil {
				continue
			}
			k := each.wanted
			wants := strings.HasPrefix(key, k.Prefix) && strings.HasSuffix(key, k.Suffix) && (!k.IsExact || key == k.Prefix)
			require.Equal(t, wants, isClosed(each.wakeup))
			if wants {
				resumed, err := w.Resume(each.reader.Position())
				require.NoError(t, err)
				require.Equal(t, []string{key}, keysOf(t, resumed), "its position is just before the change")
				resumed.Close()
				require.Equal(t, []string{key}, keysOf(t, each.reader))
				watchers[i].wakeup = park(t, each.reader)
			}
		}
	}
}

func TestAParkedReaderIsAlwaysAtTheEndOfTheLog(t *testing.T) {
	budget := changes.NewBudget(changes.MaxBytes)
	w := writtenWithin(budget)
	r := w.Follow()
	r.Narrow(changes.Keys{Prefix: "mine", IsExact: true})
	wakeup, anyChange := park(t, r), r.AnyChange()
	for i := range 1000 {
		w.write(strconv.Itoa(i))
	}
	budget.Resize(10_000)
	require.LessOrEqual(t, budget.Used(), int64(10_000))
	w.Age(0)
	w.Age(changes.Retention)
	require.Zero(t, w.Len(), "it holds nothing back")
	require.False(t, isClosed(wakeup))
	require.True(t, isClosed(anyChange))
	require.Equal(t, w.position(), r.Position())

	w.Rejudge("other", "mine")
	require.Equal(t, []string{"mine"}, keysOf(t, r))
	wakeup = park(t, r)
	w.Close()
	require.True(t, isClosed(wakeup))
	_, _, err := r.Next()
	require.ErrorIs(t, err, changes.ErrClosed)
}
