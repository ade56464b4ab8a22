package restorecheck

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScanThatShowsAPartOfABackupIsFound(t *testing.T) {
	keys := []string{"w/1/1"}
	for i := range numKeys {
		keys = append(keys, fmt.Sprintf("%02d/a", i))
	}
	l, err := listingOf(keys)
	require.NoError(t, err)
	require.Equal(t, listing{generationA, map[string]bool{"w/1/1": true}}, l)
	for _, wrong := range [][]string{keys[:numKeys], append([]string{"00/b"}, keys...)} {
		_, err := listingOf(wrong)
		require.ErrorIs(t, err, ErrViolation)
	}
}

func TestClientSeesOnlyTheOldTableAndThenTheNewOne(t *testing.T) {
	h := history{before: generationA, after: generationB}
	require.NoError(t, h.observe("", generationA))
	require.NoError(t, h.observe(generationA, generationB))
	require.ErrorIs(t, h.observe(generationA, noKeys), ErrViolation)
	require.ErrorIs(t, h.observe(generationA, noTable), ErrViolation)
	require.ErrorIs(t, h.observe(generationB, generationA), ErrViolation)
	require.ErrorIs(t, h.check(listing{contents: generationA}, false), ErrViolation)
	h.mayRevert = true
	require.NoError(t, h.observe(generationB, generationA))
	require.NoError(t, h.check(listing{contents: generationA}, false))
}

func TestLostAndSurvivingWritesAreFound(t *testing.T) {
	const a, b = generationA, generationB
	h := history{
		before: a, after: b, earlier: map[string]bool{"earlier": true},
		writes: []write{{"before", a, a}, {"during", a, b}, {"after", b, b}},
	}
	for _, test := range []struct {
		contents           contents
		keys               []string
		succeeded, isRight bool
	}{
		{a, []string{"earlier", "before", "during", "after"}, false, true},
		{a, []string{"earlier", "before", "during", "after"}, true, false},
		{a, []string{"earlier", "before", "after"}, false, false},
		{a, []string{"before", "during", "after"}, false, false},
		{noKeys, []string{"earlier", "before", "during", "after"}, false, false},
		{b, []string{"after"}, true, true},
		{b, []string{"during", "after"}, false, true},
		{b, []string{"during"}, true, false},
		{b, []string{"before", "after"}, true, false},
		{b, []string{"earlier", "after"}, true, false},
	} {
		final := listing{test.contents, map[string]bool{}}
		for _, key := range test.keys {
			final.written[key] = true
		}
		require.Equal(t, test.isRight, h.check(final, test.succeeded) == nil, "%+v", test)
	}
}
