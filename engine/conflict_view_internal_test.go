package engine

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCachedViewsAreBoundedInBytes(t *testing.T) {
	c, large := newViewCache(), view{value: make([]byte, 1<<19), redis: &redisResult{}}
	large.redis.stored.Bytes = make([]byte, 1<<19)
	const fitting = maxViewBytes >> 20
	for i := range 4 * fitting {
		key := strconv.Itoa(i / 2) // replacing a view must not count it twice
		c.put(key, viewInput{}, large)
		require.Contains(t, c.m, key)
	}
	require.Len(t, c.m, fitting)
	for i := range 2 * fitting {
		c.drop(strconv.Itoa(i))
	}
	require.Zero(t, c.bytes)
}
