package httpserver_test

import (
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
)

func TestOnlyItsOwnPagesWriteToANodeWithoutUsers(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "write: [t]")
	open, closed := start(t, g), start(t, g, g.users)
	for origin, want := range map[string]int{
		"": 200, "http://localhost:7070": 200, "http://127.0.0.1": 200, "http://[::1]:7070": 200, "https://kv.localhost": 200,
		"http://page.example:7070": 403, "http://localhost.example": 403, "http://127.0.0.1.example": 403, "null": 403,
	} {
		headers := append(g.bearer(), "Origin", origin, "Sec-Fetch-Site", "same-origin") // like a page whose name resolves to this machine
		require.Equal(t, want, do(t, open, "PUT", "/v1/tables/t/keys/k", "v", headers...).status, origin)
		require.Equal(t, http.StatusOK, do(t, closed, "PUT", "/v1/tables/t/keys/k", "v", headers...).status, origin)
	}
	foreign := append(g.bearer(), "Origin", "http://page.example", "Sec-Fetch-Site", "cross-site")
	require.Equal(t, "cross_origin", do(t, closed, "PUT", "/v1/tables/t/keys/k", "v", foreign...).code(t))
}

func TestAnAllowedPageReadsAndWritesAlsoThroughAPeer(t *testing.T) {
	t.Parallel()
	const page = "https://app.example"
	g, unready := newGuarded(t, "write: [t]"), resttest.New(t)
	unready.SetReady(false, start(t, g, g.users))
	addr := start(t, unready, g.users, func(c *httpserver.Config) { c.AllowOrigins = []string{"https://App.example:443/"} })

	asked := do(t, addr, "OPTIONS", "/v1/tables/t/keys/k", "", "Origin", page, "Access-Control-Request-Method", "PUT")
	require.Equal(t, http.StatusNoContent, asked.status)
	require.Contains(t, asked.header.Get("Access-Control-Allow-Headers"), "Authorization")
	got := do(t, addr, "PUT", "/v1/tables/t/keys/k", "v", append(g.bearer(), "Origin", page, "Sec-Fetch-Site", "cross-site")...)
	require.Equal(t, http.StatusOK, got.status, got.body)
	require.Equal(t, []string{page}, got.header.Values("Access-Control-Allow-Origin"))
	require.Equal(t, "unauthenticated", do(t, addr, "GET", "/v1/tables", "", "Origin", page).code(t))
	require.Empty(t, do(t, addr, "GET", "/healthz", "", "Origin", page+".org").header.Get("Access-Control-Allow-Origin"))

	for _, wrong := range []string{"", "*", "null", "app.example", "https://*.example", page + "/shop"} {
		require.ErrorContains(t, httpserver.Config{Store: g, AllowOrigins: []string{wrong}}.Validate(), "bad origin")
	}
}

func TestARefusedPageAndTheLogLearnOfTheFlag(t *testing.T) {
	t.Parallel()
	log := &syncBuffer{}
	addr := start(t, resttest.New(t), func(c *httpserver.Config) {
		c.AllowOrigins, c.Logger = []string{"https://app.test"}, slog.New(slog.NewTextHandler(log, nil))
	})
	require.NotEqual(t, http.StatusForbidden, do(t, addr, "GET", "/healthz?origin", "", "Origin", "https://app.test").status)
	require.NotContains(t, log.String(), "refused")

	preflight := do(t, addr, "OPTIONS", "/v1/tables", "", "Origin", "https://other.test", "Access-Control-Request-Method", "GET")
	require.Empty(t, preflight.header.Get("Access-Control-Allow-Origin"))
	require.Regexp(t, "other.test.*--allow-origin", log.String())
	asked := do(t, addr, "GET", "/healthz?origin", "", "Origin", "https://other.test")
	require.Equal(t, "cross_origin", asked.code(t))
	require.Equal(t, "*", asked.header.Get("Access-Control-Allow-Origin"))
	require.Empty(t, do(t, addr, "GET", "/healthz", "", "Origin", "https://other.test").header.Get("Access-Control-Allow-Origin"))
}
