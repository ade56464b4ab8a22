package systemtest_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func twoLanesWith(todo, done string) string {
	return fmt.Sprintf(`{"todo":[%s],"done":[%s]}`, todo, done)
}

// reportsOf returns the reports of a key, those of the outer places first.
func (d *sharedDocs) reportsOf(c *rest.Client, key string) []kv.OverlapReport {
	d.get(key)
	all := slices.DeleteFunc(must(c.OverlapReports(d.t.Context(), kv.Person{})), func(r kv.OverlapReport) bool { return r.Key != key })
	slices.SortFunc(all, func(a, b kv.OverlapReport) int { return cmp.Compare(len(a.Place), len(b.Place)) })
	return all
}

func TestARestoredLaneHasEachCardOnce(t *testing.T) {
	t.Parallel()
	ctx, d, card := t.Context(), openCards(t, "1d"), cardWith(3, "")

	key := d.create("left-and-returned", twoLanesWith(card, ""))
	first := d.get(key)
	d.putAll(d.eve, key, twoLanesWith("", card))
	moved := d.get(key)
	d.putAll(d.eve, key, twoLanesWith(card, ""))
	d.save(d.ben, moved, twoLanesWith("", cardWith(4, "")))
	d.save(d.anna, first, `{"done":[]}`)
	require.True(t, d.restore(d.ben, key))
	d.requireValue(key, twoLanesWith(cardWith(4, ""), ""))

	key = d.create("moved-in", twoLanesWith("", ""))
	first = d.get(key)
	d.putAll(d.ben, key, twoLanesWith("", card))
	added := d.get(key)
	d.save(d.anna, first, `{"done":[]}`)
	d.save(d.ben, added, twoLanesWith(card, ""))
	require.True(t, d.restoreTwice(d.ben, d.reportsOf(d.ben, key)[0]))
	require.Equal(t, 1, strings.Count(string(d.get(key).Value), `"c"`))

	for _, isUndone := range []bool{false, true} {
		key = d.create(fmt.Sprint("moved-out-", isUndone), twoLanesWith(card, ""))
		first = d.get(key)
		d.putAll(d.anna, key, `{"done":[]}`)
		removal := d.edits(key, false)[0].ID
		d.save(d.ben, first, twoLanesWith("", card))
		reports := d.reportsOf(d.ben, key)
		if isUndone {
			must(d.anna.Undo(ctx, "photos", key, removal))
		} else {
			d.putAll(d.anna, key, twoLanesWith(card, ""))
		}
		d.putAll(d.eve, key, twoLanesWith(cardWith(4, ""), ""))
		d.restoreTwice(d.ben, reports[0])
		d.requireValue(key, twoLanesWith(cardWith(4, ""), ""))
		require.True(t, d.restoreTwice(d.ben, reports[1]))
		d.requireValue(key, twoLanesWith("", cardWith(4, "")))
	}
}

func TestTheUndoOfTwoRemovalsBringsBackTheOneThatIsNotRestored(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.loseVotes("k", `{"todo":[{"id":"z"}],"done":[]}`)
	removal := d.lastEditOfAnna(key)
	require.True(t, d.restore(d.ben, key))
	must(d.anna.Undo(t.Context(), "photos", key, removal))
	for _, part := range []string{`{"id":"a"}`, cardWith(10, "milk and eggs")} {
		require.Equal(t, 1, strings.Count(string(d.get(key).Value), part), part)
	}
}

func TestWhoeverHasMovedOrRestoredWhatIsRemovedIsTold(t *testing.T) {
	t.Parallel()
	ctx, d, card := t.Context(), openCards(t, "1d"), cardWith(3, "")
	key := d.create("moved-in", twoLanesWith(card, ""))
	first := d.get(key)
	d.putAll(d.ben, key, twoLanesWith("", card))
	d.putAll(d.eve, key, `{"todo":[],"done":[`+card+`],"title":"new"}`)
	d.save(d.anna, first, `{"todo":[`+card+`]}`)
	require.JSONEq(t, `["done"]`, string(d.reportsOf(d.ben, key)[0].Place))
	require.Empty(t, d.reportsOf(d.eve, key))

	key = d.create("removed-twice", twoLanesWith(card, ""))
	first = d.get(key)
	d.putAll(d.anna, key, twoLanesWith("", ""))
	d.save(d.ben, first, twoLanesWith(cardWith(4, ""), ""))
	d.pastMoment()
	require.True(t, d.restore(d.ben, key))
	require.NoError(t, d.ben.DismissOverlapReports(ctx, kv.Person{}, d.lostEdit(d.ben, key)))
	d.save(d.eve, first, twoLanesWith("", ""))
	require.True(t, d.restore(d.ben, key))
	d.requireValue(key, twoLanesWith(cardWith(4, ""), ""))
}

func TestWhoeverHasTypedBeforeAMoveToAnotherRuleIsTold(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/todo/*/text":"prose"}`)}))
	d := app.shareDocs(n, n)
	key := d.create("k", twoLanesWith(cardWith(0, "Do it."), ""))
	first := d.get(key)
	d.putAll(d.ben, key, twoLanesWith(cardWith(0, "Do it. Ben."), ""), twoLanesWith("", cardWith(0, "Do it. Ben.")))
	d.save(d.anna, first, twoLanesWith(cardWith(0, "Do it. Anna."), ""))
	require.JSONEq(t, `"Do it. Ben."`, string(d.lostEdit(d.ben, key).Loser.Value))
}

func TestWithACheckARestoredDocumentHasItsLastValue(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	ctx, n := testContext(t), m.open(onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "lamp", `{"n":100,"secret":"s"}`)
	anna, ben := m.at(n, "anna"), m.at(n, "ben")
	form := must(ben.Get(ctx, "stock", "lamp"))
	must(anna.Put(ctx, "stock", oneKey("lamp", `{"n":60}`)))
	must(anna.Delete(ctx, "stock", []string{"lamp"}))
	must(ben.Save(ctx, "stock", form, []byte(`{"n":99,"secret":"s"}`)))
	report := must(ben.OverlapReports(ctx, kv.Person{}))[0]
	for _, changes := range []bool{true, false} {
		require.Equal(t, changes, must(ben.RestoreEdit(ctx, report)))
		require.JSONEq(t, `{"n":59}`, stockValue(t, n, "lamp"))
	}
}
