package engine_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/features/history"
	"github.com/kvnode/kvnode/kv"
)

// syncCounter counts the batches that a disk is given.
type syncCounter struct {
	enginetest.Disk

	numSyncs atomic.Int64
}

func (d *syncCounter) Write(changes []engine.DiskChange) error {
	d.numSyncs.Add(1)
	return d.Disk.Write(changes)
}

func (d *syncCounter) use(cfg *engine.Config) {
	d.Use(cfg)
	cfg.Disk = d
}

func createWithHistory(t *testing.T, n *enginetest.Node, period kv.TTL) error {
	t.Helper()
	_, err := n.InstallPlugin(t.Context(), "carts", []byte("sum"), kv.Limits{})
	require.NoError(t, err)
	_, err = n.CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Deletes: kv.VisibleDeletes, History: period})
	return err
}

func requireEntries(t *testing.T, n *enginetest.Node, want int64) {
	t.Helper()
	info, err := n.Table(t.Context(), "carts")
	require.NoError(t, err)
	require.Equal(t, want, info.History.Edits)
}

func TestHistoryTakesNoFurtherSync(t *testing.T) {
	numSyncs := map[kv.TTL]int64{}
	for _, period := range []kv.TTL{kv.NoTTL, "1d"} {
		synctest.Test(t, func(t *testing.T) {
			c, d := enginetest.NewCluster(t, 1), &syncCounter{}
			a := c.Start("a", d.use)
			require.NoError(t, createWithHistory(t, a, period))
			c.Pass(5 * time.Second)
			d.numSyncs.Store(0)
			for i := range 20 {
				_, err := a.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte(strconv.Itoa(i))}})
				require.NoError(t, err)
				synctest.Wait()
			}
			numSyncs[period] = d.numSyncs.Load()
		})
	}
	require.LessOrEqual(t, numSyncs["1d"], numSyncs[kv.NoTTL])
}

// These engines have no history service, so nothing is copied or swept.
func TestEntriesAreAsDurableAsTheirWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, d := enginetest.NewCluster(t, 1), &enginetest.Disk{}
		a := c.Start("a", new(enginetest.Disk).Use)
		require.NoError(t, createWithHistory(t, a, "1d"))
		require.NoError(t, c.Start("b", d.Use).AwaitReady(t.Context()))
		c.Pass(time.Second)
		write := func(n *enginetest.Node, value string) error {
			_, err := n.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte(value)}})
			return err
		}
		require.NoError(t, write(a, "1"))
		_, err := a.Delete(t.Context(), "carts", []string{"k"}, func(o *kv.WriteOptions) { o.Internal.IsErasure = true })
		require.NoError(t, err)
		require.NoError(t, write(a, "2"))
		c.Crash("a")
		c.Crash("b")
		require.NoError(t, c.Start("b", d.Use).AwaitReady(t.Context()))
		requireEntries(t, c.Node("b"), 2)

		d.SetFull(true)
		require.Error(t, write(c.Node("b"), "3"))
		b := c.Restarted("b")
		require.NoError(t, b.AwaitReady(t.Context()))
		d.SetFull(false)
		b.MoveTo(d.Spare())
		c.Pass(time.Second)
		require.NoError(t, write(b, "4"))
		requireEntries(t, b, 3)
	})
}

func TestEditIsAheadUntilItsWriteArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		a := c.Start("a", new(enginetest.Disk).Use)
		require.NoError(t, createWithHistory(t, a, "1d"))
		b := c.Start("b", new(enginetest.Disk).Use)
		c.Converge()
		c.Net().Cut([]string{"a"}, []string{"b"})
		_, err := b.Put(t.Context(), "carts", []kv.KV{{Key: "k", Value: []byte("1")}}, kv.WithAck(kv.AckLocal))
		require.NoError(t, err)
		written, err := b.Get(t.Context(), "carts", "k")
		require.NoError(t, err)
		v := written.Siblings[0]

		source, _ := a.HistorySource()
		copied := &history.Edit{Key: "k", Actor: v.Actor.Bytes(), Counter: 1, Accepted: v.Stamp}
		require.Equal(t, v.Dot, copied.Dot().String())
		require.True(t, source.IsAhead(source.Tables()[0], copied))
		c.Converge()
		require.False(t, source.IsAhead(source.Tables()[0], copied))
	})
}
