package engine_test

import (
	"context"
	"fmt"
	"strconv"
	"strings"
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

const (
	// A node with smallMemory has room for nearly cachedValues values of cachedValueBytes.
	smallMemory      = 8 << 20
	cachedValueBytes = 8 << 10
	cachedValues     = smallMemory / 2 / cachedValueBytes
)

// cacheCluster is a cluster whose table carts evicts.
type cacheCluster struct {
	*enginetest.Cluster

	t      *testing.T
	limits map[string]*memlimit.Limit
}

// openCache starts a node for each limit, named a, b and so on.
func openCache(t *testing.T, o kv.TableOptions, limits ...int64) cacheCluster {
	t.Helper()
	c := cacheCluster{enginetest.NewCluster(t, 1), t, map[string]*memlimit.Limit{}}
	for i, bytes := range limits {
		c.start(string(rune('a'+i)), bytes)
	}
	o.Evict = kv.EvictLRU
	_, err := c.Node("a").CreateTable(t.Context(), "carts", o)
	require.NoError(t, err)
	c.Pass(2 * time.Second)
	return c
}

func (c cacheCluster) start(name string, bytes int64, change ...func(*engine.Config)) {
	limit := memlimit.New(bytes)
	c.limits[name] = limit
	n := c.Start(name, append(change, func(cfg *engine.Config) { cfg.Memory = limit })...)
	require.NoError(c.t, n.AwaitReady(c.t.Context()))
}

func (c cacheCluster) tryPut(node, table, key string) error {
	_, err := c.Node(node).Put(c.t.Context(), table, []kv.KV{{Key: key, Value: make([]byte, cachedValueBytes)}})
	return err
}

// fill writes n keys with a prefix. Every 32 keys, it calls meanwhile and lets a tick pass.
func (c cacheCluster) fill(node, table, prefix string, n int, meanwhile ...func()) {
	c.t.Helper()
	for i := range n {
		require.NoError(c.t, c.tryPut(node, table, fmt.Sprint(prefix, i)), "key %d", i)
		if i%32 == 0 {
			for _, do := range meanwhile {
				do()
			}
			c.Pass(engine.TickInterval)
		}
	}
}

// numLeft counts the keys of carts with a prefix. A scan does not count as a use.
func (c cacheCluster) numLeft(node, prefix string) int {
	c.t.Helper()
	n, err := c.Node(node).Count(c.t.Context(), "carts", kv.Query{Key: prefix + "*"})
	require.NoError(c.t, err)
	return n
}

// requireJustFull checks that a node is within its share, and has not evicted much more than it had to.
func (c cacheCluster) requireJustFull(node string) {
	c.t.Helper()
	limit := c.limits[node]
	require.LessOrEqual(c.t, limit.Refresh(), limit.DataShare(), node)
	require.Greater(c.t, info(c.t, c.Node(node), "carts").Bytes, limit.DataShare()*7/10, node)
}

func TestCacheKeepsTheKeysThatAreReadAtAnyNode(t *testing.T) {
	kinds := []kv.TableOptions{{}, {Type: kv.Redis}, {Order: kv.HomeOrder}, {Type: kv.OrderedSet, TTL: "1h"}}
	for _, o := range testsize.UnderRace(kinds[:2], testsize.Pick(kinds[:1], kinds)) {
		synctest.Test(t, func(t *testing.T) {
			c := openCache(t, o, smallMemory, smallMemory, smallMemory)
			c.fill("a", "carts", "hot", 30)
			c.fill("a", "carts", "cold", 100)
			c.fill("a", "carts", "new", 2*cachedValues, func() {
				for i := range 30 {
					get(t, c.Node(c.Names()[i%3]), fmt.Sprint("hot", i))
				}
			})
			c.Converge()
			require.Equal(t, 30, c.numLeft("b", "hot"), o)
			require.Less(t, c.numLeft("b", "cold"), 5, o)
			var evicted uint64
			for _, name := range c.Names() {
				c.requireJustFull(name)
				evicted += info(t, c.Node(name), "carts").Counts.Evicted
			}
			require.GreaterOrEqual(t, int(evicted), 130+2*cachedValues-c.numLeft("a", ""))
		})
	}
}

func TestWriterThatNeverPausesEvictsForItself(t *testing.T) {
	for _, isLocal := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := openCache(t, kv.TableOptions{Local: isLocal}, smallMemory)
			for i := range 3 * cachedValues {
				require.NoError(t, c.tryPut("a", "carts", strconv.Itoa(i)))
			}
			c.requireJustFull("a")
			for i := 3*cachedValues - cachedValues/4; i < 3*cachedValues; i++ {
				get(t, c.Node("a"), strconv.Itoa(i))
			}
			_, _, err := c.Node("a").Engine.Value(t.Context(), "carts", "0")
			require.ErrorIs(t, err, kv.ErrNotFound)
			got := info(t, c.Node("a"), "carts")
			require.Equal(t, kv.TableCounts{Hits: cachedValues / 4, Misses: 1, Evicted: uint64(3*cachedValues - got.Keys)}, got.Counts)
		})
	}
}

