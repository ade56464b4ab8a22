package httpserver_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestFollowGivesUpOnANodeThatAcceptsAndSaysNothing(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("since") == "w1" {
			<-r.Context().Done()
			return
		}
		_, _ = io.WriteString(w, `{"type":"ready"} {"type":"synced","token":"w1"}`)
	}))
	defer node.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	changes, err := newPlainClient(t, node.URL).Follow(ctx, "t", kv.Pattern{}, kv.SinceNow, 100*time.Millisecond)
	require.NoError(t, err)
	require.ErrorIs(t, lastError(changes), rest.ErrUnreachable)
}
