package shard

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Otherwise a watch could start from a view that hides the key, and then be told of its removal.
func TestExpiredRowIsRemovedByTheEntryThatServesIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	r.pass(TickInterval)
	control := func(a Adjustment) Answer {
		return r.submit(Request{Verb: Control, Adjustment: &a, Writes: put("descriptor").Writes})
	}
	row := CopiedRow{Write{Key: table.Key("k"), TTL: time.Second}, 1}
	before := control(Adjustment{Rows: []CopiedRow{row}, Serves: []Span{table.Key("descriptor").Span()}}).Version
	r.pass(2 * time.Second)
	require.Equal(t, Answer{Verdict: Done, Version: before + 2}, control(Adjustment{Serves: []Span{table.Span()}}))

	view := r.View()
	defer view.Close()
	var fates []ChangeKind
	require.NoError(t, view.Changes(before, func(e Entry) bool {
		fates = append(fates, e.Fate)
		return true
	}))
	require.Equal(t, []ChangeKind{Stored, Expired}, fates)
}