func TestCacheFitsIntoTheSmallestMember(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, 0, 8*smallMemory)
		c.fill("a", "carts", "before", 2*cachedValues)
		c.start("c", smallMemory)
		c.Converge()
		c.requireJustFull("c")
		for i := range 2 * cachedValues {
			require.NoError(t, c.tryPut("b", "carts", strconv.Itoa(i)))
			require.LessOrEqual(t, c.limits["c"].Refresh(), c.limits["c"].DataShare())
		}
		c.requireJustFull("c")
	})
}

func TestNodesThatAreFullAtOnceDoNotEachEvictTheExcess(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, smallMemory, smallMemory, smallMemory)
		c.fill("a", "carts", "", cachedValues)
		for _, limit := range c.limits {
			limit.Set(smallMemory * 6 / 10)
		}
		c.Pass(time.Second)
		c.Converge()
		c.requireJustFull("a")
	})
}

func TestCacheGivesWayToOtherTablesWhichLoseNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, smallMemory, smallMemory)
		create(t, c.Node("a"), "orders", "")
		c.fill("a", "orders", "first", 50)
		c.fill("a", "carts", "", cachedValues)
		n, err := 0, error(nil)
		for ; err == nil && n < 2*cachedValues; n++ {
			err = c.tryPut("b", "orders", strconv.Itoa(n))
		}
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		require.Greater(t, n, cachedValues*7/10)
		c.Converge()
		require.Zero(t, c.numLeft("a", ""))
		require.Equal(t, 50+n-1, info(t, c.Node("a"), "orders").Keys)
	})
}

func TestEvictionFreesMemoryWhileAMemberIsDown(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{Deletes: kv.VisibleDeletes}, smallMemory, smallMemory)
		c.fill("a", "carts", "deleted", 20)
		c.Crash("b")
		c.Pass(2 * time.Second)
		require.NoError(t, c.Node("a").ClearTable(t.Context(), "carts"))
		require.Equal(t, 20, engine.NumTombstones(c.Node("a").Engine))
		for round := range 4 {
			c.fill("a", "carts", fmt.Sprint(round, "-"), cachedValues/2)
			for i := range cachedValues / 2 {
				put(t, c.Node("a"), "carts", fmt.Sprint(round, "-", i), strings.Repeat("x", cachedValueBytes))
			}
		}
		c.requireJustFull("a")
		require.Less(t, engine.NumTombstones(c.Node("a").Engine), 3)
	})
}

func TestWriteBesideAnEvictionSurvivesAndMeetsNoDelete(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{Deletes: kv.VisibleDeletes}, smallMemory, smallMemory)
		part(t, c.Cluster, "old")
		put(t, c.Node("b"), "carts", "k", "new")
		c.fill("a", "carts", "other", 2*cachedValues)
		require.Zero(t, c.numLeft("a", "k"))
		c.Converge()
		everywhere(t, c.Cluster, "k", "new")
		require.Len(t, get(t, c.Node("a"), "k").Siblings, 1)
	})
}

func TestCachesOfBothSidesOfASplitMergeWithinTheLimit(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, smallMemory, smallMemory, smallMemory)
		c.fill("a", "carts", "before", cachedValues)
		isolate(c.Cluster)
		c.fill("a", "carts", "a", cachedValues)
		c.fill("b", "carts", "b", cachedValues)
		c.Converge()
		c.Pass(time.Second)
		for _, name := range c.Names() {
			c.requireJustFull(name)
		}
	})
}

func TestMemberReturnsWithAFullCacheOnItsDisk(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c, disk := cacheCluster{enginetest.NewCluster(t, 1), t, map[string]*memlimit.Limit{}}, &enginetest.Disk{}
		c.start("a", smallMemory, new(enginetest.Disk).Use)
		c.start("b", smallMemory, disk.Use)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Evict: kv.EvictLRU})
		require.NoError(t, err)
		c.fill("a", "carts", "before", cachedValues)
		c.Crash("b")
		c.Pass(2 * time.Second)
		c.fill("a", "carts", "after", 2*cachedValues)
		c.start("b", smallMemory, disk.Use)
		c.Converge()
		require.Less(t, c.numLeft("b", "before"), 5)
		require.LessOrEqual(t, c.limits["b"].Refresh(), c.limits["b"].DataShare())
		require.Greater(t, c.numLeft("b", "after"), cachedValues/2)
	})
}

