package systemtest_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const cardRules = `{"/n":"sum","/*/*/votes":"sum","/*/*/text":"prose"}`

func cardWith(votes int, text string) string {
	return fmt.Sprintf(`{"id":"c","votes":%d,"text":%q}`, votes, text)
}

func boardWith(card string) string {
	if card != "" {
		card += ","
	}
	return `{"todo":[{"id":"a"},` + card + `{"id":"z"}],"done":[]}`
}

// openCards is openSharedDocs with the rules of a board.
func openCards(t *testing.T, history kv.TTL) *sharedDocs {
	t.Helper()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", kv.TableOptions{Documents: true, History: history, HandlerConfig: new(cardRules)}))
	return app.shareDocs(n, n)
}

// lostEdit returns the one report of a key that a client's user has.
func (d *sharedDocs) lostEdit(c *rest.Client, key string) kv.OverlapReport {
	d.t.Helper()
	d.get(key)
	reports := slices.DeleteFunc(must(c.OverlapReports(d.t.Context(), kv.Person{})), func(r kv.OverlapReport) bool { return r.Key != key })
	require.Len(d.t, reports, 1, key)
	require.Equal(d.t, kv.OverlapLost, reports[0].Outcome, key)
	return reports[0]
}

// restoreTwice restores a report with a double click, and reports whether the first has changed the key.
func (d *sharedDocs) restoreTwice(c *rest.Client, report kv.OverlapReport) bool {
	d.t.Helper()
	changed := must(c.RestoreEdit(d.t.Context(), report))
	again, err := c.RestoreEdit(d.t.Context(), report)
	require.False(d.t, again, "the second click")
	require.True(d.t, err == nil || errors.Is(err, kv.ErrConflict), err)
	return changed
}

func (d *sharedDocs) restore(c *rest.Client, key string) bool {
	d.t.Helper()
	return d.restoreTwice(c, d.lostEdit(c, key))
}

func (d *sharedDocs) requireRefusal(c *rest.Client, key, reason string) {
	d.t.Helper()
	report, before := d.lostEdit(c, key), d.get(key).Value
	_, err := c.RestoreEdit(d.t.Context(), report)
	require.ErrorIs(d.t, err, kv.ErrConflict, key)
	require.ErrorContains(d.t, err, reason, key)
	require.Equal(d.t, before, d.get(key).Value, key)
}

func (d *sharedDocs) save(c *rest.Client, read kv.Entry, value string) {
	must(c.Save(d.t.Context(), "photos", read, []byte(value)))
}

// loseVotes lets Anna vote a card to 8, edit it and remove it. Ben and Eve each add a vote to the card that they have read.
func (d *sharedDocs) loseVotes(name, afterRemoval string) (key string) {
	key = d.create(name, boardWith(cardWith(3, "milk")))
	ofBen, ofEve := d.get(key), d.get(key)
	d.putAll(d.anna, key, boardWith(cardWith(8, "milk")), boardWith(cardWith(8, "milk and eggs")), afterRemoval)
	d.push(ofBen, push.Write{Value: []byte(boardWith(cardWith(4, "milk")))})
	must(d.eve.Save(d.t.Context(), "photos", ofEve, []byte(boardWith(cardWith(4, "milk")))))
	d.requireValue(key, afterRemoval)
	return key
}

// lastEditOfAnna returns an ID. Its place in the list varies, because quick edits get times that are ahead of the clock.
func (d *sharedDocs) lastEditOfAnna(key string) string {
	edits := d.edits(key, false)
	return edits[slices.IndexFunc(edits, func(e kv.Edit) bool { return e.User == "app:anna" })].ID
}

