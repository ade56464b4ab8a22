package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestLostResponseLeavesACommandInDoubtButNotAQuery(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer node.Close()
	for command, isInDoubt := range map[string]bool{"call": true, "query": false} {
		_, errOut, code := run(t, []string{command, "shop", "stock", "pears", "--addr", node.URL})
		require.Equal(t, rest.ExitUnavailable, code)
		require.Equal(t, isInDoubt, strings.Contains(errOut, "may have been applied"), errOut)
	}
}
