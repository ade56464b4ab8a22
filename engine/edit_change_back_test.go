package engine_test

// A change back looks like the late retry of a write that somebody has corrected. The first must win, and the second must not.

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

func TestChangeBackWinsAgainstAnEditSinceItsRead(t *testing.T) {
	playWithLamps(t, changedBackAroundAnOfflineEdit, changedBackAroundALateSave, changedBackAroundASecondSave,
		changedBackAroundAnEditAtAnotherNode, changedBackAroundTwoOfflineEdits, changedBackBeforeAnOfflineEdit)
}

func changedBackAroundAnOfflineEdit(l *lamp) {
	l.set("a", "price", 1)
	between := l.offline(l.first, "price", 2)
	l.set("a", "price", 0)
	l.c.Converge()
	l.deliver(between)
	l.is(`{"n":100,"note":0,"price":0}`)
}

func changedBackAroundALateSave(l *lamp) {
	l.set("a", "price", 1)
	seen := l.read("a")
	l.save("a", l.first, "price", 2)
	l.put("a", l.changed(seen, "price", 0), kv.WithContext(seen.Context))
	l.is(`{"n":100,"note":0,"price":0}`)
}

// The form has read nothing since its first save, which was merged with another.
func changedBackAroundASecondSave(l *lamp) {
	l.set("a", "n", 99)
	form := l.save("a", l.first, "note", 1)
	l.set("a", "price", 1)
	seen := l.read("a")
	l.put("a", l.changed(form, "price", 2), kv.WithContext(form.Context))
	l.put("a", l.changed(seen, "price", 0), kv.WithContext(seen.Context))
	l.is(`{"n":99,"note":1,"price":0}`)
}

func changedBackAroundAnEditAtAnotherNode(l *lamp) {
	l.split()
	l.set("a", "price", 1)
	l.set("b", "price", 2)
	l.set("a", "price", 0)
	l.is(`{"n":100,"note":0,"price":0}`)
}

func changedBackBeforeAnOfflineEdit(l *lamp) {
	l.set("a", "price", 1)
	l.set("a", "price", 0)
	l.deliver(l.offline(l.first, "price", 2))
	l.is(`{"n":100,"note":0,"price":2}`)
}

func changedBackAroundTwoOfflineEdits(l *lamp) {
	l.set("a", "price", 1)
	note := l.offline(l.first, "note", 1)
	price := l.changed(kv.Entry{Value: note.Value}, "price", 2)
	between := time.Now()
	l.set("a", "price", 0)
	l.c.Converge()
	w := l.shop.adds(l.deliver(note), 0)
	w.Value, w.EditTime = price, between
	l.deliver(w)
	l.is(`{"n":100,"note":1,"price":0}`)
}

func TestLateRetryDoesNotUndoItsCorrection(t *testing.T) {
	playWithLamps(t, retryOfAFormsOwnSave, retryOfASaveWhoseAnswerHasNoTime, markedRetryAfterTwelveMinutes, retryThatIsRebased,
		retryAfterACorrectionAheadOfItsRead)
}

// attempt sends the one write of a story that is repeated.
func (l *lamp) attempt(at string, seen kv.Entry, value []byte, age time.Duration) kv.Entry {
	l.t.Helper()
	ctx := kv.WithCallOptions(l.t.Context(), kv.CallOptions{IdempotencyKey: "price of " + l.key, Retry: age})
	written, err := l.c.Node(at).Put(ctx, "carts", []kv.KV{{Key: l.key, Value: value}}, kv.WithContext(seen.Context))
	require.NoError(l.t, err)
	return kv.Entry{Key: l.key, Value: value, Context: written.Contexts[0]}
}

// formThatWasMerged returns the answer to a save that has met another edit, and so names only its own version.
func (l *lamp) formThatWasMerged() kv.Entry {
	l.set("a", "n", 99)
	form := l.save("a", l.first, "note", 1)
	l.c.Converge()
	return form
}

// The form's last read of the edits of others is older than its save of the price. Its correction has still seen that save.
func retryOfAFormsOwnSave(l *lamp) {
	form := l.formThatWasMerged()
	value := l.changed(form, "price", 1)
	l.split()
	saved := l.attempt("a", form, value, 0)
	l.put("a", l.changed(saved, "price", 2), kv.WithContext(saved.Context))
	l.c.Pass(time.Second)
	l.attempt("b", form, value, 0)
	l.set("b", "n", 98)
	l.is(`{"n":98,"note":1,"price":2}`)
}

