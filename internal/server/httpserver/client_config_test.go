package httpserver_test

import (
	"crypto/tls"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestOnlyAClientWithoutCredentialsFollowsARedirectElsewhere(t *testing.T) {
	t.Parallel()
	elsewhere := newFakeNode(t, accepting, accepting)
	addr := newFakeNode(t, accepting, http.RedirectHandler(elsewhere.URL, http.StatusTemporaryRedirect).ServeHTTP).URL
	for _, config := range []rest.ClientConfig{
		{Addrs: []string{addr}, Token: "sesame"},
		{Addrs: []string{addr}, User: "app", Password: "sesame"},
		{Addrs: []string{addr}, TLS: new(tls.Config)},
		{Addrs: []string{strings.Replace(addr, "//", "//app:sesame@", 1)}},
	} {
		err := putOne(t.Context(), clientWith(t, config))
		require.ErrorIs(t, err, rest.ErrRedirected)
		require.NotContains(t, err.Error(), "sesame")
	}
	require.Zero(t, elsewhere.asked.Load())
	require.NoError(t, putOne(t.Context(), patientClient(t, addr)))
}

func TestAFailoverFromHTTPSSendsNoLoginUnencrypted(t *testing.T) {
	t.Parallel()
	failing := "HTTPS://" + newFakeNode(t, accepting, accepting).Listener.Addr().String() // it has no TLS
	plain := newFakeNode(t, accepting, accepting)
	bare := plain.Listener.Addr().String()
	for _, config := range []rest.ClientConfig{
		{Addrs: []string{failing, bare}, Token: "sesame"},
		{Addrs: []string{bare, failing}, User: "app", Password: "sesame"},
		{Addrs: []string{failing, "app:sesame@" + bare}},
	} {
		require.Error(t, putOne(t.Context(), clientWith(t, config)), config.Addrs)
	}
	require.Zero(t, plain.asked.Load())
	for _, config := range []rest.ClientConfig{
		{Addrs: []string{failing, bare}},
		{Addrs: []string{failing, plain.URL}, Token: "sesame"},
		{Addrs: []string{bare}, Token: "sesame"},
	} {
		config.Patience = time.Hour
		require.NoError(t, putOne(t.Context(), clientWith(t, config)), config.Addrs)
	}
}

func TestABadClientConfigIsRefusedWithoutItsSecret(t *testing.T) {
	t.Parallel()
	one := []string{"localhost:7070"}
	for _, config := range []rest.ClientConfig{
		{},
		{Addrs: one, Patience: -1},
		{Addrs: one, Password: "sesame"},
		{Addrs: one, User: "app:sesame"},
		{Addrs: one, User: "app", Token: "sesame"},
		{Addrs: one, Token: "sesame\n"},
		{Addrs: []string{"http://app:sesame/@localhost"}},
		{Addrs: []string{"http://app:sesame", "more@localhost"}},
	} {
		_, err := rest.NewClientWith(config)
		require.ErrorIs(t, err, rest.ErrBadRequest)
		require.Equal(t, err, config.Validate())
		require.NotContains(t, err.Error(), "sesame")
	}
}
