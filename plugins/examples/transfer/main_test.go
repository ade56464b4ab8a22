package main

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk"
)

func TestTransferChangesBothAccountsOrNeither(t *testing.T) {
	for want, c := range map[string]sdk.Call{
		`reply "{\"from\":0,\"to\":35}"; set "a" "0"; set "b" "35"`: sdk.NewCall("30").WithKey("a", "30").WithKey("b", "5"),
		`refuse "insufficient funds"`:                               sdk.NewCall("31").WithKey("a", "30").WithKey("b", "5"),
		`refuse "account b does not exist"`:                         sdk.NewCall("1").WithKey("a", "30").WithAbsentKey("b"),
	} {
		got, err := sdk.RunCommand(transfer, c)
		require.NoError(t, err)
		require.Equal(t, want, got.String())
	}
}

func TestTotalAddsUpTheAccounts(t *testing.T) {
	got, err := sdk.RunQuery(total, sdk.NewCall("").WithKey("a", "30").WithKey("b", "5").WithKey("c", "0"))
	require.NoError(t, err)
	require.Equal(t, "35", string(got.Reply))
}
