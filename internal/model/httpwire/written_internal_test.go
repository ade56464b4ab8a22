package httpwire

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func FuzzShortWrittenMatchesEncodingJSON(f *testing.F) {
	for i, key := range []string{"k", "", "<a&b>", `a"b`, `a\b`, "ä\u2028", "\xff", "a\n", beforeContext} {
		f.Add(key, "AQ-_", 3, i)
		f.Add("k", key, i, 0)
	}
	f.Fuzz(func(t *testing.T, key, context string, acked, replaced int) {
		written := kv.Written{Acked: acked, Contexts: []string{context}, Replaced: []int{replaced}}
		raw, err := EncodeJSON(NewWrittenJSON([]string{key}, written, false))
		require.NoError(t, err)
		if r, ok := ShortWrittenOf(key, written); ok {
			require.Equal(t, string(raw), string(r.Encode()))
			_, ok = parseShortWritten(raw)
			require.True(t, ok)
		}
		for size := range len(raw) + 1 {
			var reference WrittenJSON
			var answer WrittenAnswer
			require.Equal(t, json.Unmarshal(raw[:size], &reference), answer.Unmarshal(raw[:size]))
			want, wantErr := reference.Written()
			got, err := answer.Written()
			require.Equal(t, wantErr, err)
			require.Equal(t, want, got)
		}
	})
}

func TestShortWrittenCoversAllFieldsOfWrittenJSON(t *testing.T) {
	t.Parallel()
	require.Equal(t, 4+8, reflect.TypeFor[WrittenJSON]().NumField()+reflect.TypeFor[WrittenEntryJSON]().NumField(), "teach ShortWrittenOf the new one")
}
