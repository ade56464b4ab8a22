package disk_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

// fillWith commits values that do not compress, under a prefix and a number.
func fillWith(t *testing.T, s *disk.Store, prefix string, keys, size int) {
	t.Helper()
	random, value := rand.NewChaCha8([32]byte{}), make([]byte, size)
	var b disk.Batch
	for i := range keys {
		_, _ = random.Read(value)
		if b.Set(fmt.Appendf(nil, "%s%06d", prefix, i), value); b.Size() > 100<<10 || i == keys-1 {
			require.NoError(t, s.Commit(&b, false))
			b.Reset()
		}
	}
}

func TestIdleStoreReturnsTheSpaceOfWhatWasDeleted(t *testing.T) {
	t.Parallel()
	const total = 8 << 20
	byRange := func(b *disk.Batch, _ int) { b.DeleteRange([]byte("m"), []byte("n")) }
	byKey := func(b *disk.Batch, keys int) {
		for i := range keys {
			b.Delete(fmt.Appendf(nil, "m%06d", i))
		}
	}
	for name, c := range map[string]struct {
		size     int
		remove   func(b *disk.Batch, keys int)
		queue    disk.Span
		restarts bool
		blobs    bool
	}{
		"a range":             {size: 1 << 10, remove: byRange},
		"many small values":   {size: 1 << 10, remove: byKey},
		"a few large values":  {size: 512 << 10, remove: byKey},
		"a queue":             {size: 4 << 10, remove: byRange, queue: disk.Span{From: []byte("m"), To: []byte("n")}},
		"a range in blobs":    {size: 16 << 10, remove: byRange, blobs: true},
		"blobs and a restart": {size: 16 << 10, remove: byKey, blobs: true, restarts: true},
		"before a restart":    {size: 1 << 10, remove: byKey, restarts: true},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "a range" { // the reclaimer's goroutine takes the same steps in all cases
				testsize.SkipUnderRace(t)
			}
			t.Parallel()
			dir, o := t.TempDir(), disk.Options{ReserveBytes: 1, BufferBytes: 2 << 20, Queue: c.queue, SeparateValues: c.blobs}
			s, err := disk.OpenReclaiming(dir, o, 20*time.Millisecond)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			fillWith(t, s, "a", 5000, 10)
			fillWith(t, s, "m", total/c.size, c.size)
			fillWith(t, s, "z", 5000, 10)
			require.Greater(t, s.Stats().Bytes, uint64(total))
			var b disk.Batch
			c.remove(&b, total/c.size)
			require.NoError(t, s.Commit(&b, true))
			if c.restarts {
				require.NoError(t, s.Close())
				s, err = disk.OpenReclaiming(dir, o, 20*time.Millisecond)
				require.NoError(t, err)
			}
			require.Eventually(t, func() bool { return s.Stats().Bytes < total/8 }, waitTimeout, 10*tick)

			fillWith(t, s, "m", 3<<10, 1<<10) // the next logs have no old file to reuse
			require.NoError(t, s.Close())
			require.Len(t, content(t, open(t, dir), nil, nil), 10_000+3<<10)
		})
	}
}
