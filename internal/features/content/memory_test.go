package content_test

import (
	"bytes"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// limitTo restarts a machine with a memory limit, and returns that.
func (m *machine) limitTo(size int64, evictable *atomic.Int64) *memlimit.Limit {
	limit := memlimit.New(size)
	p := m.restartWith(func(c *content.Config) { c.Memory, c.EvictableBytes = limit, evictable.Load })
	limit.Track(memlimit.Content, p.cfg.Store.MemoryBytes)
	limit.Track(memlimit.Tables, evictable.Load)
	return limit
}

func randomValue(size int) []byte {
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // it never fails
	return value
}

// store takes the first step of a put, which stays open.
func (m *machine) store(t *testing.T, from io.Reader) (ref.Reference, error) {
	t.Helper()
	stored, err := m.process.Begin(m.process.w.tables[0], kv.AckLocal).Upload(t.Context(), ref.Marker{}, from)
	r, _ := ref.Parse(stored)
	return r, err
}

func TestPausedDownloadsCostLittleAndBlockNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := newPair()
		limit, value := a.limitTo(64<<20, new(atomic.Int64)), randomValue(ref.ChunkBytes+100) // it has room for 7 chunks
		large, err := a.store(t, bytes.NewReader(value))
		require.NoError(t, err)
		small, _ := a.upload(t, 5000)
		var paused []io.ReadCloser
		for range 30 {
			d := a.process.Open(t.Context(), large)
			_, err := d.Read(make([]byte, 1))
			require.NoError(t, err)
			paused = append(paused, d)
		}
		began := time.Now()
		loaded, err := a.process.Load(t.Context(), small)
		require.NoError(t, err)
		require.Len(t, loaded, 5000)
		require.Zero(t, time.Since(began))

		<-time.After(time.Second)
		require.Zero(t, limit.Usage()[memlimit.Requests])
		require.EqualValues(t, 2<<20, a.process.ParkedBytes())
		for _, d := range []io.Reader{paused[0], paused[29]} {
			rest, err := io.ReadAll(d)
			require.NoError(t, err)
			require.Equal(t, ref.Sum(value[1:]), ref.Sum(rest))
		}
		<-time.After(time.Minute)
		require.Zero(t, a.process.ParkedBytes())
		for _, d := range paused {
			require.NoError(t, d.Close())
		}
		require.Zero(t, limit.Usage()[memlimit.Requests])
	})
}

func TestOnlyADownloadThatHasBegunWaitsLongForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := newPair()
		limit := a.limitTo(256<<20, new(atomic.Int64))
		r, _ := a.upload(t, 2*ref.ChunkBytes)
		begun, fresh := a.process.Open(t.Context(), r), a.process.Open(t.Context(), r)
		_, err := begun.Read(make([]byte, 1))
		require.NoError(t, err)
		limit.Force(1 << 30)
		time.AfterFunc(5*time.Second, func() { limit.Release(1 << 30) })
		began := time.Now()
		_, err = fresh.Read(make([]byte, 1))
		require.ErrorIs(t, err, kv.ErrOverloaded)
		require.Less(t, time.Since(began), time.Second)
		_, err = io.Copy(io.Discard, begun)
		require.NoError(t, err)
		require.NoError(t, begun.Close())
		require.NoError(t, fresh.Close())
		require.Zero(t, limit.Usage()[memlimit.Requests])
	})
}

func TestStalledUploadsLoseTheirMemoryOnlyIfOthersNeedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numUploads = 6
		_, a, _ := newPair()
		limit := a.limitTo(64<<20, new(atomic.Int64))
		var clients []io.Closer
		results := make(chan error, numUploads)
		for range numUploads {
			from, client := io.Pipe()
			go func() {
				_, err := a.store(t, from)
				results <- err
			}()
			_, err := client.Write(make([]byte, 100_000))
			require.NoError(t, err)
			clients = append(clients, client)
		}
		<-time.After(time.Minute)
		require.Greater(t, limit.Usage()[memlimit.Requests], int64(numUploads<<20))
		require.NoError(t, clients[0].Close())
		require.NoError(t, <-results)

		require.NoError(t, limit.Reserve(t.Context(), 4<<20))
		limit.Release(4 << 20)
		numRefused := 0
		for _, client := range clients[1:] {
			require.NoError(t, client.Close())
			if err := <-results; err != nil {
				require.ErrorIs(t, err, kv.ErrOverloaded)
				numRefused++
			}
		}
		require.GreaterOrEqual(t, numRefused, 3)
		require.Zero(t, limit.Usage()[memlimit.Requests])
	})
}

func TestChunksInMemoryAreData(t *testing.T) {
	_, a, b := newPair()
	a.placements[0].Slots = source.NoSlots
	var evictable atomic.Int64
	limit, value := b.limitTo(8<<20, &evictable), randomValue(4*ref.ChunkBytes)
	put := func(chunk int) error {
		_, err := a.store(t, bytes.NewReader(value[chunk*ref.ChunkBytes:][:ref.ChunkBytes]))
		return err
	}
	evictable.Store(1 << 20)
	for _, chunk := range []int{0, 1, 2, 0} {
		require.NoError(t, put(chunk))
	}
	evictable.Store(0)
	require.ErrorIs(t, put(3), kv.ErrMemoryFull)
	require.InDelta(t, 3<<20, limit.Refresh(), 1<<10)

	last := value[3*ref.ChunkBytes:]
	handoff := content.Request{Op: content.OpStore, Hashes: []ref.Hash{ref.Sum(last)}, Data: last, IsHandoff: true}
	evictable.Store(1 << 20)
	require.True(t, b.process.Serve(t.Context(), handoff).IsFull, "nodes of earlier releases know only this flag")
	evictable.Store(0)
	require.Empty(t, b.process.Serve(t.Context(), handoff).Error, "it may use the reserve")
}

func TestAnEndUsersUploadWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, _ := newPair()
		limit, value := a.limitTo(256<<20, new(atomic.Int64)), randomValue(ref.ChunkBytes)
		room := limit.Room()
		limit.Force(room)
		time.AfterFunc(5*time.Second, func() { limit.Release(room) })
		_, err := a.store(t, bytes.NewReader(value))
		require.ErrorIs(t, err, kv.ErrOverloaded)
		ctx := memlimit.WithUser(t.Context(), new(memlimit.User))
		_, err = a.process.Begin(a.process.w.tables[0], kv.AckLocal).Upload(ctx, ref.Marker{}, bytes.NewReader(value))
		require.NoError(t, err)
	})
}
