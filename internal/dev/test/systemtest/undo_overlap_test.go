package systemtest_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

func TestABulkUndoTakesBackOtherUndos(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for name, undo := range map[string]func(key string){
		"bulk":   func(key string) { d.undoUser(d.ben, "anna", key) },
		"single": func(key string) { must(d.ben.Undo(t.Context(), "photos", key, d.edits(key, false)[0].ID)) },
	} {
		d.create(name, `{"n":100}`)
		key := d.create(name, `{"n":101}`)
		row := d.edits(key, true)[0]
		undo(key)
		d.undoBen()
		d.requireValue(key, `{"n":101}`)
		for _, e := range d.edits(key, false) {
			require.Equal(t, e.User == "app:ben", e.UndoneBy != "", name)
		}
		d.undoAll(kv.UndoQuery{Key: key, Group: row.ID})
		d.requireValue(key, `{"n":100}`)
	}
}

func TestOverlappingUndosAtOneNodeSubtractOnce(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for _, name := range "abcdefgh" {
		key := d.create(string(name), `{"n":100}`)
		require.NoError(t, d.put(d.ben, key, `{"n":99}`))
		id := d.edits(key, false)[0].ID
		var undos sync.WaitGroup
		undos.Go(func() { d.undoUser(d.anna, "ben", key) })
		undos.Go(func() { d.undoAllAs(d.eve, kv.UndoQuery{Key: key, Group: id}) })
		undos.Go(func() { _, _ = d.ben.Undo(t.Context(), "photos", key, id) }) // refused unless it is the first
		undos.Wait()
		d.requireValue(key, `{"n":100}`)
		changes := slices.DeleteFunc(d.edits(key, false), func(e kv.Edit) bool { return len(e.Places) == 0 })
		require.Len(t, changes, 2, "the sale, and one undo")
	}
}

func TestUndoOfOneUserDoesNotBringBackAnother(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for _, order := range [][]string{{"eve", "ben"}, {"ben", "eve"}} {
		key := d.create(order[0], `{"title":"A","a":1}`)
		require.NoError(t, d.put(d.ben, key, `{"title":"B","a":1}`))
		require.NoError(t, d.put(d.eve, key, `{"title":"E","a":1}`))
		require.NoError(t, d.put(d.ben, key, `{"title":"E","a":2}`))
		for _, user := range order {
			d.undoUser(d.anna, user, key)
		}
		d.requireValue(key, `{"title":"A","a":1}`)
	}
}

func TestUndoListsASumThatAnotherEditHasBroughtBack(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	require.NoError(t, d.put(d.ben, d.create("k", `{"n":100}`), `{"n":99}`))
	d.create("k", `{"n":100}`)
	require.Contains(t, d.undoBen()[0].Error, `["/n"]`)
}

func TestUndoRestoresTheFieldsBesideTypingInYjs(t *testing.T) {
	t.Parallel()
	const ofAnna, ofBen = `"000000000000000a":"AQGAgIABAAQBAXQBYQA="`, `"000000000000000b":"AQGBgIABAAQBAXQBYgA="`
	d := openSharedDocs(t, "")
	wiped, typed := d.create("a", `{"title":"A","body":{`+ofAnna+`}}`), d.create("b", `{"body":{`+ofAnna+`}}`)
	require.NoError(t, d.put(d.ben, wiped, `{"body":{`+ofBen+`},"x":{`+ofBen+`}}`))
	require.NoError(t, d.put(d.ben, typed, `{"body":{`+ofAnna+`,`+ofBen+`}}`))
	undone := d.undoBen()
	require.Equal(t, []string{"/body"}, undone[0].Overlaps)
	require.Contains(t, undone[1].Error, "revertTo")
	d.requireValue(wiped, `{"title":"A","body":{`+ofAnna+`,`+ofBen+`}}`)
	require.Empty(t, d.undoUser(d.anna, "ben", wiped))
}

