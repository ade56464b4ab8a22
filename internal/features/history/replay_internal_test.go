package history

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/kv"
)

func addUp(older, newer, base Value) (Value, []string, error) {
	if !newer.Exists { // an edit wins against a delete
		return older, nil, nil
	}
	number := func(v Value) int {
		n, _ := strconv.Atoi(string(v.Bytes))
		return n
	}
	return Value{[]byte(strconv.Itoa(number(older) + number(newer) - number(base))), true}, nil, nil
}

// undoBen undoes his edits of the key k, and returns the value that it has written, or "".
func (w *world) undoBen(ctx context.Context, since time.Time) (string, error) {
	n := w.nodes[0]
	r := newReplay(caller.WithUser(ctx, "app:anna"), n.store.newBatch().open(&w.table, "k"), kv.UndoQuery{User: "app:ben", Since: since}, ID{})
	result, err := r.decide(Shown{Value: Value{w.values["k"], true}}, addUp)
	if result == nil {
		return "", err
	}
	undo := w.edit("k", string(result.Bytes))
	undo.ID, undo.IsUndo = r.id, true
	n.commit(undo)
	return string(result.Bytes), nil
}

func (w *world) requireUndo(since time.Time, want string) {
	w.Helper()
	written, err := w.undoBen(w.Context(), since)
	require.NoError(w, err)
	require.Equal(w, want, written)
}

func (w *world) requireRefusal(since time.Time, reason string) {
	w.Helper()
	_, err := w.undoBen(w.Context(), since)
	require.ErrorContains(w, err, reason)
}

func TestARepetitionRepairsUndosAtTwoNodesOnce(t *testing.T) {
	w := newWorld(t, 1)
	since := w.table.Now
	created, sale := w.edit("k", "100"), w.editOfBen("k", "99")
	w.nodes[0].commit(created, sale)
	w.requireUndo(since, "100")
	other := w.edit("k", "100")
	other.ID, other.IsUndo, other.Base = sale.ID.OfUndo(), true, sale.Value
	w.nodes[0].commit(other)
	w.values["k"] = []byte("101")
	w.requireUndo(since, "100")
	w.requireUndo(since, "")
	w.nodes[0].commit(w.edit("k", "105"))
	w.requireUndo(since, "")
}

func TestBulkUndoNoticesThatItsFirstEditWasEvicted(t *testing.T) {
	w := newWorld(t, 1)
	n, early := w.nodes[0], w.table.Now
	n.store.keyBytes = 16 << 10
	n.commit(w.edit("k", "100"), w.editOfBen("k", "99"))
	since := w.table.Now.Add(time.Second)
	for i := range 30 {
		flood := w.editOfBen("k", w.text(2000))
		flood.Device = strconv.Itoa(i) // so that none is the first of a series
		n.commit(flood)
	}
	w.requireRefusal(since, "give an earlier time")
	w.requireUndo(early, "100")
}

func TestBulkUndoWritesNoBaseThatMayBeInvented(t *testing.T) {
	w := newWorld(t, 1)
	since := w.table.Now
	created := w.edit("k", "100")
	w.table.Now = w.table.Now.Add(w.table.Period - time.Hour)
	invented := w.editOfBen("k", "0")
	invented.Base = []byte("7")
	created.IsCurrent, invented.IsCurrent = false, false // as in all entries of version 0.3.0
	w.nodes[0].commit(created, invented)
	w.requireUndo(since, "100")
	w.table.Now = w.table.Now.Add(24 * time.Hour)
	w.requireRefusal(since, "no node knows the value before it")
}

func TestBulkUndoEndsWithItsRequest(t *testing.T) {
	w := newWorld(t, 1)
	since := w.table.Now
	w.nodes[0].commit(w.edit("k", "100"), w.editOfBen("k", "99"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := w.undoBen(ctx, since)
	require.ErrorIs(t, err, context.Canceled)
}

// Ben's time to live ends on one side of a network split, after Anna has removed it on the other.
func TestAnExpiryThatHasMissedAnEditIsNotCurrent(t *testing.T) {
	k := &keyHistory{key: "k"}
	for read, want := range map[clock.Timestamp]bool{1: false, 2: true} {
		all := make([]*item, 3)
		for i := range all {
			all[i] = &item{number: uint64(i + 1)}
			all[i].Accepted, all[i].IsCurrent = clock.Timestamp(i+1), true
		}
		expiry := all[2]
		expiry.Kind, expiry.ID, expiry.Read = Deleted, k.idOfExpiry(expiry.Accepted), read
		clearCurrentIfConcurrent(all)
		require.Equal(t, want, expiry.IsCurrent)
	}
}

// During a network split, Anna changes 100 to 110, and then Carl deletes the key. Her entry is copied to his node, so both
// are current there. Ben edits the two siblings.
func TestADeleteThatHasLostStaysSoInACopiedHistory(t *testing.T) {
	w := newWorld(t, 1)
	since := w.table.Now
	created, ofAnna, ofCarl := w.edit("k", "100"), w.edit("k", "110"), w.edit("k", "")
	ofCarl.Base, ofCarl.Read = created.Value, created.Accepted
	w.values["k"] = ofAnna.Value
	ofBen := w.editOfBen("k", "111")
	ofBen.IsCurrent = false
	w.nodes[0].commit(created, ofCarl)
	w.nodes[0].commit(ofAnna)
	w.nodes[0].commit(ofBen)
	w.requireUndo(since, "110")
}
