package systemtest_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// versions returns the version of each edit, newest first. That of a delete is empty.
func (d *sharedDocs) versions(key string) (all []string) {
	for _, e := range d.edits(key, false) {
		all = append(all, string(must(d.eve.Version(d.t.Context(), "photos", key, kv.VersionQuery{ID: e.ID}))))
	}
	return all
}

func TestAVersionHasTheEditsThatAreListedBelowIt(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openSharedDocs(t, "")
	key := d.create("k", `{"n":1,"cards":[]}`)
	readOffline, monday := d.get(key), d.pastMoment()
	d.putAll(d.anna, key, `{"n":2,"cards":[]}`, `{"n":3,"cards":[]}`)
	d.push(readOffline, push.Write{Value: []byte(`{"n":1,"cards":["ben"]}`), EditTime: monday})
	want := []string{`{"n":3,"cards":["ben"]}`, `{"n":2,"cards":["ben"]}`, `{"n":1,"cards":["ben"]}`, `{"n":1,"cards":[]}`}
	require.Equal(t, want, d.versions(key))

	edits := d.edits(key, false)
	require.False(t, must(d.anna.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[0].ID})), "the newest row")
	require.True(t, must(d.anna.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[0].ID, Before: true})))
	require.False(t, must(d.anna.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[1].ID})), "the same version")
	d.requireValue(key, want[1])

	must(d.anna.Delete(ctx, "photos", []string{key}))
	d.push(readOffline, push.Write{Value: []byte(`{"n":9,"cards":[]}`)})
	require.NoError(t, d.put(d.anna, key, `{"n":0}`))
	require.Equal(t, append([]string{`{"n":0}`, "", "", want[1]}, want...), d.versions(key))
}

func TestAVersionHasTheWinnerThatTheNodesHaveChosenAroundAChangeBack(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for name, c := range map[string]struct {
		edit  func(key string)
		price string
	}{
		"before":     {d.loseToChangeBack, "5"},
		"exactly":    {d.loseToChangeBackOfWholeValue, "5"},
		"in-between": {d.loseToChangeBackFromEarlierRead, "5"},
		"old-form":   {d.loseToChangeBackFromOutdatedRead, "5"},
		"repetition": {d.correctWhatAnOldFormRepeats, "10"},
	} {
		key := d.createWithEditOfEve(name, "5")
		c.edit(key)
		want := `{"n":99,"note":"x","price":` + c.price + `,"title":"E"}`
		d.requireValue(key, want)
		seen := d.get(key)
		must(d.eve.Save(t.Context(), "photos", seen, bytes.Replace(seen.Value, []byte(`"E"`), []byte(`"later"`), 1)))
		require.JSONEq(t, want, d.versions(key)[1], name)
	}
}

func TestAGroupListsEachPlaceThatItsEditsHaveChanged(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", `{"n":1,"note":"a","cards":[`+lampCard+`]}`)
	d.putAll(d.ben, key, `{"n":2,"note":"a","cards":[{"id":"c","votes":6}]}`)
	d.putAll(d.eve, key, `{"n":2,"note":"eve","cards":[{"id":"e"},{"id":"c","votes":6}]}`)
	d.putAll(d.ben, key, `{"n":2,"note":"eve","cards":[{"id":"e"},{"id":"c","votes":7}],"tag":1}`)
	page := must(d.anna.History(t.Context(), "photos", key, kv.HistoryQuery{Group: true, Changes: true}))
	require.Equal(t, []kv.PlaceChange{
		{Place: "/n", Before: "1", After: "2"}, {Place: "/cards/1/votes", Before: "5", After: "7"}, {Place: "/tag", After: "1"},
	}, page.Edits[0].Group.Changes)
}

