package replica_test

import (
	"bytes"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/scratch"
)

// spiller is the scratch file of a test's replicas.
type spiller struct {
	*scratch.File

	t        *testing.T
	folder   *scratch.Folder
	numReads int
}

func newSpiller(t *testing.T) *spiller {
	t.Helper()
	folder := scratch.New(scratch.Config{})
	return &spiller{File: folder.NewFile(), t: t, folder: folder}
}

func (sp *spiller) MustLoad(s replica.Spilled) replica.Version {
	sp.numReads++
	b, err := sp.Read(s.Place())
	require.NoError(sp.t, err)
	v, ok := s.With(b)
	require.True(sp.t, ok)
	return v
}

func (sp *spiller) newReplica(id byte) *replica.Replica {
	r := replica.New(clock.ActorFrom([clock.ActorSize]byte{id}), replica.Options{})
	r.UseScratch(sp)
	return r
}

func (sp *spiller) write(r *replica.Replica, key string, value []byte) {
	_, err := r.Write(replica.Write{Key: key, Value: value, Now: 1 << 20, Author: &merge.Metadata{User: "anna"}, OmitsAncestry: true})
	require.NoError(sp.t, err)
	r.Discard()
}

func (sp *spiller) store(r *replica.Replica, key string) *replica.Spillable {
	s, ok := r.Spillable(key, replica.MinSpilledBytes)
	require.True(sp.t, ok)
	require.NoError(sp.t, s.Store(sp.File))
	return &s
}

func isUnused(string) bool { return false }

func (sp *spiller) spill(r *replica.Replica, key string) bool {
	return r.Spill(sp.store(r, key), isUnused)
}

func (sp *spiller) takenBytes() int64 {
	require.NoError(sp.t, sp.ClearFreed())
	return sp.folder.Bytes()
}

func TestEveryKindOfCellIsWholeWhileSpilledAndAfterwards(t *testing.T) {
	for _, key := range []string{"k", strings.Repeat("k", 300)} {
		for _, size := range []int{replica.MinSpilledBytes, 5000} {
			sp := newSpiller(t)
			r := sp.newReplica(1)
			sp.write(r, key, bytes.Repeat([]byte("v"), size))
			want, memory, counts := r.Get(key), r.Memory(), r.SpillCounts()
			_, hash, _ := r.SoleHash(key)
			require.True(t, sp.spill(r, key))
			require.Less(t, r.Memory().Data, memory.Data-int64(size/2))
			require.Empty(t, r.Scrub(&replica.Scrub{}, 1, 1).Broken)
			_, spilledHash, _ := r.SoleHash(key)
			require.Equal(t, hash, spilledHash)
			require.Zero(t, sp.numReads)
			require.Equal(t, want, r.Get(key))

			s, _ := r.Spilled(key)
			r.Unspill(&s, sp.MustLoad(s))
			require.Zero(t, sp.takenBytes())
			require.Equal(t, want, r.Get(key))
			require.Equal(t, memory, r.Memory())
			require.Equal(t, counts, r.SpillCounts())
		}
	}
}

func TestAWriteWinsAgainstAValueThatIsOnItsWay(t *testing.T) {
	sp := newSpiller(t)
	r, value := sp.newReplica(1), func(b string) []byte { return bytes.Repeat([]byte(b), 512) }
	sp.write(r, "k", value("1"))
	leaving := sp.store(r, "k")
	sp.write(r, "k", value("2"))
	require.False(t, r.Spill(leaving, isUnused))
	require.Zero(t, sp.takenBytes())

	require.True(t, sp.spill(r, "k"))
	s, _ := r.Spilled("k")
	returning := sp.MustLoad(s)
	sp.write(r, "k", value("3"))
	require.Zero(t, sp.takenBytes())
	require.True(t, sp.spill(r, "k"))
	r.Unspill(&s, returning)
	require.Equal(t, value("3"), r.Get("k")[0].Value)
	_, ok := s.With(value("3"))
	require.False(t, ok, "its place has been used again")
}

