package ondisk_test

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/disk"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/internal/strong/store/ondisk"
)

func open(t *testing.T) ondisk.Store {
	t.Helper()
	d, err := disk.Open(t.TempDir(), disk.Options{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, d.Close()) })
	return ondisk.Store{Disk: d, Prefix: "p"}
}

// both runs a test against the in-memory store and the on-disk store.
func both(t *testing.T, test func(s store.Store, write func(store.Batch))) {
	t.Helper()
	memory, onDisk := store.NewMemory(), open(t)
	test(memory, memory.Write)
	test(onDisk, func(b store.Batch) { require.NoError(t, onDisk.Write(b)) })
}

func list(t *testing.T, r store.Reader, from, to string, order store.Order, limit int) (all []string) {
	t.Helper()
	require.NoError(t, r.Scan(from, to, order, func(key string, value []byte) bool {
		all = append(all, key+"="+string(value))
		return len(all) < limit
	}))
	return all
}

func TestBufferAndItsFrozenCopiesShowWhatAMapWould(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	anyKey := func() string { return strconv.Itoa(r.IntN(20)) }
	check := func(reader store.Reader, model map[string][]byte) {
		from, to, order, limit := anyKey(), anyKey(), store.Order(r.IntN(2) == 0), 1+r.IntN(10)
		var want []string
		for _, key := range slices.Sorted(maps.Keys(model)) {
			if from <= key && key < to && model[key] != nil {
				want = append(want, key+"="+string(model[key]))
			}
		}
		if order == store.Descending {
			slices.Reverse(want)
		}
		require.Equal(t, want[:min(len(want), limit)], list(t, reader, from, to, order, limit))
		value, err := reader.Get(from)
		require.NoError(t, err)
		require.Equal(t, model[from], value)
	}
	both(t, func(s store.Store, write func(store.Batch)) {
		b, model := store.NewBuffer(s), map[string][]byte{}
		frozen, then := b.Freeze(), maps.Clone(model)
		var batch *store.Batch
		for i := range 1000 {
			key := anyKey()
			model[key] = [][]byte{nil, []byte(strconv.Itoa(i))}[r.IntN(2)]
			b.Set(key, model[key])
			switch i % 12 {
			case 0:
				b.Flush()
				batch = b.Take()
			case 3:
				b.Flush()
				require.Nil(t, b.Take())
				write(*batch)
			case 6:
				b.Written()
			}
			if i%17 == 0 {
				frozen.Close()
				frozen, then = b.Freeze(), maps.Clone(model)
			}
			check(b, model)
			check(frozen, then)
		}
	})
}

func TestLogGoesAheadAndTheRestFollowsAsItWasLastSet(t *testing.T) {
	t.Parallel()
	both(t, func(s store.Store, write func(store.Batch)) {
		b := store.NewBuffer(s)
		b.Set("a", []byte("cleared"))
		b.Queue(store.Op{Kind: store.Clear, Key: "a", To: "c"})
		b.Set("b", []byte("replaced"))
		b.QueueAhead(store.Op{Key: "l", Value: []byte("1")})
		require.Nil(t, b.Take())
		b.SyncAhead()
		write(*b.Take())
		b.Written()
		require.Equal(t, []string{"l=1"}, list(t, s, "", "z", store.Ascending, 9))
		b.Set("b", []byte("2"))
		b.Sync()
		write(*b.Take())
		require.Equal(t, []string{"b=2", "l=1"}, list(t, s, "", "z", store.Ascending, 9))
	})
}

func TestFrozenStoreOutlastsTheReplacementOfItsKeys(t *testing.T) {
	t.Parallel()
	both(t, func(s store.Store, write func(store.Batch)) {
		write(store.Batch{Ops: []store.Op{{Key: "a", Value: []byte("1")}, {Key: "ib", Value: []byte("2")}}})
		frozen := s.Freeze()
		write(store.Batch{Ops: []store.Op{{Kind: store.Clear, To: "c"}, {Kind: store.Lift, Key: "i", To: "j"}, {Kind: store.Clear, Key: "i", To: "j"}}})
		require.Equal(t, []string{"b=2"}, list(t, s, "", "z", store.Ascending, 9))
		require.Equal(t, []string{"a=1", "ib=2"}, list(t, frozen, "", "z", store.Ascending, 9))
	})
}

func TestFrozenStoreEndsWithAnErrorWhenItOrTheDiskIsClosed(t *testing.T) {
	t.Parallel()
	s := open(t)
	closed, forgotten := s.Freeze(), s.Freeze()
	closed.Close()
	_, err := closed.Get("k")
	require.ErrorIs(t, err, disk.ErrClosed)
	require.NoError(t, s.Disk.Close())
	for _, f := range []store.Frozen{forgotten, s.Freeze()} {
		_, err = f.Get("k")
		require.ErrorIs(t, err, disk.ErrClosed)
		f.Close()
	}
}
