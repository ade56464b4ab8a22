package systemtest_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/porttest"
	"github.com/kvnode/kvnode/kv"
)

// deviceSample is a device's directory of format 1, with a write in each state. The format is released,
// so a later one gets a sample of its own.
const deviceSample = "testdata/device/1"

func TestSampleDeviceServesItsCopyAndPendingWritesOffline(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo(deviceSample))))
	device, err := kvnode.OpenReplica(t.Context(), kvnode.ReplicaConfig{
		Name: "shop", Follow: []string{porttest.Reserve(t)}, DataDir: dir, HTTP: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler),
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, device.Close(context.WithoutCancel(t.Context()))) })
	require.True(t, device.Ready())
	writes, err := device.Pending(t.Context())
	require.NoError(t, err)
	var listed, shown []string
	for _, w := range writes {
		listed = append(listed, fmt.Sprintf("%s=%s %s %s", w.Key, w.Value, w.State, w.Reason))
	}
	require.Equal(t, []string{
		"blocked=2 blocked forbidden", "sent=2 sent ", "sent=3 waiting ", "new=3 waiting ", "deleted= waiting ",
	}, listed)
	for e, err := range device.Scan(t.Context(), "stock", kv.Query{}) {
		require.NoError(t, err)
		shown = append(shown, fmt.Sprintf("%s=%s %t", e.Key, e.Value, e.Pending))
	}
	require.Equal(t, []string{"blocked=2 true", "delivered=2 true", "new=3 true", "sent=3 true", "untouched=1 false"}, shown)
}
