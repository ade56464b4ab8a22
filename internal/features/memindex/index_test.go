package memindex_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/memindex"
	"github.com/kvnode/kvnode/internal/model/backend"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

// source is one partition, which counts how it is read.
type source struct {
	documents     map[string]memindex.Document
	rules         uint64
	builds, reads int
	onRead        func()
	// room is nil for no limit.
	room *int64
}

func (s *source) Room() int64 {
	if s.room == nil {
		return 1 << 60
	}
	return *s.room
}

func (s *source) Rules() uint64 { return s.rules }

func (*source) Bytes() int64 { return 0 }

func (s *source) All() (all []memindex.Document) {
	s.builds++
	for _, d := range s.documents {
		if d.Kind != memindex.Single {
			d.Value = nil
		}
		all = append(all, d)
	}
	return all
}

func (s *source) Read(_ context.Context, key string) memindex.Document {
	if s.reads++; s.onRead != nil {
		s.onRead()
	}
	d := s.documents[key]
	d.Key = key
	return d
}

// table is an index on the elements of x, with its partitions.
type table struct {
	*memindex.Index

	parts []*source
}

func newTable(partitions int) table {
	x := table{Index: memindex.New(kv.Index{Field: "x", Each: true}, partitions, func() {})}
	for range partitions {
		x.parts = append(x.parts, &source{documents: map[string]memindex.Document{}})
	}
	return x
}

func documentOf(elements ...int) []byte {
	return []byte(`{"x":` + strings.ReplaceAll(fmt.Sprint(elements), " ", ",") + "}")
}

func (x table) set(partition int, key string, kind memindex.Kind, elements ...int) {
	x.parts[partition].documents[key] = memindex.Document{Key: key, Value: documentOf(elements...), Kind: kind}
}

func (x table) put(partition int, key string, elements ...int) {
	x.set(partition, key, memindex.Single, elements...)
	x.Note(partition, key)
}

// lookUp catches up, and returns the keys of a range of values.
func (x table) lookUp(t *testing.T, from, to any, o backend.Order) (keys []string) {
	t.Helper()
	for i, s := range x.parts {
		require.NoError(t, x.CatchUp(t.Context(), i, s))
	}
	span, err := memindex.SpanOf(jsonindex.OrListing(kv.IndexQuery{Field: "x", From: from, To: to}), &backend.Selection{Order: o})
	require.NoError(t, err)
	for name := range x.Names(span) {
		keys = append(keys, memindex.KeyOf(name))
	}
	return keys
}

func (x table) all(t *testing.T) []string {
	t.Helper()
	return x.lookUp(t, nil, nil, backend.Ascending)
}

func upTo(n int) (all []int) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

func TestRangesEqualAModelInBothDirections(t *testing.T) {
	t.Parallel()
	const keys, values = 400, 20
	r, x, model := rand.New(rand.NewPCG(1, 2)), newTable(3), make([][]int, keys)
	for round := range 40 {
		for range 100 {
			k := r.IntN(keys)
			model[k] = []int{r.IntN(values), r.IntN(values), r.IntN(values)}[:r.IntN(4)]
			x.put(k%3, fmt.Sprintf("k%03d", k), model[k]...)
		}
		if round%10 == 5 {
			x.Reset(round % 3)
		}
		from := r.IntN(values)
		to := from + 1 + r.IntN(values)
		var want []string
		for value := from; value < to; value++ {
			for k := range keys {
				if slices.Contains(model[k], value) {
					want = append(want, fmt.Sprintf("k%03d", k))
				}
			}
		}
		require.Equal(t, want, x.lookUp(t, from, to, backend.Ascending))
		slices.Reverse(want)
		require.Equal(t, want, x.lookUp(t, from, to, backend.Descending))
	}
	for k := range keys {
		x.put(k%3, fmt.Sprintf("k%03d", k))
	}
	require.Empty(t, x.all(t))
	require.Zero(t, x.Info().Bytes)
}

func TestOnlyKeysThatMayHaveChangedAreReadAgain(t *testing.T) {
	t.Parallel()
	x := newTable(1)
	s := x.parts[0]
	setAll := func(single, resolved, provisional int) {
		x.set(0, "single", memindex.Single, single)
		x.set(0, "resolved", memindex.Resolved, resolved)
		x.set(0, "provisional", memindex.Provisional, provisional)
	}
	setAll(1, 2, 3)
	require.False(t, x.IsReady())
	require.Equal(t, []string{"single", "resolved", "provisional"}, x.all(t))
	require.True(t, x.IsReady())
	setAll(9, 0, -1)
	require.Equal(t, []string{"provisional", "single", "resolved"}, x.all(t))
	s.rules++
	require.Equal(t, []string{"provisional", "resolved", "single"}, x.all(t))

	s.reads = 0
	for range 100 {
		x.put(0, "provisional", 5)
	}
	x.all(t)
	x.all(t)
	require.Equal(t, 1, s.reads)
}

