package replica_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// save writes with the context of an earlier read.
func save(t *testing.T, r *replica.Replica, value string, read replica.Precondition) replica.Written {
	t.Helper()
	return write(t, r, replica.Write{Key: "k", Value: []byte(value), Context: read.Context, Over: read.Over, Read: read.Standing, Origin: true})
}

// readAt returns the result of reading k.
func readAt(r *replica.Replica) replica.Precondition {
	tag := replica.VersionTagOf(r.Get("k"))
	return replica.Precondition{Context: r.Context("k"), Standing: &tag}
}

// origin returns the value of the base of k's siblings, or "none" or "unknown".
func origin(r *replica.Replica) string {
	switch base, isSure := replica.Origin(r.Get("k")); {
	case base != nil && base.Lacks:
		return "lacking"
	case base != nil:
		return string(base.Value)
	case isSure:
		return "none"
	}
	return "unknown"
}

func requireOrigin(t *testing.T, want string, replicas ...*replica.Replica) {
	t.Helper()
	for _, r := range replicas {
		require.Greater(t, len(r.Get("k")), 1, "siblings")
		require.Equal(t, want, origin(r))
	}
}

func TestBaseOfLateWriteIsTheVersionThatWasRead(t *testing.T) {
	for _, saves := range []int{1, 2, 9, 500} {
		t.Run(fmt.Sprintf("%d writes", saves), func(t *testing.T) {
			a, b := open(1), open(2)
			puts(t, a, "before", 1, b)
			agreeButRemember(a, b)
			read := readAt(a)
			for i := range saves {
				puts(t, []*replica.Replica{a, b}[i%2], strconv.Itoa(i)+"-", 1, a, b)
				agreeButRemember(a, b)
			}
			save(t, a, "late", read)
			send(t, a, b)
			requireOrigin(t, "before1", a, b)
			puts(t, a, "after", 1, b)
			require.Len(t, b.Get("k"), 1)
		})
	}
}

// agreeButRemember exchanges the replicas' clocks and collects metadata, but keeps the histories.
func agreeButRemember(replicas ...*replica.Replica) {
	exchangeClocks(replicas...)
	for _, r := range replicas {
		r.Collect(actorsOf(replicas...))
		r.CollectAged(actorsOf(replicas...))
	}
}

func TestLateWritesOfSeveralAuthorsHaveTheOldestThatOneOfThemRead(t *testing.T) {
	a, b := open(1), open(2)
	var reads []replica.Precondition
	for i := range 5 {
		puts(t, a, strconv.Itoa(i)+"-", 1, b)
		agreeButRemember(a, b)
		reads = append(reads, readAt(b))
	}
	save(t, a, "x", reads[2])
	send(t, a, b)
	save(t, b, "y", reads[1])
	send(t, b, a)
	requireOrigin(t, "1-1", a, b)
	save(t, b, "z", reads[3])
	send(t, b, a)
	requireOrigin(t, "1-1", a, b)
}

func TestLateWriteHasItsBaseThoughAConflictWasResolvedSince(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "before", 1, b)
	read := readAt(a)
	puts(t, a, "between", 2, b)
	agreeButRemember(a, b)
	save(t, a, "late", read)
	send(t, a, b)
	puts(t, b, "merged", 2, a)
	agreeButRemember(a, b)
	save(t, b, "later", read)
	send(t, b, a)
	requireOrigin(t, "before1", a, b)
}

func TestLateWriteHasTheBaseOfASideThoughBothWereMergedSince(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "before", 1, b)
	put(t, b, "k", "right")
	puts(t, a, "left", 3)
	read := readAt(a)
	gather(t, a, b)
	puts(t, a, "merged", 1, b)
	agreeButRemember(a, b)
	save(t, a, "late", read)
	send(t, a, b)
	requireOrigin(t, "left3", a, b)
	puts(t, b, "merged again", 1, a)
	agreeButRemember(a, b)
	save(t, b, "later", read)
	send(t, b, a)
	requireOrigin(t, "left3", a, b)
}

