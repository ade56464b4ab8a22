package replica_test

import (
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/drawing"
)

// No record is ever collected here, as while a member is down.
func TestStoredRecordsSurviveEveryChangeOfTheirKey(t *testing.T) {
	const size, numEdits = 20_000, 30
	r, doc := openThreeWay(1), drawing.New(size, 1)
	r.BeginKeeping()
	objects, records, written := map[string][]byte{}, map[string][]byte{}, 0
	var values [][]byte
	for i := range numEdits {
		doc = drawing.Move(doc, i)
		values = append(values, doc)
		if i%11 == 10 {
			values[i] = []byte("too small to be a source")
		}
		put(t, r, "k", string(values[i]))
		r.StorePatches()
		batch, _ := r.Keep(nil)
		objects["k"] = batch.Objects[0].Object
		for _, o := range batch.Records {
			records[o.Key] = o.Object
			written += len(o.Object)
		}
		if i == 3 {
			require.Less(t, written, size/10)
		}

		restored, err := replica.Restore(r.Self(), replica.Options{HasTags: true}, batch.State, maps.All(objects))
		require.NoError(t, err)
		for _, key := range slices.Sorted(maps.Keys(records)) {
			require.NoError(t, restored.RestoreRecord(records[key]))
		}
		for n, want := range values {
			got, _ := restored.ValueOf("k", dot(1, uint64(n+1)))
			require.Equal(t, want, got.Bytes)
		}
		if i%4 == 3 { // the next process must know which records depend on the key
			r = restored
			r.SetThreeWay(true)
		}
	}
	require.Less(t, written, numEdits*size*11/10, "no record is written whole twice")
}

func TestRecordThatDependsOnItsKeyIsRead(t *testing.T) {
	doc := drawing.New(2000, 1)
	datadriven.RunTest(t, "testdata/dependent_record", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		stored, err := hex.DecodeString(strings.TrimSpace(d.Input))
		require.NoError(t, err)
		require.ErrorIs(t, openThreeWay(1).RestoreRecord(stored), replica.ErrMalformed, "without its key")
		r := open(1)
		put(t, r, "k", "forgotten")
		put(t, r, "k", string(drawing.Move(doc, 0)))
		require.NoError(t, r.RestoreRecord(stored))
		base, _ := r.ValueOf("k", dot(1, 1))
		require.Equal(t, doc, base.Bytes)
		return "ok"
	})
}

func TestStoredRecordMayDependOnASiblingOfAnotherNode(t *testing.T) {
	a, b, doc := openThreeWay(1), openThreeWay(2), drawing.New(2000, 1)
	a.BeginKeeping()
	a.StorePatches()
	put(t, a, "k", string(doc))
	put(t, b, "k", string(drawing.Move(doc, 0)))
	send(t, b, a)
	batch, _ := a.Keep(nil)
	restored, err := replica.Restore(a.Self(), replica.Options{HasTags: true}, batch.State, maps.All(map[string][]byte{"k": batch.Objects[0].Object}))
	require.NoError(t, err)
	require.Len(t, batch.Records, 2)
	for _, o := range batch.Records {
		require.NoError(t, restored.RestoreRecord(o.Object))
	}
}
