package systemtest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/device/push"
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
