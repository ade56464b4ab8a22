package systemtest_test

import (
	"context"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeStrong = flag.String("write-consistent", "", "write a data directory with strong tables there, for testdata/consistent")

func payOnce(ctx context.Context, n *kvnode.Node) (kv.TxnResult, error) {
	return n.Txn(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "pay"}), kv.Txn{Then: []kv.Step{
		{Op: kv.OpIncr, Table: "bank", Key: "anna", By: -30}, {Op: kv.OpIncr, Table: "bank", Key: "bob", By: 30},
	}})
}

func fillStrong(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, configWithDir("a", dir))
	require.NoError(t, createBank(ctx, n))
	for _, name := range []string{"seats", "dropped"} {
		must(n.CreateTable(ctx, name, kvnode.TableOptions{Consistency: kvnode.Strong, TTL: "36500d", Ack: kvnode.AckAll}))
		require.NoError(t, n.Set(ctx, name, "bytes \x00\xff", []byte{0, 255}))
	}
	require.NoError(t, n.DropTable(ctx, "dropped"))
	must(n.Put(ctx, "bank", []kv.KV{{Key: "anna", Value: []byte("100")}, {Key: "gone", Value: make([]byte, 2<<10)}}))
	must(n.Delete(ctx, "bank", []string{"gone"}))
	must(payOnce(ctx, n))
	closeNode(t, n)
	closeNode(t, open(t, configWithDir("a", dir))) // a start flushes the write-ahead log into sorted files
	for _, name := range []string{"cache", "members.json"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

// This test opens data directories of every format, so that no format changes unnoticed.
func TestStrongTablesOfAllFormatsOpen(t *testing.T) {
	t.Parallel()
	if *writeStrong != "" {
		fillStrong(t, *writeStrong)
		return
	}
	formats := must(filepath.Glob(inRepo("testdata/consistent/*")))
	require.NotEmpty(t, formats)
	for _, format := range formats {
		t.Run(filepath.Base(format), func(t *testing.T) {
			ctx, dir := testContext(t), t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(format)))
			n := open(t, configWithDir("a", dir))
			must(payOnce(ctx, n)) // a repeat, which the stored idempotency key turns into a no-op
			require.Equal(t, "anna=70 bob=30", pairsOf(n.Scan(ctx, "bank", kvnode.Query{})))
			require.Equal(t, []string{"bank", "seats"}, tableNamesAt(t, n))
			seat := must(n.Get(ctx, "seats", "bytes \x00\xff"))
			require.Equal(t, []byte{0, 255}, seat.Value)
			require.Positive(t, seat.TTL)
			info := must(n.Table(ctx, "seats"))
			require.Equal(t, []any{1, kvnode.AckAll, []string{"a"}}, []any{info.Keys, info.Options.Ack, info.Voters})
			must(n.Put(ctx, "seats", []kv.KV{{Key: seat.Key}}, kv.WithContext(seat.Context)))

			joiner := open(t, configWithDir("b", "", n.RouteAddr())) // its snapshot has every row
			retryUntil(t, nil, func() error { return errOf(joiner.Get(ctx, "bank", "bob")) })
		})
	}
}
