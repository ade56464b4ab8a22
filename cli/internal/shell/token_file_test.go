package shell_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/internal/users/access"
)

func TestATokenFileWithoutATokenKeepsTheLastOne(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte("first\n"), 0o600))
	current := shell.FollowTokenFile("token-file", path, "first")
	second, _ := access.NewTokenFor("anna")
	for _, step := range [][2]string{{"null\n", "first"}, {second + "\r\n", second}, {"", second}, {"undefined\n", second}} {
		require.NoError(t, os.WriteFile(path, []byte(step[0]), 0o600))
		token, err := current(t.Context())
		require.NoError(t, err)
		require.Equal(t, step[1], token)
	}
}
