package replica_test

import (
	"encoding/hex"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/base/format/fieldstamp"
)

func (s sourcesIn) NotesOf(key string, d clock.Dot) merge.Notes { return s.r.NotesOf(key, d) }

// changeField makes an edit of one field, and returns its message.
func changeField(t *testing.T, r *replica.Replica, place uint64) []byte {
	t.Helper()
	listed := &merge.Listed{Changes: []fieldstamp.Change{{Place: place * 0x9e3779b97f4a7c15, Value: place}}}
	_, err := r.Write(replica.Write{Key: "k", Value: []byte{byte(place)}, IsForced: true, Author: &merge.Metadata{User: "anna"}, Edit: &merge.Edit{Listed: listed}})
	require.NoError(t, err)
	d, _ := r.Drain(1 << 30)
	return d.WithPatches().AppendBinary(nil)
}

func TestInheritedStampsAreNotSentAgain(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	var sent [][]byte
	for place := range uint64(200) {
		sent = append(sent, changeField(t, a, place))
		require.Less(t, len(sent[place]), 260)
		receive(t, b, parseAt(t, b, sent[place]))
		require.Equal(t, a.Get("k")[0].Author(), b.Get("k")[0].Author())
	}
	require.Len(t, b.Get("k")[0].Notes().Stamps().Stamps(), 128)
	require.Less(t, b.Edits().Bytes(), int64(200*400), "records keep no stamps")
	datadriven.RunTest(t, "testdata/notes", func(*testing.T, *datadriven.TestData) string { return hex.Dump(sent[1]) + hex.Dump(sent[199]) })

	withoutSource := parseAt(t, openThreeWay(3), sent[199])
	require.Empty(t, withoutSource.Objects)
	require.Equal(t, []clock.Dot{dot(1, 199)}, withoutSource.MissingSources())
	_, err := replica.ParseDelta(sent[199])
	require.ErrorIs(t, err, replica.ErrMalformed)
}
