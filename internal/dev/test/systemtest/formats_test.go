package systemtest_test

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/plugintools/builtin"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeStore = flag.String("write-store", "", "write a data directory of the current format there, for testdata/store")

// stored names a table in the data directories under testdata/store, which every release must be
// able to read.
const stored = "lists"

func fillStore(t *testing.T, dir string) {
	t.Helper()
	n := open(t, asSample(onDisk(t, "a", dir)))
	_, err := n.InstallPlugin(t.Context(), "max-file", examples.Max(), kvnode.Limits{})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), stored, kvnode.TableOptions{Type: kvnode.OrderedSet, Deletes: kvnode.VisibleDeletes})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), "judged", kvnode.TableOptions{Handler: "max-file", Sync: "100ms"})
	require.NoError(t, err)
	seen, err := n.Get(t.Context(), stored, "siblings")
	require.ErrorIs(t, err, kvnode.ErrNotFound)
	for _, value := range []string{"left", "right"} {
		_, err = n.Put(t.Context(), stored, []kvnode.KV{{Key: "siblings", Value: []byte(value)}}, kvnode.WithContext(seen.Context))
		require.NoError(t, err)
	}
	_, err = n.Put(t.Context(), stored, []kvnode.KV{{Key: "plain", Value: []byte("value")}, {Key: "bytes \x00\xff", Value: []byte{0, 255}}, {Key: "gone", Value: []byte("x")}})
	require.NoError(t, err)
	_, err = n.Delete(t.Context(), stored, []string{"gone"})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), "sessions", kvnode.TableOptions{Order: kvnode.HomeOrder, TTL: "36500d", Handler: "counter"})
	require.NoError(t, err)
	_, err = n.Incr(t.Context(), "sessions", "visits", 3)
	require.NoError(t, err)
	closeNode(t, n)
	closeNode(t, open(t, asSample(onDisk(t, "a", dir)))) // a start flushes the write-ahead log into an sstable
}

// This test opens a data directory from each release that changed the format.
func TestStoresOfAllFormatsOpen(t *testing.T) {
	t.Parallel()
	if *writeStore != "" {
		fillStore(t, *writeStore)
		require.NoError(t, os.RemoveAll(filepath.Join(*writeStore, "cache")))
		require.NoError(t, os.RemoveAll(filepath.Join(*writeStore, "members.json")))
		return
	}
	formats, err := filepath.Glob(inRepo("testdata/store/*"))
	require.NoError(t, err)
	require.NotEmpty(t, formats)
	for _, format := range formats {
		t.Run(filepath.Base(format), func(t *testing.T) {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(format)))
			cfg := asSample(onDisk(t, "b", dir))
			cfg.ReadyWait = 100 * time.Millisecond // the members that the store names do not exist
			n := open(t, cfg)
			require.NoError(t, n.AwaitReady(testContext(t)))
			for key, want := range map[string]string{"plain": "value", "bytes \x00\xff": "\x00\xff"} {
				e, err := n.Get(t.Context(), stored, key)
				require.NoError(t, err)
				require.Equal(t, want, string(e.Value))
			}
			e, err := n.Get(t.Context(), stored, "siblings")
			require.NoError(t, err)
			require.Len(t, e.Siblings, 2)
			_, err = n.Get(t.Context(), stored, "gone")
			require.ErrorIs(t, err, kvnode.ErrNotFound)
			info, err := n.Table(t.Context(), "judged")
			require.NoError(t, err)
			require.NotNil(t, info.Active)
			module, err := n.ExportPlugin(t.Context(), "max-file")
			require.NoError(t, err)
			sum := sha256.Sum256(module)
			handler, _ := builtin.Find("max")
			require.Contains(t, handler.Hashes(), hex.EncodeToString(sum[:]), "the module of max that the store's release had")
			if filepath.Base(format) == "1" {
				return // this format has no expiry
			}
			counted, err := n.Incr(t.Context(), "sessions", "visits", 1)
			require.NoError(t, err)
			require.EqualValues(t, 4, counted.Number)
			require.Positive(t, counted.Previous[0].TTL)
		})
	}
}

//nolint:gochecknoglobals // a flag of the test binary.
var writeStrong = flag.String("write-consistent", "", "write a data directory with strong tables there, for testdata/consistent")

func payOnce(ctx context.Context, n *kvnode.Node) (kv.TxnResult, error) {
	return n.Txn(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "pay"}), kv.Txn{Then: []kv.Step{
		{Op: kv.OpIncr, Table: "bank", Key: "anna", By: -30}, {Op: kv.OpIncr, Table: "bank", Key: "bob", By: 30},
	}})
}

func fillStrong(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, asSample(configWithDir(t, "a", dir)))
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
	closeNode(t, open(t, configWithDir(t, "a", dir))) // a start flushes the write-ahead log into sorted files
	trimSample(t, dir)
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
			n := open(t, asSample(configWithDir(t, "a", dir)))
			must(payOnce(ctx, n)) // a repeat, which the stored idempotency key turns into a no-op
			require.Equal(t, "anna=70 bob=30", pairsOf(n.Scan(ctx, "bank", kvnode.Query{})))
			require.Equal(t, []string{"bank", "seats"}, tableNamesAt(t, n))
			seat := must(n.Get(ctx, "seats", "bytes \x00\xff"))
			require.Equal(t, []byte{0, 255}, seat.Value)
			require.Positive(t, seat.TTL)
			info := must(n.Table(ctx, "seats"))
			require.Equal(t, []any{1, kvnode.AckAll, []string{"a"}}, []any{info.Keys, info.Options.Ack, info.Voters})
			must(n.Put(ctx, "seats", []kv.KV{{Key: seat.Key}}, kv.WithContext(seat.Context)))

			joiner := open(t, asSample(configWithDir(t, "b", "", n.RouteAddr()))) // its snapshot has every row
			retryUntil(t, nil, func() error { return errOf(joiner.Get(ctx, "bank", "bob")) })
		})
	}
}

// trimSample removes the files of a data directory that are specific to this machine.
func trimSample(t *testing.T, dir string) {
	t.Helper()
	for _, name := range []string{"cache", "members.json"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}
