package httpserver_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/rest"
)

func TestAWriteSkipsAnAddressWhoseDialHangs(t *testing.T) {
	t.Parallel()
	client := clientWith(t, rest.ClientConfig{Addrs: []string{silent(t), newFakeNode(t, accepting, accepting).URL}})
	require.NoError(t, putOne(t.Context(), client))
}
