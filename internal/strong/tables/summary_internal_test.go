package tables

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// spyDisk is an in-memory disk that records the start key of each scan of its views.
type spyDisk struct {
	mu     sync.Mutex // guards the fields below
	rows   *store.Memory
	starts []string
}

func (d *spyDisk) Get(key string) ([]byte, error) { return d.Freeze().Get(key) }

func (d *spyDisk) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	return d.Freeze().Scan(from, to, order, visit)
}

func (d *spyDisk) Freeze() store.Frozen {
	d.mu.Lock()
	defer d.mu.Unlock()
	return spyView{d.rows.Freeze(), d}
}

func (d *spyDisk) Write(b store.Batch) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.rows.Write(b)
	return nil
}

// scansOf runs do, and returns the key names at which it started scans of the given tables.
func (d *spyDisk) scansOf(do func(), tables ...shard.Table) (names []string) {
	d.mu.Lock()
	d.starts = nil
	d.mu.Unlock()
	do()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, start := range d.starts {
		if key, ok := strings.CutPrefix(start, "d"); ok && slices.Contains(tables, shard.Key(key).Table()) {
			names = append(names, shard.Key(key).Name())
		}
	}
	return names
}

type spyView struct {
	store.Frozen
	disk *spyDisk
}

func (v spyView) Scan(from, to string, order store.Order, visit func(string, []byte) bool) error {
	v.disk.mu.Lock()
	v.disk.starts = append(v.disk.starts, from)
	v.disk.mu.Unlock()
	return v.Frozen.Scan(from, to, order, visit)
}

type noPeers struct{}

func (noPeers) Send(string, int, []byte) error   { return nil }
func (noPeers) Listen(func(string, int, []byte)) {}

// singleNode runs a test against a cluster of one node, in virtual time.
func singleNode(t *testing.T, test func(context.Context, *testing.T, *strong.Node, *spyDisk)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		disk := &spyDisk{rows: store.NewMemory()}
		node, err := strong.Start(strong.Config{Name: "a"}, disk, noPeers{}, func(shard.Event) {})
		require.NoError(t, err)
		defer node.Close()
		require.NoError(t, node.Call(t.Context(), strong.Call{Birth: &strong.Bootstrap{}}).Err)
		test(t.Context(), t, node, disk)
	})
}

func TestRecordsOfDroppedNamesAreNotReadAgain(t *testing.T) {
	t.Parallel()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, disk *spyDisk) {
		t.Helper()
		stores, last := []*Store{New(node), New(node)}, uint64(0)
		round := func(i int) {
			s, other, name := stores[i%2], stores[1-i%2], fmt.Sprint("t", i)
			require.NoError(t, s.CreateTable(ctx, name, kv.TableOptions{}))
			info, err := other.Table(ctx, name)
			require.NoError(t, err)
			require.Greater(t, info.Epoch, last)
			last = info.Epoch
			names, err := other.Names(ctx)
			require.NoError(t, err)
			require.Equal(t, []string{name}, names)
			require.NoError(t, s.DropTable(ctx, name))
			require.NoError(t, other.Tidy(ctx))
		}
		for i := range 2 * fewRecords {
			round(i)
		}
		require.Empty(t, disk.scansOf(func() { round(100); round(101) }, decided, published))
	})
}

func TestBackgroundTasksWithoutWorkScanNothing(t *testing.T) {
	t.Parallel()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, disk *spyDisk) {
		t.Helper()
		s := New(node)
		require.NoError(t, s.CreateTable(ctx, "t", kv.TableOptions{}))
		require.Empty(t, disk.scansOf(func() {
			require.NoError(t, s.Tidy(ctx))
			_, err := s.StepJobs(ctx, nil)
			require.NoError(t, err)
		}, droppedTables, runningJobs, stagings))
	})
}

func TestSweepContinuesWhereItStopped(t *testing.T) {
	t.Parallel()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, disk *spyDisk) {
		t.Helper()
		s, items := New(node), make([]kv.KV, batchKeys+1)
		for i := range items {
			items[i].Key = fmt.Sprintf("%04d", i)
		}
		require.NoError(t, s.CreateTable(ctx, "t", kv.TableOptions{}))
		_, err := s.Put(ctx, "t", items, kv.WriteOptions{})
		require.NoError(t, err)
		require.NoError(t, s.DropTable(ctx, "t"))
		require.Equal(t, []string{"", "4999\x00"}, disk.scansOf(func() {
			for range 3 {
				require.NoError(t, s.Tidy(ctx))
			}
		}, lastReserved+1))
	})
}

func TestSweepIgnoresItsProgressInAnotherState(t *testing.T) {
	t.Parallel()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, disk *spyDisk) {
		t.Helper()
		s, table := New(node), lastReserved+1
		require.NoError(t, s.CreateTable(ctx, "t", kv.TableOptions{}))
		require.NoError(t, s.Set(ctx, "t", "a", nil, kv.WriteOptions{}))
		require.NoError(t, s.DropTable(ctx, "t"))
		s.swept.Store(&sweepProgress{rest: map[shard.Table]shard.Key{table: table.Key("b")}}) // no state has the ID 0
		require.Equal(t, []string{""}, disk.scansOf(func() { require.NoError(t, s.Tidy(ctx)) }, table))
	})
}

func TestLargeValuesAreDeletedInSeveralTransactions(t *testing.T) {
	t.Parallel()
	singleNode(t, func(ctx context.Context, t *testing.T, node *strong.Node, disk *spyDisk) {
		t.Helper()
		s, value := New(node), make([]byte, batchBytes/4)
		require.NoError(t, s.CreateTable(ctx, "t", kv.TableOptions{}))
		for _, key := range []string{"a", "b", "c", "d", "e"} {
			require.NoError(t, s.Set(ctx, "t", key, value, kv.WriteOptions{}))
		}
		require.Equal(t, []string{"", "d\x00"}, disk.scansOf(func() {
			n, err := s.DeleteMatching(ctx, "t", kv.Pattern{Key: "*"})
			require.NoError(t, err)
			require.Equal(t, 5, n)
		}, lastReserved+1))
	})
}
