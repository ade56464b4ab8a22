package engine

import (
	"context"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// storageChangeKeys is enough keys for a backfill of several chunks.
const storageChangeKeys = 120

// withBackfill returns the nodes a and b with such a table.
func withBackfill(t *testing.T, storage kv.Storage) *testCluster {
	t.Helper()
	f := newTestCluster(t, "a", "b")
	f.run(6 * time.Second)
	f.create("a", "t", kv.TableOptions{Storage: storage})
	f.run(time.Second)
	for i := range storageChangeKeys {
		f.put("a", "t", strconv.Itoa(i), strings.Repeat("v", 3*backfillBytes/storageChangeKeys))
	}
	f.run(time.Second)
	return f
}

func (f *testCluster) changeStorage(to kv.Storage) {
	f.t.Helper()
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.AlterTable(ctx, "t", kv.TableOptions{Storage: to})
		return err
	})
}

func (f *testCluster) isOnDisk() bool {
	fact, _ := f.core("a").shared.store.tableFact("t")
	return fact.Options.Storage == kv.OnDisk
}

// removeThen deletes a key at a, and calls acked when that is acknowledged.
func (f *testCluster) removeThen(key string, level kv.AckLevel, acked func()) {
	f.t.Helper()
	waits, err := f.nodes["a"].d.Call(func(ctx context.Context, e *Engine) error {
		_, err := e.Delete(ctx, "t", []string{key}, kv.WithAck(level))
		return err
	}, func(_ int, err error) {
		require.NoError(f.t, err)
		acked()
	})
	require.NoError(f.t, err)
	if !waits {
		acked()
	}
}

// found returns the keys that a restart would find on a node's disk.
func (f *testCluster) found(name string) map[string]bool {
	f.t.Helper()
	carried, damage, err := Reopen(f.disks[name])
	require.NoError(f.t, err)
	require.NoError(f.t, damage)
	out := map[string]bool{}
	for key := range carried.store.tables["t"].allKeys() {
		out[key] = true
	}
	return out
}

func TestCrashAtAnyBatchOfAChangeOfStorage(t *testing.T) {
	testsize.SkipUnderRace(t)
	for _, dead := range testsize.Pick([][]string{{"a", "b"}}, [][]string{{"a"}, {"b"}, {"a", "b"}}) {
		for steps, isOver := 1, false; !isOver; steps++ {
			require.Less(t, steps, 50)
			isOver = crashAfter(t, steps, dead)
		}
	}
}

// crashAfter moves a table to memory and back while keys are deleted, and kills nodes after some
// steps, each of which writes at most one batch. It reports whether the table was on disk again by
// then.
func crashAfter(t *testing.T, steps int, dead []string) (isOver bool) {
	t.Helper()
	random := rand.New(rand.NewPCG(uint64(dead[0][0]), uint64(len(dead))))
	f, back, order := withBackfill(t, kv.OnDisk), random.IntN(4), random.Perm(storageChangeKeys)
	var deleted []string
	f.saved = nil
	f.changeStorage(kv.InMemory)
	for step := range steps {
		key := strconv.Itoa(order[step])
		f.removeThen(key, kv.AckAll, func() { deleted = append(deleted, key) })
		if step == back {
			f.changeStorage(kv.OnDisk)
		}
		f.run(TickInterval / 2)
	}
	for _, s := range f.saved {
		require.Less(t, bytesOf(s.Changes), 2*backfillBytes)
	}
	isOver = f.isOnDisk()
	for _, name := range dead {
		f.kill(name)
		f.start(name)
	}
	f.run(5 * time.Second)
	require.Equal(t, steps > back, f.isOnDisk(), "the change continues")
	require.Equal(t, f.nodes["a"].d.Digests(), f.nodes["b"].d.Digests())
	for _, key := range deleted {
		require.Empty(t, f.values("a", "t", key), "%v after %d steps", dead, steps)
	}
	if isOver || len(dead) == 1 {
		for _, i := range order[steps:] {
			require.NotEmpty(t, f.values("a", "t", strconv.Itoa(i)), "%v after %d steps", dead, steps)
		}
	}
	return isOver
}

