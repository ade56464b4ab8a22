package systemtest_test

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func TestADeviceWhoseDirectoryIsRemovedDeliversItsWritesAndTakesNoMore(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("open files cannot be removed")
	}
	t.Parallel()
	ctx, n, dir := testContext(t), open(t, onDisk(t, "a", t.TempDir())), filepath.Join(t.TempDir(), "device")
	createStock(t, n, "tea")
	d := openDevice(t, n, kvnode.ReplicaConfig{DataDir: dir})
	d.disconnect()
	d.sell("tea", 1)

	require.NoError(t, os.RemoveAll(dir))
	_, err := d.Put(ctx, "stock", oneKey("rice", `{"n":1}`))
	require.ErrorIs(t, err, kv.ErrNotReady)
	require.ErrorContains(t, err, "was removed")
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "queue"), 0o700))
	_, err = d.Save(ctx, "stock", must(d.Get(ctx, "stock", "tea")), []byte(`{"n":1}`))
	require.ErrorIs(t, err, kv.ErrNotReady)

	require.NoError(t, d.deliverTo(n))
	awaitStock(t, "tea", 9, n)
	require.Contains(t, must(d.Status(ctx)).Disc, "was removed")
}
