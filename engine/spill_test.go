package engine_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/base/scratch"
	"github.com/kvnode/kvnode/internal/sync/feed/summary"
	"github.com/kvnode/kvnode/internal/users/issuer"
	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// The documents take about twice the room for data.
const (
	spillLimit   = 8 << 20
	numDocuments = 400
	// leaveTime is enough for a value that has been written to leave memory.
	leaveTime = 8 * time.Second
)

// spillingDisk is a disk with a scratch folder.
type spillingDisk struct {
	enginetest.Disk

	folder *scratch.Folder
	isFull atomic.Bool
	// largestBatch is in bytes.
	largestBatch atomic.Int64
}

func (d *spillingDisk) Write(changes []engine.DiskChange) error {
	var bytes int64
	for _, c := range changes {
		bytes += int64(len(c.Value))
	}
	d.largestBatch.Store(max(d.largestBatch.Load(), bytes))
	return d.Disk.Write(changes)
}

func (d *spillingDisk) Scratch() *scratch.Folder { return d.folder }

func (d *spillingDisk) room() int64 {
	if d.isFull.Load() {
		return 0
	}
	return 1 << 40
}

func (d *spillingDisk) file(t *testing.T) string {
	t.Helper()
	names, _ := filepath.Glob(filepath.Join(d.folder.Dir, "*"))
	require.Len(t, names, 1)
	return names[0]
}

// spilling is a cluster whose table carts is larger than its memory.
type spilling struct {
	*enginetest.Cluster

	t     *testing.T
	disks map[string]*spillingDisk
}

func withSpilling(t *testing.T, names string, test func(*testing.T, spilling)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := spilling{enginetest.NewCluster(t, 1), t, map[string]*spillingDisk{}}
		for name := range strings.FieldsSeq(names) {
			c.start(name)
		}
		c.Pass(time.Second)
		_, err := c.Node("a").CreateTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk, Deletes: kv.VisibleDeletes})
		require.NoError(t, err)
		activateAs(t, c.Node("a"), "fields", "fields")
		for i := range numDocuments {
			put(t, c.Node("a"), "carts", spillKey(i), spillValue(i, 0))
			c.Pass(5 * time.Millisecond)
		}
		c.Pass(leaveTime)
		test(t, c)
	})
}

func spillKey(i int) string { return fmt.Sprintf("anna/%03d", i) }

// spillValue has its bulk in the name of a field.
func spillValue(i, y int) string {
	return fmt.Sprintf(`{"%s":0,"x":%d,"y":%d}`, strings.Repeat(fmt.Sprintf("(%03d)", i), 4000), i, y)
}

func (c spilling) start(name string) {
	if c.disks[name] == nil {
		c.disks[name] = &spillingDisk{}
	}
	d := c.disks[name]
	d.folder = scratch.New(scratch.Config{Dir: c.t.TempDir(), Room: d.room, Memory: memlimit.New(spillLimit), Stop: func(err error) { panic(err) }})
	n := c.Start(name, func(cfg *engine.Config) {
		if cfg.Disk, cfg.Memory = d, d.folder.Memory; cfg.Legacy == nil {
			var damage, err error
			cfg.Legacy, damage, err = engine.Reopen(d)
			require.NoError(c.t, damage)
			require.NoError(c.t, err)
		}
	})
	c.Await("a ready node", n.Ready)
}

func (c spilling) status(name string) *kv.ScratchStatus {
	return c.Node(name).ScratchStatus()
}

// requireAll checks the field y of all documents at all nodes, and that none has read a value under a lock.
func (c spilling) requireAll(y int) {
	c.t.Helper()
	c.Pass(leaveTime)
	for _, name := range c.Names() {
		c.requireValues(name, y)
		require.Greater(c.t, c.status(name).Values, int64(numDocuments/2), name)
		require.Zero(c.t, c.status(name).BlockingReads, name)
	}
}

func (c spilling) requireValues(name string, y int) {
	c.t.Helper()
	for i := range numDocuments {
		require.Equal(c.t, spillValue(i, y), string(get(c.t, c.Node(name), spillKey(i)).Value), name)
	}
}

// spilledAt returns a document whose value is out of a node's memory.
func (c spilling) spilledAt(name string) (i int) {
	for before := c.status(name).Reads; ; i++ {
		if get(c.t, c.Node(name), spillKey(i)); c.status(name).Reads > before {
			return i
		}
	}
}

func TestSpilledValuesSurviveEditsRestartsAndAJoin(t *testing.T) {
	withSpilling(t, "a b", func(t *testing.T, c spilling) {
		t.Helper()
		for i := range numDocuments {
			read := get(t, c.Node("b"), spillKey(i)).Context
			put(t, c.Node("b"), "carts", spillKey(i), spillValue(i, 1), []kv.WriteOption{kv.WithContext(read), kv.IfUnchanged(read)}[i%2])
			c.Pass(50 * time.Millisecond)
		}
		c.requireAll(1)
		c.Restart("a")
		c.Crash("b")
		c.start("b")
		c.start("c")
		require.Zero(t, c.status("c").BlockingReads)
		c.Crash("c") // its disk still has the contexts of the transfer
		c.start("c")
		c.requireAll(1)
		c.Converge()
	})
}