func TestMemberThatWasDownCountsOnceItHasWrittenTheTable(t *testing.T) {
	f := withBackfill(t, kv.InMemory)
	f.deliver = func(string, string, Transmit) bool { return false }
	f.run(3 * time.Second)
	f.changeStorage(kv.OnDisk)
	f.run(time.Second)
	require.True(t, f.isOnDisk())
	f.deliver = func(_, _ string, e Transmit) bool { return frameKind(e.Payload[1]) != frameClocks } // b does not learn of it
	f.run(time.Second)
	var found map[string]bool
	f.removeThen("0", kv.AckQuorum, func() { found = f.found("b") })
	f.run(4 * TickInterval)
	f.deliver = nil
	f.run(5 * time.Second)
	require.Len(t, found, storageChangeKeys-1)
}

func TestNothingStaysOnDiskOfATableInMemory(t *testing.T) {
	for _, storage := range []kv.Storage{kv.OnDisk, kv.InMemory} {
		f := withBackfill(t, storage)
		f.changeStorage(kv.OnDisk)
		f.run(TickInterval)
		f.changeStorage(kv.InMemory)
		f.removeThen("0", kv.AckLocal, func() { require.Empty(t, f.found("a"), "a crash would bring the key back") })
		f.run(time.Second)
		for name, disk := range f.disks {
			require.False(t, f.core(name).shared.store.tables["t"].parts[0].isPersistent(), "writers do not wait for a disk")
			for key := range disk {
				require.NotContains(t, key, string(partitionKeyByte)+"t\x00")
			}
		}
	}
}

func TestStorageChangeContinuesAfterARestartInPlace(t *testing.T) {
	f := withBackfill(t, kv.InMemory)
	f.changeStorage(kv.OnDisk)
	f.run(TickInterval)
	f.restart("a")
	f.run(3 * time.Second)
	require.True(t, f.isOnDisk())
	require.Len(t, f.found("a"), storageChangeKeys)
}

func TestTableThatMovesToDiskDuringARebuildGetsThere(t *testing.T) {
	f := withoutDisk(t, 300)
	f.changeStorage(kv.InMemory)
	f.replaceDisk()
	f.run(TickInterval / 2)
	f.changeStorage(kv.OnDisk)
	f.run(2 * time.Second)
	require.True(t, f.core("a").shared.store.hasDisk())
	require.Len(t, f.found("a"), 300)
}

func TestSecondChangeToDiskLeavesTheTableThere(t *testing.T) {
	f := withBackfill(t, kv.InMemory)
	stale, err := f.core("a").shared.store.table("t")
	require.NoError(t, err)
	f.changeStorage(kv.OnDisk)
	f.run(2 * time.Second)
	_, _, err = f.core("a").shared.beginStorageChange(stale, kv.OnDisk)
	require.NoError(t, err)
	require.True(t, f.isOnDisk())
}

func TestDropThatEndsLateLeavesTheNextTableOnDisk(t *testing.T) {
	f := withBackfill(t, kv.InMemory)
	f.call("b", func(ctx context.Context, e *Engine) error { return e.DropTable(ctx, "t") })
	f.run(200 * time.Millisecond)
	f.create("a", "t", kv.TableOptions{})
	f.changeStorage(kv.OnDisk)
	f.run(time.Second)
	f.core("b").shared.dropAltered("t")
	f.run(time.Second)
	require.True(t, f.isOnDisk())
}

func TestNodeAgreesToNoRetirementDuringABackfill(t *testing.T) {
	f := withBackfill(t, kv.InMemory)
	c := &f.core("a").retirement
	retirement := retireProposal{Actor: clock.ActorFrom([16]byte{99}), Digest: c.entriesDigest(nil)}
	f.changeStorage(kv.OnDisk)
	require.False(t, c.agrees(retirement))
	f.run(3 * time.Second)
	require.True(t, c.agrees(retirement))
}
