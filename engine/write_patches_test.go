package engine_test

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/memory"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/kv"
)

const patchedSize = 10_000

// openPatched returns three nodes with a three-way table, whose key k has a large value.
func openPatched(t *testing.T, level kv.AckLevel) *enginetest.Cluster {
	t.Helper()
	c := openSums(t, kv.TableOptions{Ack: level})
	addPadded(t, c.Node("a"), "k", 1, edited(patchedSize))
	c.Pass(10 * time.Second)
	return c
}

func numRepairs(n *enginetest.Node) uint64 { return n.Stats().RepairsByLog + n.Stats().RepairsByFull }

// The nodes take turns at one key, and each edit reaches the next writer or the third node first.
func TestPatchThatOvertakesItsSourceWaitsForIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const numEdits = 180
		c := openPatched(t, kv.AckLocal)
		c.Net().SetFaults(memory.Faults{Delay: time.Microsecond, Jitter: 200 * time.Microsecond})
		was := plus(get(t, c.Node("a"), "k"), numEdits)
		var missed, repaired uint64
		for _, name := range c.Names() {
			repaired -= c.Node(name).Stats().RepairBytes
		}
		for i := range numEdits {
			addPadded(t, c.Node(c.Names()[i%3]), "k", 1, edited(patchedSize))
			c.Pass(100 * time.Microsecond)
		}
		c.Pass(time.Millisecond)
		for _, name := range c.Names() {
			n := c.Node(name)
			require.Equal(t, was, plus(get(t, n, "k"), 0))
			missed, repaired = missed+n.Stats().MissedPatches, repaired+n.Stats().RepairBytes
		}
		require.Positive(t, missed)
		require.Less(t, repaired, uint64(patchedSize))
	})
}

func TestHotKeyReturnsToPatchesAfterOneRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openPatched(t, kv.AckLocal)
		a, b := c.Node("a"), c.Node("b")
		c.Net().SetFaults(memory.Faults{Delay: 20 * time.Millisecond})
		before := numRepairs(b)
		for i := range 400 {
			if i == 10 {
				c.Net().CutLink("a", "b")
			}
			addPadded(t, a, "k", 1, edited(patchedSize))
			c.Pass(5 * time.Millisecond)
			c.Net().Heal()
		}
		c.Pass(25 * time.Millisecond)
		require.Equal(t, get(t, a, "k").Value, get(t, b, "k").Value)
		t.Log(b.Stats().MissedPatches, "patches were missed, with", numRepairs(b)-before, "repairs")
		require.Positive(t, b.Stats().MissedPatches)
		require.Less(t, b.Stats().MissedPatches, uint64(100))
	})
}

func TestMemberThatNoLongerHasTheSourceGetsTheWholeValue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := enginetest.NewCluster(t, 1)
		c.StartAll("a")
		require.NoError(t, c.Start("b", func(cfg *engine.Config) { cfg.LateBytes = 1 }).AwaitReady(t.Context()))
		a := c.Node("a")
		create(t, a, "carts", "sum")
		put(t, a, "carts", "k", "10")
		addPadded(t, a, "k", 1, edited(patchedSize))
		early := get(t, a, "k")
		require.NoError(t, a.Set(t.Context(), "carts", "k", []byte("20")))
		requireNoHistory(t, c)
		_, err := editPadded(t, a, early, edited(patchedSize)) // at level all
		require.NoError(t, err)
		require.Equal(t, "21", plus(get(t, c.Node("b"), "k"), 0))
	})
}

// Only a has shown the merged value, and no node can merge it again.
func TestBaseThatWasReadElsewhereIsFetchedAsAPatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := enginetest.NewCluster(t, 1)
		require.NoError(t, cluster.Start("c", ofProtocolLevel(releasedLevel)).AwaitReady(t.Context()))
		cluster.StartAll("a", "b")
		a, b := cluster.Node("a"), cluster.Node("b")
		change := func(at *enginetest.Node, read kv.Entry, field string) {
			value := strings.Replace(string(read.Value), field+`":0`, field+`":1`, 1)
			require.NoError(t, tryPut(t.Context(), at, "k", value, kv.WithContext(read.Context)))
		}
		create(t, a, "carts", "fields")
		put(t, a, "carts", "k", `{"a":0,"b":0,"c":0,"d":0,"text":"`+strings.Repeat("x", 100_000)+`"}`)
		first := get(t, a, "k")
		change(a, first, "a")
		change(a, first, "b")
		merged := get(t, a, "k")
		change(a, merged, "c")
		requireNoHistory(t, cluster)
		before := bytesSent(cluster)
		change(b, merged, "d")
		cluster.Pass(time.Millisecond)
		t.Log(bytesSent(cluster)-before, "bytes")
		require.Less(t, bytesSent(cluster)-before, uint64(6000))
		require.Equal(t, 4, strings.Count(string(get(t, a, "k").Value), ":1"))
	})
}

func bytesSent(c *enginetest.Cluster) (n uint64) {
	for _, name := range c.Names() {
		n += c.Node(name).SentBytes()
	}
	return n
}

// countingDisk counts the bytes of the values that are written.
type countingDisk struct {
	engine.Disk

	bytes *atomic.Int64
}

func (d countingDisk) Write(changes []engine.DiskChange) error {
	for _, c := range changes {
		d.bytes.Add(int64(len(c.Key) + len(c.Value)))
	}
	return d.Disk.Write(changes)
}

// The database writes them to its log, and those that are not overwritten soon once more to a table.
func TestEditHandsTheDiskOnlyPatches(t *testing.T) {
	for _, size := range []int{100_000, 1 << 20} {
		t.Run(strconv.Itoa(size), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const numEdits = 5
				c, written := enginetest.NewCluster(t, 1), &atomic.Int64{}
				for _, name := range []string{"a", "b"} {
					count := func(cfg *engine.Config) { cfg.Disk = countingDisk{cfg.Disk, written} }
					require.NoError(t, c.Start(name, new(enginetest.Disk).Use, count).AwaitReady(t.Context()))
				}
				create(t, c.Node("a"), "carts", "sum")
				_, err := c.Node("a").AlterTable(t.Context(), "carts", kv.TableOptions{Storage: kv.OnDisk})
				require.NoError(t, err)
				put(t, c.Node("a"), "carts", "k", "10")
				addPadded(t, c.Node("a"), "k", 1, edited(size))
				requireNoHistory(t, c)
				written.Store(0)
				for range numEdits {
					addPadded(t, c.Node("a"), "k", 1, edited(size))
					if size > 100_000 { // the records of larger values get no second patch
						requireNoHistory(t, c)
					}
				}
				requireNoHistory(t, c)
				require.Less(t, float64(written.Load())/2/numEdits/float64(size), 0.01)
			})
		})
	}
}
