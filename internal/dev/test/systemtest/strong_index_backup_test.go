package systemtest_test

import (
	"bytes"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

func (c *indexCluster) restoresInAllModes(t *testing.T) {
	t.Helper()
	ctx, users, tags := testContext(t), c.table(t, kv.OrderedSet, byUniqueID()), c.table(t, kv.Bag, byCity())
	must(c.at(0).Put(ctx, users, []kv.KV{{Key: "a", Value: []byte(`{"id":1}`)}}, kv.WithTTL(time.Hour)))
	require.NoError(t, errors.Join(putPairs(ctx, c.at(0), users, `b={"id":2}`), runTransform(ctx, c.at(0), users, "keep")))
	must(c.at(0).Put(ctx, tags, []kv.KV{{Key: "k", Values: [][]byte{[]byte(`{"city":2}`), []byte(`{"city":1}`)}}}, kv.WithTTL(time.Hour)))
	var file bytes.Buffer
	require.NoError(t, c.at(1).Backup(ctx, &file, kvnode.BackupTables(users, tags)))
	require.True(t, bytes.HasPrefix(file.Bytes(), []byte("kvnode backup 3.6\n")))
	restore := func(at int, mode kv.RestoreMode) error {
		return errOf(c.at(at).Restore(ctx, bytes.NewReader(file.Bytes()), kvnode.RestoreAs(mode)))
	}
	requireTables := func(wantUsers, wantTags string) {
		c.requireEverywhere(t, users, indexQuery("id", nil), wantUsers)
		c.requireEverywhere(t, tags, indexQuery("city", nil), wantTags)
		require.ErrorIs(t, putPairs(ctx, c.at(0), users, `other={"id":1}`), kv.ErrDuplicate)
		for table, key := range map[string]string{users: "a", tags: "k"} {
			require.WithinDuration(t, time.Now().Add(time.Hour), must(c.at(0).Get(ctx, table, key)).Expires, 2*testTimeout)
		}
		require.Zero(t, must(c.at(0).Get(ctx, users, "b")).TTL)
	}
	const savedUsers, savedTags = `a={"id":1} b={"id":2}`, `k={"city":1} k={"city":2}`

	require.ErrorIs(t, restore(0, kv.RestoreEmpty), kv.ErrNotEmpty)
	require.NoError(t, errors.Join(c.at(0).DropTable(ctx, users), c.at(0).ClearTable(ctx, tags), restore(0, kv.RestoreEmpty)))
	requireTables(savedUsers, savedTags)

	// A merge leaves existing keys as they are, and cannot give a unique value to a second key.
	require.NoError(t, errors.Join(errOf(c.at(0).Delete(ctx, users, []string{"a"})), putPairs(ctx, c.at(0), users, `b={"id":1}`)))
	stopped := restore(1, kv.RestoreMerge)
	require.ErrorIs(t, stopped, kv.ErrDuplicate)
	require.NotErrorIs(t, stopped, kv.ErrOutcomeUnknown, "repeating it would not help")
	require.ErrorContains(t, stopped, `keys "b" and "a" have the same id`)
	require.NotContains(t, stopped.Error(), "partway", "the check comes first")
	require.NoError(t, errors.Join(putPairs(ctx, c.at(0), users, `b={"id":3}`), c.at(0).DropIndex(ctx, tags, "city")))
	must(c.at(0).Remove(ctx, tags, "k", []byte(`{"city":1}`)))
	require.NoError(t, restore(1, kv.RestoreMerge))
	requireTables(`a={"id":1} b={"id":3}`, `k={"city":2}`)

	require.NoError(t, errors.Join(runTransform(ctx, c.at(0), tags, "set x"), restore(2, kv.RestoreReplace)))
	requireTables(savedUsers, savedTags)
}

func TestSampleOfBackupVersionThreeIsRestoredIntoANewCluster(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.Restore(ctx, bytes.NewReader(must(os.ReadFile(inRepo("internal/model/archive/testdata/v3.kvnode"))))))
	require.Equal(t, `k=|red|{"n":1}`, listing(n.Scan(ctx, "tags", kv.Query{})))
	require.Equal(t, `k={"n":1}`, listing(n.Scan(ctx, "tags", indexQuery("n", 1))))
	require.Equal(t, 1, must(n.Count(ctx, "users", indexQuery("address.city", "Oslo"))))
	require.ErrorIs(t, putPairs(ctx, n, "users", `bob={"email":"a@example.org"}`), kv.ErrDuplicate)

	require.NoError(t, errors.Join(n.DropIndex(ctx, "users", "email"), n.DropIndex(ctx, "users", "address.city")))
	for table, version := range map[string]string{"tags": "3.6", "users": "1.8"} {
		var file bytes.Buffer
		require.NoError(t, n.Backup(ctx, &file, kvnode.BackupTables(table)))
		require.Equal(t, "kvnode backup "+version+"\n", must(file.ReadString('\n')))
	}
}