func TestAGroupListsNoRunsOfTypedText(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.create("k", typedNote(1, "Call", runOfCall))
	d.putAll(d.ben, key, typedNote(1, "Bu", runOfBu), typedNote(1, "Buy", runOfBuy))
	page := must(d.anna.History(t.Context(), "photos", key, kv.HistoryQuery{Group: true, Changes: true}))
	require.Equal(t, []kv.PlaceChange{{Place: "/note", Before: `"Call"`, After: `"Buy"`}}, page.Edits[0].Group.Changes)
}

func TestAVersionIsRefusedIfItsEditsAreMissing(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openSharedDocs(t, "")
	key := d.create("k", `{"n":1}`)
	readOffline := d.get(key)
	d.putAll(d.ben, key, `{"n":1,"b":1}`)
	d.save(d.eve, readOffline, `{"n":2}`)
	ofEve := kv.VersionQuery{ID: d.edits(key, false)[0].ID}
	for range 12 { // a full history drops Ben's oldest edits
		d.putAll(d.ben, key, d.noise("x", 1_000_000))
	}
	require.ErrorIs(t, errOf(d.anna.Version(ctx, "photos", key, ofEve)), kv.ErrConflict)
	require.ErrorIs(t, errOf(d.anna.GoBack(ctx, "photos", key, ofEve)), kv.ErrConflict)
	newest := kv.VersionQuery{ID: d.edits(key, false)[0].ID}
	require.Equal(t, d.get(key).Value, must(d.anna.Version(ctx, "photos", key, newest)))
}

func TestGoingBackOverlapsLikeASave(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", `{"price":1}`)
	d.putAll(d.anna, key, `{"price":2}`)
	readOffline, monday := d.get(key), d.pastMoment()
	require.True(t, must(d.eve.GoBack(t.Context(), "photos", key, kv.VersionQuery{ID: d.edits(key, false)[1].ID})))
	d.push(readOffline, push.Write{Value: []byte(`{"price":3,"note":"b"}`), EditTime: monday})
	d.requireValue(key, `{"price":1,"note":"b"}`)
	require.Equal(t, "app:eve", d.lostEdit(d.ben, key).Winner.User)
}

func TestGoingBackKeepsWhatHasArrivedSinceTheList(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openSharedDocs(t, "")
	key := d.create("k", `{"n":3,"price":1,"cards":[]}`)
	readOffline, monday := d.get(key), d.pastMoment()
	d.putAll(d.anna, key, `{"n":10,"price":2,"cards":[]}`)
	page := must(d.anna.History(ctx, "photos", key, kv.HistoryQuery{}))
	first := kv.VersionQuery{ID: page.Edits[1].ID, AsOf: page.AsOf}
	d.pastMoment()
	d.push(readOffline, push.Write{Value: []byte(`{"n":4,"price":1,"cards":["ben"]}`), EditTime: monday})
	require.True(t, must(d.anna.GoBack(ctx, "photos", key, first)))
	require.False(t, must(d.eve.GoBack(ctx, "photos", key, first)), "Eve has the same list")
	d.requireValue(key, `{"n":4,"price":1,"cards":["ben"]}`)

	d.putAll(d.anna, key, `{"n":4,"price":5,"cards":["ben"]}`)
	require.Len(t, d.edits(key, true), 5, "going back has its own row")
	first.AsOf = must(d.anna.History(ctx, "photos", key, kv.HistoryQuery{})).AsOf
	d.pastMoment()
	d.putAll(d.ben, key, `{"n":4,"price":6,"cards":["ben"]}`)
	require.ErrorIs(t, errOf(d.anna.GoBack(ctx, "photos", key, first)), kv.ErrConflict)
	first.AsOf = "?"
	require.ErrorIs(t, errOf(d.anna.GoBack(ctx, "photos", key, first)), kv.ErrBadToken)
}

