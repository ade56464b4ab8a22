package rest

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestReadsArePipelinedOnlyWithOthersOfTheSameMode(t *testing.T) {
	t.Parallel()
	groups := map[string]bool{}
	for _, o := range []kv.CallOptions{{}, {Local: true}, {AtLeast: 1}, {Local: true, AtLeast: 1}} {
		groups[request{method: http.MethodGet, group: "t"}.withCallOptions(o).group] = true
		require.Empty(t, request{method: http.MethodGet}.withCallOptions(o).group, "a request that is never pipelined")
	}
	require.Len(t, groups, 4)
}
