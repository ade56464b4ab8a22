package tables

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/kv"
)

// needOf returns the need of a table that does not compress. The sizes are in MiB.
func needOf(table string, size, old int64) roomNeed {
	return roomNeed{table: table, size: footprint{size << 20, size << 20}, old: footprint{old << 20, old << 20}, replaces: true}
}

func TestTablesOfABackupShareTheRoom(t *testing.T) {
	t.Parallel()
	merged := needOf("merged", 99, 99)
	merged.replaces = false
	needs := []roomNeed{needOf("beside", 10, 10), needOf("new", 10, 0), needOf("instead", 30, 40), merged}
	planOf := func(more ...roomNeed) (roomPlan, error) {
		return planIn([]room{memoryRoom("", 35<<20, nil)}, append(needs, more...))
	}
	plan, err := planOf()
	require.NoError(t, err)
	require.Equal(t, roomPlan{dropFirst: []string{"instead"}}, plan)
	plan, err = planOf(needOf("doubtful", 20, 0))
	require.NoError(t, err)
	require.ErrorContains(t, plan.doubt, "table doubtful")
	_, err = planOf(needOf("doubtful", 20, 0), needOf("large", 20, 1))
	require.ErrorIs(t, err, kv.ErrMemoryFull)
}

func TestTableIsDroppedFirstOnlyIfItThenFitsEveryMember(t *testing.T) {
	t.Parallel()
	planOf := func(own, peer int64, isSharded bool) (roomPlan, error) {
		need := needOf("t", 1000, 800)
		need.isSharded = isSharded
		return planIn([]room{diskRoom("", own<<20), diskRoom("b", peer<<20)}, []roomNeed{need})
	}
	for _, own := range []int64{500, 5000} {
		plan, err := planOf(own, 500, false)
		require.NoError(t, err)
		require.Equal(t, []string{"t"}, plan.dropFirst)
		_, err = planOf(own, 100, false)
		require.ErrorContains(t, err, "and b has")
	}
	_, err := planOf(500, 100, true)
	require.ErrorIs(t, err, kv.ErrDiskFull)
	plan, err := planOf(5000, 100, true)
	require.NoError(t, err, "the shards may go to other members")
	require.Empty(t, plan.dropFirst)
}

func TestRoomOfAStoreInMemoryIsItsShareOfTheLimit(t *testing.T) {
	t.Parallel()
	limit := new(memlimit.Limit)
	s := &Store{shared: &shared{memory: limit, isVolatile: true}}
	require.Empty(t, s.ownRoom())
	limit.Set(256 << 20)
	defer limit.Track(memlimit.Tables, func() int64 { return 1000 })()
	require.Equal(t, limit.DataShare()-1000, s.ownRoom()[0].certain)
}
