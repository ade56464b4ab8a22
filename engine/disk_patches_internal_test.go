package engine

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/kv"
)

// countingDisk adds up the values that are written.
type countingDisk struct {
	Records

	bytes *int
}

func (d countingDisk) Write(changes []DiskChange) error {
	*d.bytes += bytesOf(changes)
	return d.Records.Write(changes)
}

// withDocuments starts nodes with the three-way table t on disk.
func withDocuments(t *testing.T, change func(*Config), names ...string) *testCluster {
	t.Helper()
	f := newTestCluster(t)
	f.change = change
	for _, name := range names {
		f.start(name)
	}
	f.run(6 * time.Second)
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, "sum", []byte("sum"), kv.Limits{})
		return err
	})
	f.run(time.Second)
	f.create("a", "t", kv.TableOptions{Handler: "sum", Merge: kv.MergeThreeWay, Storage: kv.OnDisk})
	f.run(time.Second)
	return f
}

func randomText(random *rand.Rand, size int) string {
	text := make([]byte, size)
	for i := range text {
		text[i] = byte('a' + random.IntN(26))
	}
	return string(text)
}

func typeInto(random *rand.Rand, text string) string {
	at := random.IntN(len(text) + 1)
	return text[:at] + "!" + text[at:]
}

// save puts a value at a, and gives all nodes time to store it.
func (f *testCluster) save(key, value string) {
	f.t.Helper()
	f.put("a", "t", key, value)
	f.run(2 * TickInterval)
}

// patchRows returns the keys of the patches on a's disk.
func (f *testCluster) patchRows() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.disks["a"])), func(row string) bool {
		id, ok := partitionOf([]byte(row))
		return !ok || !strings.HasPrefix(row, string(patchKey(partitionKey(id), "")))
	})
}

// storedValues returns what a node would load of some keys if it crashed now.
func (f *testCluster) storedValues(name string, keys ...string) map[string]string {
	f.t.Helper()
	carried, damage, err := Reopen(f.disks[name])
	require.NoError(f.t, err)
	require.NoError(f.t, damage)
	table, err := carried.store.table("t")
	require.NoError(f.t, err)
	values := map[string]string{}
	for _, key := range keys {
		if v, ok := table.partition(key).sole(key); ok && !v.Deleted {
			values[key] = string(v.Value)
		}
	}
	return values
}

func TestATypedKeyWritesNoMoreInALargeDocumentThanInASmallOne(t *testing.T) {
	t.Parallel()
	written := func(size int) (bytes int) {
		f := withDocuments(t, func(c *Config) { c.Disk = countingDisk{c.Disk.(Records), &bytes} }, "a")
		random := rand.New(rand.NewPCG(1, 2))
		text := randomText(random, size)
		f.save("k", text)
		bytes = 0
		for range 600 {
			text = typeInto(random, text)
			f.save("k", text)
		}
		require.Equal(t, map[string]string{"k": text}, f.storedValues("a", "k"))
		return bytes
	}
	require.LessOrEqual(t, written(100_000), written(5_000))
}

func TestEveryBatchLeavesTheCurrentValuesAndNoOtherPatches(t *testing.T) {
	t.Parallel()
	keys, sizes := []string{"k", "k\x00", "l"}, []int{10, replica.LargeObjectBytes - 2, replica.LargeObjectBytes, 30_000}
	numPatched := 0
	for seed := range uint64(4) {
		f, random, want := withDocuments(t, nil, "a", "b"), rand.New(rand.NewPCG(seed, 0)), map[string]string{}
		change := func(key string) {
			switch chance := random.IntN(20); {
			case chance == 0:
				delete(want, key)
				f.remove("a", "t", key)
				return
			case chance == 1 || want[key] == "":
				want[key] = randomText(random, sizes[random.IntN(len(sizes))])
			case chance == 2:
				want[key] = want[key][:len(want[key])/2+1]
			default:
				want[key] = typeInto(random, want[key])
			}
			f.put("a", "t", key, want[key])
		}
		for step := range 120 {
			for range 1 + random.IntN(3) {
				change(keys[random.IntN(len(keys))])
			}
			f.run(2 * TickInterval)
			require.Equal(t, want, f.storedValues("a", keys...), "seed %d, step %d", seed, step)
			require.Equal(t, want, f.storedValues("b", keys...), "seed %d, step %d", seed, step)
			numPatched += len(f.patchRows())
			if step%40 == 20 {
				f.start("a")
				f.run(10 * time.Second)
			}
		}
		for key := range want {
			f.save(key, "small")
		}
		require.Empty(t, f.patchRows())
	}
	require.Greater(t, numPatched, 100)
}

