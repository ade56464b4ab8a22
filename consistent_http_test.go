package kvnode_test

import (
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// passingOn is a node that is not ready, and knows one that is.
type passingOn struct{ *kvnode.Node }

func (passingOn) Ready() bool                 { return false }
func (p passingOn) ReadyPeer() (string, bool) { return p.HTTPAddr(), true }

func TestConsistentTablesHeedTermsOverHTTPAlsoThroughAPeer(t *testing.T) {
	t.Parallel()
	ctx, n := patient(t), open(t, consistentAt("a", ""))
	require.NoError(t, createBank(ctx, n))
	front := httptest.NewServer(must(rest.NewServer(rest.Config{Store: passingOn{n}, ConsistentTables: true})))
	t.Cleanup(front.Close)
	for _, addr := range []string{n.HTTPAddr(), front.URL} {
		client := must(rest.NewClient(addr))
		t.Cleanup(client.Close)
		for range 3 {
			var basis kv.Basis
			counted := must(client.Incr(kv.WithTerms(ctx, kv.Terms{IdempotencyKey: "x", Report: func(b kv.Basis) { basis = b }}), "bank", "n", 1))
			require.EqualValues(t, 1, counted.Number)
			require.Equal(t, strconv.FormatUint(basis.Version, 10), kv.Tag(counted.Contexts[0]))
			require.Equal(t, "1", string(must(client.Value(kv.WithTerms(ctx, kv.Terms{Local: true, AtLeast: basis.Version}), "bank", "n"))))
		}
	}
}
