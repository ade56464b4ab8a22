package readinfo_test

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/readinfo"
)

func TestFieldsAreReadBackAndNeverFromATruncatedToken(t *testing.T) {
	const header = "\x06binding."
	for encoded, info := range map[string]readinfo.Info{
		"03":                             {},
		"83010203040506":                 {Created: 0x010203040506},
		"630000000000000009000000000007": {Hash: 9, Time: 7},
		"33000000000007026162":           {Time: 7, LastRead: "ab"},
		"430000000000000009":             {Hash: 9},
		"c30102030405060000000000000009": {Created: 0x010203040506, Hash: 9},
	} {
		token := info.Append([]byte(header), 3)
		require.Equal(t, encoded, hex.EncodeToString(token[len(header):]))
		got, form, rest, ok := readinfo.Cut(append(token, 'x'))
		require.Equal(t, []any{info, byte(3), "x", true}, []any{got, form, string(rest), ok})
		for n := range token {
			got, _, rest, ok = readinfo.Cut(token[:n])
			require.Equal(t, []any{readinfo.Info{}, "", false}, []any{got, string(rest), ok})
		}
	}
}

func TestDeletedDocumentIsRecognizedHoweverItIsEncoded(t *testing.T) {
	hash := func(s string) uint64 { return readinfo.HashOfDeleted([]byte(s)) }
	long := strings.Repeat("x", 100_000)
	require.Equal(t, hash(`{"a":"é","b":1}`), hash(`{"b": 1, "a": "\u00e9"}`))
	require.Equal(t, hash(`["`+long+`",1]`), hash(`["`+long+`", 1]`))
	require.NotEqual(t, hash(`1895131128281567233`), hash(`1895131128281567234`))
	require.NotEqual(t, hash(`a text`), hash(`atext`))
}
