package kvnode_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
)

// It is not parallel: allocations are counted for the whole process.
func TestValueAndSetStayWithinTheirAllocations(t *testing.T) {
	const runs = 20_000 // among which those of the node's timers do not count
	ctx, n, value := patient(t), open(t, local("a")), make([]byte, 100)
	must(n.CreateTable(ctx, "t", kvnode.TableOptions{}))
	var err error
	require.LessOrEqual(t, testing.AllocsPerRun(runs, func() {
		value[0]++ // or there would be nothing to write
		err = n.Set(ctx, "t", "k", value, kvnode.WithAck(kvnode.AckLocal))
	}), 6.0)
	require.NoError(t, err)
	require.LessOrEqual(t, testing.AllocsPerRun(runs, func() { _, _, err = n.Value(ctx, "t", "k") }), 1.0)
	require.NoError(t, err)
}
