package formcheck_test

import (
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/cli/internal/torture/internal/formcheck"
)

// editedOrder returns an order that one person has edited until it is shipped, paid, and has notes and further lines.
func editedOrder(t *testing.T) (*formcheck.History, string) {
	t.Helper()
	h, random, value := formcheck.NewOrderHistory([]string{"k"}), rand.New(rand.NewPCG(1, 1)), formcheck.InitialOrder
	for range 100 {
		var err error
		value, err = h.Edit("k", value, formcheck.Author{}, random)
		require.NoError(t, err)
		require.Empty(t, h.CheckRead("k", value))
	}
	return h, value
}

// editUntil makes edits of the same value until one gives a result that matches a pattern.
func editUntil(t *testing.T, h *formcheck.History, shown, pattern string) string {
	t.Helper()
	for seed := range uint64(1000) {
		value, err := formcheck.NewOrderHistory([]string{"k"}).Edit("k", shown, formcheck.Author{}, rand.New(rand.NewPCG(seed, 1)))
		require.NoError(t, err)
		if regexp.MustCompile(pattern).MatchString(value) {
			value, err = h.Edit("k", shown, formcheck.Author{}, rand.New(rand.NewPCG(seed, 1)))
			require.NoError(t, err)
			return value
		}
	}
	require.FailNow(t, "no edit matches "+pattern)
	return ""
}

func replaced(t *testing.T, value, pattern, replacement string) string {
	t.Helper()
	require.Regexp(t, pattern, value)
	return regexp.MustCompile(pattern).ReplaceAllString(value, replacement)
}

func TestEachKindOfWrongOrderIsFound(t *testing.T) {
	for _, tc := range []struct{ pattern, replacement, atCheckpoint, afterSave string }{
		{`"total":`, `"total":1`, "the total is", "the total is"},
		{`"total":[\d.]+`, `"total":null`, "the total is", "the total is"},
		{`"shipped"`, `"cancelled"`, "the status is cancelled, but should be shipped", "but shipped was saved"},
		{`"id":"x","qty":`, `"id":"x","qty":1`, "but its additions give", "all additions give"},
		{`"id":"x","qty":\d+`, `"id":"x","qty":1`, "but its additions give", "all additions give"},
		{`"id":"x"`, `"id":"y"`, "no edits lead to", "no edits lead to"},
		{`"lines":\[`, `"lines":[null,`, "no edits lead to", "no edits lead to"},
		{`("id":"x","qty":\d+,"price":[\d.]+)`, `${1}0`, "but its latest change is", ""},
		{`"title":"v`, `"title":"x`, "but its latest change is", ""},
		{`(\{"id":"v[^}]*\})`, `$1,$1`, "the added lines are", ""},
		{`,\{"id":"v[^}]*\}`, ``, "the added lines are", ""},
		{`"notes":"(v\d+ )`, `"notes":"$1$1`, "the words of the notes are", ""},
		{`"notes":"v\d+ `, `"notes":"`, "the words of the notes are", ""},
		{`"paid":true`, `"paid":false`, "paid is false", ""},
		{`"reopened":0`, `"reopened":1`, "reopened is 1", ""},
	} {
		h, value := editedOrder(t)
		require.Empty(t, h.Check("k", value))
		wrong := replaced(t, value, tc.pattern, tc.replacement)
		if tc.afterSave != "" {
			require.Contains(t, strings.Join(h.CheckRead("k", wrong), "\n"), tc.afterSave)
		}
		require.Contains(t, strings.Join(h.Check("k", wrong), "\n"), tc.atCheckpoint)
	}
}

func TestALaterCancellationMustNotWin(t *testing.T) {
	h := formcheck.NewOrderHistory([]string{"k"})
	shipped := editUntil(t, h, formcheck.InitialOrder, `"shipped"`)
	cancelled := editUntil(t, h, formcheck.InitialOrder, `"cancelled"`)
	require.Empty(t, h.CheckRead("k", cancelled), "its node may not have the shipment yet")
	require.Empty(t, h.CheckRead("k", shipped))
	require.Len(t, h.CheckRead("k", formcheck.InitialOrder), 1)
	require.Empty(t, h.Check("k", shipped))
	require.Len(t, h.Check("k", cancelled), 1)
	require.Equal(t, 1, h.Counts()["orders: cancellations after an unseen shipment"])
}

func TestAnOldFormDoesNotShipAReopenedOrderAgain(t *testing.T) {
	h := formcheck.NewOrderHistory([]string{"k"})
	shipped := editUntil(t, h, formcheck.InitialOrder, `"shipped"`)
	reopened, err := h.Reopen("k", shipped, formcheck.Author{})
	require.NoError(t, err)
	require.Empty(t, h.Check("k", reopened))

	paid := editUntil(t, h, shipped, `"paid":true`)
	merged := replaced(t, reopened, `"paid":false`, `"paid":true`)
	require.Empty(t, h.CheckRead("k", paid), "a device may show the saved value")
	require.Empty(t, h.CheckRead("k", merged))
	require.Empty(t, h.Check("k", merged))
	require.Len(t, h.Check("k", replaced(t, merged, `"open"`, `"shipped"`)), 1)
}

func TestAReadMustHaveTheChangeThatItsClientHasJustSaved(t *testing.T) {
	h := formcheck.NewOrderHistory([]string{"k"})
	editUntil(t, h, formcheck.InitialOrder, `"title":"v`)
	require.Contains(t, strings.Join(h.CheckRead("k", formcheck.InitialOrder), "\n"), "but its latest change is")
}

func TestARunNeedsConflictsOfStatusesAndLines(t *testing.T) {
	h, _ := editedOrder(t)
	require.ErrorContains(t, h.CheckTotals(), "only 0 cancellations after an unseen shipment")
	require.ErrorContains(t, h.CheckTotals(), "only 0 concurrent changes of lines")

	random := rand.New(rand.NewPCG(1, 1))
	editOldForms := func(by formcheck.Author) {
		for range 100 {
			_, err := h.Edit("k", formcheck.InitialOrder, by, random)
			require.NoError(t, err)
		}
	}
	editOldForms(formcheck.Author{})
	require.ErrorContains(t, h.CheckTotals(), "0 of them offline")
	editOldForms(formcheck.Author{IsOffline: true})
	require.NotContains(t, h.CheckTotals().Error(), "a run needs")
}