func TestARestoredCardHasEachEditOnce(t *testing.T) {
	t.Parallel()
	d, whole := openCards(t, "1d"), boardWith(cardWith(10, "milk and eggs"))
	key := d.loseVotes("restored", boardWith(""))
	require.True(t, d.restore(d.ben, key))
	require.False(t, d.restore(d.eve, key))
	d.requireValue(key, whole)
	require.NotEmpty(t, d.edits(key, false)[0].Undoes, "it counts as the undo of the removal")

	key = d.loseVotes("undone", boardWith(""))
	must(d.anna.Undo(t.Context(), "photos", key, d.lastEditOfAnna(key)))
	require.False(t, d.restore(d.ben, key))
	d.requireValue(key, whole)

	key = d.loseVotes("with-another-change", `{"todo":[{"id":"z"}],"done":[],"title":"new"}`)
	require.True(t, d.restore(d.ben, key))
	require.False(t, d.restore(d.eve, key))
	d.requireValue(key, `{"todo":[`+cardWith(10, "milk and eggs")+`,{"id":"z"}],"done":[],"title":"new"}`)

	key = d.loseVotes("added-by-hand", boardWith(""))
	d.putAll(d.anna, key, boardWith(cardWith(8, "milk and eggs")))
	require.True(t, d.restore(d.ben, key))
	require.False(t, d.restore(d.eve, key))
	d.requireValue(key, whole)
}

func TestARestoreIsRefusedIfTheCardMayHaveTheEditOrWasRemovedAgain(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.loseVotes("typed-in-again", boardWith(""))
	d.putAll(d.anna, key, boardWith(cardWith(9, "milk, eggs")))
	d.requireRefusal(d.ben, key, "may have that edit already")

	key = d.loseVotes("removed-again", boardWith(""))
	require.True(t, d.restore(d.ben, key))
	d.putAll(d.anna, key, boardWith(cardWith(11, "milk and eggs")))
	require.False(t, d.restore(d.eve, key))
	d.pastMoment()
	d.putAll(d.anna, key, boardWith(""))
	d.requireRefusal(d.eve, key, "removed again")
}

func TestAnOldRemovalOfTwoVotesIsRestoredOnce(t *testing.T) {
	t.Parallel()
	for _, history := range []kv.TTL{"", "1d"} {
		d := openCards(t, history)
		key := d.create("k", boardWith(cardWith(3, "milk")))
		weekOld := d.get(key)
		d.putAll(d.ben, key, boardWith(cardWith(4, "milk")))
		d.putAll(d.eve, key, boardWith(cardWith(5, "milk")))
		d.save(d.anna, weekOld, boardWith(""))
		require.True(t, d.restore(d.ben, key))
		d.putAll(d.anna, key, boardWith(cardWith(6, "milk")))
		if history == "" {
			d.requireRefusal(d.eve, key, "may have that edit already")
		} else {
			require.False(t, d.restore(d.eve, key))
		}
		d.requireValue(key, boardWith(cardWith(6, "milk")))
	}
}

func TestARestoreChangesNoOtherElementAndNoLaterWork(t *testing.T) {
	t.Parallel()
	for _, history := range []kv.TTL{"", "1d"} {
		d := openCards(t, history)
		for name, c := range map[string]struct{ base, ofBen, ofAnna, later, refusal, want string }{
			"index":   {`[[1,2],[3,4]]`, `[[1,2],[5,4]]`, `[[1,2],[6,4]]`, `[[0],[6],[6,4]]`, "no ID of its own", ""},
			"shifted": {`[1,2,3]`, `[1,5,3]`, `[1,6,3]`, `[0,1,6,3]`, "changed again", ""},
			"later":   {`{"a":1}`, `{"a":2}`, `{"a":3}`, `{"a":4}`, "changed again", ""},
			"removed": {`{"a":1}`, `{"a":2}`, `{"a":3}`, `{}`, "removed since", ""},
			"order":   {`[{"id":1},{"id":2},{"id":3},{"id":4},{"id":5}]`, `[{"id":1},{"id":2},{"id":4},{"id":5},{"id":3}]`, `[{"id":3},{"id":1},{"id":2},{"id":4},{"id":5}]`, "", "position", ""},
			"moved": {
				`{"a":[{"id":1}],"b":[],"c":[]}`, `{"a":[],"b":[{"id":1}],"c":[]}`, `{"a":[],"b":[],"c":[{"id":1}]}`,
				`{"a":[{"id":1}],"b":[],"c":[]}`, "moved again", "",
			},
			"new-ID": {`{"users":[{"id":1,"x":0}]}`, `{"users":[{"id":1,"x":1}]}`, `{"users":[]}`, `{"users":[],"posts":[{"id":1}]}`, "cannot restore", ""},
			"undone": {`{"a":1}`, `{"a":2}`, `{"a":3}`, `{"a":1}`, "", `{"a":2}`},
			"inner-ID": {
				`{"users":[{"id":1,"x":0}],"posts":[{"id":1}]}`, `{"users":[{"id":1,"x":1}],"posts":[{"id":1}]}`, `{"posts":[{"id":1}]}`,
				"", "", `{"users":[{"id":1,"x":1}],"posts":[{"id":1}]}`,
			},
			"same-ID": {
				`{"users":[{"id":1,"x":0}],"posts":[{"id":1,"x":0}]}`, `{"users":[{"id":1,"x":1}],"posts":[{"id":1,"x":0}]}`,
				`{"users":[],"posts":[{"id":1,"x":0}]}`, "", "", `{"users":[{"id":1,"x":1}],"posts":[{"id":1,"x":0}]}`,
			},
		} {
			key := d.create(name, c.base)
			read := d.get(key)
			d.save(d.ben, read, c.ofBen)
			d.save(d.anna, read, c.ofAnna)
			d.get(key)
			if c.later != "" {
				d.putAll(d.anna, key, c.later)
			}
			if c.refusal != "" {
				d.requireRefusal(d.ben, key, c.refusal)
				continue
			}
			require.True(t, d.restore(d.ben, key), name)
			d.requireValue(key, c.want)
		}
	}
}

