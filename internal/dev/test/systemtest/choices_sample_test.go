package systemtest_test

import (
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeChoices = flag.String("write-choices", "", "write a data directory with users and recorded choices there, for testdata/choices")

func withRoot(t *testing.T, cfg kvnode.Config) kvnode.Config {
	t.Helper()
	cfg.UsersFile = fileWith(t, usersText(newTokenUser("root", "admin")))
	return cfg
}

// fillWithChoices leaves a table with each record that belongs to no option, and one that has none.
func fillWithChoices(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, withRoot(t, asSample(onDisk(t, "a", dir))))
	must(n.CreateTable(ctx, "chosen", kv.TableOptions{Storage: kv.InMemory}))
	must(n.CreateTable(ctx, "unchecked", kv.TableOptions{Schema: kv.NoSchema}))
	must(n.CreateTable(ctx, "plain", kv.TableOptions{}))
	must(n.CreateTable(ctx, "waiting", kv.TableOptions{Handler: "inventory"}))
	must(n.CreateTable(ctx, "brought", kv.TableOptions{Handler: "json-merge"}))
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestStoredChoicesSecretAndMarkersKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	if *writeChoices != "" {
		fillWithChoices(t, *writeChoices)
	}
	ctx, dir := testContext(t), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/choices"))))
	cfg := asSample(onDisk(t, "a", dir))
	require.ErrorContains(t, errOf(kvnode.Open(ctx, cfg)), "has been served with users")
	require.NoError(t, os.Rename(filepath.Join(dir, "store"), filepath.Join(dir, "away")))
	require.ErrorContains(t, errOf(kvnode.Open(ctx, withRoot(t, cfg))), "has lost its data")
	require.NoError(t, os.Rename(filepath.Join(dir, "away"), filepath.Join(dir, "store")))

	n := open(t, withRoot(t, cfg))
	require.ErrorIs(t, errOf(n.Put(ctx, "waiting", oneKey("k", "1"))), kv.ErrNoPlugin)
	require.Empty(t, must(n.Status(ctx)).MemoryTables)
	for table, wantsJSON := range map[string]bool{"unchecked": false, "plain": true} {
		must(n.AlterTable(ctx, table, kv.TableOptions{Handler: "json-merge"}))
		err := errOf(n.Put(ctx, table, oneKey("k", "not JSON")))
		require.Equal(t, wantsJSON, err != nil, "%s: %v", table, err)
	}
	must(n.AlterTable(ctx, "brought", kv.TableOptions{Handler: "lww"}))
	must(n.Put(ctx, "brought", oneKey("k", "not JSON")))

	joiner := asSample(onDisk(t, "b", t.TempDir()))
	joiner.Join, joiner.ClusterSecretFile = []string{n.RouteAddr()}, inRepo("testdata/choices/cluster.secret")
	require.Equal(t, "not JSON", string(must(open(t, joiner).Get(ctx, "unchecked", "k")).Value))
}
