package catalogue_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/record"
	"github.com/kvnode/kvnode/internal/model/jsonindex"
)

// Disks have these bytes, so they must stay readable.
func TestIndexRecordIsStable(t *testing.T) {
	t.Parallel()
	const stored = "\x84\x02\x18\x64\xf5\xf5"
	f := catalogue.NewFacts()
	f.Learn("i/posts/a/b", []replica.Version{{Value: []byte(stored)}})
	want := catalogue.IndexFact{Field: "a/b", Each: true, Stamp: 100}
	require.Equal(t, []catalogue.IndexFact{want}, f.Indexes("posts", 2))
	require.Empty(t, f.Indexes("posts", 3))
	require.Equal(t, stored, string(record.NewCodec().Encode(want.Record(2))))
}

func TestLatestIndexRecordOfTheHighestEpochWinsInAnyOrder(t *testing.T) {
	t.Parallel()
	c := record.NewCodec()
	ascending := []catalogue.Index{
		{Epoch: 1, Stamp: 9, Live: true},
		{Epoch: 2, Stamp: 1, Live: true},
		{Epoch: 2, Stamp: 2},
		{Epoch: 2, Stamp: 2, Live: true},
		{Epoch: 2, Stamp: 2, Live: true, Each: true},
	}
	for i, later := range ascending {
		for _, earlier := range ascending[:i] {
			a, b := replica.Version{Value: c.Encode(earlier)}, replica.Version{Value: c.Encode(later)}
			require.Equal(t, later, catalogue.IndexOf(c, []replica.Version{a, b}))
			require.Equal(t, later, catalogue.IndexOf(c, []replica.Version{b, a, {Deleted: true}}))
		}
	}
}

func TestMergedIndexesAreBounded(t *testing.T) {
	t.Parallel()
	f, c := catalogue.NewFacts(), record.NewCodec()
	for i := range jsonindex.MaxMergedIndexes + 1 {
		f.Learn(catalogue.KeyOfIndex("t", strconv.Itoa(i)), []replica.Version{{Value: c.Encode(catalogue.Index{Epoch: 1, Stamp: uint64(i), Live: true})}})
	}
	require.Len(t, f.Indexes("t", 1), jsonindex.MaxMergedIndexes)
	require.Equal(t, "0", f.Indexes("t", 1)[0].Field)
}
