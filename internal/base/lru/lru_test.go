package lru_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/kvnode/kvnode/internal/base/lru"
	"github.com/kvnode/kvnode/internal/dev/test/proptest"
)

type entry struct {
	key   int
	bytes int64
}

func bytesOf(entries []entry) (sum int64) {
	for _, e := range entries {
		sum += e.bytes
	}
	return sum
}

func TestACacheIsAListInTheOrderOfUse(t *testing.T) {
	proptest.Check(t, func(t *rapid.T) {
		var cache lru.Cache[int, entry]
		var list []entry
		// drawKey also returns the list's entry for the key, or none.
		drawKey := func(t *rapid.T) (key int, held []entry) {
			key = rapid.IntRange(0, 5).Draw(t, "key")
			return key, slices.DeleteFunc(slices.Clone(list), func(e entry) bool { return e.key != key })
		}
		without := func(key int) []entry { return slices.DeleteFunc(list, func(e entry) bool { return e.key == key }) }
		found := func(e entry, ok bool) []entry {
			if ok {
				return []entry{e}
			}
			return nil
		}
		t.Repeat(map[string]func(*rapid.T){
			"put": func(t *rapid.T) {
				key, _ := drawKey(t)
				e := entry{key, rapid.Int64Range(1, 9).Draw(t, "bytes")}
				cache.Put(key, e, e.bytes)
				list = append(without(key), e)
			},
			"get": func(t *rapid.T) {
				key, held := drawKey(t)
				require.ElementsMatch(t, held, found(cache.Get(key)))
				list = append(without(key), held...)
			},
			"peek": func(t *rapid.T) {
				key, held := drawKey(t)
				require.ElementsMatch(t, held, found(cache.Peek(key)))
			},
			"remove": func(t *rapid.T) {
				key, held := drawKey(t)
				require.ElementsMatch(t, held, found(cache.Remove(key)))
				list = without(key)
			},
			"remove while iterating": func(*rapid.T) {
				for _, e := range cache.All() {
					if e.bytes%2 == 0 {
						cache.Remove(e.key)
					}
				}
				list = slices.DeleteFunc(list, func(e entry) bool { return e.bytes%2 == 0 })
			},
			"trim": func(t *rapid.T) {
				limit := rapid.Int64Range(0, 30).Draw(t, "limit")
				cache.Trim(limit)
				for bytesOf(list) > limit {
					list = list[1:]
				}
			},
			"": func(t *rapid.T) {
				var all []entry
				for key, e := range cache.All() {
					all = append(all, entry{key, e.bytes})
				}
				require.True(t, slices.Equal(list, all))
				require.Equal(t, bytesOf(list), cache.Bytes())
				require.Len(t, list, cache.Len())
			},
		})
	})
}
