package systemtest_test

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeAuthors = flag.String("write-authors", "", "write a data directory whose versions store their authors there, for testdata/authors/3")

// fillWithAuthors leaves a conflict between anna and bob in a three-way table and in another.
func fillWithAuthors(t *testing.T, dir string) {
	t.Helper()
	ctx, n := testContext(t), open(t, asSample(onDisk(t, "a", dir)))
	must(n.InstallPlugin(ctx, "notes", must(os.ReadFile(inRepo("plugins/examples/people/people.wasm"))), kv.Limits{}))
	takesAllTags := caller.WithUser(ctx, strings.Repeat("x", 16<<10))
	for _, table := range []string{"notes", "lists"} {
		must(n.CreateTable(ctx, table, kv.TableOptions{}))
		must(n.Put(takesAllTags, table, []kv.KV{{Key: "k", Value: []byte("first")}}))
		read := must(n.Get(ctx, table, "k"))
		for _, user := range []string{"anna", "bob"} {
			must(n.Put(caller.WithUser(ctx, user), table, []kv.KV{{Key: "k", Value: []byte(user)}}, kv.WithContext(read.Context)))
		}
	}
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestVersionsOnDiskNameTheirUsers(t *testing.T) {
	t.Parallel()
	if *writeAuthors != "" {
		fillWithAuthors(t, *writeAuthors)
	}
	ctx, dir := testContext(t), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/authors/3"))))
	n := open(t, asSample(onDisk(t, "a", dir)))
	for _, table := range []string{"notes", "lists"} {
		id := must(n.Get(ctx, table, "k")).Conflict
		await(t, func() bool { return errOf(n.Conflict(ctx, id)) == nil })
		versions := must(clientOf(t, n).Conflict(ctx, id)).Versions
		require.Equal(t, []*kv.Author{{Node: "a", User: "anna"}, {Node: "a", User: "bob"}}, []*kv.Author{versions[0].Author, versions[1].Author}, table)
	}
}
