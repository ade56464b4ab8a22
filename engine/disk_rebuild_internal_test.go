package engine

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func bytesOf(changes []DiskChange) (n int) {
	for _, c := range changes {
		n += len(c.Value)
	}
	return n
}

// withoutDisk returns a node whose disk failed after it had stored the given number of 10 kB keys,
// and a peer b with a working disk.
func withoutDisk(t *testing.T, keys int) *testCluster {
	t.Helper()
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.run(time.Second)
	value := strings.Repeat("v", 10_000)
	for i := range keys {
		f.put("a", "t", fmt.Sprint("key ", i), value)
	}
	f.run(time.Second)
	f.core("a").shared.store.dirtySet.Load().failed.Store(true)
	f.change = func(c *Config) { c.DiskFails = c.Name == "a" }
	f.run(6 * time.Second)
	require.Contains(t, f.ready(), "a")
	require.False(t, f.core("a").shared.store.hasDisk())
	return f
}

func TestDiskGetsEverythingInChunksAndCountsAtTheEnd(t *testing.T) {
	const keys = 500
	f := withoutDisk(t, keys)
	old, isInstalled := len(f.disks["a"]), false
	f.replaceDisk()
	for chunks := 0; !f.core("a").shared.store.hasDisk(); chunks++ {
		require.Less(t, chunks, 100)
		f.put("a", "t", fmt.Sprint("key ", chunks), "changed")
		f.put("a", "t", fmt.Sprint("new ", chunks), "new")
		f.remove("a", "t", fmt.Sprint("key ", keys-1-chunks))
		f.saved = nil
		f.run(TickInterval / 2)
		for _, s := range f.saved {
			require.Less(t, bytesOf(s.Changes), 2*backfillBytes)
			isInstalled = isInstalled || s.install
		}
		if !isInstalled {
			require.Len(t, f.disks["a"], old, "a later process finds what was there before")
		}
	}
	f.change = nil
	held := func() (out []string) {
		for i := range keys {
			out = append(out, f.values("a", "t", fmt.Sprint("key ", i)), f.values("a", "t", fmt.Sprint("new ", i)))
		}
		return out
	}
	f.run(time.Second)
	before := held()
	require.Contains(t, before, "changed")
	f.kill("a")
	f.start("a")
	require.Equal(t, before, held())
}

func TestTableThatIsDroppedMeanwhileIsNotOnTheNewDisk(t *testing.T) {
	f := withoutDisk(t, 500)
	f.create("a", "other", kv.TableOptions{Storage: kv.OnDisk})
	f.put("a", "other", "k", "v")
	f.replaceDisk()
	f.run(TickInterval)
	require.False(t, f.core("a").shared.store.hasDisk())
	f.call("a", func(ctx context.Context, e *Engine) error { return e.DropTable(ctx, "t") })
	f.run(time.Second)
	require.True(t, f.core("a").shared.store.hasDisk())
	for key := range f.disks["a"] {
		require.False(t, strings.HasPrefix(key, string(partitionKeyByte)+"t\x00"), "%q", key)
	}
	f.kill("a")
	f.start("a")
	require.Equal(t, "v", f.values("a", "other", "k"))
}

// Others may count on the node's disk, so without one it must continue as a new incarnation.
func TestNodeWhoseDiskIsReplacedIsAnotherIncarnation(t *testing.T) {
	f := alone(t)
	f.put("a", "t", "k", "v")
	before := f.core("a").shared.cfg.Actor
	f.change = func(c *Config) { c.DiskFails = c.Name == "a" }
	f.replaceDisk()
	f.run(time.Second)
	require.NotEqual(t, before, f.core("a").shared.cfg.Actor)
	require.False(t, f.core("a").shared.store.hasDisk())
	f.replaceDisk()
	f.run(time.Second)
	require.True(t, f.core("a").shared.store.hasDisk())
	f.kill("a")
	f.start("a")
	require.Equal(t, "v", f.values("a", "t", "k"))
}

func TestNodeThatClosesWithTheLastChunkHasItsDisk(t *testing.T) {
	f := withoutDisk(t, 1)
	f.replaceDisk()
	n := f.nodes["a"]
	for isLast := false; !isLast; {
		in := append(n.in, Tick{})
		n.in = nil
		for _, e := range n.d.Step(f.now, in...) {
			if s, is := e.(Save); is && s.install {
				require.NoError(t, s.Write())
				isLast = true
				break
			}
			f.perform(n, e)
		}
	}
	f.put("a", "t", "later", "v")
	_, carried, err := n.d.Close(f.now)
	require.NoError(t, err)
	f.change = nil
	f.boot("a", carried)
	require.True(t, f.core("a").shared.store.hasDisk())
	f.kill("a")
	f.start("a")
	require.Equal(t, "v", f.values("a", "t", "later"))
}

