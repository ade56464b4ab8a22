package handlers

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/replica"
)

func TestHandlersAreGivenTheExpiryTimeOfEachVersion(t *testing.T) {
	in := inputOf("k", []replica.Version{{}, {Ends: replica.InstantOf(1790000000123)}})
	require.Zero(t, in.Versions[0].Expires)
	require.Equal(t, uint64(1790000000123), in.Versions[1].Expires)
}