// undoneBy returns the undo of each of Ben's edits, newest first.
func (d *sharedDocs) undoneBy(key string) (ids []string) {
	for _, e := range d.edits(key, false) {
		if e.User == "app:ben" {
			ids = append(ids, e.UndoneBy)
		}
	}
	return ids
}

func (d *sharedDocs) putAll(c *rest.Client, key string, values ...string) {
	for _, value := range values {
		require.NoError(d.t, d.put(c, key, value))
	}
}

func TestOverlappingUndosAtTwoNodesSubtractOnce(t *testing.T) {
	t.Parallel()
	h, options := startSpaceHistory(t, 1), historyOptions()
	options.Ack = kv.AckLocal
	must(h.nodes["a"].CreateTable(testContext(t), "photos", options))
	d := h.shareDocs(h.nodes["a"], h.nodes["a"])
	ctx, cutOff := t.Context(), h.as("eve", h.nodes["c"])
	undoRow := func(key string, edit kv.Edit) error {
		return errOf(cutOff.UndoAll(ctx, "photos", kv.UndoQuery{Key: key, Group: edit.ID}))
	}
	undoOne := func(key string, edit kv.Edit) error { return errOf(cutOff.Undo(ctx, "photos", key, edit.ID)) }
	undos := map[string]func(string, kv.Edit) error{d.prefix + "row": undoRow, d.prefix + "one": undoOne}
	firstSales := map[string]kv.Edit{}
	for key := range undos {
		d.putAll(d.anna, key, `{"n":100}`)
		d.putAll(d.ben, key, `{"n":99}`, `{"n":89}`)
		firstSales[key] = d.edits(key, false)[1]
	}
	awaitSum := func(key, want string) {
		t.Helper()
		for _, n := range h.nodes {
			await(t, func() bool { return string(must(n.Get(ctx, "photos", key)).Value) == want }, key)
		}
	}
	h.heal()
	must(cutOff.UndoAll(ctx, "photos", kv.UndoQuery{User: "app:ben", Prefix: d.prefix, Since: d.since, Preview: true}))

	h.links.Cut([]string{"c"}, []string{"a", "b"})
	requests := []func(){func() { d.undoBen() }}
	for key, undo := range undos {
		requests = append(requests, func() { must(key, undo(key, firstSales[key])) })
	}
	runAtOnce(t, requests)
	h.heal()
	for key := range undos {
		awaitSum(key, `{"n":100}`)
		for _, e := range d.edits(key, false) {
			if e.User == "app:anna" && e.Kind == kv.EditChange {
				must(d.anna.Undo(ctx, "photos", key, e.ID))
			}
		}
		awaitSum(key, `{"n":90}`) // after the redo of Anna's undo, Eve's still counts
	}
}

func TestAnUndoThatChangesNothingStillCounts(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()

	key := d.create("cancelled", `{"n":100}`)
	d.putAll(d.ben, key, `{"n":0}`, `{"n":100}`)
	last := d.edits(key, false)[0].ID
	undone := d.undoUser(d.anna, "ben", key)
	require.ErrorContains(t, errOf(d.ben.Undo(ctx, "photos", key, last)), "already undone")
	require.Equal(t, []string{undone[0].ID, undone[0].ID}, d.undoneBy(key))
	require.Empty(t, d.undoUser(d.anna, "ben", key))
	must(d.anna.Undo(ctx, "photos", key, undone[0].ID))
	require.Equal(t, []string{"", ""}, d.undoneBy(key))
	d.requireValue(key, `{"n":100}`)

	for name, hide := range map[string]func(key string){
		"overwritten": func(key string) { d.putAll(d.eve, key, `{"title":"E"}`) },
		"undone":      func(key string) { d.undoUser(d.eve, "ben", key) },
	} {
		key := d.create(name, `{"title":"A"}`)
		d.putAll(d.ben, key, `{"title":"B"}`)
		hide(key)
		d.undoUser(d.anna, "ben", key)
		d.undoUser(d.anna, "eve", key)
		d.requireValue(key, `{"title":"A"}`)
	}
}

