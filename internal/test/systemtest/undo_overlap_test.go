package systemtest_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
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
		require.Len(t, d.edits(key, false), 3)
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
