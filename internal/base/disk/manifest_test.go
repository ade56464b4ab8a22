package disk_test

import (
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// Every Open starts a new manifest and moves a marker file to it, as a rotation does. The power
// fails before each change to the disk, and any subset of the unsynced names survives.
func TestPowerCutWhileTheManifestIsRotatedLosesNothing(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	const dir = "/data/store"
	files := vfs.NewCrashableMem()
	s, err := disk.OpenOn(files, dir, disk.Options{}, waitTimeout)
	require.NoError(t, err)
	set(t, s, "a", "1")
	require.NoError(t, s.Close())

	var mu sync.Mutex
	var crashed []*vfs.MemFS
	random := rand.New(rand.NewPCG(1, 2))
	cut := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() != errorfs.OpIsWrite || strings.HasSuffix(op.Path, ".log") {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for range 4 {
			crashed = append(crashed, files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50, RNG: random}))
		}
		return nil
	})
	s, err = disk.OpenOn(errorfs.Wrap(files, cut), dir, disk.Options{}, waitTimeout)
	require.NoError(t, err)
	require.NoError(t, s.Close())

	require.Greater(t, len(crashed), 60)
	for _, files := range crashed {
		s, err := disk.OpenOn(files, dir, disk.Options{}, waitTimeout)
		require.NoError(t, err)
		require.Equal(t, []string{"a=1"}, content(t, s, nil, nil))
		require.NoError(t, s.Close())
	}
}
