package shard

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

func TestSeriesIsCertifiedOnceAndTakesAVersionForEachTransaction(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	r.pass(TickInterval)
	k, other := table.Key("k"), table.Key("a")
	began := r.submit(put("k")).Version
	series := Request{Verb: Series, Reads: []Read{{k, began}}, Lengths: []int{1, 0, 2}, Writes: []Write{
		{Key: k, Value: []byte("1")}, {Key: other, Value: []byte("2")}, {Key: k, Value: []byte("3")},
	}}
	require.Equal(t, Answer{Verdict: Done, Version: began + 3}, r.submit(series))
	require.Equal(t, Stale, r.submit(series).Verdict)

	view := r.View()
	defer view.Close()
	require.True(t, view.AllowsSeries())
	var changes []string
	require.NoError(t, view.Changes(began, func(e Entry) bool {
		changes = append(changes, fmt.Sprintf("+%d %s=%s", e.Version-began, e.Key.Name(), e.Value))
		return true
	}))
	require.Equal(t, []string{"+1 k=1", "+3 a=2", "+3 k=3"}, changes)
}

func TestSeriesWhoseLengthsDoNotDivideItsWritesIsRefused(t *testing.T) {
	t.Parallel()
	w := put("k").Writes[0]
	for _, lengths := range [][]int{nil, {1}, {1, 2}, {3, -1}, {2}, append(make([]int, MaxSeries), 1, 1)} {
		p := Proposal{Verb: Series, Writes: []Write{w, w}, Lengths: lengths}
		require.ErrorIs(t, p.Validate(), ErrBadRequest, lengths)
		require.False(t, isProposal(codec.Encode(p.code)), lengths)
	}
}

func TestEncodingOfASeriesIsStable(t *testing.T) {
	t.Parallel()
	sample, err := os.ReadFile("testdata/series")
	require.NoError(t, err)
	w := Write{Key: table.Key("k"), Value: []byte("v")}
	want := Proposal{1, 2, 2, Request{Verb: Series, At: 5, Reads: []Read{{w.Key, 4}}, Writes: []Write{w, w}, Lengths: []int{1, 0, 1}}}
	require.Equal(t, string(sample), fmt.Sprintf("%x\n", codec.Encode(want.code)))
}
