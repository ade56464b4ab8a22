package systemtest_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

func TestKeyThatJSONMergeCannotResolveIsReportedAndNotUpdated(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	n, ctx := open(t, local(t, "a")), testContext(t)
	r := openReplica(t, readreplica.Config{Cores: []string{n.HTTPAddr()}})
	require.NoError(t, r.AwaitReady(ctx))
	must(n.CreateTable(ctx, "docs", kv.TableOptions{Handler: "json-merge", Schema: kv.NoSchema}))
	must(n.Put(ctx, "docs", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: []byte("{")}, {Value: []byte("{}")}}}}))
	page := func(path string) string {
		request := must(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+path, nil))
		response, err := httpClient(t).Do(request)
		require.NoError(t, err)
		defer func() { require.NoError(t, response.Body.Close()) }()
		require.Equal(t, http.StatusOK, response.StatusCode, path)
		return string(must(io.ReadAll(response.Body)))
	}

	awaitStatus(t, n, func(s kvnode.Status) bool { return s.Unresolved["docs"] == 1 })
	require.Contains(t, page("/readyz"), "ready")
	require.Contains(t, page("/v1/cluster/health"), "table docs has 1 key that its handler has failed to resolve")
	require.Contains(t, page("/metrics"), `kvnode_table_unresolved_keys{table="docs"} 1`)

	replace := func(kv.Entry) ([]byte, error) { return []byte(`{"a":1}`), nil }
	for _, err := range []error{errOf(n.Update(ctx, "docs", "k", replace)), errOf(r.Update(ctx, "docs", "k", replace))} {
		require.ErrorIs(t, err, kv.ErrConflict)
		require.ErrorContains(t, err, "kvnode conflict resolve")
	}
	must(r.Update(ctx, "docs", "k", replace, kvnode.AllowUnresolved()))
	awaitStatus(t, n, func(s kvnode.Status) bool { return len(s.Unresolved) == 0 })
	require.Contains(t, page("/metrics"), `kvnode_table_unresolved_keys{table="docs"} 0`)
}
