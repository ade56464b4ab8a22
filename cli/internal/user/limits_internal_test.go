package user

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestABlockNamesTheNodesThatIgnoreIt(t *testing.T) {
	t.Parallel()
	members := []kv.Member{{Name: "a", Release: 16}, {Name: "b", Release: 15}}
	require.Empty(t, olderNodesWarning(members[:1]))
	require.Contains(t, olderNodesWarning(members), "upgrade b")
}
