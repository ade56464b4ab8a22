package disk

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
)

func TestStoreReportsItsMemoryAndSizesALargeBatchExactly(t *testing.T) {
	limit, value := memlimit.New(memlimit.MinBytes), make([]byte, 1<<20)
	s, err := Open(t.TempDir(), Options{Memory: limit, CacheBytes: 1 << 20, ReserveBytes: 1})
	require.NoError(t, err)
	require.EqualValues(t, 2*memtableBytes+1<<20, limit.Usage()[memlimit.Storage])

	require.NoError(t, s.Build(len(value)+64, true, func(b *Batch) error {
		b.Set([]byte("k"), value)
		require.Less(t, cap(b.all().Repr()), len(value)+1<<10)
		return nil
	}))
	require.NoError(t, s.db.Flush())
	found, err := s.Get([]byte("k"))
	require.NoError(t, err)
	require.Len(t, found, len(value))

	require.NoError(t, s.Close())
	require.Zero(t, s.usage.bytes())
	require.Zero(t, limit.Usage()[memlimit.Storage])
}

func TestViewKeepsNoIteratorThatHoldsALargeValue(t *testing.T) {
	s, err := Open(t.TempDir(), Options{ReserveBytes: 1})
	require.NoError(t, err)
	defer func() { require.NoError(t, s.Close()) }()
	require.NoError(t, s.Build(0, true, func(b *Batch) error {
		b.Set([]byte("large"), make([]byte, maxSpareValueBytes+1))
		b.Set([]byte("small"), make([]byte, maxSpareValueBytes))
		return nil
	}))
	view := s.View()
	for _, key := range []string{"small", "large"} {
		_, err := view.Get([]byte(key))
		require.NoError(t, err)
		require.Equal(t, key == "small", view.spare != nil, key)
	}
}
