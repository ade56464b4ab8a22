package content_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// pairWithRoomForFour returns a pair in which b has room for four small chunks. Both have a chunk of the
// table t, one of the table u, and one that is garbage.
func pairWithRoomForFour(t *testing.T) (a, b *machine) {
	t.Helper()
	w, a, b := newPair()
	w.tables = append(w.tables, source.Table{Name: "u", Copies: 2})
	b.restartWith(func(c *content.Config) { c.Store, _ = chunkstore.Open(b.files, 16<<10, nil) })
	for i, text := range []string{"t", "u", "garbage"} {
		c, put := chunkOf(text), a.process.Begin(w.tables[0], kv.AckAll)
		require.NoError(t, put.Add(t.Context(), c, []byte(text)))
		put.Close()
		if i < len(w.tables) {
			w.apply(a, &write{table: w.tables[i], ref: ref.Reference{Hash: c.Hash, Size: int64(c.Size), Chunks: c.Hash[:]}})
		}
	}
	return a, b
}

func chunkOf(text string) ref.Chunk {
	return ref.Chunk{Hash: ref.Sum([]byte(text)), Size: int32(len(text))}
}

func replacing(table string, chunks ...string) content.Incoming {
	in := content.Incoming{Name: table, Copies: 2, Replaces: true}
	for _, text := range chunks {
		in.Chunks = append(in.Chunks, chunkOf(text))
	}
	return in
}

func TestPlanDropsATableFirstOnlyIfNothingElseMakesRoom(t *testing.T) {
	merging, single := replacing("t", "1", "2", "3"), replacing("t", "1", "2", "3", "4", "5")
	merging.Replaces, single.Copies = false, 1
	for name, c := range map[string]struct {
		tables     []content.Incoming
		dropsFirst []string
		err        error
	}{
		"beside":                     {tables: []content.Incoming{replacing("t", "1")}},
		"chunks that are there":      {tables: []content.Incoming{replacing("t", "t", "u", "garbage", "1")}},
		"in place of garbage":        {tables: []content.Incoming{replacing("t", "1", "2")}},
		"in place of an earlier one": {tables: []content.Incoming{replacing("t", "1", "2"), replacing("u", "3")}},
		"at another node":            {tables: []content.Incoming{single}},
		"after its drop":             {tables: []content.Incoming{replacing("t", "1", "2", "3")}, dropsFirst: []string{"t"}},
		"only the second drops":      {tables: []content.Incoming{replacing("t", "1", "2"), replacing("u", "3", "4")}, dropsFirst: []string{"u"}},
		"a merge drops nothing":      {tables: []content.Incoming{merging}, err: kv.ErrDiskFull},
		"a shared chunk stays":       {tables: []content.Incoming{replacing("t", "t", "1", "2", "3")}, err: kv.ErrDiskFull},
		"not at all":                 {tables: []content.Incoming{replacing("t", "1", "2", "3", "4")}, err: kv.ErrDiskFull},
	} {
		a, b := pairWithRoomForFour(t)
		dropsFirst, err := a.process.PlanRoom(t.Context(), c.tables)
		require.ErrorIs(t, err, c.err, name)
		require.Equal(t, c.dropsFirst, dropsFirst, name)
		require.Equal(t, 3, b.process.Status().Chunks, name)
	}
}

func TestPlanDropsNothingWhileNoSpaceCanBeFreed(t *testing.T) {
	a, _ := pairWithRoomForFour(t)
	cfg := a.process.cfg
	cfg.HasLostKeys = func() bool { return true }
	_, err := content.NewNode(cfg).PlanRoom(t.Context(), []content.Incoming{replacing("t", "1", "2", "3")})
	require.ErrorIs(t, err, kv.ErrDiskFull)
	require.ErrorContains(t, err, "node a: it reports lost keys")
}

func TestWaitForRoomEndsIfNothingIsFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, _ := pairWithRoomForFour(t)
		cfg, began := a.process.cfg, time.Now()
		cfg.Scheduler = content.Goroutines{}
		err := content.NewNode(cfg).AwaitRoom(t.Context(), replacing("t", "1", "2"))
		require.ErrorIs(t, err, kv.ErrDiskFull)
		require.ErrorContains(t, err, "node b")
		require.InDelta(t, 2, time.Since(began).Minutes(), 0.1)
	})
}
