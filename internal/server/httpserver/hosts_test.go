package httpserver_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/internal/server/httpserver"
)

// browserHeaders are those of a page that reads from its own origin over plain HTTP.
func browserHeaders() []string {
	return []string{"User-Agent", "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language", "en"}
}

// askAs sends a request under a host name. Like one through a port that Docker publishes, it does not
// arrive on loopback.
func askAs(t *testing.T, config httpserver.Config, host, request string, headers ...string) answer {
	t.Helper()
	server, err := httpserver.NewServer(config)
	require.NoError(t, err)
	defer func() { require.NoError(t, server.Close(t.Context())) }()
	method, target, _ := strings.Cut(request, " ")
	w, r := newRecorder(), newRequest(t, method, target)
	r.Host = host
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	server.ServeHTTP(w, r)
	return answer{status: w.Code, header: w.Header(), body: w.Body.String()}
}

func TestANodeWithoutUsersAnswersOnlyUnderItsOwnNames(t *testing.T) {
	t.Parallel()
	g := newGuarded(t, "read: [t]")
	config := httpserver.Config{Store: g, AllowOrigins: []string{"https://app.example"}}
	for host, want := range map[string]int{
		"127.0.0.1:7070": 200, "192.0.2.1": 200, "[::1]:7070": 200, "[2001:db8::1]": 200, "localhost:7070": 200, "LocalHost.": 200,
		"kv.localhost": 200, "kvnode-0:7070": 200, "app.example": 200,
		"rebound.example": 403, "Rebound.Example.:7070": 403, "localhost.example": 403, "127.0.0.1.example": 403, "example.": 403,
	} {
		require.Equal(t, want, askAs(t, config, host, "GET /v1/tables/t/keys/k", browserHeaders()...).status, host)
		require.Equal(t, want, askAs(t, config, host, "GET /v1/tables/t/keys/k", "Origin", "http://"+host).status, host)
	}
	for _, request := range []string{"GET /v1/backup", "DELETE /v1/tables/t", "GET /healthz"} {
		got := askAs(t, config, "rebound.example", request, append(browserHeaders(), "Origin", "http://rebound.example")...)
		require.Equal(t, "cross_origin", got.code(t), request)
		require.Contains(t, got.body, "--allow-host rebound.example")
	}
	behindProxy := askAs(t, config, "127.0.0.1", "DELETE /v1/tables/t", "Origin", "http://rebound.example", "Sec-Fetch-Site", "same-origin")
	require.Equal(t, "cross_origin", behindProxy.code(t), "the proxy has replaced the host")

	for client, headers := range map[string][]string{
		"curl":          {"User-Agent", "curl/8.5.0"},
		"fetch of Node": {"User-Agent", "node", "Accept-Language", "*", "Sec-Fetch-Mode", "cors"},
		"PowerShell":    {"User-Agent", "Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4"},
	} {
		require.Equal(t, "cross_origin", askAs(t, config, "kv.example", "GET /v1/tables/t/keys/k", headers...).code(t), client)
	}
	require.Equal(t, "v", askAs(t, config, "kv.example", "GET /v1/tables/t/keys/k", "Origin", "https://app.example").body, "an allowed page")
	config.Users = g.guard
	require.Equal(t, "v", askAs(t, config, "kv.example", "GET /v1/tables/t/keys/k", append(browserHeaders(), g.bearer()...)...).body)
}

func TestTheFastPathChecksTheHostOfEachRequest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		server := newHijackServer(t, httpserver.Config{})
		w := server.hijacked(t, browserHeaders()...)
		w.say("GET " + keysOfT + "k HTTP/1.1\r\nHost: rebound.example\r\nUser-Agent: Mozilla/5.0\r\nAccept-Language: en\r\n\r\n")
		resp, err := http.ReadResponse(w.in, nil)
		require.NoError(t, err)
		require.Contains(t, toEnd(t, resp.Body), "--allow-host")
		require.NoError(t, resp.Body.Close())
		require.Equal(t, 1, server.NumHijacked())
	})
}

func TestAForwardedRequestHasNoOriginAtThePeer(t *testing.T) {
	t.Parallel()
	peer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Header.Get("Origin")+r.UserAgent())
	}))
	defer peer.Close()
	unready := resttest.New(t)
	unready.SetReady(false, peer.Listener.Addr().String())
	got := do(t, start(t, unready), "GET", "/v1/tables", "", "User-Agent", "Mozilla/5.0", "Accept-Language", "en", "Origin", "http://localhost")
	require.Equal(t, "Mozilla/5.0", got.body)
}

func TestListedHostsApplyToAllClients(t *testing.T) {
	t.Parallel()
	ca := newTestCA(t)
	pair, err := ca.Node("a", []string{"*.certified.example"}, ca.Expires())
	require.NoError(t, err)
	config := httpserver.Config{
		Store: newGuarded(t, "read: [t]"), OwnHosts: []string{"own.example"}, AllowHosts: []string{"KV.example."}, TLS: ca.trusting(t, "a", pair),
	}
	for host, want := range map[string]int{
		"kv.example:7070": 200, "own.example": 200, "a.certified.example": 200, "127.0.0.1": 200, "a": 200,
		"other.example": 403, "sub.kv.example": 403,
	} {
		require.Equal(t, want, askAs(t, config, host, "GET /v1/tables").status, host)
		page := append(browserHeaders(), "Origin", "http://"+host)
		require.Equal(t, want, askAs(t, config, host, "PUT /v1/tables/t/keys/k", page...).status, host)
	}
	for _, wrong := range []string{"", "*", "*.example", "kv.example:7070", "https://kv.example", "kv..example"} {
		config.AllowHosts = []string{wrong}
		require.ErrorContains(t, config.Validate(), "bad host", wrong)
	}
}