func TestAnEditThatGoingBackHasTakenBackIsNotSubtractedAgain(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openSharedDocs(t, "")
	key := d.create("k", `{"n":0}`)
	d.putAll(d.ben, key, `{"n":1}`)
	d.putAll(d.eve, key, `{"n":11}`)
	edits := d.edits(key, false)
	must(d.anna.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[2].ID}))
	require.ErrorContains(t, errOf(d.eve.Undo(ctx, "photos", key, edits[0].ID)), "has gone back")
	d.putAll(d.ben, key, `{"n":100}`)
	d.undoUser(d.anna, "eve", key)
	d.requireValue(key, `{"n":100}`)

	key = d.create("undone", `{"n":0}`)
	d.putAll(d.eve, key, `{"n":10}`)
	edits = d.edits(key, false)
	must(d.anna.GoBack(ctx, "photos", key, kv.VersionQuery{ID: edits[1].ID}))
	must(d.anna.Undo(ctx, "photos", key, d.edits(key, false)[0].ID))
	must(d.eve.Undo(ctx, "photos", key, edits[0].ID))
	d.requireValue(key, `{"n":0}`)
}

func TestGoingBackRestoringAndUndoingAtSeveralNodesCountOnce(t *testing.T) {
	t.Parallel()
	ctx, h := t.Context(), startSpaceHistory(t, 1)
	must(h.nodes["a"].CreateTable(ctx, "photos", kv.TableOptions{Documents: true, History: "1d", HandlerConfig: new(cardRules)}))
	d, atB, atC := h.shareDocs(h.nodes["a"], h.nodes["a"]), h.as("anna", h.nodes["b"]), h.as("eve", h.nodes["c"])
	mayLose := func(change func() error) func() {
		return func() {
			if err := onceReady(t, change); !errors.Is(err, kv.ErrConflict) {
				must(0, err)
			}
		}
	}
	for round := range 5 {
		sum, board := d.create(fmt.Sprint("sum", round), `{"n":3}`), d.loseVotes(fmt.Sprint("board", round), `{"todo":[],"done":[]}`)
		d.putAll(d.anna, sum, `{"n":10}`)
		ofBen, ofEve, removal, edits := d.lostEdit(d.ben, board), d.lostEdit(d.eve, board), d.lastEditOfAnna(board), d.edits(sum, false)
		h.heal()
		runAtOnce(t, []func(){
			mayLose(func() error { return errOf(d.ben.RestoreEdit(ctx, ofBen)) }),
			mayLose(func() error { return errOf(atC.RestoreEdit(ctx, ofEve)) }),
			mayLose(func() error { return errOf(atB.Undo(ctx, "photos", board, removal)) }),
			mayLose(func() error { return errOf(d.ben.GoBack(ctx, "photos", sum, kv.VersionQuery{ID: edits[1].ID})) }),
			mayLose(func() error { return errOf(atC.GoBack(ctx, "photos", sum, kv.VersionQuery{ID: edits[1].ID})) }),
			mayLose(func() error { return errOf(atB.Undo(ctx, "photos", sum, edits[0].ID)) }),
		})
		h.heal()
		d.requireValue(sum, `{"n":3}`)
		require.Contains(t, string(d.get(board).Value), `"votes":10,`)
	}

	key := d.prefix + "sum0"
	first := kv.VersionQuery{ID: d.edits(key, false)[1].ID}
	h.links.Cut([]string{"c"}, []string{"a", "b"})
	require.ErrorIs(t, errOf(atC.GoBack(ctx, "photos", key, first)), kv.ErrNotReady)
	first.AsOf = must(d.anna.History(ctx, "photos", key, kv.HistoryQuery{})).AsOf
	h.heal()
	require.ErrorContains(t, onceReady(t, func() error { return errOf(d.anna.GoBack(ctx, "photos", key, first)) }), "list the history again")
}

// onceReady repeats a change that needs a majority. On a busy machine, nodes may take each other for gone for a while.
func onceReady(t *testing.T, change func() error) (err error) {
	t.Helper()
	await(t, func() bool {
		err = change()
		return !errors.Is(err, kv.ErrNotReady)
	})
	return err
}
