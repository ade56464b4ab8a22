package systemtest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/model/push"
)

// pastMoment returns a time between the edits so far and the next one.
func (d *sharedDocs) pastMoment() time.Time {
	moment := time.Now().Add(5 * time.Millisecond)
	await(d.t, func() bool { return time.Since(moment) > 5*time.Millisecond })
	return moment
}

// loseToChangeBack has a device's price lose, because Anna has since changed the price and changed it back.
func (d *sharedDocs) loseToChangeBack(key string) {
	readOffline, monday := d.get(key), d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"","price":20,"title":"E"}`, `{"n":99,"note":"x","price":5,"title":"E"}`)
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"","price":10,"title":"E"}`), EditTime: monday})
}

// loseToUndo has a device's price lose against an undo.
func (d *sharedDocs) loseToUndo(key string) {
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":5,"title":"E"}`, `{"n":99,"note":"x","price":20,"title":"E"}`)
	readOffline, monday := d.get(key), d.pastMoment()
	must(d.anna.Undo(d.t.Context(), "photos", key, d.edits(key, false)[0].ID))
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"x","price":10,"title":"E"}`), EditTime: monday})
}

// loseOneOfTwoFields has a device's note win, and its price lose.
func (d *sharedDocs) loseOneOfTwoFields(key string) {
	readOffline := d.get(key)
	d.putAll(d.anna, key, `{"n":99,"note":"old","price":20,"title":"E"}`)
	monday := d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"old","price":5,"title":"E"}`)
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"x","price":10,"title":"E"}`), EditTime: monday})
}

// createWithEditOfEve returns a key of which Eve has sold one, and changed the title.
func (d *sharedDocs) createWithEditOfEve(name, price string) string {
	key := d.create(name, `{"n":100,"note":"","price":`+price+`,"title":"A"}`)
	d.putAll(d.eve, key, `{"n":99,"note":"","price":`+price+`,"title":"E"}`)
	return key
}

func TestBulkUndoKeepsTheWinnerOfOtherPeoplesEdits(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	for name, c := range map[string]struct {
		price string
		edit  func(key string)
	}{
		"change-back": {"5", d.loseToChangeBack},
		"undo":        {"5", d.loseToUndo},
		"two-fields":  {"1", d.loseOneOfTwoFields},
	} {
		kept, deleted := d.createWithEditOfEve(name+"/kept", c.price), d.createWithEditOfEve(name+"/deleted", c.price)
		for _, key := range []string{kept, deleted} {
			c.edit(key)
			d.requireValue(key, `{"n":99,"note":"x","price":5,"title":"E"}`)
		}
		must(d.eve.Delete(t.Context(), "photos", []string{deleted}))
		for _, key := range []string{kept, deleted} {
			d.undoUser(d.anna, "eve", key)
			d.requireValue(key, `{"n":100,"note":"x","price":5,"title":"A"}`)
			require.Empty(t, d.undoUser(d.anna, "eve", key), "a repetition")
		}
	}
}

func (d *sharedDocs) saveAndUndo(key, value string) {
	d.putAll(d.anna, key, value)
	must(d.anna.Undo(d.t.Context(), "photos", key, d.edits(key, false)[0].ID))
}

func TestBulkUndoKeepsALateEditOfAnotherCard(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	cards := func(a, b string) string {
		return fmt.Sprintf(`{"cards":[{"id":"a","title":%q},{"id":"b","title":%q}]}`, a, b)
	}
	for name, c := range map[string]struct {
		edit     func(key string)
		titleOfB string
	}{
		"edited": {func(key string) { d.putAll(d.anna, key, cards("Eve", "X")) }, "X"},
		"undone": {func(key string) { d.saveAndUndo(key, cards("Eve", "X")) }, "B"},
	} {
		key := d.create(name, cards("A", "B"))
		d.putAll(d.eve, key, cards("Eve", "B"))
		readOffline, monday := d.get(key), d.pastMoment()
		c.edit(key)
		d.push(readOffline, push.Write{Value: []byte(cards("Ben", "B")), EditTime: monday})
		d.undoUser(d.anna, "eve", key)
		d.requireValue(key, cards("Ben", c.titleOfB))
	}
}

// Ben's two edits together change nothing, so they must not keep Eve's title.
func TestBulkUndoFoldsLateEditsBesideAnUndoOfAnotherField(t *testing.T) {
	t.Parallel()
	d := openSharedDocs(t, "")
	key := d.create("k", `{"price":1,"title":"A"}`)
	d.putAll(d.eve, key, `{"price":1,"title":"E"}`)
	readOffline, monday, tuesday := d.get(key), d.pastMoment(), d.pastMoment()
	d.saveAndUndo(key, `{"price":2,"title":"E"}`)
	d.push(readOffline, push.Write{Value: []byte(`{"price":1,"title":"Ex"}`), EditTime: monday})
	d.push(d.get(key), push.Write{Value: []byte(`{"price":1,"title":"E"}`), EditTime: tuesday})
	d.undoUser(d.anna, "eve", key)
	d.requireValue(key, `{"price":1,"title":"A"}`)
}
