package systemtest_test

import (
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func awaitStatusz(t *testing.T, n httpServer, status int) {
	t.Helper()
	await(t, func() bool { return sendRaw(t, n, "GET /statusz").status == status })
}

func TestStatuszExpectsABackupAtAllNodesUntilItIsForgotten(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
	a := open(t, cfg)
	awaitStatusz(t, a, http.StatusOK)
	late := kv.BackupReport{Destination: "s3://bucket/x", Behind: time.Hour, Problem: "bucket\nis full"}
	require.NoError(t, clientOf(t, a).ReportBackup(ctx, late))
	closeNode(t, a)

	a = open(t, cfg)
	b := open(t, configWithDir(t, "b", t.TempDir(), a.RouteAddr()))
	require.NoError(t, b.AwaitReady(ctx))
	awaitStatusz(t, b, http.StatusServiceUnavailable)
	require.NotContains(t, sendRaw(t, b, "GET /v1/statusz").body, "bucket")
	require.Equal(t, http.StatusOK, sendRaw(t, b, "GET /readyz").status)
	require.Contains(t, sendRaw(t, b, "GET /v1/cluster/health").body, "bucket is full")
	require.Contains(t, sendRaw(t, b, "GET /metrics").body, `kvnode_backup_behind_seconds{destination="s3://bucket/x"} 3`)

	require.ErrorIs(t, clientOf(t, a).ForgetBackup(ctx, "s3://bucket"), kv.ErrNotFound)
	require.NoError(t, clientOf(t, a).ForgetBackup(ctx, late.Destination))
	awaitStatusz(t, b, http.StatusOK)
}

func TestBackupReportsAreBounded(t *testing.T) {
	t.Parallel()
	ctx, client := testContext(t), clientOf(t, open(t, local(t, "a")))
	for _, bad := range []string{"", "a\nb", strings.Repeat("x", 513)} {
		require.ErrorIs(t, client.ReportBackup(ctx, kv.BackupReport{Destination: bad}), kv.ErrBadOption)
	}
	for i := range 16 {
		require.NoError(t, client.ReportBackup(ctx, kv.BackupReport{Destination: strconv.Itoa(i), Behind: time.Hour, Problem: strings.Repeat("<", 1<<20)}))
	}
	require.ErrorContains(t, client.ReportBackup(ctx, kv.BackupReport{Destination: "more"}), "kvnode backup --unfollow")
	require.NoError(t, client.ReportBackup(ctx, kv.BackupReport{Destination: "0"}))
	backups := must(client.Status(ctx)).Backups
	require.Less(t, backups[0].Behind, time.Hour)
	require.Len(t, backups[1].Problem, 512)
}

func TestStatuszFailsWhileATableCannotBeEdited(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	must(n.CreateTable(ctx, "lists", kv.TableOptions{Handler: "lww", Merge: kv.MergeThreeWay}))
	require.ErrorIs(t, errOf(n.Disable(ctx, "lists")), kv.ErrBadOption)
	require.Empty(t, must(n.Status(ctx)).Unwritable)
	must(n.CreateTable(ctx, "pairs", kv.TableOptions{Ack: kv.AckOne}))
	awaitStatusz(t, n, http.StatusServiceUnavailable)
	health := sendRaw(t, n, "GET /v1/cluster/health").body
	require.Contains(t, health, "needs another node")
}
