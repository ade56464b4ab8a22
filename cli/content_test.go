package cli_test

import (
	"context"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/resttest"
	"github.com/kvnode/kvnode/kv"
)

// chunklessStore answers 'kvnode content' as if every table were a content table without chunks.
type chunklessStore struct {
	*resttest.Store
}

func (chunklessStore) ContentStatus(context.Context) ([]kv.ContentStatus, error) { return nil, nil }

func (s chunklessStore) CheckContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	_, err := s.Table(ctx, table)
	return kv.ContentCheck{}, err
}

func (s chunklessStore) VerifyContent(ctx context.Context, table string) (kv.ContentCheck, error) {
	return s.CheckContent(ctx, table)
}

func (s chunklessStore) Scan(ctx context.Context, table string, q kv.Query) iter.Seq2[kv.Entry, error] {
	q.Content = ""
	return s.Store.Scan(ctx, table, q)
}

func TestForceAndVerifyReachTheNode(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 4)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests <- r.URL.RequestURI()
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(node.Close)
	for _, args := range [][]string{{"cluster", "forget", "c", "--force"}, {"content", "check", "media", "--verify"}} {
		_, errOut, code := run(t, append(args, "--addr", node.URL))
		require.Zero(t, code, errOut)
	}
	for _, want := range []string{"/v1/cluster/status", "/v1/cluster/members/c?force=true", "/v1/tables/media/content/check?verify=true"} {
		require.Equal(t, want, <-requests)
	}
}
