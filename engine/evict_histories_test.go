package engine_test

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// Clients write to a cache and to an ordinary table at nodes of different sizes, while frames are lost
// and the network splits. The nodes must stay within their limits, converge, and lose only cached keys.
func TestHistoriesOfCachesUnderFaults(t *testing.T) {
	testsize.SkipUnderRace(t)
	for seed := range testsize.Pick[uint64](1, 12) {
		synctest.Test(t, func(t *testing.T) {
			t.Log("seed", seed)
			random := rand.New(rand.NewPCG(seed, 0))
			c := openCache(t, kv.TableOptions{Ack: kv.AckLocal}, smallMemory, 2*smallMemory, smallMemory)
			_, err := c.Node("a").CreateTable(t.Context(), "orders", kv.TableOptions{Ack: kv.AckLocal})
			require.NoError(t, err)
			c.Net().SetFaults(bus.Faults{Delay: 5 * time.Millisecond, Drop: 0.03, Duplicate: 0.03, Reorder: 0.03})
			numOrders, numCached := 0, 0
			for i := range 3000 {
				node := c.Names()[random.IntN(3)]
				switch roll := random.IntN(1000); {
				case roll < 2:
					c.Net().Cut([]string{node}, slices.DeleteFunc(c.Names(), func(name string) bool { return name == node }))
				case roll < 6:
					c.Net().Heal()
				case roll < 40:
					numOrders += c.numAccepted(node, "orders", strconv.Itoa(i))
				default:
					numCached += c.numAccepted(node, "carts", strconv.Itoa(random.IntN(4*cachedValues)))
				}
				c.Pass(5 * time.Millisecond)
				for name, limit := range c.limits {
					require.LessOrEqual(t, limit.Refresh(), limit.Bytes()*11/16, name) // the share, and one and a half reserves
				}
			}
			t.Log("accepted", numCached)
			require.Greater(t, numCached, 2500)
			c.Net().SetFaults(bus.Faults{})
			c.Converge()
			c.Pass(3 * time.Second)
			c.Converge()
			for _, name := range c.Names() {
				require.Equal(t, numOrders, info(t, c.Node(name), "orders").Keys)
				require.Greater(t, c.numLeft(name, ""), cachedValues/3)
				require.LessOrEqual(t, c.limits[name].Refresh(), c.limits[name].DataShare())
			}
		})
	}
}

// numAccepted writes a key, and returns 0 if a member has yet to make room.
func (c cacheCluster) numAccepted(node, table, key string) int {
	c.t.Helper()
	if err := c.tryPut(node, table, key); err != nil {
		require.ErrorIs(c.t, err, kv.ErrOverloaded)
		return 0
	}
	return 1
}