func TestAnUnsavedOrCorruptValueStays(t *testing.T) {
	sp := newSpiller(t)
	r := sp.newReplica(1)
	r.BeginKeeping()
	sp.write(r, "k", make([]byte, 512))
	_, mayLeave := r.Spillable("k", 1)
	require.False(t, mayLeave)
	r.Keep(nil)
	r.Get("k")[0].Value[0] ^= 1
	require.False(t, sp.spill(r, "k"))
}

func TestStrippingManyContextsLoadsNothingAndSurvivesACrash(t *testing.T) {
	const numKeys = 20
	sp, disk := newSpiller(t), map[string][]byte{}
	from, to := sp.newReplica(1), sp.newReplica(2)
	keep := func(r *replica.Replica) (state []byte) {
		batch, _ := r.Keep(nil)
		for _, o := range batch.Objects {
			disk[o.Key] = o.Object
		}
		return batch.State
	}
	to.BeginKeeping()
	sp.write(from, "late", make([]byte, 512))
	var keys []string
	for i := range numKeys {
		keys = append(keys, strconv.Itoa(i))
		sp.write(from, keys[i], make([]byte, 512))
	}
	_, err := to.Receive(from.Pack(keys, 1<<20))
	require.NoError(t, err)
	during, err := replica.RestoreWith(sp, sp.spill, to.Self(), replica.Options{}, keep(to), maps.All(disk))
	require.NoError(t, err)
	require.Equal(t, to.Context("7"), during.Context("7"))
	require.Less(t, during.Memory().Data, int64(numKeys*200), "the keys share one context")

	_, err = during.Receive(from.Pack([]string{"late"}, 1<<20))
	require.NoError(t, err)
	state := keep(during)
	require.Zero(t, sp.numReads)
	require.ElementsMatch(t, keys, during.TakeOutdated())
	after, err := replica.RestoreWith(sp, sp.spill, to.Self(), replica.Options{}, state, maps.All(disk))
	require.NoError(t, err)
	require.ElementsMatch(t, keys, after.TakeOutdated())

	to.DropFromContexts(func(a clock.Actor) bool { return a == from.Self() })
	require.Empty(t, to.Context("7"))

	delete(disk, "late")
	before := sp.takenBytes()
	damaged, err := replica.RestoreWith(sp, sp.spill, to.Self(), replica.Options{}, state, maps.All(disk))
	require.Error(t, err)
	require.Equal(t, int64(numKeys*512), sp.takenBytes()-before)
	require.Equal(t, make([]byte, 512), damaged.Get("7")[0].Value)
	require.Equal(t, numKeys+1, sp.numReads)
	require.Less(t, damaged.Memory().Data, int64(numKeys*200))
	require.Equal(t, after.Context("7"), damaged.Context("7"))

	numCalls := 0
	givesUpInTheCopy := func(*replica.Replica, string) bool {
		numCalls++
		return numCalls <= numKeys
	}
	damaged, _ = replica.RestoreWith(sp, givesUpInTheCopy, to.Self(), replica.Options{}, state, maps.All(disk))
	require.Nil(t, damaged)
}

func TestOneCallExpiresOnlyAFewSpilledValues(t *testing.T) {
	sp := newSpiller(t)
	r := sp.newReplica(1)
	for i := range 6 {
		_, err := r.Write(replica.Write{Key: strconv.Itoa(i), Value: make([]byte, 128<<10), Ends: replica.InstantOf(1000)})
		require.NoError(t, err)
		r.Discard()
		require.True(t, sp.spill(r, strconv.Itoa(i)))
	}
	require.Len(t, r.Expire(replica.InstantOf(2000), 100), 2)
	require.Len(t, r.ExpireOwn(replica.InstantOf(2000), 100, func(replica.Instant) bool { return false }), 2)
}