func TestWriteOverOneSiblingKeepsTheBaseWithTheOther(t *testing.T) {
	a, b, c := open(1), open(2), open(3)
	puts(t, a, "before", 1, b, c)
	agreeButRemember(a, b, c)
	put(t, a, "k", "left")
	read := readAt(a)
	put(t, c, "k", "right")
	send(t, a, b, c)
	send(t, c, a, b)
	for i := range 20 {
		read = withDot(read, save(t, b, "left"+strconv.Itoa(i), read).Dot)
		send(t, b, a, c)
		agreeButRemember(a, b, c)
		requireOrigin(t, "before1", a, b, c)
	}
}

// withDot returns the read extended by the client's own write d.
func withDot(read replica.Precondition, d clock.Dot) replica.Precondition {
	ctx := read.Context.Clone()
	ctx[d.Actor] = d.Counter
	tag := replica.VersionTagOf([]replica.Version{{Dot: d}})
	return replica.Precondition{Context: ctx, Standing: &tag}
}

// without returns the read as a node interprets it after the actor has been retired.
func without(read replica.Precondition, a clock.Actor) replica.Precondition {
	read.Over = clock.Context{a: read.Context[a]}
	delete(read.Context, a)
	return read
}

func TestWriteOverOneSiblingHasItForBaseWithOneOverBoth(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "before", 1, b)
	put(t, a, "k", "left")
	put(t, b, "k", "right")
	send(t, a, b)
	save(t, a, "left again", replica.Precondition{})
	save(t, b, "both", replica.Precondition{})
	gather(t, a, b)
	require.Nil(t, replica.Base(a.Get("k")))
	requireOrigin(t, "left", a, b)
}

func TestBaseIsUnknownIfClientReadTwoSiblings(t *testing.T) {
	a, b := forked(t)
	gather(t, a, b)
	read := readAt(a)
	puts(t, a, "merged", 2, b)
	save(t, b, "merged otherwise", read)
	send(t, b, a)
	requireOrigin(t, "unknown", a, b)
}

// A replica that has forgotten the other version's ancestry therefore need not ask for it.
func TestUnknowableBaseStaysUnknownWhenAncestryIsForgotten(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "before", 1, b)
	read := readAt(a)
	puts(t, a, "on", 20, b)
	exchangeClocks(a, b)
	require.NotZero(t, a.CollectPasts(actorsOf(a, b)))
	save(t, a, "late", read)
	send(t, a, b)
	requireOrigin(t, "unknown", a, b)
}

// A client may have read a version that the node it writes to lacks. Timestamps then do not show
// which version came first.
func TestClientAheadOfReplicaDoesNotYieldAnOlderBase(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "shared", 3, b)
	agreeButRemember(a, b)
	puts(t, b, "side", 1)
	for now := range 3 {
		write(t, a, replica.Write{Key: "k", Value: []byte(strconv.Itoa(now)), Now: clock.Timestamp(1_000_000 + now), Origin: true})
	}
	save(t, b, "ahead", readAt(a))
	require.Len(t, b.Get("k"), 2)
	puts(t, b, "merged", 2)
	write(t, a, replica.Write{Key: "k", Value: []byte("3"), Now: 1_000_003, Origin: true})
	send(t, a, b)
	requireOrigin(t, "unknown", b)
}

// A client that has read a version did not create the key, even if the key is absent on the node it
// writes to.
func TestWriteOverAVersionThatNeverArrivedIsNotARoot(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "read")
	read := readAt(a)
	write(t, b, replica.Write{Key: "k", Delete: true, Context: read.Context, Read: read.Standing})
	save(t, b, "one", read)
	save(t, b, "other", read)
	requireOrigin(t, "unknown", b)
}

func TestKeyCreatedOnBothSidesCertainlyHasNoBase(t *testing.T) {
	for _, more := range [][2]int{{0, 0}, {1, 0}, {3, 2}, {20, 20}} {
		a, b := open(1), open(2)
		for i, r := range []*replica.Replica{a, b} {
			save(t, r, "new", replica.Precondition{})
			for n := range more[i] {
				save(t, r, strconv.Itoa(n), replica.Precondition{})
			}
		}
		gather(t, a, b)
		requireOrigin(t, "none", a, b)
	}
}