func TestConflictWithAnIndexIsFoundBeforeAnyTableIsRestored(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	for _, table := range []string{"first", "second"} {
		must(n.CreateTable(ctx, table, strongOfType(kv.OrderedSet)))
		require.NoError(t, putPairs(ctx, n, table, `a={"id":1,"city":1}`, `b={"id":2,"city":1}`))
	}
	require.NoError(t, buildIndex(ctx, n, "second", byUniqueID()))
	var file bytes.Buffer
	require.NoError(t, errors.Join(n.Backup(ctx, &file), n.DropTable(ctx, "first")))
	for _, c := range []struct {
		index kv.Index
		pairs []string
		mode  kv.RestoreMode
		want  error
	}{
		{kv.Index{Field: "id"}, nil, kv.RestoreEmpty, kv.ErrIndexExists},
		{kv.Index{Field: "city", Unique: true}, nil, kv.RestoreEmpty, kv.ErrDuplicate},
		{byUniqueID(), []string{`c={"id":2}`}, kv.RestoreMerge, kv.ErrDuplicate},
		{byCity(), []string{`c={"id":2}`}, kv.RestoreMerge, kv.ErrDuplicate},
	} {
		require.NoError(t, n.DropTable(ctx, "second"))
		must(n.CreateTable(ctx, "second", strongOfType(kv.OrderedSet)))
		require.NoError(t, buildIndex(ctx, n, "second", c.index))
		for _, pair := range c.pairs {
			require.NoError(t, putPairs(ctx, n, "second", pair))
		}
		require.ErrorIs(t, errOf(n.Restore(ctx, bytes.NewReader(file.Bytes()), kvnode.RestoreAs(c.mode))), c.want)
		require.Equal(t, []string{"second"}, tableNamesAt(t, n))
		require.Equal(t, len(c.pairs), must(n.Table(ctx, "second")).Keys)
	}
}

func TestAdoptionKeepsIndexesAndBags(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t)
	t.Parallel()
	ctx, cfg := testContext(t), configWithDir(t, "x", t.TempDir())
	x := open(t, cfg)
	must(x.CreateTable(ctx, "bank", strongOfType(kv.Bag)))
	require.NoError(t, errors.Join(putPairs(ctx, x, "bank", `k={"id":1}`, `k={"id":2}`), buildIndex(ctx, x, "bank", byUniqueID())))
	closeNode(t, x)

	a := open(t, configWithDir(t, "a", t.TempDir()))
	require.NoError(t, createBank(ctx, a))
	open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	retryUntil(t, nil, func() error { return a.SetVoters(ctx, []string{"a", "b"}) })
	cfg.Join = []string{a.RouteAddr()}
	x = open(t, cfg)
	retryUntil(t, kv.ErrTwoGroups, func() error { return errOf(x.Get(ctx, "bank", "k")) })

	adopted := adopt(t, x)[0].Name
	require.Equal(t, `k={"id":1} k={"id":2}`, listing(a.Scan(ctx, adopted, indexQuery("id", nil))))
	require.ErrorIs(t, putPairs(ctx, a, adopted, `other={"id":2}`), kv.ErrDuplicate)
}
