package systemtest_test

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

func TestLargeValuesSurviveTheReuseOfTheirFrames(t *testing.T) {
	t.Parallel()
	const writers, keys = 4, 48
	ctx, a, cfg := testContext(t), open(t, local(t, "a")), local(t, "b")
	cfg.Join = []string{a.RouteAddr()}
	b := open(t, cfg)
	awaitConverged(t, a, b)
	must(a.CreateTable(ctx, "files", kvnode.TableOptions{}))
	valueOf := func(key int) []byte { return bytes.Repeat([]byte{byte(key)}, 10_000<<(key%6)) }
	require.NoError(t, atOnce(writers, func(key int) (err error) {
		for ; key < keys && err == nil; key += writers {
			err = a.Set(ctx, "files", strconv.Itoa(key), valueOf(key), kvnode.WithAck(kvnode.AckAll))
		}
		return err
	}))
	awaitStatus(t, b, func(s kvnode.Status) bool { return s.Keys == keys })
	for key := range keys {
		got := must(b.Get(ctx, "files", strconv.Itoa(key))).Value
		require.True(t, bytes.Equal(valueOf(key), got), "key %d", key)
	}
}