func TestClientThatReadNothingCertainlyHasNoBase(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "other", "1")
	send(t, a, b)
	absent := readAt(a)
	save(t, a, "first", replica.Precondition{})
	save(t, a, "second", replica.Precondition{})
	send(t, a, b)
	save(t, a, "also first", absent)
	send(t, a, b)
	requireOrigin(t, "none", a, b)
}

func TestLateWriteFindsBaseWrittenByRetiredActor(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, b, "before", 1, a)
	read := readAt(a)
	puts(t, a, "between", 1, b)
	a.Retire(b.Self())
	save(t, a, "late", without(read, b.Self()))
	requireOrigin(t, "before1", a)
}

// A context omits actors that were retired before the read, but the client may still have seen
// their versions.
func TestClientMayHaveSeenVersionsOfRetiredActor(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "root", 1, b)
	puts(t, b, "mid", 1, a)
	read := without(readAt(a), b.Self())
	puts(t, a, "next", 1)
	a.Retire(b.Self())
	save(t, a, "first", read)
	both := readAt(a)
	save(t, a, "second", read)
	save(t, a, "answer", both)
	require.Len(t, a.Get("k"), 2)
	requireOrigin(t, "unknown", a)
}

func TestVersionOverwrittenBeforeArrivalMayHaveBeenRead(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "before", 1, b)
	put(t, b, "k", "hidden")
	read := readAt(b)
	hidden := drain(t, b)
	save(t, a, "over the hidden one", read) // a has not received it
	receive(t, a, hidden)
	require.Len(t, a.Get("k"), 1)
	save(t, a, "late", read)
	requireOrigin(t, "unknown", a)
}

func TestMergeOfUnseenVersionsDoesNotYieldAnOlderBase(t *testing.T) {
	a, b, c := open(1), open(2), open(3)
	puts(t, a, "before", 1, b, c)
	put(t, b, "k", "right")
	puts(t, a, "left", 1, c)
	send(t, b, c)
	puts(t, a, "unheard", 1, b) // c lacks it
	read := readAt(a)
	pull(t, b, a, false)
	require.Len(t, a.Get("k"), 2)
	puts(t, a, "merged", 2, c)
	save(t, c, "late", read)
	requireOrigin(t, "unknown", c)
}

func TestHistoriesAreEvictedByAgeAndSize(t *testing.T) {
	a := open(1)
	put(t, a, "other", "1")
	put(t, a, "other", "2")
	for minute := range clock.Timestamp(10) {
		a.ForgetTrails(minute, 0, 1<<20)
		put(t, a, "k", strconv.Itoa(int(minute)))
	}
	full := a.TrailBytes()
	require.Positive(t, full)
	a.ForgetTrails(10, 0, full)
	require.Equal(t, full, a.TrailBytes())
	a.ForgetTrails(10, 0, full/2)
	require.LessOrEqual(t, a.TrailBytes(), full/2)
	require.Greater(t, a.TrailBytes(), full/8, "no more than has to")
	require.Equal(t, 2, a.NumPasts())
	a.ForgetTrails(20, 20, full)
	require.Zero(t, a.TrailBytes())
	require.Equal(t, 2, a.CollectAged(nil))
	require.Zero(t, a.NumPasts())
}

// A version's successor may have an older timestamp if its client read the version on another node.
func TestTwoClientsAheadOfReplicaDoNotYieldAnOlderBase(t *testing.T) {
	a, b, c := open(3), open(2), open(1)
	puts(t, a, "before", 1, b, c)
	put(t, c, "k", "right")
	send(t, c, b)
	put(t, a, "k", "read")
	read := readAt(a)
	put(t, a, "k", "next")
	send(t, a, b) // c lacks all that a has written since
	require.Len(t, b.Get("k"), 2)
	late := readAt(b)
	save(t, b, "late", read)
	save(t, c, "ahead", late)
	send(t, b, c)
	requireOrigin(t, "unknown", c)
}