func TestRedoOfAnOlderUndoBringsBackOnlyItsEdits(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"n":100}`)
	d.putAll(d.ben, key, `{"n":99}`)
	older := d.undoBen()[0].ID
	d.putAll(d.ben, key, `{"n":90}`)
	newer := d.undoBen()[0].ID

	redo := must(d.anna.Undo(ctx, "photos", key, older)).ID
	d.requireValue(key, `{"n":99}`)
	require.Equal(t, []string{newer, ""}, d.undoneBy(key))

	d.undoBen()
	must(d.anna.Undo(ctx, "photos", key, redo))
	d.requireValue(key, `{"n":100}`)
}

func TestRedoNamesTheLaterUndoOfTheSameEdits(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"n":100}`)
	d.putAll(d.ben, key, `{"n":99}`, `{"n":89}`)
	older := must(d.anna.Undo(ctx, "photos", key, d.edits(key, false)[0].ID)).ID
	newer := d.undoBen()[0].ID

	require.ErrorContains(t, errOf(d.anna.Undo(ctx, "photos", key, older)), newer[:8])
	must(d.anna.Undo(ctx, "photos", key, newer))
	d.requireValue(key, `{"n":99}`)
	must(d.anna.Undo(ctx, "photos", key, older))
	d.requireValue(key, `{"n":89}`)
}

func TestUndoOfAUserKeepsWhatOthersHaveEditedInHisAdditions(t *testing.T) {
	t.Parallel()
	const a, spam, n, edited = `{"id":"a"}`, `{"id":"s"}`, `{"id":"n","t":"N"}`, `{"id":"n","t":"Anna"}`
	list := func(elements ...string) string { return "[" + strings.Join(elements, ",") + "]" }
	board := func(todo, done string) string { return `{"todo":` + todo + `,"done":` + done + `}` }
	lanes := func(first, second string) string {
		return `{"lanes":[{"id":"1","cards":` + first + `},{"id":"2","cards":` + second + `}]}`
	}
	d := openSharedDocs(t, "")
	for name, c := range map[string]struct{ first, ofBen, ofAnna, want string }{
		"an edited card": {board(list(a), "[]"), board(list(a, n, spam), "[]"), board(list(a, edited, spam), "[]"), board(list(a, edited), "[]")},
		"a moved card":   {board(list(a), "[]"), board(list(a, n, spam), "[]"), board(list(a, spam), list(n)), board(list(a), list(n))},
		"a member":       {`{"x":1}`, `{"x":2,"card":{"t":"N"}}`, `{"x":2,"card":{"t":"N","by":"Anna"}}`, `{"x":1,"card":{"t":"N","by":"Anna"}}`},
		"a lane to which he has moved a card": {
			`{"lanes":[{"id":"1","cards":[` + a + `]}]}`, lanes("[]", list(a)), lanes("[]", list(a, n)), lanes(list(a), list(n)),
		},
		"her removal of a card that he has edited": {
			board(list(a, edited), "[]"), board(list(a, n, spam), "[]"), board(list(a, spam), "[]"), board(list(a), "[]"),
		},
	} {
		key := d.create(name, c.first)
		require.NoError(t, d.put(d.ben, key, c.ofBen))
		d.create(name, c.ofAnna)
		undone := d.undoUser(d.anna, "ben", key)
		d.requireValue(key, c.want)
		require.NotEmpty(t, undone[0].Overlaps, name)
	}
}

func TestUndoOfAUserKeepsALateEditOfHisCardUnlessAnotherHasRemovedThat(t *testing.T) {
	t.Parallel()
	const empty, added, edited = `{"x":1,"todo":[]}`, `{"x":2,"todo":[{"id":"n","t":"N"}]}`, `{"x":2,"todo":[{"id":"n","t":"Anna"}]}`
	d := openSharedDocs(t, "")
	for name, c := range map[string]struct {
		ofEve []string
		want  string
	}{
		"kept":    {[]string{`{"x":2,"y":1,"todo":[{"id":"n","t":"N"}]}`}, `{"x":1,"y":1,"todo":[{"id":"n","t":"Anna"}]}`},
		"removed": {[]string{`{"x":2,"todo":[]}`}, empty},
	} {
		key := d.create(name, empty)
		require.NoError(t, d.put(d.ben, key, added))
		form := d.get(key)
		d.putAll(d.eve, key, c.ofEve...)
		must(d.anna.Save(t.Context(), "photos", form, []byte(edited)))
		d.undoUser(d.anna, "ben", key)
		d.requireValue(key, c.want)
	}
}

