package replica_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// The sender has a delete that is no longer in its log, and the deleted version reaches it only
// after the transfer has begun. Until then only the key's context, which is now stripped, showed
// that the sender had removed it.
func TestVersionKnownToSenderOnlyByContextIsRemoved(t *testing.T) {
	a, b, c, d := open(1), open(2), open(3), open(4)
	put(t, c, "k", "old")
	late := drain(t, c)
	receive(t, b, late)
	receive(t, d, late)
	del(t, d, "k")
	send(t, d, a)
	a.Collect(nil)
	require.Equal(t, clock.Context{actor(3): 1, actor(4): 1}, a.Context("k"))

	x := begin(a, b, false)
	require.True(t, x.plan.Full)
	receive(t, a, late) // strips the context of k
	x.end(t, 1<<10)
	require.Nil(t, b.Get("k"))
	requireSame(t, a, b)
}

// More mutations are always in flight between sender and receiver than fit into one answer.
func TestTransferEndsWithMoreInFlightThanFitsAnAnswer(t *testing.T) {
	a, b := diverged(t, 500)
	for i := range 20 {
		del(t, a, fmt.Sprint("key", i))
	}
	drain(t, a)
	a.Collect(nil)
	const limit = 200
	x := begin(a, b, false)
	require.True(t, x.plan.Full)
	var underWay replica.Delta
	for i := 0; !x.done; i++ {
		require.Less(t, i, 100, "steps")
		for j := range 4 {
			put(t, a, fmt.Sprint("new", i, j), fmt.Sprintf("%0*d", limit/2, i))
		}
		x.take(t, x.answer(t, limit))
		receive(t, b, underWay)
		underWay = drain(t, a)
	}
	receive(t, b, underWay)
	requireSame(t, a, b)
}

func TestTransferWaitsForMutationsReflectedInItsSums(t *testing.T) {
	a, b := diverged(t, 50)
	x := begin(a, b, true)
	for i := range 50 {
		del(t, a, fmt.Sprint("key", i))
	}
	drain(t, a) // lost
	x.end(t, 200)
	require.Greater(t, x.steps, 5)
	requireSame(t, a, b)
}

// During an incremental transfer, the remaining mutations arrive by broadcast and leave the log
// before the transfer reaches them.
func TestMutationsThatReachTheReceiverAnotherWayAreNotMissed(t *testing.T) {
	a, b := open(1), open(2)
	for i := range 10 {
		put(t, a, fmt.Sprint("k", i), "some value")
	}
	x := begin(a, b, false)
	x.take(t, x.answer(t, 100))
	require.False(t, x.done)
	receive(t, b, drain(t, a))
	a.Witness(b.Self(), b.Clock())
	require.Equal(t, 10, a.Collect([]clock.Actor{b.Self()}))
	x.end(t, 100)
	require.False(t, x.intake.IsFull(), "the log has told all that was missing")
	require.Less(t, len(x.keys), 10, "and what was there is not sent again")
	requireSame(t, a, b)
}

// These keys have the same XXH3 hash, which anybody can arrange: if the first eight bytes equal the
// hash's secret, the next eight are ignored.
func TestWalkLogsOnlyMutationsThatAMemberMayLack(t *testing.T) {
	const keys = 100
	for _, atThird := range []uint64{0, 60, keys} {
		a, b, third := open(1), open(2), open(3).Self()
		for i := range keys {
			put(t, a, fmt.Sprint("key", i), "value")
		}
		a.Collect(nil)
		b.Witness(a.Self(), a.Clock())
		for n := range atThird {
			b.WitnessDots(third, []clock.Dot{{Actor: a.Self(), Counter: n + 1}})
		}
		x := begin(a, b, true)
		x.take(t, x.answer(t, 1)) // the first answer begins in StageLog
		b.Collect([]clock.Actor{a.Self(), third})
		for !x.done {
			x.take(t, x.answer(t, 4<<10))
		}
		require.Equal(t, a.Sum(), b.Sum())
		for n := uint64(1); n <= keys; n++ {
			require.Equal(t, n > atThird, b.Logs(clock.Dot{Actor: a.Self(), Counter: n}), "mutation %d", n)
		}
	}
}

func TestKeysThatShareAHashEndTheirTransfer(t *testing.T) {
	a, b := open(1), open(2)
	const keys = 200
	for i := range keys {
		key := fmt.Sprintf("\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08dsixteen letters.", i)
		put(t, a, key, "some value")
	}
	a.Collect(nil)
	x := begin(a, b, true)
	for i := 0; !x.done; i++ {
		require.Less(t, i, 2*keys, "steps")
		x.take(t, x.answer(t, 100))
	}
	requireSame(t, a, b)
}

