package formcheck_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
)

func TestEachKindOfWrongResultIsFound(t *testing.T) {
	for _, tc := range []struct{ pattern, replacement, violation string }{
		{`"title":"v`, `"title":"x`, "but its latest change is"},
		{`"count":`, `"count":1`, "but its additions give"},
		{`"tags":\[("\w+")`, `"tags":[$1,$1`, "the tags are"},
		{`"id":"a"`, `"id":"b"`, "no edits lead to"},
	} {
		h, random, value := formcheck.NewHistory([]string{"k"}), rand.New(rand.NewPCG(1, 1)), formcheck.Initial
		for range 100 {
			var err error
			value, err = h.Edit("k", value, formcheck.Author{}, random)
			require.NoError(t, err)
		}
		require.Empty(t, h.Check("k", value))
		require.Error(t, h.CheckTotals(), "one person has no contests")
		wrong := regexp.MustCompile(tc.pattern).ReplaceAllString(value, tc.replacement)
		require.Contains(t, strings.Join(h.Check("k", wrong), "\n"), tc.violation)
	}
}

// constant makes every edit a change of the same field.
type constant uint64

func (c constant) Uint64() uint64 { return uint64(c) }

func TestALaterSaveOfAnotherFieldDoesNotExcuseAnOlderChange(t *testing.T) {
	const title, note constant = 1 << 59, 1 << 60
	h := formcheck.NewHistory([]string{"k"})
	edit := func(shown string, field constant, second int64) string {
		value, err := h.Edit("k", shown, formcheck.Author{Time: time.Unix(second, 0)}, rand.New(field))
		require.NoError(t, err)
		return value
	}
	older := edit(formcheck.Initial, title, 0)
	edit(formcheck.Initial, title, 1)
	require.Len(t, h.Check("k", edit(older, note, 2)), 1)
	require.Equal(t, 1, h.Counts()["contests"])
	require.NoError(t, h.CheckTotals())
}
