package disk_test

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/disk"
)

// A file that stays open keeps its space after it is deleted.
func TestClosingAFailedStoreClosesItsFiles(t *testing.T) {
	t.Parallel()
	files, dir := newFaultyFS(), t.TempDir()
	s, err := openFaulty(files, dir)
	require.NoError(t, err)
	set(t, s, "k", "v")
	require.NoError(t, s.Close())
	s, err = openFaulty(files, dir)
	require.NoError(t, err)
	require.NotEmpty(t, content(t, s, nil, nil)) // this opens a table for reading

	files.fail("write", ".log", syscall.ENOSPC)
	require.ErrorIs(t, s.Commit(large(0), true), disk.ErrFailed)
	require.ErrorIs(t, s.Close(), disk.ErrFailed)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		descriptors, _ := filepath.Glob("/proc/self/fd/*")
		assert.NotEmpty(c, descriptors)
		for _, fd := range descriptors {
			target, _ := os.Readlink(fd)
			assert.NotContains(c, target, dir)
		}
	}, 10*time.Second, 10*time.Millisecond)
}
