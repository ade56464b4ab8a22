package member

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// smallDisk has as much free space as the test says, and rejects writes as a real store would.
type smallDisk struct {
	*volatile

	free atomic.Uint64
}

func (d *smallDisk) FreeBytes() uint64 { return d.free.Load() }

func (d *smallDisk) Write(b store.Batch) error {
	if d.FreeBytes() < minFreeBytes {
		return disk.ErrFull
	}
	return d.volatile.Write(b)
}

func TestStartRemovesWhatAKilledAdoptionHasLeft(t *testing.T) {
	dir := t.TempDir()
	s := NewSlot(Config{Name: "a", Dir: filepath.Join(dir, "consistent"), Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {}})
	part := s.fileOf("label") + partSuffix
	require.NoError(t, errors.Join(os.Mkdir(s.cfg.Dir, 0o700), os.WriteFile(part, nil, 0o600)))
	s.Resume()
	require.NoError(t, s.Close())
	require.NoFileExists(t, part)
}

func TestUrgentRequestsLeaveMostOfTheGraceOfAFullDisk(t *testing.T) {
	var space diskSpace
	r := &shard.Request{Writes: []shard.Write{{Value: make([]byte, urgentBytes/2)}}}
	require.True(t, space.admitsUrgent(r, 0))
	require.False(t, space.admitsUrgent(r, 0))
	require.True(t, space.admitsUrgent(r, exhaustedBytes))
}

func TestFullDiskRefusesValuesAndServesTheRest(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ctx, fake := t.Context(), &smallDisk{volatile: &volatile{rows: store.NewMemory()}}
		fake.free.Store(disk.DefaultReserve)
		s := NewSlot(Config{
			Name: "a", Dir: dir, Logger: slog.New(slog.DiscardHandler), Alarm: func(error) {},
			openDisk: func(Config) (strong.Disk, func() error, error) { return fake, func() error { return nil }, nil },
		})
		m, err := s.Wake()
		require.NoError(t, err)
		defer func() { require.NoError(t, s.Close()) }()
		put := func(table, key string) error { return m.Set(ctx, table, key, []byte("v"), kv.WriteOptions{}) }
		require.NoError(t, m.Found(ctx, nil))
		for _, table := range []string{"kept", "dropped"} {
			require.NoError(t, m.CreateTable(ctx, table, kv.TableOptions{}))
			require.NoError(t, put(table, "k"))
			require.NoError(t, put(table, "deleted"))
		}

		fake.free.Store(disk.DefaultReserve - 1)
		require.ErrorIs(t, put("kept", "refused"), kv.ErrDiskFull)
		_, err = m.Incr(ctx, "kept", "refused", 1, kv.WriteOptions{})
		require.ErrorIs(t, err, kv.ErrDiskFull)
		_, err = m.Delete(ctx, "kept", []string{"deleted"}, kv.WriteOptions{})
		require.NoError(t, err)
		_, err = m.DeleteMatching(ctx, "dropped", kv.Pattern{Key: "*"})
		require.NoError(t, err)
		require.NoError(t, m.DropTable(ctx, "dropped"))
		_, err = m.Get(ctx, "kept", "k")
		require.NoError(t, err)

		fake.free.Store(0)
		require.ErrorIs(t, m.DropTable(ctx, "kept"), kv.ErrDiskFull)
		<-time.After(time.Minute)
		require.Equal(t, diskFullMessage, s.Health(ctx).Problem)
		_, err = m.Get(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), "kept", "k")
		require.NoError(t, err)

		fake.free.Store(disk.DefaultReserve)
		require.NoError(t, put("kept", "later"))
		require.Empty(t, s.Health(ctx).Problem)
	})
}
