package systemtest_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeShards = flag.String("write-shards", "", "write a data directory with sharded tables there, for testdata/shards")

func fillShards(t *testing.T, dir string) {
	t.Helper()
	ctx, delays := testContext(t), slowHandovers()
	delays.Retire, delays.Step = time.Second, time.Second
	n := must(kvnode.Open(ctx, withShardDelays(asSample(configWithDir(t, "a", dir)), delays)))
	s := shardedTable{t, clientOf(t, n), "orders"}
	s.create(kv.ShardPolicy{Min: 2, Max: 4, Separator: "/", Keys: 3, Load: 1000})
	require.NoError(t, putPairs(ctx, n, "orders", "anna/1=apples", "anna/2=pears"))
	must(n.Put(ctx, "orders", []kv.KV{{Key: "zoe/1", Value: []byte("plums")}}, kv.WithTTL(100*365*24*time.Hour)))
	s.splitAt("m/", "y/")
	s.awaitSizes(2, 1)

	s = s.named("splitting")
	s.create(kv.ShardPolicy{Max: 2})
	s.fill(10, "v")
	s.awaitStep("the last step")
	closeNode(t, n)
	trimSample(t, dir)
}

// This test opens data directories with shards that have split, merged and retired, and with a split
// that was stopped between its fence and its activation.
func TestShardsOfAllFormatsOpen(t *testing.T) {
	t.Parallel()
	if *writeShards != "" {
		fillShards(t, *writeShards)
		return
	}
	formats := must(filepath.Glob(inRepo("testdata/shards/*")))
	require.NotEmpty(t, formats)
	for _, format := range formats {
		t.Run(filepath.Base(format), func(t *testing.T) {
			ctx, cfg := testContext(t), asSample(configWithDir(t, "a", t.TempDir()))
			require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(format)))
			logger, log := captureLog()
			cfg.Logger = logger
			n := open(t, cfg)
			s := shardedTable{t, clientOf(t, n), "orders"}
			s.requireContents("anna/1=apples anna/2=pears zoe/1=plums")
			require.Equal(t, "m/", s.awaitSizes(2, 1)[1].From)
			require.Positive(t, must(n.Get(ctx, "orders", "zoe/1")).TTL)
			policy := kv.ShardPolicy{Min: 2, Max: 4, Separator: "/", Keys: 3, Bytes: kv.DefaultShardBytes, Load: 1000}
			require.Equal(t, policy, must(n.Table(ctx, "orders")).Options.Shards)

			s.named("splitting").requireContents("k000=v k001=v k002=v k003=v k004=v k005=v k006=v k007=v k008=v k009=v")
			await(t, func() bool { return strings.Contains(log(), "event=split") })
		})
	}
}

func TestTheFirstBackupOfAShardedTableIsRestored(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, n))
	backup := must(os.ReadFile(inRepo("internal/model/archive/testdata/v5.kvnode")))
	must(n.Restore(ctx, bytes.NewReader(backup)))
	var again bytes.Buffer
	require.NoError(t, n.Backup(ctx, &again))
	require.Equal(t, "kvnode backup 5.6\n", must(again.ReadString('\n')))
}
