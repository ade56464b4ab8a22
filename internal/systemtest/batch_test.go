package systemtest_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/rest"
)

func TestDuplicateKeyInABatchCountsOnceWithItsLastValue(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local("a"))
	_, err := n.CreateTable(ctx, "carts", kvnode.TableOptions{})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	kvs := []kvnode.KV{{Key: "k", Value: []byte("1")}, {Key: "other", Value: []byte("2")}, {Key: "k", Value: []byte("3")}}
	keys := []string{"k", "k", "other", "never", "k"}
	for _, put := range []func() (kvnode.Written, error){
		func() (kvnode.Written, error) { return n.Put(ctx, "carts", kvs) },
		func() (kvnode.Written, error) { return client.Put(ctx, "carts", kvs, rest.WithPrevious()) },
	} {
		w, err := put()
		require.NoError(t, err)
		require.Len(t, w.Contexts, 3)
		require.Equal(t, w.Contexts[0], w.Contexts[2])
		require.NotEqual(t, w.Contexts[0], w.Contexts[1])
		require.Empty(t, w.Previous[2].Siblings, "the first value was never there")
		e, err := n.Get(ctx, "carts", "k")
		require.NoError(t, err)
		require.Equal(t, "3", string(e.Value))
		require.Len(t, e.Siblings, 1)
		fork := []kvnode.KV{{Key: "k", Siblings: []kvnode.Version{{Value: []byte("3")}, {Value: []byte("3")}}}}
		_, err = n.Put(ctx, "carts", fork)
		require.NoError(t, err)
		w, err = n.Delete(ctx, "carts", keys)
		require.NoError(t, err)
		require.Len(t, w.Previous, 5)
		require.Equal(t, "3", string(w.Previous[4].Value))
		require.Equal(t, []int{2, 2, 0, 0, 2}, w.Replaced)
	}
	_, err = client.Delete(ctx, "carts", keys)
	require.NoError(t, err)
	_, err = n.Put(ctx, "carts", kvs[2:], kvnode.IfUnchanged("no token"))
	require.ErrorIs(t, err, engine.ErrBadContext)
}

func TestEmptyBatchIsNotAnError(t *testing.T) {
	ctx := testContext(t)
	n := open(t, local("a"))
	_, err := n.CreateTable(ctx, "carts", kvnode.TableOptions{Ack: engine.AckOne})
	require.NoError(t, err)
	client, err := rest.NewClient(n.HTTPAddr())
	require.NoError(t, err)
	defer client.Close()
	for _, write := range []func(table string) (kvnode.Written, error){
		func(table string) (kvnode.Written, error) { return n.Put(ctx, table, nil) },
		func(table string) (kvnode.Written, error) { return n.Delete(ctx, table, []string{}) },
		func(table string) (kvnode.Written, error) { return client.Put(ctx, table, nil) },
		func(table string) (kvnode.Written, error) { return client.Delete(ctx, table, nil) },
	} {
		w, err := write("carts")
		require.NoError(t, err)
		require.Empty(t, w.Previous)
		_, err = write("nosuch")
		require.ErrorIs(t, err, engine.ErrNoTable)
	}
	for path, body := range map[string]string{"": `{"entries":[]}`, "/delete": "\ufeff{\"keys\":[]}"} {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.HTTPAddr()+"/v1/tables/carts/entries"+path, strings.NewReader(body))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(r)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, http.StatusOK, answer.StatusCode)
	}
	http.DefaultClient.CloseIdleConnections()
}
