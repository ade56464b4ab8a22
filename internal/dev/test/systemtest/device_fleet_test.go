package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// awaitDevice waits until a node lists one device, for which holds is true.
func awaitDevice(t *testing.T, n *kvnode.Node, holds func(kv.ReadReplica) bool) (listed kv.ReadReplica) {
	t.Helper()
	await(t, func() bool {
		all := must(clientOf(t, n).ReadReplicas(t.Context()))
		if len(all) == 1 {
			listed = all[0]
		}
		return len(all) == 1 && holds(listed)
	})
	return listed
}

func TestEveryCoreShowsWhatADeviceHadBlockedWhenItWasLastHeard(t *testing.T) {
	testsize.SkipUnlessFullOrRace(t) // it waits for the cores to exchange their lists
	t.Parallel()
	ctx, l := testContext(t), lab(t, nil, "a", "b")
	a, b := l.Node("a"), l.Node("b")
	createStock(t, a, "tea")
	must(a.CreateTable(ctx, "orders", stockOptions()))
	d := openDevice(t, a, kvnode.ReplicaConfig{Name: "shop17"})
	d.disconnect()
	d.sell("tea", 1)
	must(d.Put(ctx, "orders", oneKey("first", "{}")))
	require.NoError(t, a.DropTable(ctx, "stock"))
	require.ErrorIs(t, d.deliverTo(a), kv.ErrBlocked)
	isBlocked := func(r kv.ReadReplica) bool {
		return r.Device.Pending != nil && r.Device.Pending.Blocked == 1 && r.Device.Receipts == 1
	}
	awaitDevice(t, a, isBlocked)

	d.disconnect()
	listed := awaitDevice(t, b, func(r kv.ReadReplica) bool { return r.State == kv.ReadReplicaOffline && isBlocked(r) })
	require.Equal(t, []any{"shop17", "a", 1}, []any{listed.Name, listed.Core, listed.Device.Pending.Writes})
	metrics := sendRaw(t, b, "GET /metrics").body
	for _, sample := range []string{`kvnode_devices{state="offline"} 1`, `kvnode_devices_blocked_writes{state="offline"} 1`, `kvnode_receipt_bytes{table="orders"} `} {
		require.Contains(t, metrics, "\n"+sample)
	}
	require.Contains(t, sendRaw(t, b, "GET /v1/cluster/health").body, "devices write to table orders, which is only in memory")
}
