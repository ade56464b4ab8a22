package sdk_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/abi"
	"github.com/kvnode/kvnode/plugins/sdk"
)

func TestRunReturnsEveryVerdictUnchanged(t *testing.T) {
	c := sdk.NewConflict("k", "a", "b")
	for text, v := range map[string]sdk.Verdict{
		"keep": sdk.Keep(), "delete": sdk.Delete(), "pick 1": sdk.Pick(1),
		`set "plum"`: sdk.Set([]byte("plum")), `fail "no"`: sdk.Fail("no"),
	} {
		got, err := sdk.Run(func(sdk.Conflict) sdk.Verdict { return v }, c)
		require.NoError(t, err)
		require.Equal(t, v, got)
		require.Equal(t, text, got.String())
	}
}

func TestRunShowsTheHandlerTheConflict(t *testing.T) {
	c := sdk.NewConflict("k", "a", "b").WithBase("o")
	c.Versions[1].Deleted = true
	var seen sdk.Conflict
	_, err := sdk.Run(func(c sdk.Conflict) sdk.Verdict { seen = c; return sdk.Keep() }, c)
	require.NoError(t, err)
	require.Equal(t, c, seen)
}

func TestRunTellsTheHandlerThatAKeyIsNewFromABaseThatIsNotKnown(t *testing.T) {
	c := sdk.NewConflict("k", "a", "b")
	for want, c := range map[string]sdk.Conflict{
		`set "not known"`: c, `set "new"`: c.WithBase("o").AsNew(), `set "o"`: c.AsNew().WithBase("o"),
	} {
		got, err := sdk.Run(func(c sdk.Conflict) sdk.Verdict {
			switch {
			case c.Base != nil && !c.New:
				return sdk.Set(c.Base.Value)
			case c.New:
				return sdk.Set([]byte("new"))
			}
			return sdk.Set([]byte("not known"))
		}, c)
		require.NoError(t, err)
		require.Equal(t, want, got.String())
	}
}

func TestTheSizeOfAConflictIsThatOfAllItsValues(t *testing.T) {
	c := sdk.NewConflict("key", "four", "", "seven77")
	require.Equal(t, 11, c.Size())
	require.Equal(t, 13, c.WithBase("by").Size())
}

func TestRunReportsWhatANodeTreatsAsATrap(t *testing.T) {
	_, err := sdk.Run(func(sdk.Conflict) sdk.Verdict { return sdk.Pick(2) }, sdk.NewConflict("k", "a", "b"))
	require.ErrorIs(t, err, abi.ErrIndex)
	_, err = sdk.Run(func(sdk.Conflict) sdk.Verdict { return sdk.Pick(-1) }, sdk.NewConflict("k", "a", "b"))
	require.ErrorIs(t, err, abi.ErrIndex)
}

func TestRunWithoutHandlerFails(t *testing.T) {
	v, err := sdk.Run(nil, sdk.NewConflict("k", "a", "b"))
	require.NoError(t, err)
	require.Contains(t, v.String(), "call sdk.Handle")
}

func ExampleRun() {
	newest := func(c sdk.Conflict) sdk.Verdict { return sdk.Pick(len(c.Versions) - 1) }
	v, err := sdk.Run(newest, sdk.NewConflict("cart:42", "apple", "pear"))
	fmt.Println(v.String(), err)
	// Output: pick 1 <nil>
}

func TestRunPassesTheConfiguration(t *testing.T) {
	echo := func(c sdk.Conflict) sdk.Verdict { return sdk.Set(c.Config) }
	v, err := sdk.Run(echo, sdk.NewConflict("k", "a", "b").WithConfig("rules"))
	require.NoError(t, err)
	require.Equal(t, `set "rules"`, v.String())
}

func TestRunReturnsTheOverlapsOfASet(t *testing.T) {
	plum := sdk.Set([]byte("plum"))
	shared := plum.WithOverlaps("/a")
	longest := strings.Repeat("x", abi.MaxOverlapBytes-1)
	for want, v := range map[string]sdk.Verdict{
		`set "plum"`:                             plum.WithOverlaps(),
		`set "plum"; overlap "/a"; overlap ""`:   shared.WithOverlaps(""),
		`set "plum"; overlap "/a"; overlap "/b"`: shared.WithOverlaps("/b"),
		`set "plum"; overlap "/a"; 2 more`:       plum.WithOverlaps("two\nlines", "/a", longest),
		`set "plum"; overlap "` + longest + `"`:  plum.WithOverlaps(longest),
		`set ""; 1 more`:                         sdk.Set(nil).WithOverlaps("\n"),
		"pick 1":                                 sdk.Pick(1).WithOverlaps("/a"),
		`fail "no"`:                              sdk.Fail("no").WithOverlaps("/a"),
	} {
		got, err := sdk.Run(func(sdk.Conflict) sdk.Verdict { return v }, sdk.NewConflict("k", "a", "b"))
		require.NoError(t, err)
		require.Equal(t, want, got.String())
	}
}
