package access_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/users/access"
)

func TestNamesAndPatternsHaveALimitedLength(t *testing.T) {
	for limit, check := range map[int]func(string) error{64: access.CheckName, 256: access.CheckPattern} {
		require.Error(t, check(""))
		require.NoError(t, check("a"))
		require.NoError(t, check(strings.Repeat("a", limit)))
		require.Error(t, check(strings.Repeat("a", limit+1)))
	}
}
