package engine_test

import (
	"context"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// heap returns the bytes in use after a collection.
func heap() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// putMany writes the keys k0, k1... of carts, batch by batch, and lets everybody see each batch.
func putMany(t *testing.T, n *enginetest.Node, count int, value string) {
	t.Helper()
	for done := 0; done < count; done += kv.MaxBatch {
		kvs := make([]kv.KV, min(kv.MaxBatch, count-done))
		for i := range kvs {
			kvs[i] = kv.KV{Key: "k" + strconv.Itoa(done+i), Value: []byte(value)}
		}
		_, err := n.Put(t.Context(), "carts", kvs)
		require.NoError(t, err)
		synctest.Wait()
	}
}

// lastSeen reads a watch to its end, and returns the last value of each key and the final error.
func lastSeen(t *testing.T, n *enginetest.Node, ctx context.Context, p kv.Pattern) func() (map[string]string, error) { //nolint:revive // the watch's own context
	t.Helper()
	changes := n.Watch(ctx, "carts", p)
	values := map[string]string{}
	var last error
	var reader sync.WaitGroup
	reader.Go(func() {
		for change, err := range changes {
			if err != nil {
				last = err
				return
			}
			values[change.Entry.Key] = string(change.Entry.Value)
		}
	})
	return func() (map[string]string, error) {
		reader.Wait()
		return values, last
	}
}

func TestTenThousandWatchersOfWhichHalfNeverReadShareOneBoundedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 2_000
		watchers := testsize.UnderRace(200, testsize.Pick(200, 5_000))
		n := open(t, "", "a").Node("a")
		putMany(t, n, keys, "old")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ends := make([]func() (map[string]string, error), watchers)
		for i := range ends {
			n.Watch(ctx, "carts", kv.Pattern{}) // nobody reads this one
			ends[i] = lastSeen(t, n, ctx, kv.Pattern{Key: "k7"})
		}
		synctest.Wait()
		before := heap()
		putMany(t, n, keys, "new")
		require.Less(t, heap()-before, int64(32<<20), "a copy of the keys for each watcher would take hundreds of megabytes")
		require.Equal(t, 2*watchers, n.Stats().Watchers)
		cancel()
		for _, end := range ends {
			values, err := end()
			require.Equal(t, map[string]string{"k7": "new"}, values)
			require.ErrorIs(t, err, context.Canceled)
		}
		synctest.Wait()
		require.Zero(t, n.Stats().Watchers)
		require.Zero(t, n.Stats().WatchersOverloaded)
	})
}

func TestSlowWatchersEndOverloadedAndTheOthersSeeEveryFinalState(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		const keys = 120_000
		n := open(t, "", "a").Node("a")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		slow := n.Watch(t.Context(), "carts", kv.Pattern{})
		end := lastSeen(t, n, ctx, kv.Pattern{})
		putMany(t, n, keys/10, "old")
		putMany(t, n, keys, "new")
		for _, err := range slow {
			require.ErrorIs(t, err, kv.ErrOverloaded)
			require.ErrorContains(t, err, "read the entries, and watch again")
		}
		require.EqualValues(t, 1, n.Stats().WatchersOverloaded)
		cancel()
		values, _ := end()
		require.Len(t, values, keys)
		for key, value := range values {
			require.Equal(t, "new", value, key)
		}
	})
}

func TestWatchOfAKeyThatChangesAllTheTimeKeepsOneEntryForIt(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		n := open(t, "", "a").Node("a")
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		n.Watch(ctx, "carts", kv.Pattern{}) // nobody reads this one
		put(t, n, "carts", "first", "")
		for i := range 20_000 {
			put(t, n, "carts", "hot", strconv.Itoa(i))
		}
		require.LessOrEqual(t, engine.WatchLog(n.Engine, "carts"), 2048)
		require.Zero(t, n.Stats().WatchersOverloaded)
	})
}

func TestWatchHistoryShrinksWithTheMemoryLimitAndSparesIdleWatchers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		memory, c := memlimit.New(64<<20), enginetest.NewCluster(t, 1)
		n := c.Start("a", func(cfg *engine.Config) { cfg.Memory = memory })
		require.NoError(t, n.AwaitReady(t.Context()))
		create(t, n, "carts", "")
		c.Pass(time.Second)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		end := lastSeen(t, n, ctx, kv.Pattern{Key: "mine"})
		synctest.Wait()
		putMany(t, n, 10_000, "v")
		require.InEpsilon(t, 1<<20, engine.WatchBytes(n.Engine), 0.01)
		require.Greater(t, memory.Usage()[memlimit.Caches], engine.WatchBytes(n.Engine))
		put(t, n, "carts", "mine", "v")
		synctest.Wait()
		cancel()
		values, err := end()
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, map[string]string{"mine": "v"}, values)
	})
}

func TestAnIdleWatcherIsWokenByEveryKeyOfItsPattern(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := open(t, "", "a").Node("a")
		for pattern, key := range map[string]string{
			"a": "a", "b*": "b", "*c": "c", "d*d": "dd", "e?é": "e1é", "[fg]": "f", "h[hi]j": "hij", `k\*l`: "k*l", `*\m`: "m", `*n\\`: `n\`,
		} {
			ctx, cancel := context.WithCancel(t.Context())
			end := lastSeen(t, n, ctx, kv.Pattern{Key: pattern})
			synctest.Wait()
			put(t, n, "carts", key, "v")
			synctest.Wait()
			cancel()
			values, err := end()
			require.ErrorIs(t, err, context.Canceled, pattern)
			require.Equal(t, map[string]string{key: "v"}, values, pattern)
		}
	})
}

func TestChangeLogsOfAllTablesCountAgainstOneBoundUntilTheyAreDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := open(t, "", "a").Node("a")
		create(t, n, "other", "")
		put(t, n, "carts", "k", "")
		one := engine.WatchBytes(n.Engine)
		require.Positive(t, one)
		put(t, n, "other", "k", "")
		require.Equal(t, 2*one, engine.WatchBytes(n.Engine))
		require.NoError(t, n.DropTable(t.Context(), "other"))
		synctest.Wait()
		require.Equal(t, one, engine.WatchBytes(n.Engine))
	})
}
