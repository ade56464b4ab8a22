package replica_test

import (
	"bytes"
	"encoding/hex"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
)

// sourcesIn finds the sources of patches in a replica.
type sourcesIn struct{ r *replica.Replica }

func (s sourcesIn) ValueOf(key string, d clock.Dot) []byte {
	v, _ := s.r.ValueOf(key, d)
	return v.Bytes
}

func drainPatched(r *replica.Replica) []byte {
	d, _ := r.Drain(1 << 30)
	return d.WithPatches().AppendBinary(nil)
}

func parseAt(t *testing.T, r *replica.Replica, b []byte) replica.Delta {
	t.Helper()
	d, err := replica.ParsePatchedTo(&replica.Buffer{}, b, nil, sourcesIn{r})
	require.NoError(t, err)
	return d
}

func TestEditsTravelAsPatchesAgainstTheirParent(t *testing.T) {
	a, b, doc := openThreeWay(1), openThreeWay(2), drawing.New(2000, 1)
	put(t, a, "k", string(doc))
	receive(t, b, parseAt(t, b, drainPatched(a)))
	for i := range 3 {
		doc = drawing.Move(doc, i)
		put(t, a, "k", string(doc))
	}
	sent := drainPatched(a)
	datadriven.RunTest(t, "testdata/patches", func(*testing.T, *datadriven.TestData) string { return hex.Dump(sent) })
	require.Len(t, receive(t, b, parseAt(t, b, sent)), 1)
	requireSame(t, a, b)
	for counter := range uint64(4) {
		want, _ := a.ValueOf("k", dot(1, counter+1))
		got, ok := b.ValueOf("k", dot(1, counter+1))
		require.True(t, ok)
		require.Equal(t, want, got)
	}
	_, err := replica.ParseDelta(sent)
	require.ErrorIs(t, err, replica.ErrMalformed, "only a frame of mutations may name the receiver's versions")
}

func TestObjectWithoutItsSourceIsLeftOut(t *testing.T) {
	a, b, doc := openThreeWay(1), openThreeWay(2), drawing.New(2000, 1)
	put(t, a, "k", string(doc))
	drainPatched(a)
	put(t, a, "k", string(drawing.Move(doc, 0)))
	put(t, a, "other", string(doc))
	d := parseAt(t, b, drainPatched(a))
	require.Equal(t, []clock.Dot{dot(1, 1)}, d.MissingSources())
	require.Equal(t, []string{"other"}, receive(t, b, d))
	require.False(t, b.Has(dot(1, 2)))
}

func TestSiblingsArePatchesWithinTheLimitOfADelta(t *testing.T) {
	const size, numSiblings = 1 << 20, 70
	p := replica.Packed{Key: "k"}
	for i := range uint64(numSiblings) {
		p.Object.Versions = append(p.Object.Versions, replica.Version{Dot: dot(1, i+1), Value: make([]byte, size)})
	}
	d := replica.Delta{Base: clock.Context{actor(1): numSiblings}, Objects: []replica.Packed{p}}
	b := d.WithPatches().AppendBinary(nil)
	require.InDelta(t, (numSiblings-64)*size, len(b), 10_000, "only 64 MiB are patches")
	parsed, err := replica.ParseDelta(b)
	require.NoError(t, err)
	require.Equal(t, 64*size, parsed.ExpandedBytes())

	// The same object twice would expand to twice the limit. The count of objects precedes the key's length.
	at := bytes.Index(b, []byte{1, 1, 'k'})
	_, err = replica.ParseDelta(slices.Concat(b[:at], []byte{2}, b[at+1:], b[at+1:]))
	require.ErrorContains(t, err, "too large")
}

func TestStoredRecordHasItsBaseAsAPatch(t *testing.T) {
	a, doc := openThreeWay(1), drawing.New(2000, 1)
	put(t, a, "k", string(doc))
	kept(a)
	require.False(t, a.HasStoredPatches())
	a.StorePatches()
	put(t, a, "k", string(drawing.Move(doc, 0)))
	batch, _ := a.Keep(nil)
	require.True(t, a.HasStoredPatches())
	require.Less(t, len(batch.Records[0].Object), len(doc)+150)

	datadriven.RunTest(t, "testdata/stored_patch", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		stored, err := hex.DecodeString(strings.TrimSpace(d.Input))
		require.NoError(t, err)
		restored := openThreeWay(1)
		require.NoError(t, restored.RestoreRecord(stored))
		base, _ := restored.ValueOf("k", dot(1, 1))
		require.Equal(t, merge.Value{Bytes: doc}, base)
		return "ok"
	})
}

// Each edit replaces another twentieth, so the oldest value has nothing in common with the newest.
func TestHistoryThatStaysTakesWhatItsEditsHaveChanged(t *testing.T) {
	const size, numEdits = 100_000, 20
	a, random, doc := openThreeWay(1), rand.NewChaCha8([32]byte{}), make([]byte, size)
	_, _ = random.Read(doc)
	var all []string
	for i := range numEdits {
		_, _ = random.Read(doc[i*size/numEdits:][:size/numEdits])
		all = append(all, string(doc))
		put(t, a, "k", all[i])
	}
	a.RebaseEdits()
	require.InDelta(t, size, a.Edits().Bytes(), size/10)
	for i := range uint64(numEdits) {
		got, _ := a.ValueOf("k", dot(1, i+1))
		require.Equal(t, all[i], string(got.Bytes))
	}
}

func TestShrinkingFreesMemoryWithoutLosingPatches(t *testing.T) {
	a, doc := openThreeWay(1), drawing.New(100_000, 1)
	for i := range 12 {
		doc = drawing.Move(doc, i)
		put(t, a, "k", string(doc))
	}
	require.InDelta(t, 100_000, a.ShrinkEdits("k", 50_000), 5000, "the source is no longer needed")
	require.Zero(t, a.ShrinkEdits("k", 50_000))
	require.Len(t, a.Edits().Recorded("k", []clock.Dot{dot(1, 1), dot(1, 2), dot(1, 11)}), 3)
}

func TestHistoryOfPatchesMovesToDiskInSeveralBatches(t *testing.T) {
	const numEdits = 60
	a, doc := openThreeWay(1), drawing.New(100_000, 1)
	for i := range numEdits {
		doc = drawing.Move(doc, i)
		put(t, a, "k", string(doc))
	}
	a.BeginKeeping()
	stored := map[string]bool{}
	for batch, isChanged := a.Keep(nil); isChanged; batch, isChanged = a.Keep(nil) {
		require.Less(t, len(batch.Records), numEdits/3)
		for _, r := range batch.Records {
			stored[r.Key] = r.Object != nil
		}
	}
	require.Len(t, stored, numEdits)
	require.NotContains(t, slices.Collect(maps.Values(stored)), false)
}

func TestErasedValueIsNoLongerTheSourceOfPatches(t *testing.T) {
	a, doc := openThreeWay(1), drawing.New(100_000, 1)
	var until clock.Timestamp
	for i := range 6 {
		doc = drawing.Move(doc, i)
		if written := put(t, a, "k", string(doc)); i == 3 {
			until = written.Versions[0].Stamp
		}
	}
	require.InDelta(t, 100_000, a.Edits().Bytes(), 5000, "the first value is the source")
	erased := func(string) clock.Timestamp { return until }
	a.EraseEdits(erased, nil)
	a.EraseCachedValues(erased, func(uint64) clock.Timestamp { return until })
	require.Less(t, a.Edits().Bytes(), int64(5000))
	got, _ := a.ValueOf("k", dot(1, 5))
	require.Equal(t, doc, drawing.Move(got.Bytes, 5))
}