func TestCountsQuotasSumsAndScrubbingReadNoSpilledValue(t *testing.T) {
	template, err := issuer.ParseTemplate("carts:{sub}/")
	require.NoError(t, err)
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		a := c.Node("a")
		n, err := a.Count(t.Context(), "carts", kv.Query{})
		require.NoError(t, err)
		require.Equal(t, numDocuments, n)
		ledger := a.Engine.QuotaTable(&quota.Rules{Grants: []quota.Grant{{Template: template}}}, "carts").Ledger()
		require.Equal(t, info(t, a, "carts").Bytes+numDocuments*quota.KeyOverhead, ledger.Size("anna/").Stored)
		reader, err := a.OpenTableReader(t.Context(), "carts", 1)
		require.NoError(t, err)
		for i := range numDocuments {
			var found summary.Entry
			require.True(t, reader.Summary(spillKey(i), &found))
			require.Equal(t, xxh3.HashString(spillValue(i, 0)), found.ValueHash)
		}
		c.Pass(10 * time.Second)
		require.Zero(t, c.Count(engine.EventCorrupt))
		require.Zero(t, c.status("a").Reads)
		for i := range numDocuments {
			_, err = a.Delete(t.Context(), "carts", []string{spillKey(i)})
			require.NoError(t, err)
		}
		c.Pass(time.Second)
		require.Zero(t, ledger.Size("anna/").Stored)
		require.Zero(t, c.status("a").Bytes)
	})
}

func TestIndexesAndBackupsLeaveSpilledValuesWhereTheyAre(t *testing.T) {
	withSpilling(t, "a b", func(t *testing.T, c spilling) {
		t.Helper()
		a, before := c.Node("a"), c.status("a").Values
		addIndex(t, a, "x")
		i := 0
		for e, err := range a.Scan(t.Context(), "carts", kv.Query{Index: kv.IndexQuery{Field: "x", From: kv.Null{}}}) {
			require.NoError(t, err)
			require.Equal(t, spillValue(i, 0), string(e.Value))
			i++
		}
		require.Equal(t, numDocuments, i)
		require.NoError(t, a.Backup(t.Context(), new(bytes.Buffer)))
		c.requireAll(0)
		require.InDelta(t, before, c.status("a").Values, 15, "only the rows of the index have needed room")
	})
}

func TestTheAuditCorrectsASpilledValue(t *testing.T) {
	withSpilling(t, "a b c", func(t *testing.T, c spilling) {
		t.Helper()
		i := c.spilledAt("b")
		engine.Forge(c.Node("a").Engine, "carts", spillKey(i), spillValue(i, 7))
		c.Pass(30 * time.Second)
		c.requireValues("a", 0)
	})
}

func TestAnErasedValueLeavesTheScratchFile(t *testing.T) {
	withSpilling(t, "a b", func(t *testing.T, c spilling) {
		t.Helper()
		i := c.spilledAt("b")
		isInFile := func() bool {
			all, err := os.ReadFile(c.disks["b"].file(t))
			require.NoError(t, err)
			return bytes.Contains(all, fmt.Appendf(nil, "(%03d)", i))
		}
		require.True(t, isInFile())
		require.NoError(t, eraseKeys(t, c.Node("a"), spillKey(i)))
		c.Pass(time.Second)
		require.False(t, isInFile())
	})
}

func TestAQuietConflictIsSettledAndKeepsItsOverlaps(t *testing.T) {
	withSpilling(t, "a b", func(t *testing.T, c spilling) {
		t.Helper()
		fork(t, c.Node("a"), spillKey(0), spillValue(0, 1), spillValue(0, 2))
		c.Pass(30 * time.Second)
		before := get(t, c.Node("b"), spillKey(0))
		require.Len(t, before.Siblings, 2)
		require.NotEmpty(t, before.Overlaps)
		c.Pass(time.Minute)
		c.Crash("b")
		c.start("b") // after which every value is out of memory
		require.Zero(t, c.spilledAt("b"))
		after := get(t, c.Node("b"), spillKey(0))
		require.Equal(t, before.Value, after.Value)
		require.Equal(t, before.Overlaps, after.Overlaps)
	})
}

func TestADamagedScratchFileYieldsNoWrongValue(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		d, key := c.disks["a"], spillKey(c.spilledAt("a"))
		require.NoError(t, os.WriteFile(d.file(t), make([]byte, 1<<20), 0o600))
		c.requireValues("a", 0)
		c.Pass(time.Second)
		require.ErrorContains(t, eventsOf(c.Cluster, "a", engine.EventAlarm)[0].Err, "restart the node")
		c.Crash("a")
		c.start("a")
		c.requireAll(0)

		require.NoError(t, os.Truncate(d.file(t), 0))
		require.NoError(t, d.Write([]engine.DiskChange{{Key: []byte("pcarts"), Until: []byte("pcartt")}}))
		require.Panics(t, func() { _, _ = c.Node("a").Get(t.Context(), "carts", key) })
	})
}

