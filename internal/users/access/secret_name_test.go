package access_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestATokenNamesItsUserAndKeepsItsForm(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "a", "shop_17@example.com"} {
		token, hash := access.NewTokenFor(name)
		require.Regexp(t, `^kvn_[A-Z2-7]{26,}$`, token)
		gotHash, gotName := access.DescribeToken(token)
		require.Equal(t, []string{hash, name}, []string{gotHash, gotName})
	}
	for token, want := range map[string]string{"kvn_TENQHJNHTY2VWYBJ2SUAYAWUMAMFXG4": "ann", "kvn_": "", "TENQHJNHTY2VWYBJ2SUAYAWUMAMFXG4": ""} {
		_, name := access.DescribeToken(token)
		require.Equal(t, want, name, token)
	}
}
