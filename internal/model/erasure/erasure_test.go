package erasure_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/erasure"
)

func mark(name erasure.Name, at erasure.Time, scope erasure.Scope) erasure.Named {
	return erasure.Named{Name: name, Time: at, Scope: scope}
}

func TestLookupCombinesTheMarksOfAKeyAndItsPrefixes(t *testing.T) {
	var x erasure.Index
	x.SetScope(7)
	x.Set("t", mark(erasure.OfPrefix("a/"), 10, 7), 0)
	x.Set("t", mark(erasure.OfKey("a/"), 20, 7), 25)
	x.Set("t", mark(erasure.OfPrefix("a/b"), 30, 0), 0)
	for key, want := range map[string]erasure.Erased{
		"a":    {},
		"b/a/": {},
		"a/":   {Latest: 20, Learned: 25, Removing: erasure.Mark{Time: 20, Scope: 7}},
		"a/a":  {Latest: 10, Learned: 10, Removing: erasure.Mark{Time: 10, Scope: 7}},
		"a/bc": {Latest: 30, Learned: 30, Removing: erasure.Mark{Time: 10, Scope: 7}},
	} {
		require.Equal(t, want, x.Lookup("t", key), key)
		require.Zero(t, x.Lookup("other", key))
	}
	x.Set("t", erasure.Named{Name: erasure.OfKey("a/")}, 0)
	x.SetScope(8)
	require.False(t, x.Removes())
	require.Equal(t, erasure.Erased{Latest: 10, Learned: 10}, x.Lookup("t", "a/"))
}

func TestKeyWithOnlyTheSameFastHashIsNotErased(t *testing.T) {
	var x erasure.Index
	x.Set("t", mark(erasure.OfHashes(erasure.OfKey("anna").Fast, 1), 10, 0), 0)
	require.Zero(t, x.Lookup("t", "anna"))
}

func TestProvenanceCanFollowAnyText(t *testing.T) {
	for encoded, known := range map[string]erasure.Mark{
		"0102030405fffe":                     {},
		"0102030405ff00000000000900000007ff": {Time: 9, Scope: 7},
	} {
		for _, user := range []string{"", "a name that is longer than a provenance: ÿ"} {
			text, p := erasure.CutProvenance(user + string(erasure.NewProvenance(0x0102030405ff, known)))
			require.Equal(t, []any{user, encoded, erasure.Time(0x0102030405ff), known}, []any{text, fmt.Sprintf("%x", p), p.Created(), p.Mark()})
			_, none := erasure.CutProvenance(user)
			require.Equal(t, erasure.LongAgo, none.Created())
		}
	}
}

func BenchmarkLookup(b *testing.B) {
	for _, n := range []int{0, 10_000, 100_000} {
		var x erasure.Index
		for i := range n {
			x.Set("t", mark(erasure.OfPrefix("users/"+strconv.Itoa(i)+"/"), 10, 0), 0)
		}
		b.Run(strconv.Itoa(n), func(b *testing.B) {
			for b.Loop() {
				x.Lookup("t", "users/anna/notes/1")
			}
		})
	}
}