func TestBaseOfThreeIsTheCausallyFirstBranchPoint(t *testing.T) {
	a, b, c := open(1), open(2), open(3)
	puts(t, a, "before", 1, b, c)
	write(t, a, replica.Write{Key: "k", Value: []byte("read"), Now: 1_000_000, Origin: true})
	send(t, a, b)
	read := readAt(a)
	save(t, c, "ahead", read) // read on a, and given an earlier timestamp because c lacks what was read
	send(t, c, a, b)
	puts(t, a, "on", 2, b)
	put(t, c, "k", "left")
	save(t, b, "late", read)
	send(t, c, b)
	require.Len(t, b.Get("k"), 3)
	requireOrigin(t, "read", b)
}

func TestLateWriteIsNewerThanTheVersionThatWasRead(t *testing.T) {
	a, b, c := open(1), open(2), open(3)
	puts(t, a, "before", 1, b, c)
	write(t, a, replica.Write{Key: "k", Value: []byte("early"), Now: 1_000_000, Origin: true})
	send(t, a, b)
	read := readAt(a)
	save(t, c, "ahead", read)
	send(t, c, b)
	save(t, b, "late", read)
	send(t, b, c) // the encoding requires ancestors to be in order
	require.Equal(t, []string{"late", "ahead"}, values(c, "k"))
}

// The ancestry of a merging write lists one side from its start, but only the end of the other.
func TestAncestorUnlistedByAMergeIsNotAssumedOldest(t *testing.T) {
	a, b := open(1), open(2)
	puts(t, a, "root", 1, b)
	agreeButRemember(a, b)
	early := readAt(a)
	put(t, b, "k", "aside")
	aside := drain(t, b)
	puts(t, a, "unnamed", 1, b)
	later := readAt(a)
	puts(t, a, "everywhere", 1, b)
	agreeButRemember(a, b)
	puts(t, a, "last", 1, b)
	receive(t, a, aside)
	puts(t, b, "merged", 1, a)
	save(t, b, "x", later)
	save(t, b, "y", early)
	require.Len(t, b.Get("k"), 3)
	require.Contains(t, []string{"root1", "unknown"}, origin(b))
}

// BenchmarkMergeOfLateWriters resolves a conflict on a busy key that has received many late writes
// with contexts from minutes ago.
func BenchmarkMergeOfLateWriters(b *testing.B) {
	for _, writes := range []int{1024, 4096} {
		b.Run(fmt.Sprint("writes=", writes), func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				r, now := lateWriteToBusyKey(b, writes)
				b.StartTimer()
				if _, err := r.Write(replica.Write{Key: "k", Value: []byte("merged"), Now: now, Origin: true}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkLateWriters makes a given number of late writes to a busy key, with contexts from
// minutes ago.
func BenchmarkLateWriters(b *testing.B) {
	for _, writes := range []int{1024, 4096} {
		b.Run(fmt.Sprint("writes=", writes), func(b *testing.B) {
			for b.Loop() {
				lateWriteToBusyKey(b, writes)
			}
		})
	}
}

func lateWriteToBusyKey(b *testing.B, writes int) (*replica.Replica, clock.Timestamp) {
	b.Helper()
	const late = 250
	r, now := open(1), clock.Timestamp(1<<40)
	var read []replica.Precondition
	put := func(seen replica.Precondition) replica.Written {
		now += 1 << 16
		w, err := r.Write(replica.Write{Key: "k", Value: fmt.Append(nil, now), Now: now, Origin: true, Context: seen.Context, Read: seen.Standing})
		if err != nil {
			b.Fatal(err)
		}
		r.Drain(1 << 20)
		r.Collect([]clock.Actor{})
		return w
	}
	for i := range writes {
		if put(replica.Precondition{}); i >= writes-2*late && i%2 == 0 {
			read = append(read, readAt(r))
		}
	}
	for _, seen := range read {
		put(seen)
	}
	return r, now + 1<<16
}

func TestTrimmingAHistoryLeavesThatOfItsSiblingIntact(t *testing.T) {
	a, b := open(1), open(2)
	put(t, a, "k", "first")
	put(t, a, "k", "base")
	send(t, a, b)
	a.ForgetTrails(1, 0, 1<<20)
	put(t, a, "k", "left")
	put(t, b, "k", "right")
	send(t, b, a)
	a.ForgetTrails(2, 1, 1<<20)
	put(t, a, "k", "merged")
	require.Equal(t, []string{"merged"}, values(a, "k"))
}