func TestWritesToReplayStayOnTheOldDiskUntilTheyAreReplayed(t *testing.T) {
	f, slow := withReplaySet(t)
	f.core("a").shared.store.dirtySet.Load().failed.Store(true)
	f.change = func(c *Config) { c.DiskFails = c.Name == "a" }
	f.run(time.Second)
	f.replaceDisk()
	f.run(time.Second)
	f.change = nil
	f.kill("a")
	f.start("a")
	*slow = false
	f.run(10 * time.Second)
	require.Len(t, f.ready(), 3)
	require.Equal(t, "v", f.values("a", "ours", "k"))
}

// The catalogue record that a has a disk could be sent before the writes that a has acknowledged
// meanwhile are on that disk.
func TestQuorumCountsNobodyWhoseDiskLacksTheWrite(t *testing.T) {
	f := newTestCluster(t, "a", "b", "c")
	f.run(6 * time.Second)
	f.create("b", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.run(time.Second)
	f.core("a").shared.store.dirtySet.Load().failed.Store(true)
	f.change = func(c *Config) { c.DiskFails = c.Name == "a" }
	f.run(6 * time.Second)
	require.False(t, f.core("a").shared.store.hasDisk())
	f.deliver = func(from, to string, _ Transmit) bool { return from != "c" || to != "b" } // c is silent towards b for a moment

	// a's saves are slow: each is written when the test says so
	var held []Save
	step := func(name string) {
		n := f.nodes[name]
		in := append(n.in, Tick{})
		n.in = nil
		for _, e := range n.d.Step(f.now, in...) {
			if s, is := e.(Save); is && name == "a" {
				held = append(held, s)
				continue
			}
			f.perform(n, e)
		}
	}
	write := func() {
		f.nodes["a"].in = append(f.nodes["a"].in, Saved{Number: held[0].Number, Err: held[0].Write()})
		held = held[1:]
	}
	f.replaceDisk()
	step("a")
	for !held[0].install {
		write()
		step("a")
	}
	acked, failed := false, error(nil)
	_, err := f.nodes["b"].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Put(ctx, "t", []kv.KV{{Key: "k", Value: []byte("v")}}, kv.WithAck(kv.AckQuorum))
		return err
	}, func(_ int, err error) { acked, failed = true, err })
	require.NoError(t, err)
	for range 6 {
		step("b")
		step("a")
	}
	require.False(t, acked, "a counts for nothing yet")
	write() // the last chunk, which was collected before the write
	for range 6 {
		step("a")
		step("b")
	}
	require.NotEmpty(t, held, "what came meanwhile is not on a's disk")
	onDisk := false
	for key := range f.disks["a"] {
		onDisk = onDisk || strings.HasSuffix(key, "ok")
	}
	require.False(t, acked && failed == nil && !onDisk, "a quorum of three is acknowledged, and one disk has it")
}

func TestProcessThatExitsAsItsDiskIsReplacedFindsEverythingAgain(t *testing.T) {
	for _, keys := range []int{0, 20, 500} {
		f := withoutDisk(t, keys)
		f.replaceDisk()
		before := len(f.saved)
		for !slices.ContainsFunc(f.saved[before:], func(s Save) bool { return s.install }) {
			f.run(TickInterval / 2)
		}
		f.kill("a")
		f.start("a")
		table, err := f.core("a").shared.store.table("t")
		require.NoError(t, err)
		require.Len(t, slices.Collect(table.allKeys()), keys)
	}
}

func TestKeysWithoutAClockAreDamage(t *testing.T) {
	f := alone(t)
	f.put("a", "t", "k", "v")
	f.run(time.Second)
	for key := range f.disks["a"] {
		if strings.HasPrefix(key, string(partitionKeyByte)+"t\x00") && key[len(key)-1] == stateKeyByte {
			delete(f.disks["a"], key)
		}
	}
	_, damage, err := Reopen(f.disks["a"])
	require.NoError(t, err)
	require.ErrorContains(t, damage, `of table "t"`)
}