func TestValuesStayInMemoryWhileTheScratchFileHasNoRoom(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		d := c.disks["a"]
		require.Less(t, c.Node("a").Engine.QuotaRoom().Percent(), int64(10))
		require.Zero(t, c.Node("a").Engine.ScratchRoom().Percent())
		d.isFull.Store(true)
		require.Zero(t, c.Node("a").Engine.ScratchRoom().Allowance(0))
		var err error
		for i := numDocuments; err == nil; i++ {
			err = c.Node("a").Set(t.Context(), "carts", spillKey(i), []byte(spillValue(i, 0)))
		}
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		c.requireAll(0)
		_, _, err = engine.Reopen(d)
		require.ErrorContains(t, err, "free space there")

		d.isFull.Store(false)
		c.Pass(time.Second)
		put(t, c.Node("a"), "carts", "more", spillValue(0, 0))
		c.Crash("a")
		c.start("a")
		c.requireAll(0)
	})
}

func TestATableMovesToMemoryOnlyIfItsValuesFit(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		_, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Storage: kv.InMemory})
		require.ErrorIs(t, err, kv.ErrMemoryFull)
		c.disks["a"].folder.Memory.Set(4 * spillLimit)
		_, err = c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Storage: kv.InMemory})
		require.NoError(t, err)
		c.Pass(leaveTime)
		require.Zero(t, c.status("a").Bytes)
		c.requireValues("a", 0)
	})
}

func TestTheSourceOfAPatchForAReaderStaysOutOfMemory(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		a, i := c.Node("a"), c.spilledAt("a")
		require.Equal(t, spillValue(i, 0), string(a.ValueRead(t.Context(), "carts", spillKey(i), get(t, a, spillKey(i)).Context)))
		require.Equal(t, i, c.spilledAt("a"))
	})
}

func TestTheMarkOfAPrefixRemovesSpilledValuesAFewAtATime(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		require.NoError(t, c.Node("a").ErasePrefix(t.Context(), "carts", "anna/", func() error { return nil }))
		synctest.Wait()
		require.Less(t, c.status("a").BlockingReads, uint64(numDocuments/4))
		c.Pass(leaveTime)
		require.Zero(t, info(t, c.Node("a"), "carts").Keys)
		require.Zero(t, c.status("a").Bytes)
	})
}

func TestASpilledTableSurvivesAnUnseenDropWithoutBeingLoaded(t *testing.T) {
	withSpilling(t, "a b", func(t *testing.T, c spilling) {
		t.Helper()
		c.Crash("a")
		c.Crash("b")
		c.start("c")
		c.start("d")
		create(t, c.Node("c"), "carts", "")
		drop(t, c.Node("c"))
		c.Pass(time.Second)
		c.start("a")
		c.start("b")
		c.Pass(leaveTime)
		require.Greater(t, info(t, c.Node("a"), "carts").Epoch, uint64(1))
		require.Less(t, c.disks["a"].largestBatch.Load(), int64(spillLimit/4))
		for _, name := range c.Names() {
			c.Crash(name)
		}
		c.start("a")
		c.requireValues("a", 0)
	})
}

func TestWatchesAndScansLoadALargeValueOnlyIfThereIsMemory(t *testing.T) {
	withSpilling(t, "a", func(t *testing.T, c spilling) {
		t.Helper()
		a, memory := c.Node("a"), c.disks["a"].folder.Memory
		large, pattern := fmt.Sprintf(`{"%s":0}`, strings.Repeat("x", 100_000)), kv.Pattern{Key: "large"}
		put(t, a, "carts", "large", large)
		for i := range numDocuments { // so that it leaves memory
			put(t, a, "carts", spillKey(i), spillValue(i, 1))
			c.Pass(25 * time.Millisecond)
		}
		c.Pass(leaveTime)

		memory.Force(spillLimit)
		values := make(chan string, 2)
		changes, err := a.WatchSince(t.Context(), "carts", pattern, kv.SinceStart)
		require.NoError(t, err)
		go func() {
			for change, err := range changes {
				if err != nil || change.Mark == "" {
					values <- string(change.Entry.Value)
					return
				}
			}
		}()
		go func() {
			for entry, err := range a.Scan(t.Context(), "carts", kv.Query{Pattern: pattern}) {
				if err != nil {
					t.Error(err)
				}
				values <- string(entry.Value)
			}
		}()
		c.Pass(2 * time.Second)
		require.Empty(t, values)
		memory.Release(spillLimit)
		require.Equal(t, []string{large, large}, []string{<-values, <-values})
	})
}
