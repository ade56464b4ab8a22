package store_test

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/device/store"
)

func ballastBytes(path string) int64 {
	var info syscall.Stat_t
	_ = syscall.Stat(filepath.Join(path, "ballast"), &info)
	return info.Blocks * 512
}

func TestBallastLetsADeviceStartOnAFullDisk(t *testing.T) {
	t.Parallel()
	for _, folder := range []string{"queue", "copy"} {
		for _, full := range []error{disk.ErrFull, fmt.Errorf("%w: %w", disk.ErrFailed, syscall.ENOSPC)} {
			path := usedDir(t)
			require.GreaterOrEqual(t, ballastBytes(path), int64(32<<20))
			d, err := store.OpenWith(t.Context(), configOf(path), func(dir string, o disk.Options) (*disk.Store, error) {
				if filepath.Base(dir) == folder && ballastBytes(path) > 0 {
					return nil, full
				}
				return disk.Open(dir, o)
			})
			require.NoError(t, err)
			require.Equal(t, []string{"write=1"}, content(t, d.Queue))
			require.Equal(t, []string{"key=2"}, content(t, d.Copy))
			require.NoError(t, d.Close())
		}
	}
}

func TestBallastIsReleasedAtAStartWithLittleRoomAndComesBack(t *testing.T) {
	t.Parallel()
	files, path := &sizedFS{FS: vfs.Default}, usedDir(t)
	require.NotZero(t, ballastBytes(path))
	files.free.Store(5 << 20)
	d := openOn(t, files, path)
	commit := func() error { return d.QueueStore().Commit([]queue.Record{{Key: []byte("write")}}) }
	require.NoError(t, commit())
	require.Zero(t, ballastBytes(path))

	files.free.Store(1 << 30)
	require.Eventually(t, func() bool { return d.CheckRoom() == nil }, time.Minute, 10*time.Millisecond)
	require.NoError(t, commit())
	require.NotZero(t, ballastBytes(path))
}