func TestARestoredCardIsInTheLaneFromWhichItWasRemoved(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.create("k", `{"todo":[`+cardWith(3, "milk")+`],"done":[]}`)
	read := d.get(key)
	d.putAll(d.anna, key, `{"todo":[],"done":[`+cardWith(3, "milk")+`]}`, `{"todo":[],"done":[]}`)
	d.save(d.ben, read, `{"todo":[`+cardWith(4, "milk")+`],"done":[]}`)
	require.True(t, d.restore(d.ben, key))
	d.requireValue(key, `{"todo":[],"done":[`+cardWith(4, "milk")+`]}`)
}

func TestWithoutAHistoryARestorePutsTheLosersValueBack(t *testing.T) {
	t.Parallel()
	d := openCards(t, "")
	key := d.loseVotes("k", boardWith(""))
	require.True(t, d.restore(d.ben, key))
	d.requireRefusal(d.eve, key, "may have that edit already")
	d.requireValue(key, `{"todo":[{"id":"a"},{"id":"z"},`+cardWith(4, "milk")+`],"done":[]}`)
	d.putAll(d.anna, key, boardWith(cardWith(3, "milk")))
	d.requireRefusal(d.ben, key, "restored before")

	key = d.loseVotes("without-the-lane", boardWith(""))
	report := d.lostEdit(d.ben, key)
	d.putAll(d.anna, key, `{"done":[]}`)
	require.ErrorIs(t, errOf(d.ben.RestoreEdit(t.Context(), report)), kv.ErrConflict)
	report.Place = []byte(`[null]`)
	require.ErrorIs(t, errOf(d.ben.RestoreEdit(t.Context(), report)), kv.ErrBadPattern)
}

func TestEachKindOfLostChangeIsRestored(t *testing.T) {
	t.Parallel()
	const card = `{"id":"c","due":"Mon","votes":3}`
	lanes := func(todo, doing, done string) string {
		return fmt.Sprintf(`{"todo":[%s],"doing":[%s],"done":[%s]}`, todo, doing, done)
	}
	with := func(old, replacement string) string { return strings.Replace(card, old, replacement, 1) }
	for _, history := range []kv.TTL{"", "1d"} {
		d := openCards(t, history)
		for name, c := range map[string]struct{ ofBen, ofAnna, want string }{
			"field":   {lanes(with("Mon", "Tue"), "", ""), lanes("", "", with("Mon", "Fri")), lanes("", "", with("Mon", "Tue"))},
			"removal": {lanes(with(`"due":"Mon",`, ""), "", ""), lanes(with("Mon", "Fri"), "", ""), lanes(with(`"due":"Mon",`, ""), "", "")},
			"lane":    {lanes(with("3", "4"), "", ""), `{"doing":[],"done":[]}`, lanes(with("3", "4"), "", "")},
			"moved":   {lanes("", "", with("3", "4")), lanes("", "", ""), lanes("", "", with("3", "4"))},
		} {
			t.Run(name+string(history), func(t *testing.T) {
				d.t = t
				key := d.create(name, lanes(card, "", ""))
				read := d.get(key)
				d.save(d.ben, read, c.ofBen)
				d.save(d.anna, read, c.ofAnna)
				require.True(t, d.restore(d.ben, key))
				d.requireValue(key, c.want)
			})
		}
	}
}

