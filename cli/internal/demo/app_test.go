package demo

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

// internal/dev/scripts/browsers.sh tests the board itself.
func TestAppDemoServesTheBoardAndKeepsItsUsersApart(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	dir, done := t.TempDir(), make(chan error)
	go func() {
		err := runApp(ctx, io.Discard, listener, dir)
		_ = listener.Close()
		done <- err
	}()
	defer func() {
		stop()
		require.NoError(t, <-done)
	}()
	send := func(method, path, token string, wantStatus int) []byte {
		request, err := http.NewRequestWithContext(ctx, method, "http://"+listener.Addr().String()+path, http.NoBody)
		require.NoError(t, err)
		request.Header.Set("Authorization", "Bearer "+token)
		response, err := http.DefaultClient.Do(request)
		require.NoError(t, err)
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		require.NoError(t, err)
		require.Equal(t, wantStatus, response.StatusCode, "%s: %.200s", path, body)
		return body
	}

	require.Contains(t, string(send("GET", "/", "", http.StatusOK)), "<title>Board")
	send("GET", "/board/node_modules/kvnode/src/offline/handler.js", "", http.StatusOK)
	var packed map[string][]byte
	generated := send("GET", "/board/node_modules/kvnode/src/offline/generated/handlers.js", "", http.StatusOK)
	require.NoError(t, json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(generated, []byte("export const PACKED_HANDLERS =")))).Decode(&packed))
	module, _ := io.ReadAll(flate.NewReader(bytes.NewReader(packed["json-merge"])))
	require.Equal(t, examples.JSONMerge(), module)
	send("POST", "/login/root", "", http.StatusNotFound)

	var login struct {
		Token string `json:"access_token"`
	}
	require.NoError(t, json.Unmarshal(send("POST", "/login/ben", "", http.StatusOK), &login))
	var list struct {
		Spaces []rest.Space `json:"spaces"`
	}
	require.NoError(t, json.Unmarshal(send("GET", "/kv/v1/spaces", login.Token, http.StatusOK), &list))
	require.Len(t, list.Spaces, 2)
	for _, space := range list.Spaces {
		board := send("GET", "/kv/v1/tables/boards/keys?key="+space.Prefix+"plan", login.Token, http.StatusOK)
		require.Regexp(t, "Spring launch|Harvest", string(board))
	}
	send("GET", "/kv/v1/tables/boards/keys?key=user/anna/ideas", login.Token, http.StatusForbidden)
}
