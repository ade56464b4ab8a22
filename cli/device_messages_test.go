package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAPutGetsNoAdviceThatMayNotApply(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := http.StatusForbidden, `{"code":"forbidden","message":"the user has only a prefix"}`
		switch {
		case r.Header.Get("Idempotency-Key") != "" && r.Method == http.MethodPut:
			status, body = http.StatusOK, `{"acked":1,"entries":[{"key":"k"}]}`
		case r.Method == http.MethodPut:
			status, body = http.StatusServiceUnavailable, `{"code":"not_ready","message":"the device is offline, and this request needs the cluster"}`
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	_, errOut, _ := run(t, []string{"put", "t", "k", "v", "--idempotency-key", "x", "--addr", server.URL})
	require.NotContains(t, errOut, "kvnode:")
	_, errOut, _ = run(t, []string{"put", "t", "k", "v", "--addr", server.URL})
	require.Contains(t, errOut, "offline")
	require.NotContains(t, errOut, "another node")
}

func TestARefusedLostEntryNamesTheCommandThatDropsIt(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"code":"conflict","message":"the key has changed since the entry was lost"}`)
	}))
	defer server.Close()
	_, errOut, _ := run(t, []string{"pending", "retry", "--lost", "stock", "salt", "--addr", server.URL})
	require.Contains(t, errOut, "'kvnode pending rm --lost stock salt'")
	_, errOut, _ = run(t, []string{"pending", "retry", "--lost", "--all", "--addr", server.URL})
	require.Contains(t, errOut, "'kvnode pending rm --lost TABLE KEY'")
}
