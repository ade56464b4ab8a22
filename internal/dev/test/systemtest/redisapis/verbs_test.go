package redisapis_test

import (
	"bytes"
	"cmp"
	"context"
	"flag"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/features/redis/value"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

var writeSample = flag.String("write-sample", "", "write a backup with every type of value there, for testdata/redis") //nolint:gochecknoglobals // a test flag

func keep(e kv.Entry) ([]byte, error) { return e.Value, nil }

func TestReadsShowValuesWithTheirTypes(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, _ kv.Consistency) {
		t.Helper()
		ctx := t.Context()
		r := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Follow: []string{n.HTTPAddr()}, HTTP: loopback, Tables: []string{"*"}}))
		defer func() { require.NoError(t, r.Close(context.WithoutCancel(ctx))) }()
		send(t, n, "t", "HSET hash a x")
		require.NoError(t, r.Sync(ctx))
		require.ErrorIs(t, errOf(r.Update(ctx, "t", "hash", keep)), kv.ErrUnsupported)
		for _, addr := range []string{n.HTTPAddr(), r.HTTPAddr()} {
			c := clientOf(t, addr)
			require.Equal(t, everyTypeShown, contents(ctx, c, "t"))
			require.Equal(t, 5, must(c.Count(ctx, "t", kv.Query{})))
			require.Equal(t, 1, must(c.Count(ctx, "t", kv.Query{Value: `{"a":"x"}`})))
			require.Equal(t, kv.SetValue, must(c.Get(ctx, "t", "set")).Siblings[0].Type)
			require.ErrorIs(t, errOf(c.Get(ctx, "t", "empty")), kv.ErrNotFound)
			response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/v1/tables/t/keys/hash", nil)))
			require.NoError(t, err)
			require.NoError(t, response.Body.Close())
			require.Equal(t, "hash", response.Header.Get("Kvnode-Type"))
		}
		text, _, err := n.Value(ctx, "t", "lookalike")
		require.Equal(t, lookalike, string(must(text, err)))
	})
}

func TestWatchesShowValuesWithTheirTypes(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, consistency kv.Consistency) {
		t.Helper()
		types := map[string]kv.ValueType{}
		for c, err := range must(clientOf(t, n.HTTPAddr()).WatchSince(t.Context(), "t", kv.Pattern{}, kv.SinceStart)) {
			switch require.NoError(t, err); {
			case c.Mark == "synced":
				send(t, n, "t", "SREM set a b")
			case c.Deleted && c.Entry.Key == "set":
				require.Len(t, types, 5)
				require.Equal(t, kv.HashValue, types["hash"])
				if consistency == kv.Strong {
					require.Equal(t, &kv.PreviousValue{Value: []byte(`["a","b"]`), Type: kv.SetValue}, c.Previous)
				}
				return
			case c.Mark == "" && !c.Deleted:
				types[c.Entry.Key] = c.Entry.Type
			}
		}
		require.Fail(t, "the watch has ended")
	})
}

func TestWritesActAsRedisCommands(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, _ kv.Consistency) {
		t.Helper()
		ctx, c := t.Context(), clientOf(t, n.HTTPAddr())
		require.ErrorIs(t, errOf(n.Update(ctx, "t", "hash", keep)), kv.ErrUnsupported)
		require.ErrorIs(t, errOf(c.Put(ctx, "t", []kv.KV{must(c.Get(ctx, "t", "set")).KV()})), kv.ErrUnsupported)
		require.ErrorIs(t, errOf(c.Incr(ctx, "t", "hash", 1)), kv.ErrNotNumber)
		require.ErrorIs(t, errOf(c.Expire(ctx, "t", "empty", time.Hour)), kv.ErrNotFound)
		require.ErrorIs(t, n.Set(ctx, "t", "empty", nil, kv.IfPresent()), kv.ErrConflict)
		must(c.Expire(ctx, "t", "hash", time.Hour))
		require.Equal(t, kv.HashValue, must(c.Get(ctx, "t", "hash")).Type)
		require.Equal(t, everyTypeShown, contents(ctx, n, "t"))
		require.EqualValues(t, 8, must(c.Incr(ctx, "t", "counter", 1)).Number)

		typed := storedValue(t, n, "hash")
		require.NoError(t, n.Set(ctx, "t", "empty", typed, kv.IfAbsent()))
		require.NoError(t, n.Set(ctx, "t", "hash", typed))
		must(n.Update(ctx, "t", "string", func(kv.Entry) ([]byte, error) { return typed, nil }))
		for _, e := range must(c.GetMany(ctx, "t", []string{"empty", "hash", "string"})) {
			require.Equal(t, typed, e.Value, e.Key)
		}
		require.JSONEq(t, `["a","b"]`, string(must(c.Delete(ctx, "t", []string{"set"}, rest.WithPrevious())).Previous[0].Value))
	})
}

