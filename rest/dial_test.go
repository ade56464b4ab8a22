package rest_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestTheTransportKeepsTheConnectionsOf256Writers(t *testing.T) {
	t.Parallel()
	const writers = 256
	var arrived, done sync.WaitGroup
	arrived.Add(writers)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		arrived.Done()
		arrived.Wait()
		w.WriteHeader(http.StatusNoContent)
	}))
	defer server.Close()
	client, err := rest.NewClient(server.URL)
	require.NoError(t, err)
	defer client.Close()
	kept := make(chan error, writers)
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{PutIdleConn: func(err error) { kept <- err }})
	errs := make([]error, writers)
	for i := range writers {
		done.Go(func() { errs[i] = client.ClearTable(ctx, "t") })
	}
	done.Wait()
	require.NoError(t, errors.Join(errs...))
	close(kept)
	require.NotEmpty(t, kept)
	for err := range kept {
		require.NoError(t, err)
	}
}
