package engine

import (
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/kv"
)

func TestViewsOfAllTablesShareOneBudget(t *testing.T) {
	c := &Core{shared: &sharedState{cfg: Config{Memory: memlimit.New(memlimit.MinBytes)}}}
	const budget = memlimit.MinBytes / viewsDivisor
	var tables []*table
	for _, numViews := range []int{100, 100, 3} {
		tab := newTable("t", 1, kv.TableOptions{}, clock.ActorFrom([16]byte{1}))
		for i := range numViews {
			tab.views.put(strconv.Itoa(i), viewInput{}, view{value: make([]byte, 100<<10)})
		}
		tables = append(tables, tab)
	}
	left := c.trimViews(tables)
	require.LessOrEqual(t, left, int64(budget))
	require.Greater(t, left, int64(budget*9/10))
	require.Len(t, tables[2].views.m, 3, "a busy table does not evict the views of others")

	tables[0].views.put("large", viewInput{}, view{value: make([]byte, kv.MaxValueBytes)})
	c.trimViews(tables)
	require.Contains(t, tables[0].views.m, "large", "one view of the largest size is kept")
}

func TestSortingInPassesYieldsEveryKeyOnceInOrder(t *testing.T) {
	tab := newTable("t", 1, kv.TableOptions{}, clock.ActorFrom([16]byte{1}))
	for i := range 500 {
		key := strconv.Itoa(i)
		_, err := tab.partition(key).rep.Set(replica.Write{Key: key})
		require.NoError(t, err)
	}
	for _, o := range []backend.Order{backend.Ascending, backend.Descending} {
		for _, within := range []backend.Range{{}, {From: "2", To: "47"}} {
			for _, maxKeys := range []int{7, 100, 1000} {
				require.Equal(t, slices.Collect(tab.sortedKeys(within, o)), slices.Collect(tab.sortedInPasses(within, o, maxKeys)))
			}
		}
	}
}

func TestOnlyDefaultBudgetsShrinkWithTheLimit(t *testing.T) {
	en := &sharedState{cfg: DefaultConfig()}
	for limit, want := range map[int64]int64{0: 64 << 20, 64 << 30: 64 << 20, 8 << 30: 64 << 20, 512 << 20: 4 << 20} {
		en.cfg.Memory = memlimit.New(limit)
		require.Equal(t, want, en.lateBytes())
	}
	en.cfg.Memory = memlimit.New(memlimit.MinBytes)
	require.Greater(t, en.mergedBytes(make([]byte, kv.MaxValueBytes)), int64(kv.MaxValueBytes))
	en.cfg.FixLateBytes = true
	require.EqualValues(t, 64<<20, en.lateBytes())
	en.cfg.LateBytes, en.cfg.FixLateBytes = 100<<20, false
	require.Equal(t, en.cfg.LateBytes, en.lateBytes())
}
