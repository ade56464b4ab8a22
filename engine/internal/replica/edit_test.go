package replica_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// A fetch brings records without their dots, so a replica can have one of a write that is then lost.
func TestRecordOfALostWriteIsCollected(t *testing.T) {
	self, dead := clock.ActorFrom([clock.ActorSize]byte{1}), clock.ActorFrom([clock.ActorSize]byte{2})
	withWriter := merge.View{Present: []clock.Actor{dead}}
	withRecord := func(t *testing.T) *replica.Replica {
		t.Helper()
		r := replica.New(self, replica.Options{})
		r.SetThreeWay(true)
		fetched := merge.Record{Dot: clock.Dot{Actor: dead, Counter: 1}, Stamp: 1}
		r.Edits().Receive("k", []merge.Record{fetched}, nil, nil)
		r.CollectEdits(withWriter)
		require.True(t, r.Edits().HasRecordsBy(dead), "the write may still arrive")
		return r
	}

	t.Run("when its writer is no longer a member", func(t *testing.T) {
		r := withRecord(t)
		r.CollectEdits(merge.View{})
		require.Zero(t, r.Edits().Len())
	})
	t.Run("when its actor is finalized", func(t *testing.T) {
		r := withRecord(t)
		_, err := r.Seal(dead, clock.Entry{})
		require.NoError(t, err)
		require.False(t, r.IsOver(dead), "an actor is not retired while a record has its dot")
		r.Edits().NoteProgress() // as the next report of a member does
		r.CollectEdits(withWriter)
		require.Zero(t, r.Edits().Len())
		require.True(t, r.IsOver(dead))
	})
}

// A client reads a new key, and writes it on the other side of a network split, where it has never been. If that node took
// the key for deleted, the edit would conflict with a delete that nobody has made.
func TestEditOfAKeyThatHasNotArrivedMeetsNoDelete(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	edit := offlineEdit(putOnDay(t, a, "created", 1001), "edited", 1002)
	edit.Visible, edit.Edit.Waived = true, merge.MissingRead
	write(t, b, edit)
	send(t, a, b)
	require.Equal(t, []string{"edited"}, values(b, "k"))
}

// So many nodes delete a key at once that their tombstones reach the limit of siblings, and then a late edit arrives. It
// replaces them with one tombstone, so refusing it as one sibling too many would be wrong.
func TestTombstonesDoNotCountAsSiblingsOfALateEdit(t *testing.T) {
	r := replica.New(actor(1), replica.Options{MaxSiblings: 3})
	r.SetThreeWay(true)
	created := putOnDay(t, r, "created", 1001)
	others := []*replica.Replica{openThreeWay(2), openThreeWay(3), openThreeWay(4)}
	send(t, r, others...)
	for _, other := range others {
		del(t, other, "k")
		send(t, other, r)
	}
	require.Len(t, r.Get("k"), 3)
	write(t, r, offlineEdit(created, "edited", 1002))
	require.Equal(t, []string{"", "edited"}, values(r, "k"))
}
