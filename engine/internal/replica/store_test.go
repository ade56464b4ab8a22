package replica_test

import (
	"bytes"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/keycache"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

func TestValuesOfEveryShapeAreCopiedAndStayAsTheyWereRead(t *testing.T) {
	t.Parallel()
	var out, in replica.Buffer
	for _, keyLen := range []int{1, 8, 255, 256} {
		for _, valueLen := range []int{0, 8, 1536, 1537, 1 << 16} {
			a, b, key := open(1), open(2), strings.Repeat("k", keyLen)
			var read, want []replica.Version
			// A new key, an overwrite, a sibling, and a write that resolves the conflict.
			for i, w := range []replica.Write{{}, {Ends: replica.InstantOf(7)}, {Context: clock.Context{}}, {}} {
				value := bytes.Repeat([]byte{byte(i + 1)}, valueLen)
				w.Key, w.Value = key, bytes.Clone(value)
				done, err := a.Set(w)
				require.NoError(t, err)
				require.Equal(t, replica.Done{Dot: dot(1, uint64(i+1)), New: true, NumPrevious: len(b.Get(key))}, done)
				clear(w.Value)
				d, _ := a.DrainTo(&out, 1<<20)
				frame := d.AppendBinary(nil)
				d, err = replica.ParseDeltaTo(&in, frame)
				require.NoError(t, err)
				receive(t, b, d)
				clear(frame)
				a.CollectPasts(nil)
				for _, r := range []*replica.Replica{a, b} {
					vs := r.Get(key)
					read, want = append(read, vs[len(vs)-1]), append(want, replica.Version{Value: value, Ends: w.Ends})
					sole, isSole := r.Sole(key)
					require.Equal(t, len(vs) == 1, isSole && sole.Equals(vs[0]))
				}
			}
			require.True(t, slices.EqualFunc(read, want, replica.Version.Equals), "key of %d, value of %d", keyLen, valueLen)
			requireIntact(t, a, b)
		}
	}
}

func TestWrittenSharesNothingWithTheWrite(t *testing.T) {
	t.Parallel()
	a := open(1)
	for _, text := range []string{"new", "over"} {
		value := []byte(text)
		done := write(t, a, replica.Write{Key: "k", Value: value})
		clear(value)
		require.Equal(t, text, string(done.Versions[0].Value))
	}
}

func TestTrieSplitAroundCorruptFingerprintKeepsItsSums(t *testing.T) {
	t.Parallel()
	a, b := twins(t, 10)
	replica.BreakFingerprint(a, "7", 1)
	for i := range 600 {
		put(t, a, strconv.Itoa(10+i), "pear")
	}
	send(t, a, b)
	require.True(t, a.Mend("7", b.Get("7")))
	requireSame(t, a, b)
	requireIntact(t, a, b)
}

func TestWriteToleratesCorruptFingerprintOfKeyWithAncestry(t *testing.T) {
	t.Parallel()
	a, b := twins(t, 10)
	put(t, a, "7", "pear")
	replica.BreakFingerprint(a, "7", 1)
	put(t, a, "7", "plum")
	send(t, a, b)
	requireSame(t, a, b)
	requireIntact(t, a, b)
}

func TestDeleteToleratesCorruptHashOfKeyWithAncestry(t *testing.T) {
	t.Parallel()
	a, b := twins(t, 10)
	put(t, a, "7", "pear")
	replica.BreakKeyHash(a, "7")
	del(t, a, "7")
	send(t, a, b)
	requireSame(t, a, b)
	requireIntact(t, a, b)
}

func TestWhatWasWrittenAloneReachesOthersByAFullTransfer(t *testing.T) {
	t.Parallel()
	a, b := twins(t, 2)
	done := write(t, a, replica.Write{Key: "0", Delete: true, Alone: true})
	require.Equal(t, done.Dot, a.Newest("0"), "the log had the key")
	send(t, a, b)
	a.Collect(nil)
	write(t, a, replica.Write{Key: "1", Delete: true, Alone: true})
	write(t, a, replica.Write{Key: "2", Value: []byte("pear"), Alone: true})
	require.Zero(t, a.Pending()+a.NumUnstable())
	pull(t, a, b, false)
	requireSame(t, a, b)
}

func TestKeyChangingBehindAGapIsQueuedOnlyAFewTimes(t *testing.T) {
	t.Parallel()
	a, b := open(1), open(2)
	put(t, a, "lost", "1")
	lost := drain(t, a)
	for i := range 200 {
		put(t, a, "hot", strconv.Itoa(i))
		send(t, a, b)
	}
	require.Less(t, replica.NumWaiting(b), 20)
	put(t, b, "own", "1")
	require.Equal(t, []clock.Dot{dot(1, 201), dot(2, 1)}, b.AppendContext(nil, "hot"))
	require.Equal(t, []clock.Dot{dot(2, 1)}, b.AppendContext(nil, "own"))
	receive(t, b, lost)
	require.Zero(t, replica.NumWaiting(b))
	require.Nil(t, b.Pack([]string{"hot"}, 1).Objects[0].Object.Context)
}

func TestMutationsReceivedOutOfOrderAreRepairedFromTheLog(t *testing.T) {
	t.Parallel()
	a, b, c := open(1), open(2), open(3)
	for i := range 2000 {
		put(t, a, strconv.Itoa(i), "apple")
	}
	a.Discard()
	require.Zero(t, a.Pending())
	for keys := range slices.Chunk(slices.Collect(a.Behind("")), 300) {
		receive(t, b, a.Pack(append(keys, keys[0]), 1<<20))
		require.Equal(t, b.Len(), b.NumUnstable())
		require.False(t, b.Plan(actor(3), c.Clock(), false).Full)
		pull(t, b, c, false)
		require.Equal(t, b.Sum(), c.Sum())
	}
	requireSame(t, a, c)
}

func TestDeltaOfManyActorsArrivesAsItWas(t *testing.T) {
	t.Parallel()
	a, b := open(100), open(101)
	for i := range byte(40) {
		writer := open(1 + i)
		put(t, writer, strconv.Itoa(int(i)), "apple")
		send(t, writer, a)
	}
	pull(t, a, b, false)
	requireSame(t, a, b)
}

func TestCorruptFlatCellIsRepairedAndAffectsNoOtherKey(t *testing.T) {
	for _, flips := range [][3]uint64{{1, 0, 0}, {2, 0, 0}, {4, 0, 0}, {0, 1 << 40, 0}, {0, 0, 1 << 40}} {
		a, b := open(1), open(2)
		put(t, a, "k", "apple")
		send(t, a, b)
		for key, author := range map[string]*replica.Replica{"second": open(3), "third": open(4)} {
			put(t, author, key, "pear")
			send(t, author, a, b)
		}
		replica.BreakVersion(a, "k", uint16(flips[0]), flips[1], flips[2])
		broken, _ := scrub(a, 1000, 1<<20)
		require.Equal(t, []string{"k"}, broken)
		require.True(t, a.Mend("k", b.Get("k")))
		broken, _ = scrub(a, 1000, 1<<20)
		require.Empty(t, broken)
		requireSame(t, a, b)
	}
}

func TestDeleteOfAListedKeyKeepsNoValueInMemory(t *testing.T) {
	a, listed := open(1), ""
	put(t, a, "key", "apple")
	for key := range a.All() {
		listed = key
	}
	value := weak.Make(&a.Get("key")[0].Value[0])
	write(t, a, replica.Write{Key: listed, Delete: true})
	runtime.GC()
	require.Nil(t, value.Value())
	require.Equal(t, 1, a.Pending())
}

func TestReadsOfALargeReplicaSeeEveryChange(t *testing.T) {
	t.Parallel()
	const numKeys = keycache.SmallKeys * 5 / 4
	r := open(1)
	set := func(i int, value string, isDelete bool) {
		_, err := r.Set(replica.Write{Key: strconv.Itoa(i), Value: []byte(value), Delete: isDelete, Alone: true, Now: 1})
		require.NoError(t, err)
	}
	count := func() map[string]int {
		found := map[string]int{}
		for i := range numKeys {
			v, _ := r.Sole(strconv.Itoa(i))
			found[string(v.Value)]++
		}
		return found
	}
	for i := range numKeys {
		set(i, "old", false)
	}
	require.Equal(t, map[string]int{"old": numKeys}, count()) // this fills the cache
	for i := range 1000 {
		set(i, "new", i%2 == 0)
	}
	require.Equal(t, map[string]int{"old": numKeys - 1000, "new": 500, "": 500}, count())
}

// A peer sends more writes in one delta than one call strips contexts, and none is missing. If each key were first given
// a context, the rest would keep theirs until the next delta.
func TestDeltaWithoutAGapStoresNoContexts(t *testing.T) {
	t.Parallel()
	a, b := open(1), open(2)
	for i := range replica.MaxStripKeys + 1 {
		put(t, a, strconv.Itoa(i), "v")
	}
	send(t, a, b)
	require.Zero(t, replica.NumWaiting(b))
}
