package systemtest_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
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

// loseToChangeBackOfWholeValue is that for a key which is again exactly as the device has read it.
func (d *sharedDocs) loseToChangeBackOfWholeValue(key string) {
	const value = `{"n":99,"note":"x","price":5,"title":"E"}`
	d.putAll(d.anna, key, value)
	readOffline, monday := d.get(key), d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":20,"title":"E"}`, value)
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"x","price":10,"title":"E"}`), EditTime: monday})
}

// loseToChangeBackFromEarlierRead is loseToChangeBack with the device's edit between Anna's two.
func (d *sharedDocs) loseToChangeBackFromEarlierRead(key string) {
	readOffline := d.get(key)
	d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"","price":20,"title":"E"}`)
	between := d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":5,"title":"E"}`)
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"","price":10,"title":"E"}`), EditTime: between})
}

// loseToChangeBackFromOutdatedRead is that for a form which has not seen the latest note.
func (d *sharedDocs) loseToChangeBackFromOutdatedRead(key string) {
	readOffline := d.get(key)
	d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"","price":20,"title":"E"}`)
	form := d.get(key)
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":20,"title":"E"}`)
	between := d.pastMoment()
	must(d.anna.Save(d.t.Context(), "photos", form, []byte(`{"n":99,"note":"","price":5,"title":"E"}`)))
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"","price":10,"title":"E"}`), EditTime: between})
}

// correctWhatAnOldFormRepeats has a device's price win against a newer save, which may be a retry of what it has corrected.
func (d *sharedDocs) correctWhatAnOldFormRepeats(key string) {
	const value = `{"n":99,"note":"x","price":20,"title":"E"}`
	form := d.get(key)
	d.pastMoment()
	d.putAll(d.anna, key, value)
	readOffline, between := d.get(key), d.pastMoment()
	must(d.eve.Save(d.t.Context(), "photos", form, []byte(value)))
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"x","price":10,"title":"E"}`), EditTime: between})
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

// loseToUndoneEdit has a device's price lose against one that Anna undoes afterwards.
func (d *sharedDocs) loseToUndoneEdit(key string) {
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":5,"title":"E"}`)
	readOffline, monday := d.get(key), d.pastMoment()
	d.putAll(d.anna, key, `{"n":99,"note":"x","price":20,"title":"E"}`)
	d.push(readOffline, push.Write{Value: []byte(`{"n":99,"note":"x","price":10,"title":"E"}`), EditTime: monday})
	must(d.anna.Undo(d.t.Context(), "photos", key, d.edits(key, false)[0].ID))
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
		"exactly":     {"5", d.loseToChangeBackOfWholeValue},
		"in-between":  {"5", d.loseToChangeBackFromEarlierRead},
		"undo":        {"5", d.loseToUndo},
		"undone-edit": {"5", d.loseToUndoneEdit},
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

// playBesideEve lets Anna edit and undo, and Ben deliver old edits, while Eve changes only the title and the sum. It returns
// the value without Eve's edits.
func (d *sharedDocs) playBesideEve(key string, random *rand.Rand) string {
	type offlineRead struct {
		entry kv.Entry
		time  time.Time
	}
	edited := func(read kv.Entry, edit func(doc map[string]int)) string {
		var doc map[string]int
		require.NoError(d.t, json.Unmarshal(read.Value, &doc))
		edit(doc)
		return string(must(json.Marshal(doc)))
	}
	someFields := func(doc map[string]int) {
		for range 1 + random.IntN(2) {
			field := []string{"a", "b", "c"}[random.IntN(3)]
			doc[field] = (doc[field] + 1 + random.IntN(2)) % 3
		}
	}
	ofEve := func(doc map[string]int) {
		doc["title"]++
		doc["n"]--
	}
	d.putAll(d.eve, key, edited(d.get(key), ofEve))
	reads := []offlineRead{{d.get(key), d.pastMoment()}}
	for range 12 {
		old := reads[random.IntN(len(reads))]
		switch random.IntN(9) {
		case 0, 1:
			d.putAll(d.anna, key, edited(d.get(key), someFields))
		case 2:
			reads = append(reads, offlineRead{d.get(key), d.pastMoment()})
		case 3, 4:
			d.push(old.entry, push.Write{Value: []byte(edited(old.entry, someFields)), EditTime: old.time})
		case 5:
			d.save(d.anna, old.entry, edited(old.entry, someFields))
		case 6:
			d.save(d.eve, old.entry, edited(old.entry, ofEve))
		default:
			edits := d.edits(key, false)
			if e := edits[random.IntN(min(len(edits), 3))]; e.User != "app:eve" && e.Kind == kv.EditChange {
				_, _ = d.anna.Undo(d.t.Context(), "photos", key, e.ID) // a later edit may be in its way
			}
		}
	}
	return edited(d.get(key), func(doc map[string]int) {
		doc["title"] = 0
		doc["n"] = 100
	})
}

func (d *sharedDocs) describeEdits(key string) string {
	var lines strings.Builder
	for _, e := range slices.Backward(d.edits(key, false)) {
		r := must(d.anna.Revision(d.t.Context(), "photos", key, e.ID))
		fmt.Fprintf(&lines, "%.6s by %s, undoing %.6q: %s to %s\n", e.ID, e.User, e.Undoes, r.Base, r.Value)
	}
	return lines.String()
}

func TestBulkUndoChangesNoFieldThatTheUserHasNeverTouched(t *testing.T) {
	t.Parallel()
	const keysPerNode = 100
	for first := 0; first < testsize.Pick(100, 1000); first += keysPerNode {
		t.Run(fmt.Sprint("from ", first), func(t *testing.T) {
			t.Parallel()
			d := openSharedDocs(t, "")
			for seed := first; seed < first+keysPerNode; seed++ {
				key := d.create(fmt.Sprintf("%04d", seed), `{"a":0,"b":0,"c":0,"n":100,"title":0}`)
				want := d.playBesideEve(key, rand.New(rand.NewPCG(uint64(seed), 0)))
				d.undoUser(d.anna, "eve", key)
				if got := string(d.get(key).Value); got != want {
					t.Errorf("seed %d: got %s, want %s, after\n%s", seed, got, want, d.describeEdits(key))
				}
			}
		})
	}
}
