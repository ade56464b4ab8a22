package systemtest_test

import (
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// forwardingNode claims not to be ready, so that its HTTP server forwards requests to the real
// node.
type forwardingNode struct{ *kvnode.Node }

func (forwardingNode) Ready() bool                 { return false }
func (p forwardingNode) ReadyPeer() (string, bool) { return p.HTTPAddr(), true }

func TestCallOptionsApplyOverHTTPAlsoWhenForwarded(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	front := httptest.NewServer(must(rest.NewServer(rest.Config{Store: forwardingNode{n}})))
	t.Cleanup(front.Close)
	for _, addr := range []string{n.HTTPAddr(), front.URL} {
		client := must(rest.NewClient(addr))
		t.Cleanup(client.Close)
		for range 3 {
			var info kv.VersionInfo
			counted := must(client.Incr(kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: "x", Report: func(b kv.VersionInfo) { info = b }}), "bank", "n", 1))
			require.EqualValues(t, 1, counted.Number)
			require.Equal(t, strconv.FormatUint(info.Version, 10), kv.Tag(counted.Contexts[0]))
			require.Equal(t, "1", string(must(client.Value(kv.WithCallOptions(ctx, kv.CallOptions{Local: true, AtLeast: info.Version}), "bank", "n"))))
		}
	}
}

func TestSessionOverHTTPIsOneTransaction(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	client := must(rest.NewClient(n.HTTPAddr()))
	t.Cleanup(client.Close)
	count := kv.Step{Op: kv.OpIncr, Table: "bank", Key: "n", By: 1}
	countTwice := func(meanwhile func() error) error {
		return errOf(client.Converse(ctx, func(part kv.TxnPart) error {
			must(part(kv.Txn{Then: []kv.Step{count}}))
			must(part(kv.Txn{Then: []kv.Step{count}}))
			return meanwhile()
		}))
	}
	require.NoError(t, countTwice(func() error {
		require.Empty(t, pairsOf(n.Scan(ctx, "bank", kv.Query{})))
		return nil
	}))
	require.ErrorIs(t, countTwice(func() error { return errAbort }), errAbort)
	require.Equal(t, "n=2", pairsOf(n.Scan(ctx, "bank", kv.Query{})))
	require.ErrorIs(t, countTwice(func() error { return n.Set(ctx, "bank", "n", []byte("7")) }), kv.ErrConflict)
	require.ErrorIs(t, errOf(client.Converse(ctx, func(part kv.TxnPart) error {
		must(part(kv.Txn{Then: []kv.Step{count}}))
		require.ErrorIs(t, errOf(part(kv.Txn{Then: []kv.Step{count, {Op: kv.OpPut, Table: "bank", Key: "text", Value: []byte("x")}, {Op: kv.OpIncr, Table: "bank", Key: "text"}}})), kv.ErrNotNumber)
		require.ErrorContains(t, errOf(part(kv.Txn{Then: []kv.Step{{Op: kv.OpGet, Table: "lost", Key: "k"}}})), `"lost"`)
		return nil
	})), kv.ErrConflict, "parts have failed")
	require.Equal(t, "n=7", pairsOf(n.Scan(ctx, "bank", kv.Query{})))
}

func TestKindOfATableIsNotAlteredOverHTTP(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, configWithDir("a", ""))
	require.NoError(t, createBank(ctx, n))
	client, eventual := clientOf(t, n), kvnode.TableOptions{Consistency: kvnode.Eventual}
	require.ErrorIs(t, errOf(client.AlterTable(ctx, "bank", eventual)), kvnode.ErrBadOption)
	must(client.CreateTable(ctx, "carts", eventual))
	must(client.AlterTable(ctx, "carts", eventual))
}
