package disk_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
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
	require.True(t, hasOpenFilesIn(dir))
	require.ErrorIs(t, s.Close(), disk.ErrFailed)
	require.Eventually(t, func() bool { return !hasOpenFilesIn(dir) }, 10*time.Second, 10*time.Millisecond)
}

func hasOpenFilesIn(dir string) bool {
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	return slices.ContainsFunc(descriptors, func(fd string) bool {
		target, _ := os.Readlink(fd)
		return strings.Contains(target, dir)
	})
}
