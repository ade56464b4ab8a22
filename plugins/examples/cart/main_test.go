package main

import (
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/plugins/sdk"
)

func run(t *testing.T, c sdk.Conflict) string {
	t.Helper()
	v, err := sdk.Run(merge, c)
	require.NoError(t, err)
	return v.String()
}

// apples returns a cart with n apples.
func apples(n int) string { return `{"lines":[{"sku":"apple","qty":` + strconv.Itoa(n) + `}]}` }

func TestBothSidesAddAnAppleInEveryRound(t *testing.T) {
	for n := 1; n < 20; n += 2 {
		c := sdk.NewConflict("cart:42", apples(n+1), apples(n+1)).WithBase(apples(n))
		require.Equal(t, sdk.Set([]byte(apples(n+2))).String(), run(t, c))
	}
}

func TestACheckoutTakesOutOnlyWhatItHasSeen(t *testing.T) {
	c := sdk.NewConflict("cart:42", apples(3), "").WithBase(apples(2))
	c.Versions[1].Deleted = true
	require.Equal(t, sdk.Set([]byte(apples(1))).String(), run(t, c))
}

func TestMergeRefusesQuantitiesThatAreNegativeOrCouldOverflow(t *testing.T) {
	for _, qty := range []string{"-1", "9223372036854775807"} {
		c := sdk.NewConflict("cart:42", apples(1), `{"lines":[{"sku":"apple","qty":`+qty+`}]}`).AsNew()
		require.Contains(t, run(t, c), "a quantity is negative or too large")
	}
}

func TestMergeRefusesWhatACallHasNoFuelFor(t *testing.T) {
	large := sdk.NewConflict("cart:42", `{"lines":[]}`, `{"lines":[`+strings.Repeat("{},", 2<<10)+`{}]}`)
	require.Equal(t, `fail "more than 5 KiB of carts are too much to merge"`, run(t, large))
}

func TestMergeFailsOnWhatIsNoCart(t *testing.T) {
	require.Contains(t, run(t, sdk.NewConflict("cart:42", `{"lines":[]}`, "garbage")), "version 1 is not a cart")
}

func TestMergeFailsRatherThanDropAnything(t *testing.T) {
	for value, want := range map[string]string{
		`{"apple":4}`:                                    `unknown field`,
		`{"owner":"anna","lines":[]}`:                    `unknown field`,
		`{"lines":[{"sku":"apple","qty":1,"price":30}]}`: `unknown field`,
		apples(1) + apples(2):                            `text follows`,
		apples(1) + "}":                                  `text follows`,
	} {
		got := run(t, sdk.NewConflict("cart:42", apples(1)+"\n", value).AsNew())
		require.Contains(t, got, "version 1 is not a cart")
		require.Contains(t, got, want)
	}
}
