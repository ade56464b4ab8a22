package nodesource_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/feedtest"
	"github.com/kvnode/kvnode/internal/node/nodesource"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

func onlyTable(t *testing.T, source nodesource.Source) feed.Table {
	t.Helper()
	tables, err := source.Tables()
	require.NoError(t, err)
	return tables[0]
}

// checkSums compares the source's sums with those of the entries, and returns the number of keys that it has hashed.
func checkSums(t *testing.T, source nodesource.Source, keys access.Keys) int {
	t.Helper()
	table, err := source.OpenTable(t.Context(), onlyTable(t, source))
	require.NoError(t, err)
	buckets := feed.BucketsFor(table.Count(keys))
	got, err := table.Sums(t.Context(), keys, buckets)
	require.NoError(t, err)
	want, err := feedtest.Sums(t.Context(), table, keys, buckets)
	require.NoError(t, err)
	require.Equal(t, want, got)
	return source.Sums.TakeNumHashed()
}

func TestVisitHashesOnlyTheKeysNearItsOwnChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys = 3000
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		a, source, own := c.Node("a"), sourceOf(c.Node("a")), feed.KeysWith("shop17/", "team/")
		create(t, a, kv.TableOptions{Type: kv.OrderedSet})
		fill(t, a, keys)
		require.Equal(t, keys, checkSums(t, source, own))
		for i := range 200 {
			put(t, a, fmt.Sprint("stranger/", i), "1")
		}
		c.Pass(15 * time.Minute)
		require.Zero(t, checkSums(t, source, own))
		put(t, a, article(7), "new")
		put(t, a, "team/card", "new")
		require.Less(t, checkSums(t, source, own), keys/30)
		require.Zero(t, checkSums(t, source, own))
	})
}

func TestCachedSumsFollowWhatChangesWithoutAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		a, source, all := c.Node("a"), sourceOf(c.Node("a")), access.Keys{All: true}
		create(t, a, kv.TableOptions{})
		fill(t, a, 100)
		put(t, a, "expiring", "1", kv.WithTTL(60*time.Millisecond))
		for range 30 { // an expired key is hidden before it is removed
			checkSums(t, source, all)
			c.Pass(3 * time.Millisecond)
		}
		_, err := a.AlterTable(t.Context(), "t", kv.TableOptions{TTL: "1h"}) // the other keys become persistent
		require.NoError(t, err)
		checkSums(t, source, all)
	})
}

func TestCachedSumsStayThoseOfTheEntries(t *testing.T) {
	threeWay := kv.TableOptions{Type: kv.OrderedSet, Handler: "handler", Merge: kv.MergeThreeWay, Deletes: kv.VisibleDeletes}
	for _, options := range []kv.TableOptions{{}, threeWay} {
		synctest.Test(t, func(t *testing.T) {
			c, random := enginetest.NewCluster(t, 1), rand.New(rand.NewPCG(1, 2))
			c.StartAll("a", "b")
			a, source := c.Node("a"), sourceOf(c.Node("a"))
			_, err := a.InstallPlugin(t.Context(), "handler", []byte("delete"), kv.Limits{})
			require.NoError(t, err)
			for range 2 {
				create(t, a, options)
				fill(t, a, 150)
				for range 50 {
					require.NoError(t, changeAtRandom(t, c, random))
					synctest.Wait()
					checkSums(t, source, feed.KeysWith("shop17/article0001"[:random.IntN(3)*9]))
				}
				require.NoError(t, a.DropTable(t.Context(), "t"))
			}
		})
	}
}

func changeAtRandom(t *testing.T, c *enginetest.Cluster, random *rand.Rand) (err error) {
	t.Helper()
	n, key := c.Node(c.Names()[random.IntN(2)]), article(random.IntN(170))
	switch random.IntN(8) {
	case 0:
		_, err = n.Delete(t.Context(), "t", []string{key})
	case 1:
		put(t, n, key, "expiring", kv.WithTTL(2*time.Second))
	case 2:
		c.Pass(3 * time.Second)
	case 3:
		read, _ := n.Get(t.Context(), "t", key) // it may be absent
		put(t, c.Node("a"), key, "of a", kv.WithContext(read.Context))
		put(t, c.Node("b"), key, "of b", kv.WithContext(read.Context))
	case 4:
		_, err = n.AlterTable(t.Context(), "t", []kv.TableOptions{{Unresolved: kv.LWW}, {TTL: "1h"}}[random.IntN(2)])
	default:
		put(t, n, key, "new")
	}
	return err
}

func TestCachedSumsAreBoundedAndKeepTheLatest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		source := sourceOf(c.Node("a"))
		source.Sums = nodesource.NewSumCache(memlimit.New(128 << 20))
		create(t, c.Node("a"), kv.TableOptions{Type: kv.OrderedSet})
		fill(t, c.Node("a"), 1000)
		for i := range 1000 {
			checkSums(t, source, feed.KeysWith(article(i)))
		}
		require.LessOrEqual(t, source.Sums.Bytes(), int64(1<<20))
		require.Zero(t, checkSums(t, source, feed.KeysWith(article(999))))
		require.Equal(t, 1, checkSums(t, source, feed.KeysWith(article(0))))
	})
}
