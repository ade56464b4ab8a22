package replica_test

import (
	"maps"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/receipt"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// creation returns a device's write that creates a key.
func creation(key string, number uint64) replica.Write {
	made := &receipt.Receipt{User: "shop", Number: number, Mark: 1, ID: [16]byte{1, byte(number), byte(number >> 8)}}
	edit := &merge.Edit{Read: merge.FullRead, Writer: merge.Device, ID: made.ID, Base: merge.Value{Kind: merge.Absent}}
	return replica.Write{Key: key, Value: []byte("pushed"), Context: clock.Context{}, Edit: edit, Receipt: made}
}

// sampleReceipt returns a receipt for the golden file.
func sampleReceipt(d, carrier clock.Dot) receipt.Receipt {
	r := receipt.Receipt{
		User: "shop", Device: [16]byte{0xde, 15: 0xde}, Number: 1000, Mark: 990, ID: [16]byte{0x1d, 15: 0x1d},
		Dot: d, Time: 5000, Carrier: carrier,
	}
	if carrier != d {
		r.Generation = 1
	}
	return r
}

func receiptsOf(r *replica.Replica) (out []receipt.Stored) {
	for held := range r.Receipts().From(0) {
		out = append(out, *held)
	}
	return out
}

// withDeletedCreations returns a replica with the receipts of n keys, of which every third still exists.
// Nothing else is left of the others.
func withDeletedCreations(t *testing.T, n int) *replica.Replica {
	t.Helper()
	r := openThreeWay(1)
	for i := range n {
		if write(t, r, creation(strconv.Itoa(i), uint64(i+1))); i%3 != 2 {
			del(t, r, strconv.Itoa(i))
		}
	}
	for len(r.Reap(nil, nil)) > 0 || r.CollectEdits(merge.View{}) {
		continue
	}
	r.Discard()
	require.Zero(t, r.Edits().Len()+r.NumLone())
	require.Len(t, receiptsOf(r), n)
	return r
}

func TestReceiptTravelsWithItsDotOnEveryPath(t *testing.T) {
	a := openThreeWay(1)
	write(t, a, creation("k", 1))
	for name, d := range map[string]replica.Delta{
		"Pack": wire(t, a.Pack([]string{"k"}, 1<<20)), "PackHistory": wire(t, a.PackHistory("k", clock.Clock{})),
	} {
		b := openThreeWay(2)
		receive(t, b, d)
		require.Equal(t, receiptsOf(a), receiptsOf(b), name)
	}
	put(t, a, "k", "overwritten")
	sent, repaired := openThreeWay(2), openThreeWay(3)
	send(t, a, sent)
	pull(t, a, repaired, false)
	require.Equal(t, receiptsOf(a), receiptsOf(sent))
	require.Equal(t, receiptsOf(a), receiptsOf(repaired))

	a.WitnessEqual(sent.Self())
	a.Collect([]clock.Actor{sent.Self()})
	put(t, a, "k", "again")
	require.Empty(t, drain(t, a).Objects[0].Receipts, "later writes do not pay for it")
}

func TestEditAfterALostFrameBringsItsReceipt(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	a.Collect([]clock.Actor{b.Self()})
	write(t, a, creation("k", 1))
	drain(t, a)
	put(t, a, "k", "edited")
	send(t, a, b)
	require.Equal(t, receiptsOf(a), receiptsOf(b))
}

func TestFullTransferBringsTheReceiptsOfKeysThatAreGone(t *testing.T) {
	for _, size := range []struct{ keys, answerBytes int }{{2, 1}, {60, 1}, {60, 700}, {4500, 16 << 20}} {
		a, b := withDeletedCreations(t, size.keys), openThreeWay(2)
		a.Collect(nil)
		x := begin(a, b, false)
		x.end(t, size.answerBytes)
		require.True(t, x.intake.IsFull())
		require.Len(t, x.keys, size.keys, "each key is sent once")
		require.Equal(t, receiptsOf(a), receiptsOf(b))
		requireSame(t, a, b)
	}
}

func TestReceiptsAreStoredAndCountedButNotAudited(t *testing.T) {
	a := withDeletedCreations(t, 2)
	require.Zero(t, a.Sum())
	require.Equal(t, a.Receipts().Bytes(), a.Memory().Data)

	a.BeginKeeping()
	batch, _ := a.Keep(nil)
	again, err := replica.Restore(a.Self(), replica.Options{}, batch.State, maps.All(map[string][]byte{}))
	require.NoError(t, err)
	for _, o := range batch.Records {
		require.NoError(t, again.RestoreRecord(o.Object))
	}
	require.Equal(t, receiptsOf(a), receiptsOf(again))
	require.False(t, again.IsUnkept())

	again.Receipts().DropBelow(receipt.Watermarks{{User: "shop"}: 3})
	removed, _ := again.Keep(nil)
	require.Equal(t, []replica.PersistedObject{{Key: batch.Records[0].Key}, {Key: batch.Records[1].Key}}, removed.Records)
	require.Zero(t, again.Memory().Data)
}

func TestReceiptGetsANewCarrierBeforeItsActorIsRetired(t *testing.T) {
	a, b, c := withDeletedCreations(t, 1), openThreeWay(2), openThreeWay(3)
	for _, r := range []*replica.Replica{b, c} {
		pull(t, a, r, true)
		seal(t, r, actor(1), a.Entry(actor(1)))
		require.False(t, r.IsOver(actor(1)))
		require.Len(t, r.ReassignReceipts(actor(1)), 1)
		require.True(t, r.IsOver(actor(1)))
		r.Retire(actor(1))
	}
	send(t, b, c)
	send(t, c, b)
	require.Equal(t, receiptsOf(b), receiptsOf(c), "they settle on one carrier")
	require.Equal(t, receiptsOf(a)[0].Dot, receiptsOf(b)[0].Dot)
	joiner := openThreeWay(4)
	pull(t, b, joiner, false)
	require.Equal(t, receiptsOf(b), receiptsOf(joiner))
}

func TestReceiptOfALostWriteIsReissuedWithIt(t *testing.T) {
	forgotten, other := openThreeWay(1), openThreeWay(2)
	write(t, forgotten, creation("k", 1))
	forgotten.Discard()
	forgotten.Adopt(actor(3))
	seal(t, other, actor(1), clock.Entry{})
	seal(t, forgotten, actor(1), clock.Entry{})
	send(t, forgotten, other)
	require.Equal(t, []string{"pushed"}, values(other, "k"))
	require.Len(t, receiptsOf(other), 1)
}

func TestBusyKeyKeepsFewReceiptsWhileAMemberIsAbsent(t *testing.T) {
	const logged = 10
	r := replica.New(actor(1), replica.Options{MaxDotKeys: logged})
	r.SetThreeWay(true)
	for number := range uint64(5000) {
		w := creation("busy", number+1)
		if w.Receipt.Mark, w.Context, w.Edit = number+1, nil, nil; number == 0 {
			w.Key = "other"
		}
		write(t, r, w)
		if number == 0 {
			put(t, r, w.Key, "overwritten")
		}
		r.Edits().Remove(w.Key)
	}
	r.CompactReceipts()
	require.Len(t, receiptsOf(r), 1+logged, "the only one of the other key, and those whose dots may be sent on their own")
	returned := openThreeWay(2)
	pull(t, r, returned, false)
	require.Equal(t, receiptsOf(r), receiptsOf(returned))
}

func TestReceiptsFollowTheirTableIntoAnotherEpoch(t *testing.T) {
	renamed := withDeletedCreations(t, 1).Renamed(replica.Options{}, func(clock.Actor) clock.Actor { return actor(9) })
	require.Equal(t, actor(9), receiptsOf(renamed)[0].Carrier.Actor)
}

func TestPushedCreationDoesNotReviveAnExpiredValue(t *testing.T) {
	r := openThreeWay(1)
	write(t, r, replica.Write{Key: "k", Value: []byte("expired"), Ends: replica.InstantOf(1000)})
	w := creation("k", 1)
	w.Time = replica.InstantOf(2000)
	write(t, r, w)
	require.Equal(t, []string{"pushed"}, values(r, "k"))
}

func TestRepetitionWaitsForAWriteThatItsSuccessorHasOvertaken(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	write(t, a, creation("k", 1))
	first := drain(t, a)
	put(t, a, "k", "overwritten")
	send(t, a, b)
	b.CollectEdits(merge.View{Present: []clock.Actor{actor(1)}})
	_, err := b.Write(creation("k", 1))
	require.ErrorIs(t, err, merge.ErrParentsMissing)
	receive(t, b, first)
	require.Equal(t, receiptsOf(a), receiptsOf(b))
}

// shownKeys lists the keys whose changes were visible.
type shownKeys struct {
	unseen

	keys []string
}

func (s *shownKeys) Changed(key string, n replica.KeyChange) {
	if n.IsShown {
		s.keys = append(s.keys, key)
	}
}

func TestReadersAreToldWhenALateRecordShowsThatAValueWasDeleted(t *testing.T) {
	a, b := openThreeWay(1), openThreeWay(2)
	write(t, b, creation("k", 1))
	write(t, a, creation("k", 1))
	first := drain(t, a)
	del(t, a, "k")
	send(t, a, b)
	require.False(t, b.AreValuesReplaced("k", b.Get("k")))
	shown := &shownKeys{}
	b.Listen(shown)
	receive(t, b, first)
	require.True(t, b.AreValuesReplaced("k", b.Get("k")))
	require.Equal(t, []string{"k"}, shown.keys)
}
