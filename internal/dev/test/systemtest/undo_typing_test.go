package systemtest_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

func TestSavesThatInheritAnExpiryAreNotDeletes(t *testing.T) {
	t.Parallel()
	d, past := openSharedDocs(t, ""), time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	key := d.create("k", `{"n":0}`)
	read := d.get(key)
	must(d.eve.Put(t.Context(), "photos", []kv.KV{{Key: key, Value: read.Value, Expires: past}}))
	for n := 1; n <= 3; n++ {
		value := fmt.Appendf(nil, `{"n":%d}`, n)
		read.Context = d.push(read, push.Write{Value: value, Expires: past}).Context
		read.Value = value
		require.Equal(t, "app:eve", d.awaitTrash(key)[0].User)
	}
	require.Len(t, slices.DeleteFunc(d.edits(key, false), func(e kv.Edit) bool { return e.Kind != kv.EditDelete }), 1)
	d.undoUser(d.anna, "eve", key)
	d.requireValue(key, `{"n":3}`)

	d.push(d.get(key), push.Write{Value: []byte(`{}`), Expires: past})
	require.Equal(t, "app:ben", d.awaitTrash(key)[0].User, "once the key is back, the same time is his own choice")
}

func TestUndoOfADeleteKeepsWhatAnOpenEditorHasCreated(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	options := historyOptions()
	options.HandlerConfig = new(`{"/items/*/count":"sum","/note":"prose"}`)
	must(n.CreateTable(ctx, "photos", options))
	d := app.shareDocs(n, n)
	for _, item := range []string{"bread", "milk"} {
		key := d.create(item, `{"title":"T","note":"Buy milk.","items":[{"id":"milk","count":5}]}`)
		must(d.ben.Delete(ctx, "photos", []string{key}))
		d.create(item, `{"note":"A"}`)
		d.create(item, fmt.Sprintf(`{"note":"And eggs","items":[{"id":%q,"count":5}]}`, item))
	}
	undone := d.undoBen()
	d.requireValue(d.prefix+"bread", `{"title":"T","note":"Buy milk.\nAnd eggs","items":[{"id":"milk","count":5},{"id":"bread","count":5}]}`)
	require.Contains(t, undone[1].Error, "created again", "she does not want 10")
	require.Empty(t, d.undoUser(d.anna, "ben", d.prefix+"bread"))
}

func TestTwoPeopleWhoTypeAtOnceGetOneRowEach(t *testing.T) {
	t.Parallel()
	d, ctx := openSharedDocs(t, ""), t.Context()
	key := d.create("k", `{"a":"","b":""}`)
	for i := 1; i <= 5; i++ {
		d.putAll(d.anna, key, fmt.Sprintf(`{"a":%q,"b":%q}`, "annas"[:i], "benny"[:i-1]))
		d.putAll(d.ben, key, fmt.Sprintf(`{"a":%q,"b":%q}`, "annas"[:i], "benny"[:i]))
	}
	rows := d.edits(key, true)
	require.Len(t, rows, 3)
	for i, place := range []string{"/b", "/a"} {
		require.Equal(t, []string{place}, rows[i].Places)
		require.Equal(t, 5, rows[i].Group.Count)
		rest := must(d.anna.History(ctx, "photos", key, kv.HistoryQuery{After: rows[i].Group.After, Limit: 4})).Edits
		require.Equal(t, rows[i].Group.FirstID, rest[3].ID)
	}

	d.putAll(d.ben, key, `{"a":"annas","b":"benny","later":1}`)
	require.Equal(t, 5, d.undoAll(kv.UndoQuery{Key: key, Group: rows[0].ID})[0].Edits)
	d.requireValue(key, `{"a":"annas","b":"","later":1}`)
}
