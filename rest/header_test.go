package rest_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestLineBreakInAContextIsNotReportedAsAnOutage(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") }))
	t.Cleanup(server.Close)
	client, err := rest.NewClient(server.URL)
	require.NoError(t, err)
	t.Cleanup(client.Close)

	_, err = client.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("v")}}, rest.WithContext("a\nb"))
	require.ErrorIs(t, err, rest.ErrBadRequest)
	require.ErrorContains(t, err, "line break")
}
