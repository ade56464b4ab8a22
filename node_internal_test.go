package kvnode

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
)

func openWithTables(t *testing.T, tables map[string]TableOptions) *Node {
	t.Helper()
	n, err := Open(t.Context(), Config{Name: "a", HTTP: noHTTP, Route: "127.0.0.1:0", DataDir: t.TempDir(), ReadyWait: time.Millisecond})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(t.Context()))) })
	for name, o := range tables {
		_, err := n.CreateTable(t.Context(), name, o)
		require.NoError(t, err, name)
	}
	return n
}

func TestOnlyARestoreOfAllTablesIsAnnouncedToReadReplicas(t *testing.T) {
	t.Parallel()
	n := openWithTables(t, map[string]TableOptions{"one": {}, "other": {}})
	restoredAt := func(backedUp, restored []string) uint64 {
		var backup bytes.Buffer
		require.NoError(t, n.Backup(t.Context(), &backup, BackupTables(backedUp...)))
		_, err := n.Restore(t.Context(), bytes.NewReader(backup.Bytes()), RestoreTables(restored...), RestoreAs(RestoreReplace))
		require.NoError(t, err)
		_, at := engine.Lineage(partsOf(n).Engine())
		return at
	}
	require.Zero(t, restoredAt(nil, []string{"one"}), "a restore of one table")
	require.Zero(t, restoredAt([]string{"one"}, nil), "a backup of one table")
	require.NotZero(t, restoredAt(nil, nil))
}

func TestTheHTTPServerKnowsEveryKindOfTableWithoutDescribingIt(t *testing.T) {
	t.Parallel()
	tables := map[string]TableOptions{
		"eventual": {}, "local": {Local: true}, "owned": {Owned: "1s"}, "content": {Copies: 1},
		"strong": {Consistency: Strong}, "sharded": {Consistency: Strong, Shards: ShardPolicy{Min: 1, Max: 2}},
	}
	store := httpStore{openWithTables(t, tables)}
	for name := range tables {
		require.Eventually(t, func() bool { return !store.SeemsToLack(name) }, time.Minute, time.Millisecond, name)
	}
	require.True(t, store.SeemsToLack("missing"))
}
