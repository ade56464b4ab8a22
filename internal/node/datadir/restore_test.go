package datadir_test

import (
	"bytes"
	"context"
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/node/datadir"
	"github.com/kvnode/kvnode/kv"
)

// strongBackup returns a backup of the strong table bank, with values that do not compress.
func strongBackup(t *testing.T, mebibytes int) *bytes.Reader {
	t.Helper()
	var file bytes.Buffer
	to, err := archive.NewWriter(&file, archive.Head{})
	require.NoError(t, err)
	require.NoError(t, to.Write(archive.Record{Consistent: &archive.Table{Name: "bank", Options: kv.TableOptions{Consistency: kv.Strong}}}))
	random := rand.NewChaCha8([32]byte{})
	for i := range mebibytes {
		v := archive.Version{Value: make([]byte, 1<<20)}
		_, _ = random.Read(v.Value)
		require.NoError(t, to.Write(archive.Record{Row: &archive.Entry{Key: []byte(strconv.Itoa(100 + i)), Versions: []archive.Version{v}}}))
	}
	require.NoError(t, to.Close())
	return bytes.NewReader(file.Bytes())
}

func TestStrongRestoreThatDoesNotFitAnotherMemberIsRefused(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"disk": kv.ErrDiskFull, "memory": kv.ErrMemoryFull} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			start := func(cfg kvnode.Config) *kvnode.Node {
				cfg.HTTP, cfg.Route = "-", "127.0.0.1:0"
				n, err := kvnode.Open(ctx, cfg)
				require.NoError(t, err)
				t.Cleanup(func() { require.NoError(t, n.Close(context.WithoutCancel(ctx))) })
				return n
			}
			a := start(kvnode.Config{Name: "a", DataDir: t.TempDir()})
			_, err := a.CreateTable(ctx, "bank", kv.TableOptions{Consistency: kv.Strong})
			require.NoError(t, err)
			require.NoError(t, a.Set(ctx, "bank", "k", []byte("old")))
			if name == "disk" {
				setFree(t, start(kvnode.Config{Name: "b", DataDir: t.TempDir(), Join: []string{a.RouteAddr()}}), datadir.ReserveBytes+1<<20)
			} else {
				nodetest.Memory(start(kvnode.Config{Name: "b", MaxMemory: 256 << 20, Join: []string{a.RouteAddr()}})).Set(64 << 20)
			}
			require.Eventually(t, func() bool {
				rooms, err := nodetest.Engine(a).PeerRooms(ctx)
				return err == nil && len(rooms) == 1 && rooms[0].Bytes < 40<<20
			}, time.Minute, 5*time.Millisecond)

			_, err = a.Restore(ctx, strongBackup(t, 40), kv.RestoreAs(kv.RestoreReplace))
			require.ErrorIs(t, err, want)
			require.ErrorContains(t, err, "and b has")
			value, _, err := a.Value(ctx, "bank", "k")
			require.NoError(t, err)
			require.Equal(t, "old", string(value))
		})
	}
}
