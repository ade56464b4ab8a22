package archive

import (
	"bytes"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"
)

// TestWhatALaterMinorVersionAddsIsSkipped writes records and fields that this version does not know.
func TestWhatALaterMinorVersionAddsIsSkipped(t *testing.T) {
	t.Parallel()
	var to bytes.Buffer
	w, err := NewWriter(&to, Head{Node: "a"})
	require.NoError(t, err)
	for _, record := range []map[int]any{
		{99: map[int]any{1: "a record of another kind"}},
		{3: map[int]any{1: "t", 2: map[string]any{"type": "set", "colour": "red"}, 77: []int{1, 2}}},
		{4: map[int]any{1: []byte("k"), 2: []any{map[int]any{1: []byte("v"), 2: 7, 50: "tomorrow"}}, 60: true}},
	} {
		raw, err := cbor.Marshal(record)
		require.NoError(t, err)
		w.block.Write(raw)
		w.records++
	}
	require.NoError(t, w.Close())
	c, err := Check(bytes.NewReader(to.Bytes()))
	require.NoError(t, err)
	require.Equal(t, 1, c.Tables[0].Keys)
	require.EqualValues(t, "set", c.Tables[0].Options.Type)
}
