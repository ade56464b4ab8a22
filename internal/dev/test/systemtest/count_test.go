package systemtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

// Without a pattern, a count comes from totals. With one, it comes from a scan.
func TestTheCountOfAllKeysEqualsThatOfAScanInEachKindOfTable(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, asSample(onDisk(t, "a", t.TempDir())))
	for i, o := range []kv.TableOptions{
		{Documents: true},
		{Copies: 1},
		{Consistency: kv.Strong},
		{Consistency: kv.Strong, Type: kv.Bag},
		{Consistency: kv.Strong, Type: kv.Redis},
	} {
		table := fmt.Sprint("t", i)
		must(n.CreateTable(ctx, table, o))
		require.Zero(t, must(n.Count(ctx, table, kv.Query{})))
		for value, key := range []string{"kept", "twice", "twice", "deleted"} {
			require.NoError(t, n.Set(ctx, table, key, fmt.Append(nil, value)))
		}
		require.NoError(t, n.Set(ctx, table, "expired", []byte("0"), kv.WithTTL(time.Millisecond)))
		must(n.Delete(ctx, table, []string{"deleted"}))
		await(t, func() bool { return must(n.Count(ctx, table, kv.Query{Key: "*"})) == 2 }, "%v", o)
		require.Equal(t, 2, must(n.Count(ctx, table, kv.Query{})), "%v", o)
	}
	require.ErrorIs(t, errOf(n.Count(ctx, "missing", kv.Query{})), kv.ErrNoTable)
}