func TestUndoOfAUserIsRefusedIfOneEditHasChangedTooManyOfHisCards(t *testing.T) {
	t.Parallel()
	const numCards = 2000
	board := func(numEdited int) string {
		cards := make([]string, numCards)
		for i := range cards {
			cards[i] = fmt.Sprintf(`{"id":%d,"done":%t}`, i, i < numEdited)
		}
		return `{"todo":[` + strings.Join(cards, ",") + `]}`
	}
	d := openSharedDocs(t, "")
	for _, numEdited := range []int{64, 65} {
		name := strconv.Itoa(numEdited)
		key := d.create(name, `{"todo":[]}`)
		require.NoError(t, d.put(d.ben, key, board(0)))
		d.create(name, board(numEdited))
		undone := d.undoUser(d.anna, "ben", key)[0]
		require.Equal(t, numEdited > 64, strings.Contains(undone.Error, "too many"), undone.Error)
		require.Equal(t, numEdited, strings.Count(string(d.get(key).Value), "true"))
		require.Equal(t, numEdited > 64, strings.Contains(string(d.get(key).Value), "false"))
	}
}

func TestUndoOfAUserIsRefusedRatherThanDiscardAnEditOfHisAddition(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	// Anna reads after Ben's edit, and saves after Eve's. Without want, the undo must be refused.
	for name, c := range map[string]struct{ first, ofBen, ofEve, ofAnna, want string }{
		"no ID": {
			first: `{"t":[{"t":"A"}]}`, ofBen: `{"t":[{"t":"A"},{"t":"N","v":1}]}`, ofAnna: `{"t":[{"t":"A"},{"t":"N","v":2}]}`,
		},
		"no ID, and late": {
			first: `{"t":[]}`, ofBen: `{"t":[{"t":"N","v":1}]}`, ofEve: `{"x":1,"t":[{"t":"N","v":1}]}`, ofAnna: `{"t":[{"t":"N","v":2}]}`,
		},
		"no ID, and only removed": {
			first: `{"x":1,"t":[]}`, ofBen: `{"x":2,"t":[{"t":"S"},{"u":"T"}]}`, ofAnna: `{"x":3,"t":[{"t":"S"}]}`, want: `{"x":3,"t":[]}`,
		},
		"a lane with a card that another has removed": {
			first: `{"l":[{"id":1,"c":[]}]}`, ofBen: `{"l":[{"id":1,"c":[]},{"id":2,"c":[{"id":"n"},{"id":"m"}]}]}`,
			ofEve:  `{"l":[{"id":1,"c":[]},{"id":2,"c":[{"id":"m"}]}]}`,
			ofAnna: `{"l":[{"id":1,"c":[]},{"id":2,"c":[{"id":"n"},{"id":"m","v":1}]}]}`,
			want:   `{"l":[{"id":1,"c":[]},{"id":2,"c":[{"id":"m","v":1}]}]}`,
		},
	} {
		key := d.create(name+".", c.first)
		require.NoError(t, d.put(d.ben, key, c.ofBen))
		form := d.get(key)
		if c.ofEve != "" {
			require.NoError(t, d.put(d.eve, key, c.ofEve))
		}
		must(d.anna.Save(t.Context(), "photos", form, []byte(c.ofAnna)))
		before := string(d.get(key).Value)
		undone := d.undoUser(d.anna, "ben", key)[0]
		require.Equal(t, c.want == "", undone.Error != "", "%s: %s", name, undone.Error)
		d.requireValue(key, cmp.Or(c.want, before))
	}
}
