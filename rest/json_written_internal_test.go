package rest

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
		j := NewWrittenJSON([]string{key}, kv.Written{Acked: acked, Contexts: []string{context}, Replaced: []int{replaced}}, false)
		raw, err := encodeJSON(j)
		require.NoError(t, err)
		if r, ok := shortWrittenOf(j); ok {
			require.Equal(t, string(raw), string(r.encode()))
			_, ok = parseShortWritten(raw)
			require.True(t, ok)
		}
		for size := range len(raw) + 1 {
			var want, got WrittenJSON
			require.Equal(t, json.Unmarshal(raw[:size], &want), unmarshal(raw[:size], &got))
			require.Equal(t, want, got)
		}
	})
}

func TestShortWrittenCoversAllFieldsOfWrittenJSON(t *testing.T) {
	t.Parallel()
	require.Equal(t, 3+4, reflect.TypeFor[WrittenJSON]().NumField()+reflect.TypeFor[WrittenEntryJSON]().NumField(), "teach shortWrittenOf the new one")
}
