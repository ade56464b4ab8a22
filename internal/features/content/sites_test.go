package content_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// newSites returns a simulated world without random faults, with a machine in each of the given sites.
func newSites(copies int, sites ...string) *world {
	w := &world{
		Rand: rand.New(rand.NewPCG(0, 0)), counters: new(content.Counters), replaceAfter: time.Hour,
		tables: []source.Table{{Name: "t", Copies: copies}}, running: &task{},
	}
	for i, site := range sites {
		m := newMachine(i, len(sites))
		m.site, w.machines = site, append(w.machines, m)
		w.start(m)
	}
	return w
}

// putAt puts a value of one chunk at the first machine, and calls between before it is confirmed.
func (w *world) putAt(ctx context.Context, level kv.AckLevel, data []byte, between func()) (ref.Chunk, error) {
	m, h := w.machines[0], ref.Sum(data)
	r := ref.Reference{Hash: h, Size: int64(len(data)), Chunks: h[:]}
	put := m.process.Begin(w.tables[0], level)
	defer put.Close()
	if err := put.Add(ctx, r.Chunk(0), data); err != nil {
		return r.Chunk(0), err
	}
	w.apply(m, &write{table: w.tables[0], ref: r})
	between()
	_, err := put.Confirm(ctx, "key")
	return r.Chunk(0), err
}

func TestLevelRemoteNeedsCopiesInTwoSites(t *testing.T) {
	w := newSites(2, "eu", "eu", "us", "us")
	put := func(w *world, i byte) error {
		_, err := w.putAt(t.Context(), kv.AckRemote, []byte{i}, func() {})
		return err
	}
	w.moveTo(w.machines[2], 1)
	for i := range byte(16) {
		require.NoError(t, put(w, i), "the other member of the site takes the copy")
		require.Equal(t, 2, w.numSitesWith([]byte{i}))
	}
	w.moveTo(w.machines[3], 1)
	require.ErrorIs(t, put(w, 16), kv.ErrNoQuorum)
	require.Len(t, w.writes, 16)

	require.ErrorContains(t, put(newSites(1, "eu", "us"), 0), "--copies 2")
	require.ErrorIs(t, put(newSites(2, "eu", "eu"), 0), kv.ErrNoQuorum)
	w = newSites(2, "eu", "eu", "us")
	w.machines[0].placements = []source.Placement{{Slots: "0-255"}, {Slots: "0-255"}, {}}
	require.ErrorContains(t, put(w, 0), "--slots")
}

func TestLevelRemoteNeedsConfirmationsFromTwoSites(t *testing.T) {
	w := newSites(3, "eu", "eu", "us")
	_, err := w.putAt(t.Context(), kv.AckRemote, []byte{0}, func() { w.moveTo(w.machines[2], 1) })
	require.ErrorIs(t, err, kv.ErrNotAcknowledged)
}

func TestReadsStayInTheirSite(t *testing.T) {
	w := newSites(2, "eu", "eu", "eu", "us", "us")
	reader := w.machines[1]
	reader.restartWith(func(cfg *content.Config) {
		cfg.Network = networkFunc(func(ctx context.Context, id string, r content.Request) (content.Response, error) {
			require.Equal(t, "eu", reader.process.reach(id).m.site)
			return reader.process.Call(ctx, id, r)
		})
	})
	for i := range byte(16) {
		c, err := w.putAt(t.Context(), kv.AckAll, []byte{i}, func() {})
		require.NoError(t, err)
		data, err := reader.process.Fetch(t.Context(), c)
		require.NoError(t, err)
		require.Equal(t, []byte{i}, data)
	}
}

// isSafe reports whether no machine lacks a chunk, after all have repaired and collected.
func (w *world) isSafe(t *testing.T) bool {
	t.Helper()
	for _, m := range w.machines {
		require.NoError(t, m.process.Repair(t.Context()))
		require.NoError(t, m.process.Collect(t.Context()))
	}
	return !slices.ContainsFunc(w.machines, func(m *machine) bool { return m.process.Status().Missing > 0 })
}

func TestStatusShowsChunksThatAreInOneSite(t *testing.T) {
	for name, c := range map[string]struct {
		world  *world
		full   []int
		isSafe bool
	}{
		"spread":                  {newSites(2, "eu", "eu", "us"), nil, true},
		"a site is full":          {newSites(2, "eu", "eu", "us"), []int{2}, false},
		"the site has other room": {newSites(2, "eu", "eu", "eu", "us", "us"), []int{3}, true},
	} {
		w := c.world
		w.machines[0].ignoresSites = true
		for _, i := range c.full {
			w.machines[i].disk = diskIsFull
		}
		for i := range byte(8) {
			_, err := w.putAt(t.Context(), kv.AckLocal, []byte{i}, func() {})
			require.NoError(t, err)
			w.machines[0].ignoresSites = false
			require.Equal(t, c.isSafe, w.isSafe(t), name)
			require.Equal(t, c.isSafe, w.numSitesWith([]byte{i}) == 2, name)
			w.machines[0].ignoresSites = true
		}
	}
}