func storedValue(t *testing.T, n *kvnode.Node, key string) (stored []byte) {
	t.Helper()
	for r, err := range archive.Read(bytes.NewReader(backupOf(t, n))) {
		if e := must(cmp.Or(r.Entry, r.Row), err); e != nil && string(e.Key) == key {
			stored = bytes.Clone(e.Versions[0].Value)
		}
	}
	require.True(t, value.IsTyped(stored))
	return stored
}

func TestExportAndImportDoNotTurnAHashIntoAString(t *testing.T) {
	t.Parallel()
	n := open(t)
	create(t, n, "t", kv.Eventual)
	exported, _ := command(t, n, "", "scan t --output json")
	_, said := command(t, n, exported, "put t --from -")
	require.Contains(t, said, "would become a string")
	_, said = command(t, n, "", "scan t --output csv")
	require.Contains(t, said, "CSV cannot say")
	must(n.CreateTable(t.Context(), "plain", kv.TableOptions{}))
	command(t, n, exported, "put plain --from -")
	require.Equal(t, everyTypeShown, contents(t.Context(), n, "plain"))
}

func TestOptionsOfOtherTablesAreRefused(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, c kv.Consistency) {
		t.Helper()
		for _, o := range []kv.TableOptions{{Order: kv.HomeOrder}, {Deletes: kv.HiddenDeletes}, {Unresolved: kv.RestartNode}, {Local: true}, {Owned: "1m"}, {Copies: 2}} {
			require.Error(t, errOf(n.AlterTable(t.Context(), "t", o)), "%+v", o)
			o.Type, o.Consistency, o.Storage = kv.Redis, c, kv.InMemory
			require.Error(t, errOf(n.CreateTable(t.Context(), "new", o)), "%+v", o)
		}
	})
}

func TestRestoreIntoAnotherTypeIsRefused(t *testing.T) {
	t.Parallel()
	onBothKinds(t, func(t *testing.T, n *kvnode.Node, c kv.Consistency) {
		t.Helper()
		restore := func(file []byte, mode kv.RestoreMode) error {
			return errOf(n.Restore(t.Context(), bytes.NewReader(file), func(o *kv.RestoreOptions) { o.Mode, o.Storage = mode, kv.InMemory }))
		}
		ofRedis := backupOf(t, n)
		require.True(t, bytes.HasPrefix(ofRedis, []byte("kvnode backup 6.6\n")))
		require.NoError(t, n.DropTable(t.Context(), "t"))
		must(n.CreateTable(t.Context(), "t", kv.TableOptions{Consistency: c, Storage: kv.InMemory}))
		ofPlain := backupOf(t, n)
		require.ErrorIs(t, restore(ofRedis, kv.RestoreEmpty), kv.ErrTableExists)
		require.ErrorIs(t, restore(ofRedis, kv.RestoreMerge), kv.ErrTableExists)
		require.NoError(t, restore(ofRedis, kv.RestoreReplace))
		require.NoError(t, restore(ofRedis, kv.RestoreMerge))
		require.ErrorIs(t, restore(ofPlain, kv.RestoreMerge), kv.ErrTableExists)
		require.Equal(t, everyTypeShown, contents(t.Context(), n, "t"))
	})
}

func TestValuesOfFormatOneAreStillRead(t *testing.T) {
	t.Parallel()
	if *writeSample != "" {
		n := open(t)
		create(t, n, "redis-eventual", kv.Eventual)
		create(t, n, "redis-strong", kv.Strong)
		require.NoError(t, os.WriteFile(*writeSample, backupOf(t, n), 0o600))
	}
	n, sample := open(t), must(os.ReadFile("../../../../../testdata/redis/1/backup.kvnode"))
	must(n.Restore(t.Context(), bytes.NewReader(sample), func(o *kv.RestoreOptions) { o.Storage = kv.InMemory }))
	for _, table := range []string{"redis-eventual", "redis-strong"} {
		require.Equal(t, everyTypeShown, contents(t.Context(), n, table))
		send(t, n, table, "INCR counter; HINCRBY hash n 1; SREM set a; DEL lookalike string")
		require.Equal(t, `counter=8 hash={"a":"x","n":"3"} set=["b"]`, contents(t.Context(), n, table))
	}
}