func TestTheWinnerRestoresALostMoveWithTheVotesOfBoth(t *testing.T) {
	t.Parallel()
	d := openCards(t, "")
	key := d.create("k", `{"todo":[`+cardWith(3, "milk")+`],"doing":[],"done":[]}`)
	read := d.get(key)
	d.save(d.ben, read, `{"todo":[],"doing":[`+cardWith(4, "milk")+`],"done":[]}`)
	d.save(d.anna, read, `{"todo":[],"doing":[],"done":[`+cardWith(5, "milk")+`]}`)
	d.get(key)
	require.True(t, d.restoreTwice(d.anna, must(d.anna.OverlapReports(t.Context(), kv.Person{}))[0]))
	d.requireValue(key, `{"todo":[],"doing":[`+cardWith(6, "milk")+`],"done":[]}`)
}

func TestAValueThatIsTooLargeForItsReportIsRestoredFromTheHistory(t *testing.T) {
	t.Parallel()
	d, text := openCards(t, "1d"), strings.Repeat("x", 300<<10)
	key := d.create("k", boardWith(cardWith(3, text)))
	read := d.get(key)
	d.putAll(d.anna, key, boardWith(""))
	d.save(d.ben, read, boardWith(cardWith(4, text)))
	require.True(t, d.lostEdit(d.ben, key).Cut)
	require.True(t, d.restore(d.ben, key))
	d.requireValue(key, boardWith(cardWith(4, text)))
}

func TestAReaderNeitherRestoresNorGoesBack(t *testing.T) {
	t.Parallel()
	ctx, d := t.Context(), openCards(t, "1d")
	key := d.loseVotes("k", boardWith(""))
	report, first := d.lostEdit(d.ben, key), kv.VersionQuery{ID: d.edits(key, false)[5].ID}
	must(d.anna.Spaces().SetMember(ctx, d.space.ID, "app:ben", rest.SpaceMemberChange{Role: "reader"}))
	await(t, func() bool { return d.put(d.ben, d.prefix+"other", `{}`) != nil })
	require.ErrorIs(t, errOf(d.ben.RestoreEdit(ctx, report)), access.ErrForbidden)
	require.ErrorIs(t, errOf(d.ben.GoBack(ctx, "photos", key, first)), access.ErrForbidden)
	require.JSONEq(t, boardWith(cardWith(3, "milk")), string(must(d.ben.Version(ctx, "photos", key, first))))
	d.requireValue(key, boardWith(""))
}

func TestTheUndoOfAnOldRemovalBringsBackTheEditsThatItHasBeaten(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	for name, removal := range map[string]push.Write{"card": {Value: []byte(boardWith(""))}, "board": {IsDelete: true}} {
		key := d.create(name, boardWith(cardWith(3, "milk")))
		weekOld := d.get(key)
		d.putAll(d.anna, key, boardWith(cardWith(8, "milk")), boardWith(cardWith(8, "milk and eggs")))
		d.push(weekOld, removal)
		require.NotContains(t, string(d.get(key).Value), "milk", name)
		must(d.anna.Undo(t.Context(), "photos", key, d.edits(key, false)[0].ID))
		d.requireValue(key, boardWith(cardWith(8, "milk and eggs")))

		key = d.create(name+"/restored", boardWith(cardWith(3, "milk")))
		weekOld = d.get(key)
		d.putAll(d.anna, key, boardWith(cardWith(8, "milk")), boardWith(cardWith(8, "milk and eggs")))
		d.push(weekOld, removal)
		require.True(t, d.restore(d.anna, key))
		d.requireValue(key, boardWith(cardWith(8, "milk and eggs")))
	}
}

