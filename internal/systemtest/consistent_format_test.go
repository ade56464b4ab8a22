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
var writeConsistent = flag.String("write-consistent", "", "write a data directory with consistent tables there, for testdata/consistent")

func payOnce(ctx context.Context, n *kvnode.Node) (kv.TxnResult, error) {
	return n.Txn(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "pay"}), kv.Txn{Then: []kv.Step{
		{Op: kv.OpIncr, Table: "bank", Key: "anna", By: -30}, {Op: kv.OpIncr, Table: "bank", Key: "bob", By: 30},
	}})
}

func fillConsistent(t *testing.T, dir string) {
	t.Helper()
	ctx, n := patient(t), open(t, consistentAt("a", dir))
	require.NoError(t, createBank(ctx, n))
	for _, name := range []string{"seats", "dropped"} {
		must(n.CreateTable(ctx, name, kvnode.TableOptions{Consistency: kvnode.Strong, TTL: "36500d", Ack: kvnode.AckAll}))
		require.NoError(t, n.Set(ctx, name, "bytes \x00\xff", []byte{0, 255}))
	}
	require.NoError(t, n.DropTable(ctx, "dropped"))
	must(n.Put(ctx, "bank", []kv.KV{{Key: "anna", Value: []byte("100")}, {Key: "gone", Value: make([]byte, 2<<10)}}))
	must(n.Delete(ctx, "bank", []string{"gone"}))
	must(payOnce(ctx, n))
	closed(t, n)
	closed(t, open(t, consistentAt("a", dir))) // a start sorts what was written into files
	for _, name := range []string{"cache", "members.json"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

// TestConsistentTablesOfAllFormatsOpen opens what was written in each format, so that none changes unnoticed.
func TestConsistentTablesOfAllFormatsOpen(t *testing.T) {
	t.Parallel()
	if *writeConsistent != "" {
		fillConsistent(t, *writeConsistent)
		return
	}
	formats := must(filepath.Glob(inRepo("testdata/consistent/*")))
	require.NotEmpty(t, formats)
	for _, format := range formats {
		t.Run(filepath.Base(format), func(t *testing.T) {
			ctx, dir := patient(t), t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(format)))
			n := open(t, consistentAt("a", dir))
			must(payOnce(ctx, n)) // again, which changes nothing
			require.Equal(t, "anna=70 bob=30", pairsOf(n.Scan(ctx, "bank", kvnode.Query{})))
			require.Equal(t, []string{"bank", "seats"}, tableNamesAt(t, n))
			seat := must(n.Get(ctx, "seats", "bytes \x00\xff"))
			require.Equal(t, []byte{0, 255}, seat.Value)
			require.Positive(t, seat.TTL)
			info := must(n.Table(ctx, "seats"))
			require.Equal(t, []any{1, kvnode.AckAll, []string{"a"}}, []any{info.Keys, info.Options.Ack, info.Voters})
			must(n.Put(ctx, "seats", []kv.KV{{Key: seat.Key}}, kv.WithContext(seat.Context)))

			joiner := open(t, consistentAt("b", "", n.RouteAddr())) // its snapshot has every row
			awaitEnd(t, nil, func() error { return errOf(joiner.Get(ctx, "bank", "bob")) })
		})
	}
}