func TestEditsDuringABackfillLeaveNoPatchOfAnotherBase(t *testing.T) {
	t.Parallel()
	f, random, want := withDocuments(t, nil, "a", "b"), rand.New(rand.NewPCG(1, 2)), map[string]string{}
	keys := make([]string, 24)
	for i := range keys {
		keys[i] = strconv.Itoa(i)
		want[keys[i]] = randomText(random, backfillBytes/3)
		f.save(keys[i], want[keys[i]])
	}
	// One of these keys is edited several times before the backfill reaches it, and never afterwards.
	for _, key := range []string{"0", "5", "9"} {
		f.changeStorage(kv.InMemory)
		f.run(2 * time.Second)
		f.changeStorage(kv.OnDisk)
		for range 4 {
			want[key] = typeInto(random, want[key])
			f.put("a", "t", key, want[key])
			f.run(TickInterval / 2)
		}
		f.run(2 * time.Second)
		require.True(t, f.isOnDisk())
		require.True(t, maps.Equal(want, f.storedValues("a", keys...)), key)
	}
	f.save("0", want["0"]+"!")
	require.NotEmpty(t, f.patchRows(), "patches resume after the backfill")
}

func TestADeletedValueDoesNotRemainAsTheBaseOfItsSuccessor(t *testing.T) {
	t.Parallel()
	f, text := withDocuments(t, nil, "a"), randomText(rand.New(rand.NewPCG(1, 2)), 30_000)
	f.save("k", "secret"+text)
	f.save("k", "secret!"+text)
	require.Len(t, f.patchRows(), 1)
	f.remove("a", "t", "k")
	f.save("k", text) // in the same batch
	f.run(10 * time.Second)
	for row, value := range f.disks["a"] {
		require.False(t, bytes.Contains(value, []byte("secret")), "%q", row)
	}
}

func TestAKeyWhosePatchIsDamagedIsRepairedAndNeverGoesBack(t *testing.T) {
	t.Parallel()
	f, text := withDocuments(t, nil, "a", "b"), randomText(rand.New(rand.NewPCG(1, 2)), 30_000)
	f.save("k", text)
	f.save("k", text+"!")
	f.run(10 * time.Second)
	f.kill("a")
	require.Len(t, f.patchRows(), 1)
	p := f.disks["a"][f.patchRows()[0]]
	p[len(p)/2] ^= 1

	carried, damage, err := Reopen(f.disks["a"])
	require.NoError(t, err)
	require.ErrorContains(t, damage, `the patch of key "k"`)
	f.boot("a", carried)
	require.Empty(t, f.values("a", "t", "k"))
	f.run(20 * time.Second)
	for _, name := range []string{"a", "b"} {
		require.Equal(t, map[string]string{"k": text + "!"}, f.storedValues(name, "k"))
	}
}

func TestAnUnreadableBaseIsReplaced(t *testing.T) {
	t.Parallel()
	object := DiskChange{Key: []byte("object"), Value: make([]byte, 2*replica.LargeObjectBytes), mayBecomePatch: true}
	changes, disk := []DiskChange{object, {Key: []byte("patch")}}, Records{"object": object.Value}
	require.Equal(t, []DiskChange{{Key: []byte("patch"), Value: patch.Make(object.Value, object.Value, patch.XXH3)}}, withPatches(disk, changes))
	require.Equal(t, changes, withPatches(unreadableDisk{disk}, changes))
}

// unreadableDisk reports damage after each scan.
type unreadableDisk struct{ Records }

func (d unreadableDisk) Scan(from, until []byte, yield func(key, value []byte) bool) error {
	_ = d.Records.Scan(from, until, yield)
	return replica.ErrMalformed
}

func TestNoPatchIsStoredWhileAMemberCouldStillBeDowngraded(t *testing.T) {
	t.Parallel()
	for _, level := range []kv.Release{level17 - 1, level17} {
		f := withDocuments(t, func(c *Config) {
			if c.Name == "b" {
				c.Release = level
			}
		}, "a", "b")
		text := randomText(rand.New(rand.NewPCG(1, 2)), 30_000)
		f.save("k", text)
		f.save("k", text+"!")
		node, _, err := readRecord[nodeRecord](f.disks["a"], nodeKey())
		require.NoError(t, err)
		require.Equal(t, level == level17, len(f.patchRows()) > 0)
		require.Equal(t, level == level17, node.Format == removalsDiskFormat)
	}
}
