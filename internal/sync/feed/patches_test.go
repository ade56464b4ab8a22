package feed_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// conflictOf returns an entry whose siblings are an edit of a base, the shown value, a delete and an unrelated value.
func conflictOf(base []byte) kv.Entry {
	shown := drawing.Move(base, 1)
	return kv.Entry{
		Key: "k", Value: shown, State: kv.Failed, Context: "ctx", Base: &kv.Version{Value: base}, NumOverlaps: 1, Overlaps: []string{"/x"},
		Siblings: []kv.Version{{Value: drawing.Move(base, 2)}, {Value: shown}, {Deleted: true}, {Value: []byte("small")}},
	}
}

// frameWith returns an encoded frame that has an entry with patches a number of times.
func frameWith(e kv.Entry, source []byte, times int) []byte {
	patched, _ := feed.AppendPatched(nil, &e, source)
	section := feed.EndSection(append(feed.StartSection(nil, feed.Live, "t"), bytes.Repeat(patched, times)...), "")
	return append((&feed.Frame{AcceptsPatches: true}).AppendStart(nil, len(section)), section...)
}

// goldenPatchedFrame has patches that only keep the ends of their sources, so that any matcher makes the same.
func goldenPatchedFrame() feed.Frame {
	version := func(middle string) kv.Version {
		return kv.Version{Value: slices.Concat(bytes.Repeat([]byte("a"), 300), []byte(middle), bytes.Repeat([]byte("z"), 300))}
	}
	e := kv.Entry{Key: "k", Value: version("2").Value, State: kv.Failed, Siblings: []kv.Version{version("1"), version("2")}, Base: new(version("0"))}
	f, _ := decodeFrame(frameWith(e, e.Base.Value, 1)) // after an error, the golden file differs
	return f
}

func TestAnEntryWithPatchesExpandsToTheWholeEntry(t *testing.T) {
	base := drawing.New(100_000, 1)
	want := conflictOf(base)
	for _, source := range [][]byte{base, nil} {
		encoded := frameWith(want, source, 1)
		require.Less(t, len(encoded)+len(source), len(base)+400)
		f, err := decodeFrame(encoded)
		require.NoError(t, err)
		require.Equal(t, encoded, f.Append(nil))
		s := f.Sections[0]
		got, err := s.Patched[0].Expand(s.Entries[0], source)
		require.NoError(t, err)
		require.Equal(t, want, got)
		require.Equal(t, feed.HashOf(&want), s.Patched[0].Sum)

		head, fetched := feed.EncodeFetched(want, feed.FetchEncoding{AllowsPatches: true, Source: source})
		got, err = feed.DecodeFetched("k", head, fetched, []byte("another value"), source)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.Equal(t, want, conflictOf(base), "the entry is not modified")
}

func TestAPatchNeedsItsSource(t *testing.T) {
	base := drawing.New(10_000, 1)
	f, err := decodeFrame(frameWith(conflictOf(base), base, 1))
	require.NoError(t, err)
	s := f.Sections[0]
	for _, source := range [][]byte{nil, base[1:], slices.Concat([]byte("["), base[1:])} {
		_, err := s.Patched[0].Expand(s.Entries[0], source)
		require.ErrorIs(t, err, patch.ErrMismatch)
	}
}

func TestAFrameIsLimitedByItsExpandedSize(t *testing.T) {
	base := drawing.New(1<<20, 1)
	_, err := decodeFrame(frameWith(conflictOf(base), base, 100))
	require.ErrorIs(t, err, feed.ErrMalformed)
}

func TestASmallValueCostsNothingForPatches(t *testing.T) {
	e := goldenEntries()[4]
	require.Zero(t, testing.AllocsPerRun(10, func() {
		if b, ok := feed.AppendPatched(nil, &e, e.Value); ok || b != nil {
			t.Error("it has been patched")
		}
	}))
}