// Ten thousand keys are waiting for one mutation. Its arrival must not hold the lock for long.
func TestDeltaThatClosesAGapDoesNotStripAllKeysAtOnce(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "first", "v")
	gap := drain(t, a)
	for i := range 10_000 {
		put(t, a, fmt.Sprint("key", i), "v")
	}
	for a.Pending() > 0 {
		d, _ := a.Drain(1 << 20)
		receive(t, b, wire(t, d))
	}
	receive(t, b, gap)
	require.True(t, b.Tidy(), "there is more to do")
	for b.Tidy() {
		continue
	}
	requireSame(t, a, b)
}

// The sender's mutations are removed from its answers in transit, so it owes them forever.
func TestTransferWithoutProgressIsAbandoned(t *testing.T) {
	a, b := diverged(t, 50)
	x := begin(a, b, true)
	for i := range 50 {
		del(t, a, fmt.Sprint("key", i))
	}
	drain(t, a)
	var err error
	for steps := 0; err == nil; steps++ {
		require.Less(t, steps, 20)
		answer := x.answer(t, 200)
		answer.Delta.Objects = nil
		_, x.done, err = b.Take(x.intake, answer)
		require.False(t, x.done)
	}
	require.ErrorIs(t, err, replica.ErrStale)
}

// Each of these tests covers a rule that no other test depends on.

func TestWatermarkCountsThisReplicaItself(t *testing.T) {
	a := open(1)
	put(t, a, "k", "v")
	a.Witness(actor(2), a.Clock())
	require.Equal(t, 1, a.Collect([]clock.Actor{actor(1), actor(2)}), "nobody tells a replica what it has itself")
}

func TestSumTellsDifferentBytesOfOneMutationApart(t *testing.T) {
	sums := map[[2]uint64]bool{}
	for _, value := range []string{"v", "w", ""} {
		a := open(1)
		receive(t, a, replica.Delta{Base: clock.Context{actor(2): 1}, Objects: []replica.Packed{
			{Key: "k", Object: replica.Object{Versions: []replica.Version{{Dot: dot(2, 1), Value: []byte(value)}}}},
		}})
		sums[a.Sum()] = true
	}
	require.Len(t, sums, 3)
}

func TestTransferOfAnEarlierIncarnationIsNotResumed(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "v")
	x := begin(a, b, true)
	answer := x.answer(t, 1<<10)
	b.Adopt(actor(3))
	_, _, err := b.Take(x.intake, answer)
	require.ErrorIs(t, err, replica.ErrStale)
	require.Empty(t, b.Get("k"))
}

func TestWhatTheLastIncarnationDidNotSendTravelsWithAllThatIsNotStable(t *testing.T) {
	a, b := open(1), open(2)
	put(t, b, "k", "seen")
	send(t, b, a)
	put(t, a, "k", "pending")
	a.Adopt(actor(3))
	require.Equal(t, []clock.Dot{dot(2, 1)}, drain(t, a).Objects[0].Dots)
}

func TestFullTransferSeesWhatOneKeyOfManyHasLost(t *testing.T) {
	a, b := diverged(t, 500)
	put(t, a, "key7", "x")
	write(t, a, replica.Write{Key: "key7", Value: []byte("y"), Context: clock.Context{}})
	pull(t, a, b, false)
	write(t, a, replica.Write{Key: "key7", Delete: true, Context: clock.Context{actor(1): 501}})
	drain(t, a)
	a.Collect(nil)
	pull(t, a, b, true)
	requireSame(t, a, b)
	require.Equal(t, []string{"y"}, values(b, "key7"))
}

func TestKeyThatIsDeletedBeforeTheWalkReachesItTravelsWithThat(t *testing.T) {
	z, a, b := open(9), open(1), open(2)
	put(t, z, "lost", "v")
	drain(t, z)
	put(t, z, "k", "v")
	send(t, z, a, b)
	x := begin(a, b, true)
	del(t, a, "k")
	drain(t, a)
	x.walk(t)
	require.Empty(t, b.Get("k"))
	require.True(t, b.Clock().Has(dot(1, 1)), "or others would never hear of the delete if the transfer broke off and a were gone")
}

func TestKeyOfAWalkTravelsWithTheDeleteThatHasTakenOneOfItsVersions(t *testing.T) {
	z, a, b := open(9), open(1), open(2)
	put(t, z, "k", "gone")
	send(t, z, a, b)
	for i := range 500 {
		put(t, a, fmt.Sprint("other", i), "v") // so that the walk takes many steps
	}
	write(t, a, replica.Write{Key: "k", Value: []byte("stays"), Context: clock.Context{}})
	drain(t, a)
	a.Collect(nil)
	x := begin(a, b, true)
	write(t, a, replica.Write{Key: "k", Delete: true, Context: clock.Context{actor(9): 1}})
	drain(t, a)
	for !slices.Equal(values(b, "k"), []string{"stays"}) {
		x.take(t, x.answer(t, 1<<10))
	}
	require.Less(t, x.to.Ask(x.intake, 0).Stage, replica.StageCompare, "the walk is under way")
	require.True(t, b.Clock().Has(dot(1, 502)), "or b would have what the delete did, without the delete")
}