func TestARestoredDocumentHasItsLastValueAndTheLostEdit(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.create("k", `{"n":100,"secret":"s","note":""}`)
	form := d.get(key)
	d.putAll(d.anna, key, `{"n":60,"note":""}`)
	must(d.anna.Delete(t.Context(), "photos", []string{key}))
	saved := must(d.ben.Save(t.Context(), "photos", form, []byte(`{"n":99,"secret":"s","note":"new"}`)))
	require.True(t, saved.KeyDeleted)
	require.True(t, d.restore(d.ben, key))
	d.requireValue(key, `{"n":59,"note":"new"}`)
	require.Empty(t, must(d.anna.Trash(t.Context(), "photos", kv.TrashQuery{Prefix: key})).Keys)
}

// A table with a check stores such an edit as a delete, so its history lacks the value.
func TestARestoreSavesAnEditThatTheHistoryLacks(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "lamp", `{"n":100}`)
	form := must(n.Get(ctx, "stock", "lamp"))
	must(n.Put(ctx, "stock", oneKey("lamp", `{"n":60}`)))
	must(n.Delete(ctx, "stock", []string{"lamp"}))
	saved := must(n.Save(ctx, "stock", form, []byte(`{"n":99}`)))
	report := kv.OverlapReport{
		Table: "stock", Key: "lamp", Place: []byte(`[]`), Base: form.Value,
		Loser: kv.OverlapSide{Value: saved.Value}, Winner: kv.OverlapSide{Removed: true},
	}
	for _, changes := range []bool{true, false} {
		require.Equal(t, changes, must(n.RestoreEdit(ctx, report)))
		require.JSONEq(t, `{"n":59}`, stockValue(t, n, "lamp"))
	}
}

func TestACardThatWasMovedOutOfARemovedLaneIsRestoredAtItsNewPlace(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.create("k", boardWith(cardWith(3, "milk")))
	read := d.get(key)
	d.putAll(d.anna, key, boardWith(cardWith(8, "milk")), `{"done":[]}`)
	d.push(read, push.Write{Value: []byte(`{"todo":[{"id":"a"},{"id":"z"}],"done":[` + cardWith(4, "milk") + `]}`)})
	d.requireValue(key, `{"done":[]}`)
	reports := must(d.ben.OverlapReports(t.Context(), kv.Person{}))
	ofCard := slices.IndexFunc(reports, func(r kv.OverlapReport) bool { return r.Loser.MovedTo != nil })
	require.True(t, d.restoreTwice(d.ben, reports[ofCard]))
	d.requireValue(key, `{"done":[`+cardWith(9, "milk")+`]}`)
	require.True(t, d.restoreTwice(d.ben, reports[1-ofCard]))
	d.requireValue(key, `{"todo":[{"id":"a"},{"id":"z"}],"done":[`+cardWith(9, "milk")+`]}`)
}

func TestAnErasedDocumentIsNotRestored(t *testing.T) {
	t.Parallel()
	d := openCards(t, "1d")
	key := d.create("k", `{"n":100,"secret":"s"}`)
	form := d.get(key)
	must(d.anna.Delete(t.Context(), "photos", []string{key}))
	d.save(d.ben, form, `{"n":99,"secret":"s"}`)
	report := d.lostEdit(d.ben, key)
	must(d.node.Erase(t.Context(), "photos", []string{key}))
	require.ErrorIs(t, errOf(d.ben.RestoreEdit(t.Context(), report)), kv.ErrErased)
	require.False(t, d.get(key).Exists())
}

func TestASaleThatLosesAgainstADeleteThatIsTakenBackCountsOnceAfterItsRestore(t *testing.T) {
	t.Parallel()
	for _, history := range []kv.TTL{"", "1d"} {
		ctx, d := t.Context(), openCards(t, history)
		key := d.create("k", `{"n":100}`)
		till := d.get(key)
		deleted := must(d.anna.Delete(ctx, "photos", []string{key}, rest.WithContext(till.Context)))
		d.save(d.ben, till, `{"n":99}`)
		require.NoError(t, d.put(d.anna, key, `{"n":100}`, rest.WithContext(deleted.Contexts[0])))
		d.restore(d.ben, key)
		d.requireValue(key, `{"n":99}`)
	}
}
