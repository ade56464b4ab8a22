package disk

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

func fullLimit() *memlimit.Limit {
	limit := memlimit.New(memlimit.MinBytes)
	limit.Track(memlimit.Tables, limit.DataShare)
	limit.Refresh()
	return limit
}

func TestSmallWritesToAnSSTableAreJoinedUntilASync(t *testing.T) {
	files := vfs.NewMem()
	file, err := turnFS{FS: files, usage: &usage{}}.Create("1"+tableSuffix, "")
	require.NoError(t, err)
	size := func() int {
		info, err := files.Stat("1" + tableSuffix)
		require.NoError(t, err)
		return int(info.Size())
	}
	syncTo := func() error {
		_, err := file.SyncTo(1)
		return err
	}
	for i, flush := range []func() error{file.Sync, file.SyncData, syncTo, file.Close} {
		_, err := file.Write([]byte{1})
		require.NoError(t, err)
		require.Equal(t, i, size())
		require.NoError(t, flush())
		require.Equal(t, i+1, size())
	}
}

func TestAFlushOfLargeValuesAtAFullNodeWaitsForItsTurn(t *testing.T) {
	t.Parallel()
	limit, value := fullLimit(), make([]byte, 3<<20)
	s, err := Open(t.TempDir(), Options{Memory: limit, ReserveBytes: 1})
	require.NoError(t, err)

	start := time.Now()
	limit.AwaitTurn(limit.Room()) // a compaction in another store, whose disk has failed
	require.NoError(t, s.Build(len(value)+64, true, func(b *Batch) error {
		b.Set([]byte("k"), value)
		return nil
	}))
	require.NoError(t, s.db.Flush())
	require.GreaterOrEqual(t, time.Since(start), time.Second)
	require.NoError(t, s.Close())
}

func TestATurnLastsWhileAnSSTableIsOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writeTime = 100 * time.Millisecond
		files := turnFS{FS: vfs.NewMem(), memory: fullLimit(), usage: new(usage)}
		files.usage.noteValue(8 << 20)
		waitToCreate := func(name string) time.Duration {
			start := time.Now()
			file, err := files.Create(name, vfs.WriteCategoryUnspecified)
			require.NoError(t, err)
			time.AfterFunc(writeTime, func() { _ = file.Close() })
			return time.Since(start)
		}
		for _, name := range []string{"000001.sst", "000002.blob", "000003.log"} {
			require.Zero(t, waitToCreate(name), name)
		}
		require.Equal(t, writeTime, waitToCreate("000004.sst"))
	})
}
