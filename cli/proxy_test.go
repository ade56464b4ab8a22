package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestErrorPageOfAProxyHasANextStepThatFitsTheCommand(t *testing.T) {
	t.Parallel()
	said := func(status int, command string) string {
		proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<html>", status) }))
		defer proxy.Close()
		_, errOut, code := run(t, append(strings.Fields(command), "--addr", proxy.URL))
		require.NotZero(t, code)
		return errOut
	}
	require.Contains(t, said(http.StatusNotFound, "get t k"), "behind a proxy, the path")
	for _, status := range []int{http.StatusBadGateway, http.StatusGatewayTimeout} {
		for _, read := range []string{"get t k", "get t k l", "scan t", "table ls"} {
			require.NotContains(t, said(status, read), "write", read)
		}
		require.Contains(t, said(status, "put t k v"), "a write may have been applied")
	}
}
