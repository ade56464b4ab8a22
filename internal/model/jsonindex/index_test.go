package jsonindex_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/jsonindex"
	"github.com/kvnode/kvnode/kv"
)

func termsOfValues(t *testing.T, values ...any) (terms []jsonindex.Term) {
	t.Helper()
	for _, v := range values {
		term, err := jsonindex.TermOf(v)
		require.NoError(t, err)
		terms = append(terms, term)
	}
	return terms
}

// Strong tables store these rows, so the results must never change.
func TestEachGivesTheDistinctScalarsOfAnArray(t *testing.T) {
	t.Parallel()
	for document, want := range map[string][]any{
		`{"a":[ "b" , 1e1,[3],{"a":4}, "\u0062",10.0,null,true ]}`: {kv.Null{}, true, 10, "b"},
		`{"a":"alone"}`:                   {"alone"},
		`{"a":[]}`:                        nil,
		`{"a":[ ]}`:                       nil,
		`{"a":{"b":[1]}}`:                 nil,
		`{"a":[1],"a":[2]}`:               {2},
		`{"a":[1e1000000000000000000,1]}`: {1},
		`{"a":[1,2],}`:                    nil,
		`[{"a":1}]`:                       nil,
	} {
		terms, isTruncated := jsonindex.PathOf("a").Terms([]byte(document), true, 4)
		require.Equal(t, termsOfValues(t, want...), terms, document)
		require.False(t, isTruncated, document)
	}
	terms, _ := jsonindex.PathOf("a").Terms([]byte(`{"a":[1]}`), false, 4)
	require.Empty(t, terms, "any other index skips arrays")
}

func TestTermsStopsAtTheFirstElementBeyondItsLimit(t *testing.T) {
	t.Parallel()
	terms, isTruncated := jsonindex.PathOf("a").Terms([]byte(`{"a":[9,9,8,9,1,8]}`), true, 2)
	require.Equal(t, termsOfValues(t, 8, 9), terms)
	require.True(t, isTruncated)
}

func TestCutTermFindsTheEndOfEveryKindOfTerm(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("7", 300)
	for _, term := range termsOfValues(t, kv.Null{}, false, true, 0, 1, -1, 0.001, -0.001, 1e255, json.Number(long), json.Number("-"+long),
		"", "a", "\x00", "\x00\x01\x00\x02", long, strings.Repeat("\x00", 300)) {
		for _, key := range []string{"", "k", "\x00\x01", "\xff\xfe"} {
			got, rest := jsonindex.CutTerm(string(term) + key)
			require.Equal(t, term, got)
			require.Equal(t, key, rest)
		}
	}
}
