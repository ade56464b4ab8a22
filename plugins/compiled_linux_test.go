package plugins_test

import (
	"fmt"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/kvnode/kvnode/plugins"
	"github.com/kvnode/kvnode/plugins/examples"
)

func TestAModuleRunsWithNeitherItsSourceNorItsMachineCodeInMemory(t *testing.T) {
	if runtime.GOARCH != "amd64" && runtime.GOARCH != "arm64" {
		t.Skip("wazero has no compiler for this processor")
	}
	m := load(t, examples.Max(), plugins.Limits{})
	address, sourceBytes := plugins.CodeOf(m)
	require.NotZero(t, address)
	require.Zero(t, sourceBytes)
	dir := t.TempDir()
	require.Error(t, plugins.MoveCodeToFile(m, dir+"/missing"))
	require.Equal(t, plugins.Pick, resolve(t, m, conflict("k", "2", "1")).Kind)

	var mount unix.Statfs_t
	require.NoError(t, unix.Statfs(dir, &mount))
	nameless, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600)
	if err != nil || mount.Flags&unix.ST_NOEXEC != 0 {
		t.Skip("the cache's file system cannot run nameless files")
	}
	require.NoError(t, nameless.Close())
	require.NoError(t, plugins.MoveCodeToFile(m, dir))
	require.Equal(t, plugins.Pick, resolve(t, m, conflict("k", "2", "1")).Kind)
	mappings, err := os.ReadFile("/proc/self/maps")
	require.NoError(t, err)
	require.Regexp(t, fmt.Sprintf(`(?m)^0*%x-\w+ r-xp .*\(deleted\)$`, address), string(mappings))
}
