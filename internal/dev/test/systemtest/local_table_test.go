package systemtest_test

import (
	"crypto/rand"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestNodeThatIsNotReadyDoesNotServeTheLocalTableOfAPeer(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	cfg := local(t, "a")
	cfg.StaleAfter = testTimeout
	a := open(t, cfg)
	large := make([]byte, 600<<10)
	_, _ = rand.Read(large)
	for table, isLocal := range map[string]bool{"shared": false, "scratch": true} {
		_, err := a.CreateTable(ctx, table, kvnode.TableOptions{Local: isLocal})
		require.NoError(t, err)
		_, err = a.Put(ctx, table, []kvnode.KV{{Key: "k", Value: large}})
		require.NoError(t, err)
	}
	statusOf := func(n *kvnode.Node, table, proxied string) int {
		r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr()+"/v1/tables/"+table+"/keys/k", nil)
		require.NoError(t, err)
		if proxied != "" {
			r.Header.Set("Kvnode-Proxied", proxied)
		}
		resp, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		return resp.StatusCode
	}
	require.Equal(t, http.StatusOK, statusOf(a, "shared", "1"))
	require.Equal(t, http.StatusServiceUnavailable, statusOf(a, "scratch", "1"))

	testsize.SkipUnlessFull(t) // b waits five seconds to become ready
	cfg.Name, cfg.Join, cfg.ReadyWait = "b", []string{a.RouteAddr()}, testTimeout
	cfg.WrapBus = func(c bus.Config) bus.Config {
		c.OnPart = func(string, int) { <-ctx.Done() } // the large value never arrives
		return c
	}
	b := open(t, cfg)
	await(t, func() bool { _, found := b.ReadyPeer(); return found })
	require.Equal(t, http.StatusOK, statusOf(b, "shared", ""))
	require.Equal(t, http.StatusServiceUnavailable, statusOf(b, "scratch", ""))
}
