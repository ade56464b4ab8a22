package rest_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestAHandlerConfigurationThatJSONWouldAlterIsNotSent(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a request has arrived") }))
	t.Cleanup(node.Close)
	client, err := rest.NewClient(node.URL)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	config := "\xff"
	_, err = client.ActivateWith(t.Context(), "t", "rules", kv.Activation{Config: &config})
	require.ErrorIs(t, err, kv.ErrBadOption)
	_, err = client.CreateTable(t.Context(), "t", kv.TableOptions{HandlerConfig: &config})
	require.ErrorIs(t, err, kv.ErrBadOption)
}