// The node answers a repetition without the time of the write, since that has been replaced.
func retryOfASaveWhoseAnswerHasNoTime(l *lamp) {
	form := l.formThatWasMerged()
	value := l.changed(form, "price", 1)
	l.split()
	l.attempt("a", form, value, 0)
	l.set("a", "n", 98)
	saved := l.attempt("a", form, value, 0)
	l.put("a", l.changed(saved, "price", 2), kv.WithContext(saved.Context))
	l.c.Pass(time.Second)
	l.attempt("b", form, value, 0)
	l.set("b", "note", 2)
	l.is(`{"n":98,"note":2,"price":2}`)
}

func markedRetryAfterTwelveMinutes(l *lamp) {
	value := l.changed(l.first, "price", 1)
	l.split()
	l.attempt("a", l.first, value, 0)
	seen := l.read("a")
	l.c.Pass(8 * time.Minute)
	correction := l.offline(seen, "price", 2)
	l.c.Pass(4 * time.Minute)
	l.attempt("b", l.first, value, 13*time.Minute)
	l.set("b", "note", 1)
	l.c.Converge()
	l.deliver(correction)
	l.is(`{"n":100,"note":1,"price":2}`)
}

// The retry replaces versions that its client has never read, and that are newer than the first attempt.
func retryThatIsRebased(l *lamp) {
	_, err := l.c.Node("a").AlterTable(l.t.Context(), "carts", kv.TableOptions{Schema: `{"properties":{"n":{"minimum":0}}}`})
	require.NoError(l.t, err)
	l.set("a", "n", 200)
	l.c.Converge()
	value := []byte(`{"n":-50,"note":0,"price":1}`) // it is valid only once it is merged
	l.split()
	l.attempt("a", l.first, value, 0)
	seen := l.read("a")
	l.set("b", "note", 1)
	correction := l.offline(seen, "price", 2)
	l.c.Pass(time.Second)
	l.attempt("b", l.first, value, 0)
	l.set("b", "note", 2)
	l.c.Converge()
	l.deliver(correction)
	l.is(`{"n":50,"note":2,"price":2}`)
}

// The node that accepts the correction lacks the first attempt, and so ranks it by an older read.
func retryAfterACorrectionAheadOfItsRead(l *lamp) {
	require.NoError(l.t, l.c.Start("c").AwaitReady(l.t.Context()))
	l.c.Converge()
	l.c.Pass(11 * time.Minute)
	value := l.changed(l.first, "price", 1)
	l.c.Net().Cut([]string{"a"}, []string{"b", "c"})
	l.c.Net().Cut([]string{"b"}, []string{"c"})
	l.c.Pass(20 * time.Second)
	l.attempt("a", l.first, value, 0)
	seen := l.read("a")
	l.put("b", l.changed(seen, "price", 2), kv.WithContext(seen.Context))
	l.c.Pass(time.Second)
	l.attempt("c", l.first, value, 0)
	l.set("c", "note", 1)
	l.is(`{"n":100,"note":1,"price":2}`)
}

// A run has a write and its correction. The backup dates its base by its start, which is before the write.
func TestLateRetryDoesNotUndoItsCorrectionInARestoredPlan(t *testing.T) {
	playWithLamps(t, func(l *lamp) {
		l.split()
		l.set("a", "n", 99)
		l.set("a", "n", 98)
		l.c.Pass(11 * time.Minute)
		value := l.changed(l.first, "price", 1)
		l.attempt("a", l.first, value, 0)
		l.set("a", "price", 2)
		l.c.Pass(time.Second)
		l.attempt("b", l.first, value, 0)
		l.set("b", "note", 1)
		l.set("b", "note", 2)
		l.c.Net().Heal()
		l.c.Pass(3 * time.Second)
		_, err := l.c.Node("a").Disable(l.t.Context(), "carts")
		require.NoError(l.t, err)
		restored := clusterWithDocumentHandler(l.t)
		restored.StartAll("x")
		restoreAt(l.t, restored.Node("x"), l.c.Node("a"))
		enableHandler(l.t, restored.Node("x"))
		restored.Converge()
		require.JSONEq(l.t, `{"n":98,"note":2,"price":2}`, string(get(l.t, restored.Node("x"), l.key).Value))
	})
}
