package rest_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
	"github.com/kvnode/kvnode/rest/resttest"
)

// storageEcho answers with the storage that it was asked for.
type storageEcho struct{ *resttest.Store }

func (storageEcho) CreateTable(_ context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return kv.TableInfo{Name: name, Options: o}, nil
}

func (s storageEcho) AlterTable(ctx context.Context, name string, o kv.TableOptions) (kv.TableInfo, error) {
	return s.CreateTable(ctx, name, o)
}

func (storageEcho) Restore(_ context.Context, _ io.ReadSeeker, opts ...kv.RestoreOption) (kv.Restored, error) {
	return kv.Restored{Plugins: []string{string(kv.GatherRestoreOptions(opts...).Storage)}}, nil
}

func TestServerAcceptsBothSpellingsOfDisk(t *testing.T) {
	addr := start(t, storageEcho{resttest.New(t)})
	for _, spelling := range []string{"disk", "disc"} {
		options := `{"storage":"` + spelling + `"}`
		for _, c := range []struct{ method, path, body string }{
			{http.MethodPut, "/v1/tables/t", options},
			{http.MethodPatch, "/v1/tables/t", options},
			{http.MethodPost, "/v1/restore?storage=" + spelling, ""},
		} {
			req, err := http.NewRequestWithContext(t.Context(), c.method, "http://"+addr+c.path, strings.NewReader(c.body))
			require.NoError(t, err)
			resp, err := http.DefaultClient.Do(req)
			require.NoError(t, err)
			body, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.NoError(t, resp.Body.Close())
			require.Contains(t, string(body), `"disc"`, "%s %s", c.method, c.path)
			require.Equal(t, http.StatusOK, resp.StatusCode)
		}
	}
}

func TestClientSendsTheSpellingThatOlderServersKnow(t *testing.T) {
	requests := make(chan string, 1)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		requests <- r.URL.RawQuery + string(body)
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, "{}")
	}))
	defer server.Close()
	client, err := rest.NewClient(server.URL)
	require.NoError(t, err)
	defer client.Close()

	_, err = client.CreateTable(t.Context(), "t", kv.TableOptions{Storage: "disk"})
	require.NoError(t, err)
	require.Contains(t, <-requests, `"storage":"disc"`)
	_, err = client.AlterTable(t.Context(), "t", kv.TableOptions{Storage: "disk"})
	require.NoError(t, err)
	require.Contains(t, <-requests, `"storage":"disc"`)
	_, err = client.Restore(t.Context(), strings.NewReader("backup"), kv.RestoreStorage("disk"))
	require.NoError(t, err)
	require.Contains(t, <-requests, "storage=disc")
}
