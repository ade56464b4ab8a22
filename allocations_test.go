package kvnode_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// This test must not be parallel, because allocations are counted for the whole process.
func TestHotPathsStayWithinTheirAllocations(t *testing.T) {
	testsize.SkipUnderRace(t)
	const runs = 20_000 // enough to round away the allocations of the node's timers
	ctx, value := t.Context(), make([]byte, 100)
	n := must(kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"}))
	t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(ctx))) })
	must(n.CreateTable(ctx, "carts", kvnode.TableOptions{}))
	var err error
	requireAtMost := func(limit float64, verb string, call func()) {
		t.Helper()
		allocations := testing.AllocsPerRun(runs, func() {
			value[0]++ // an unchanged value would not be written
			call()
		})
		require.NoError(t, err, verb)
		require.LessOrEqual(t, allocations, limit, verb)
	}
	// The name is on the stack, so it costs an allocation if a verb lets it escape.
	name := []byte("carts")
	requireAll := func() {
		t.Helper()
		// Until the first tick, a write takes one more than afterwards.
		requireAtMost(3, "Set", func() { err = n.Set(ctx, string(name), "k", value, kvnode.WithAck(kvnode.AckLocal)) })
		requireAtMost(0, "Value", func() { _, _, err = n.Value(ctx, string(name), "k") })
		requireAtMost(16, "Put", func() {
			_, err = n.Put(ctx, string(name), []kvnode.KV{{Key: "k", Value: value}}, kvnode.WithAck(kvnode.AckLocal))
		})
		requireAtMost(7, "Get", func() { _, err = n.Get(ctx, string(name), "k") })
	}
	requireAll()
	must(n.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
	requireAll() // now the router has to ask the strong tables too
}
