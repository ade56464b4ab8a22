package shard

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/store"
)

func TestViewsOfAllAgesShowTheirOwnVersionThroughOneCache(t *testing.T) {
	t.Parallel()
	for _, room := range []int{1, 500, 2000, 1 << 20} {
		r, random := newRig(t, 1, Rules{}), rand.New(rand.NewPCG(1, uint64(room)))
		r.state.cache = store.NewCache(room)
		anyKey := func() Key { return table.Key(strconv.Itoa(random.IntN(12))) }
		var views []*View
		for i := range 500 {
			r.submit(Request{Writes: []Write{{Key: anyKey(), Value: []byte(strconv.Itoa(i)), Delete: random.IntN(3) == 0}}})
			views = append(views, r.View())
			for range 4 {
				view, k := views[max(0, i-random.IntN(1<<random.IntN(6)))], anyKey()
				want := Entry{Key: k}
				require.NoError(t, view.Scan(k.Span(), store.Ascending, func(e Entry) bool {
					want = e
					return false
				}))
				got, err := view.Get(k)
				require.NoError(t, err)
				require.Equal(t, want, got, "room %d, step %d", room, i)
			}
		}
	}
}