func TestTooManyNotedKeysGiveWayToABuild(t *testing.T) {
	t.Parallel()
	x := newTable(1)
	x.all(t)
	for i := range 30_000 {
		if x.put(0, "k", 1); i%1000 == 0 {
			require.LessOrEqual(t, x.Info().Bytes, int64(256<<10))
		}
	}
	x.put(0, "last", 2)
	require.Equal(t, []string{"k", "last"}, x.all(t))
	require.Equal(t, 2, x.parts[0].builds)
}

func TestInterruptedCatchUpLosesNoKey(t *testing.T) {
	t.Parallel()
	x := newTable(1)
	for _, key := range []string{"a", "b", "c"} {
		x.set(0, key, memindex.Resolved, 1)
	}
	ctx, cancel := context.WithCancel(t.Context())
	x.parts[0].onRead = cancel
	require.ErrorIs(t, x.CatchUp(ctx, 0, x.parts[0]), context.Canceled)
	require.False(t, x.IsReady())
	require.Equal(t, []string{"a", "b", "c"}, x.all(t))
}

func TestKeyWithTooManyElementsHasItsFirstOnesAndIsCounted(t *testing.T) {
	t.Parallel()
	x := newTable(1)
	x.put(0, "k", upTo(kv.MaxIndexRows+1)...)
	require.Len(t, x.all(t), kv.MaxIndexRows)
	require.Empty(t, x.lookUp(t, kv.MaxIndexRows, nil, backend.Ascending))
	require.Equal(t, 1, x.Info().TruncatedKeys)
	x.put(0, "k", upTo(kv.MaxIndexRows)...)
	require.Len(t, x.all(t), kv.MaxIndexRows)
	require.Zero(t, x.Info().TruncatedKeys)
}

// Parsing a value allocates, so the allocations count the parses.
func TestCheckerParsesAKeyOnceForAllItsHitsUnlessItChanges(t *testing.T) {
	testsize.SkipUnderRace(t)
	const n = 300
	x, value := newTable(1), documentOf(upTo(n)...)
	x.put(0, "k", upTo(n)...)
	x.all(t)
	names := slices.Collect(x.Names(memindex.Span{}))
	require.Len(t, names, n)
	var c memindex.Checker
	require.Less(t, testing.AllocsPerRun(1, func() {
		c = memindex.Checker{Definition: x.Definition}
		require.False(t, slices.ContainsFunc(names, func(name string) bool { return !c.Has(name, value) }))
	}), 10.0*n)
	require.False(t, c.Has(names[7], documentOf(1, 2)))
}

func TestRowsThatDoNotFitWaitForRoom(t *testing.T) {
	x := memindex.New(kv.Index{Field: "x", Each: true}, 1, func() {})
	from := &source{documents: map[string]memindex.Document{}, room: new(int64(0))}
	put := func(key string) {
		from.documents[key] = memindex.Document{Key: key, Value: []byte(`{"x":[1,2,3,4,5,6,7,8,9,10]}`)}
		x.Note(0, key)
	}
	for i := range 10 {
		put(fmt.Sprint("old", i))
	}
	require.ErrorIs(t, x.CatchUp(t.Context(), 0, from), memindex.ErrNoRoom)
	require.Zero(t, from.builds)

	*from.room = 2000
	require.ErrorIs(t, x.CatchUp(t.Context(), 0, from), memindex.ErrNoRoom)
	require.False(t, x.IsReady())
	require.InDelta(t, 2000, x.Bytes(), 600)

	*from.room = 1 << 20
	require.NoError(t, x.CatchUp(t.Context(), 0, from))
	require.Equal(t, 100, x.Info().Rows)

	*from.room = 0
	put("new")
	require.ErrorIs(t, x.CatchUp(t.Context(), 0, from), memindex.ErrNoRoom)
	delete(from.documents, "old0")
	x.Note(0, "old0")
	require.NoError(t, x.CatchUp(t.Context(), 0, from), "the delete makes room")
	require.Equal(t, 100, x.Info().Rows)
}
