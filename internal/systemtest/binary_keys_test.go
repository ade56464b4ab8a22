package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestBinaryPrefixSelectsTheSameKeysInEveryVerb(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	client := must(rest.NewClient(n.HTTPAddr()))
	t.Cleanup(client.Close)
	for table, options := range map[string]kv.TableOptions{"set": {}, "ordered": {Type: kv.OrderedSet}, "strong": {Consistency: kv.Strong}} {
		must(client.CreateTable(ctx, table, options))
		for _, prefix := range []string{"id\xc3", "id\xe2\x82", "\xff\xff", "\x00"} {
			all := []kv.KV{{Key: "id\xc4"}}
			for last := range 256 {
				all = append(all, kv.KV{Key: prefix + string([]byte{byte(last)})})
			}
			must(client.Put(ctx, table, all))
			pattern := kv.Pattern{Key: rest.PrefixGlob(prefix)}
			require.Equal(t, 256, must(client.Count(ctx, table, kv.Query{Prefix: prefix})))
			require.Equal(t, 128, must(client.Count(ctx, table, kv.Query{From: prefix + "\x80", To: prefix + "\xff\x00"})))
			require.Len(t, must(client.ScanPage(ctx, table, kv.Query{Pattern: pattern, Reverse: true})).Entries, 256)
			watched := 0
			for change, err := range must(client.WatchSince(ctx, table, pattern, kv.SinceStart)) {
				if require.NoError(t, err); change.Mark == kv.Synced {
					break
				} else if change.Mark == "" {
					watched++
				}
			}
			require.Equal(t, 256, watched)
			require.Equal(t, 256, must(client.DeleteMatching(ctx, table, pattern)), "%s %q", table, prefix)
			require.Equal(t, 1, must(client.Count(ctx, table, kv.Query{})))
		}
	}
}
