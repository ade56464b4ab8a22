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

func TestForgetRefusesToLoseTheLastCopy(t *testing.T) {
	t.Parallel()
	for check, isSafe := range map[string]bool{
		`{"num_lacking":1,"lacking":[{"key":"k","copies":1,"wanted":2}]}`: true,
		`{"num_lacking":1,"lacking":[{"key":"k","copies":0,"wanted":2}]}`: false,
		`{"num_lacking":2,"lacking":[{"key":"k","copies":1,"wanted":2}]}`: false,
	} {
		answers := map[string]string{
			"/v1/cluster/content":            `{"nodes":[{"name":"c","error":"it is down"}]}`,
			"/v1/tables":                     `{"tables":[{"name":"media","options":{"copies":2}}]}`,
			"/v1/tables/media/content/check": check,
		}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, answers[r.URL.Path]) }))
		t.Cleanup(node.Close)
		_, errOut, code := run(t, []string{"cluster", "forget", "c", "--addr", node.URL})
		require.Equal(t, isSafe, code == 0, errOut)
		_, errOut, code = run(t, []string{"cluster", "forget", "c", "--force", "--addr", node.URL})
		require.Zero(t, code, errOut)
	}
}

func TestForgetLeavesTheCheckToNodesThatMakeIt(t *testing.T) {
	t.Parallel()
	for release, isLeft := range map[string]bool{"12": false, "13": true} {
		answers := map[string]string{
			"/v1/cluster/members":            `{"members":[{"name":"a","connected":true,"release":` + release + `},{"name":"c"}]}`,
			"/v1/cluster/content":            `{"nodes":[{"name":"c","error":"it is down"}]}`,
			"/v1/tables":                     `{"tables":[{"name":"media","options":{"copies":2}}]}`,
			"/v1/tables/media/content/check": `{"num_lacking":1,"lacking":[{"key":"k","copies":0,"wanted":2}]}`,
		}
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, answers[r.URL.Path]) }))
		t.Cleanup(node.Close)
		_, errOut, code := run(t, []string{"cluster", "forget", "c", "--addr", node.URL})
		require.Equal(t, isLeft, code == 0, errOut)
	}
}

func TestForceAndVerifyReachTheNode(t *testing.T) {
	t.Parallel()
	requests := make(chan string, 4)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests <- r.URL.RequestURI(); r.URL.RawQuery == "force=true" { // as an earlier release answers
			http.Error(w, `{"code":"bad_request","message":"bad request: unknown query parameter \"force\""}`, http.StatusBadRequest)
			return
		}
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(node.Close)
	for _, args := range [][]string{{"cluster", "forget", "c", "--force"}, {"content", "check", "media", "--verify"}} {
		_, errOut, code := run(t, append(args, "--addr", node.URL))
		require.Zero(t, code, errOut)
	}
	for _, want := range []string{"/v1/cluster/status", "/v1/cluster/members/c?force=true", "/v1/cluster/members/c", "/v1/tables/media/content/check?verify=true"} {
		require.Equal(t, want, <-requests)
	}
}
