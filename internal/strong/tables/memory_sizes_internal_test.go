package tables

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/kv"
)

func TestALargeRowIsNotReadAgainWithoutRoomForIt(t *testing.T) {
	var sizes rowSizes
	limit, numReads := memlimit.New(memlimit.MinBytes), 0
	read := func(key string, size int) error {
		m := reservation{limit: limit}
		defer m.release()
		_, err := m.readNamed(&sizes, rowName{"t", key}, func() (r row, _ error) {
			numReads++
			r.Value = make([]byte, size)
			return r, nil
		})
		return err
	}
	require.NoError(t, read("large", 1<<20))
	require.NoError(t, read("shrunk", 1<<20))
	require.NoError(t, read("shrunk", 10))

	limit.Force(limit.Room())
	numReads = 0
	require.ErrorIs(t, read("large", 1<<20), kv.ErrOverloaded)
	require.Zero(t, numReads)
	require.NoError(t, read("shrunk", 10))
}

func TestTransactionsAndRedisCommandsRememberTheSizesOfLargeRows(t *testing.T) {
	withLargeString(t, func(ctx context.Context, s *Store) {
		s.memory = memlimit.New(memlimit.MinBytes)
		execRedis(ctx, s, "GET large")
		require.Greater(t, s.rowSizes.guess(rowName{"t", "large"}), 2*redis.LargeBytes)

		require.NoError(t, s.CreateTable(ctx, "plain", kv.TableOptions{}))
		for _, step := range []kv.Step{
			{Op: kv.OpPut, Table: "plain", Key: "large", Value: make([]byte, largeRowBytes)},
			{Op: kv.OpGet, Table: "plain", Key: "large"},
		} {
			_, err := s.Txn(ctx, kv.Txn{Then: []kv.Step{step}})
			require.NoError(t, err)
		}
		require.Greater(t, s.rowSizes.guess(rowName{"plain", "large"}), largeRowBytes)
	})
}
