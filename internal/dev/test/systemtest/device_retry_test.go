package systemtest_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestAClientsRetryCountsOnceWhereverItArrives(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	createStock(t, n, "read at the device", "scanned", "no context", "read at the core", "forwarded", "modified")
	d, other := openDevice(t, n, kvnode.ReplicaConfig{}), openDevice(t, n, kvnode.ReplicaConfig{})
	core := clientOf(t, n)
	put := func(at *rest.Client, retry time.Duration, key, context string, opts ...rest.WriteOption) error {
		call := kv.WithCallOptions(ctx, kv.CallOptions{IdempotencyKey: key, Retry: retry})
		return errOf(at.Put(call, "stock", oneKey(key, `{"n":7}`), append(opts, rest.WithContext(context))...))
	}
	d.disconnect()
	absent, _ := d.client.Get(ctx, "stock", "absent")
	contexts := map[string]string{
		"read at the device": must(d.client.Get(ctx, "stock", "read at the device")).Context,
		"scanned":            must(d.ScanPage(ctx, "stock", kv.Query{Key: "scanned"})).Entries[0].Context,
		"absent":             absent.Context, "no context": "",
	}
	for key, context := range contexts {
		require.NoError(t, put(d.client, 0, key, context), key)
		if context != "" { // a core cannot tell that a write without one was meant for a device
			require.Error(t, put(core, time.Second, key, context), key)
		}
		require.ErrorIs(t, put(other.client, time.Second, key, context), kv.ErrNotAcknowledged, key)
		require.NoError(t, put(d.client, time.Second, key, context), "%s: the device knows the first attempt", key)
		require.NoError(t, put(d.client, 0, key, context), key)
	}
	ofCore := must(core.Get(ctx, "stock", "read at the core")).Context
	require.ErrorIs(t, put(d.client, 0, "read at the core", ofCore), kv.ErrStaleContext, "the core would accept a retry")

	require.NoError(t, d.deliverTo(n))
	for key := range contexts {
		require.Equal(t, 7, stockIn(must(n.Get(ctx, "stock", key))), key)
	}
	require.Equal(t, kv.Tag(ofCore), kv.Tag(must(d.Get(ctx, "stock", "read at the core")).Context), "the ETag is the same")

	// A forwarded write is repeated although the key has the value that was read again.
	ofPending := must(d.Put(ctx, "stock", oneKey("forwarded", `{"n":11}`))).Contexts[0]
	require.NoError(t, put(d.client, 0, "forwarded", ofPending, rest.WithAck(kv.AckAll)))
	must(n.Modify(ctx, "stock", "forwarded", addStock(4)))
	require.NoError(t, d.Sync(ctx))
	require.ErrorIs(t, put(d.client, time.Second, "forwarded", ofPending, rest.WithAck(kv.AckAll)), kv.ErrNotAcknowledged)
	ofCopy := must(d.Get(ctx, "stock", "forwarded")).Context
	for _, retry := range []time.Duration{0, time.Second} {
		require.NoError(t, put(d.client, retry, "forwarded", ofCopy, rest.WithAck(kv.AckAll)))
	}
	awaitStock(t, "forwarded", 7, n, d)

	d.disconnect()
	failingOver := must(rest.NewClientWith(rest.ClientConfig{Addrs: []string{losingAnswersToPuts(t, d.HTTPAddr()), n.HTTPAddr()}}))
	defer failingOver.Close()
	_, err := failingOver.Modify(ctx, "stock", "modified", addStock(-3))
	require.ErrorIs(t, err, kv.ErrNotAcknowledged)
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, 7, stockIn(must(n.Get(ctx, "stock", "modified"))))
}

// losingAnswersToPuts returns the address of a proxy that passes puts on, and then breaks the connection.
func losingAnswersToPuts(t *testing.T, addr string) string {
	t.Helper()
	forward, transport := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr}), new(http.Transport)
	forward.Transport = transport
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			forward.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(transport.CloseIdleConnections)
	t.Cleanup(proxy.Close)
	return proxy.URL
}