func TestWatchersAndIndexesSeeAnEvictionAsADelete(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, smallMemory, smallMemory)
		addIndex(t, c.Node("a"), "x")
		put(t, c.Node("a"), "carts", "k", `{"x":1}`)
		requireByX(t, c.Cluster, "k=1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		isDeleted := make(chan bool, 1)
		go func() {
			for change, err := range c.Node("b").Watch(ctx, "carts", kv.Pattern{Key: "k"}) {
				isDeleted <- err == nil && change.Deleted
				return
			}
		}()
		synctest.Wait()
		c.fill("a", "carts", "other", 2*cachedValues)
		require.True(t, <-isDeleted)
		requireByX(t, c.Cluster, "")
	})
}

func TestEvictionCanBeTurnedOffAndOnAndIsInBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openCache(t, kv.TableOptions{}, smallMemory, smallMemory)
		a := c.Node("a")
		restored := fresh(t, 2)
		restore(t, restored, backUp(t, a))
		require.Equal(t, kv.EvictLRU, info(t, restored, "carts").Options.Evict)
		_, err := a.CreateTable(t.Context(), "carts", kv.TableOptions{Evict: kv.NoEviction})
		require.ErrorContains(t, err, "evict=lru, not none")

		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Evict: kv.NoEviction})
		require.NoError(t, err)
		n := 0
		for ; err == nil && n < 2*cachedValues; n++ {
			err = c.tryPut("a", "carts", strconv.Itoa(n))
		}
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		c.Pass(time.Second)
		require.Equal(t, n-1, c.numLeft("b", ""))

		_, err = a.AlterTable(t.Context(), "carts", kv.TableOptions{Evict: kv.EvictLRU})
		require.NoError(t, err)
		c.Pass(2 * time.Second)
		c.fill("a", "carts", "again", 100)
	})
}

func TestTableThatOneSideCreatedWithoutEvictionDoesNotEvict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, "", "a", "b")
		isolate(c)
		_, err := c.Node("a").CreateTable(t.Context(), "orders", kv.TableOptions{Evict: kv.EvictLRU})
		require.NoError(t, err)
		c.Pass(time.Second)
		create(t, c.Node("b"), "orders", "")
		c.Converge()
		require.Empty(t, info(t, c.Node("a"), "orders").Options.Evict)
	})
}

func TestEvictionThatOneSideAddedToItsOwnTableDoesNotApplyToTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, lru := open(t, "", "a", "b"), kv.TableOptions{Evict: kv.EvictLRU}
		isolate(c)
		c.Pass(3 * time.Second)
		create(t, c.Node("a"), "orders", "")
		_, err := c.Node("a").AlterTable(t.Context(), "orders", lru)
		require.NoError(t, err)
		_, err = c.Node("b").CreateTable(t.Context(), "orders", kv.TableOptions{Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		c.Converge()
		require.Empty(t, info(t, c.Node("a"), "orders").Options.Evict)

		_, err = c.Node("b").AlterTable(t.Context(), "orders", lru)
		require.NoError(t, err)
		require.Equal(t, kv.EvictLRU, info(t, c.Node("a"), "orders").Options.Evict, "the merged table can be made a cache")
	})
}

func TestTTLThatOneSideAddedToAnOrdinaryTableDoesNotApplyToARedisTable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, hour := open(t, "", "a", "b"), kv.TableOptions{TTL: "1h"}
		isolate(c)
		c.Pass(3 * time.Second)
		create(t, c.Node("a"), "orders", "")
		_, err := c.Node("a").AlterTable(t.Context(), "orders", hour)
		require.NoError(t, err)
		_, err = c.Node("b").CreateTable(t.Context(), "orders", kv.TableOptions{Type: kv.Redis})
		require.NoError(t, err)
		c.Converge()
		require.Empty(t, info(t, c.Node("a"), "orders").Options.TTL)

		_, err = c.Node("b").AlterTable(t.Context(), "orders", hour)
		require.NoError(t, err)
		require.NotEmpty(t, info(t, c.Node("a"), "orders").Options.TTL, "the merged table can be given one")
	})
}

func TestEvictionIsRefusedWhereItCannotWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		a := c.Node("a")
		for _, o := range []kv.TableOptions{
			{Evict: "lfu"}, {Evict: kv.EvictLRU, Owned: "1m"}, {Evict: kv.EvictLRU, Copies: 1}, {Evict: kv.EvictLRU, Merge: kv.MergeThreeWay},
		} {
			_, err := a.CreateTable(t.Context(), "new", o)
			require.ErrorIs(t, err, kv.ErrBadOption, o)
			require.ErrorContains(t, err, "evict", o)
		}
	})
}
