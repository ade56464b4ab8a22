package rest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestHandlerConfigurationIsNotSentInVain(t *testing.T) {
	t.Parallel()
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		message := `bad request: the body is not the JSON that is wanted here: unknown field "handler_config"`
		if r.URL.Query().Get("fuel_per_byte") == "0" {
			message = `bad request: unknown query parameter "fuel_per_byte"`
		}
		w.WriteHeader(http.StatusBadRequest)
		_, _ = fmt.Fprintf(w, `{"code":"bad_request","message":%q}`, message)
	}))
	t.Cleanup(older.Close)
	client, err := rest.NewClient(older.URL)
	require.NoError(t, err)
	t.Cleanup(client.Close)
	ctx := t.Context()
	for config, want := range map[string]error{"{}": rest.ErrOlderNode, "\xff": kv.ErrBadOption} {
		_, err = client.ActivateWith(ctx, "t", "rules", kv.Activation{Config: &config})
		require.ErrorIs(t, err, want)
		_, err = client.CreateTable(ctx, "t", kv.TableOptions{HandlerConfig: &config})
		require.ErrorIs(t, err, want)
	}
	_, err = client.InstallPlugin(ctx, "rules", []byte("module"), kv.Limits{FuelPerByte: kv.ZeroPerByte})
	require.ErrorIs(t, err, rest.ErrOlderNode)
}
