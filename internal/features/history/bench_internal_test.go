package history

import (
	"bytes"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
)

// BenchmarkCommitOfAnImport makes the rows for 1,000 new documents of 400 bytes, and writes none.
func BenchmarkCommitOfAnImport(b *testing.B) {
	store := NewStore(nil, func(err error) { b.Error(err) })
	store.SetDisk(&sortedDisk{})
	table := &Table{Now: time.Unix(1_800_000_000, 0), Period: time.Hour, IsErased: func(string, int64, clock.Timestamp) bool { return false }}
	edits, value := make([]Edit, 1000), bytes.Repeat([]byte("x"), 400)
	for i := range edits {
		at := clock.TimestampOf(table.Now) + clock.Timestamp(i)
		edits[i] = Edit{Key: "doc/" + strconv.Itoa(i), Value: value, Kind: Created, Time: at, Accepted: at, ID: IDOfDot(clock.Dot{}, at)}
	}
	b.ReportAllocs()
	for b.Loop() {
		require.NoError(b, store.Commit([]Edits{{table, edits}}, func([]Change) error { return nil }))
	}
}
