package rest

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestFullDiskIsNoQuorumToOlderClientsAndItselfToNewerOnes(t *testing.T) {
	full := fmt.Errorf("%w (at a)", kv.ErrDiskFull)
	require.Equal(t, http.StatusServiceUnavailable, ProblemOf(full).Status)
	require.Equal(t, "no_quorum", newErrorJSON(full).Code)
	require.ErrorIs(t, newErrorJSON(full).err(), kv.ErrDiskFull)
	require.NotErrorIs(t, newErrorJSON(kv.ErrNoQuorum).err(), kv.ErrDiskFull)
}
