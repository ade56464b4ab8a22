package keycache_test

import (
	"strconv"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/keycache"
)

// filled returns a cache to which several readers have added n keys. Each value points to its key.
func filled(n, readers int) (*keycache.Cache[string], []string) {
	c, keys := new(keycache.Cache[string]), make([]string, n)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
	}
	var wg sync.WaitGroup
	for range readers {
		wg.Go(func() {
			for i, key := range keys {
				if c.Find(key) != &keys[i] {
					c.Add(key, &keys[i], n)
				}
			}
		})
	}
	wg.Wait()
	return c, keys
}

func hits(c *keycache.Cache[string], keys []string) (n int) {
	for i, key := range keys {
		if c.Find(key) == &keys[i] {
			n++
		}
	}
	return n
}

func TestMostKeysAreFound(t *testing.T) {
	require.Greater(t, hits(filled(1000, 1)), 900)
	require.Greater(t, hits(filled(15_000, 1)), 12_000)
}

func TestLargeIndexGetsACacheOnlyAfterManyLookups(t *testing.T) {
	const numKeys = 50_000
	c, keys := filled(numKeys, 4)
	require.Greater(t, hits(c, keys), numKeys*3/4)

	c.Fit(2 * numKeys)
	for i, key := range keys[:100] {
		c.Add(key, &keys[i], 2*numKeys)
	}
	require.Zero(t, hits(c, keys))
}

func TestReplacedValueIsNeverFound(t *testing.T) {
	c, keys := filled(5000, 4)
	next := make([]string, len(keys))
	for i, key := range keys {
		next[i] = key
		c.Replace(key, &keys[i], &next[i])
	}
	require.Zero(t, hits(c, keys))
	require.Positive(t, hits(c, next))
	for i, key := range keys {
		c.Replace(key, &next[i], nil)
	}
	for _, key := range keys {
		require.Nil(t, c.Find(key))
	}
}

func TestCacheIsDiscardedOnceItsSizeIsWrong(t *testing.T) {
	for numKeys, isKept := range map[int]bool{0: false, 40: false, 60: true, 120: true, 140: false} {
		c, keys := filled(100, 1)
		c.Fit(numKeys)
		require.Equal(t, isKept, hits(c, keys) > 0, numKeys)
	}
}
