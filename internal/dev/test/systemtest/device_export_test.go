package systemtest_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestReplicasAndDevicesExportAMergedKeyAsItsResult(t *testing.T) {
	t.Parallel()
	ctx, hub := testContext(t), open(t, local(t, "a"))
	createStock(t, hub, "tea")
	d := openDevice(t, hub, kvnode.ReplicaConfig{})
	d.disconnect()
	d.sell("tea", 1)
	must(hub.Modify(ctx, "stock", "tea", addStock(-1)))
	require.NoError(t, d.deliverTo(hub))
	d.disconnect()
	d.restart()
	replica := serveReplica(t, kvnode.ReplicaConfig{Follow: []string{hub.HTTPAddr()}})
	for _, at := range []keyReader{hub, d, d.client, replica} {
		e := must(at.Get(ctx, "stock", "tea"))
		require.Len(t, e.Siblings, 2)
		require.Equal(t, kv.KV{Key: "tea", Value: []byte(`{"n":8}`)}, e.KV())
	}
}
