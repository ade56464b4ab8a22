package shard

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

const table Table = 1

// rig drives the first replica of a group. If that is the only member, it is the leader and has
// session 1.
type rig struct {
	*Replica
	disk   *store.Memory
	number uint64
}

func hostOn(s store.Store) *Host {
	return &Host{Address: Address{"a", 1}, Start: 7, Disc: store.NewBuffer(s), Rand: rand.New(rand.NewPCG(1, 1)), Now: Now{Wall: 1000}}
}

func newRig(tb testing.TB, voters int, rules Rules) *rig {
	tb.Helper()
	return newRigOf(tb, LatestRelease, voters, rules)
}

// newRigOf is like newRig, for a node that understands only the given level.
func newRigOf(tb testing.TB, level uint64, voters int, rules Rules) *rig {
	tb.Helper()
	ch := InitialConfig{Group: Group{Origin: 9, Shard: 1}, Keys: table.Span(), Rules: rules, Time: 1000}
	for i := range voters {
		ch.Seats = append(ch.Seats, Seat{Address{string(rune('a' + i)), uint64(i + 1)}, true})
	}
	disk := store.NewMemory()
	host := hostOn(disk)
	host.Release = level
	replica, err := Bootstrap(host, ch)
	require.NoError(tb, err)
	r := &rig{Replica: replica, disk: disk}
	r.settle()
	r.OpenSession()
	r.settle()
	return r
}

func (r *rig) settle() {
	for {
		r.Advance()
		r.Dispatch()
		r.host.Disc.Flush()
		batch := r.host.Disc.Take()
		if batch == nil {
			return
		}
		r.disk.Write(*batch)
		r.host.Disc.Written()
	}
}

func (r *rig) submit(q Request) Answer {
	r.number++
	r.Propose(&Proposal{1, r.number, r.number, q})
	r.settle()
	answer, _ := r.Answer(1, r.number)
	return answer
}

func (r *rig) pass(d time.Duration) {
	r.host.Now = Now{r.host.Now.Wall.add(d), r.host.Now.Mono + d}
	r.Tick()
	r.settle()
}

func (r *rig) receive(m *pb.Message) {
	m.From, m.To = new(uint64(2)), new(uint64(1))
	r.Receive(Address{"b", 2}, &Message{Group: r.log.group, from: 2, to: 1, raft: m})
	r.Advance()
}

func (r *rig) hasSent(kind pb.MessageType) bool {
	return slices.ContainsFunc(r.host.Outbox, func(e Envelope) bool { return e.Message.raft.GetType() == kind })
}

func put(name string) Request {
	return Request{Writes: []Write{{Key: table.Key(name), Value: []byte("v")}}}
}

func TestUnknownEntryStopsTheReplicaBeforeAnyOfItIsApplied(t *testing.T) {
	t.Parallel()
	known := codec.Encode((&entryPayload{proposals: []Proposal{{1, 1, 1, put("k")}}}).code)
	for name, propose := range map[string]func(*rig) error{
		"format": func(r *rig) error { return r.raft.Propose(slices.Concat([]byte{format + 1}, known[1:])) },
		"field":  func(r *rig) error { return r.raft.Propose(slices.Concat(known, []byte{1})) },
		"verb":   func(r *rig) error { return r.raft.Propose(slices.Concat(known, []byte{1, 2, 1, byte(Discard + 1)})) },
		"type":   func(r *rig) error { return r.raft.ProposeConfChange(&pb.ConfChange{NodeId: new(uint64(2))}) },
		"members": func(r *rig) error {
			return r.raft.ProposeConfChange(&pb.ConfChangeV2{Changes: changeOf(0, 2), Context: known})
		},
	} {
		r := newRig(t, 1, Rules{})
		before := r.state.head
		require.NoError(t, propose(r))
		for range 2 {
			r.settle()
			require.ErrorIs(t, r.Err(), ErrUnknownEntry, name)
			require.Equal(t, before, r.state.head, name)
			require.Nil(t, r.View())
			again, err := Load(hostOn(r.disk))
			require.NoError(t, err)
			r.Replica = again[0]
		}
	}
}

func TestLevelRaiseIsIgnoredIfAMemberJoinedMeanwhile(t *testing.T) {
	t.Parallel()
	r := newRigOf(t, level1, 1, Rules{})
	r.Propose(&Proposal{1, 1, 1, Request{Verb: Reseat, Seating: Seating{1, []Seat{{Address{"a", 1}, true}, {Address{"b", 2}, false}}, true}}})
	r.Dispatch()
	r.host.Release = level2
	r.pass(TickInterval)
	require.Len(t, r.Status().Roster.Members, 2)
	require.EqualValues(t, level1, r.Status().Release)
}

func TestNumberIsAppliedOnceAndItsAnswerKeptDownToTheFloor(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	for _, p := range [][3]uint64{{1, 2, 1}, {1, 1, 1}, {1, 2, 1}, {1, 3, 2}, {1, 1, 1}, {2, 4, 4}} {
		r.Propose(&Proposal{p[0], p[1], p[2], put("k")})
	}
	r.settle()
	require.Equal(t, Version(3), r.Status().Version)
	require.Equal(t, []numberedAnswer{{2, Answer{Verdict: Done, Version: 1}}, {3, Answer{Verdict: Done, Version: 3}}}, r.state.sessions.find(1).answers)

	r.pass(11 * time.Minute)
	r.OpenSession()
	require.Zero(t, r.submit(put("k")))
	require.Equal(t, uint64(2), r.Session())
}

func TestChangeLogIsBoundedAndRangesFromBeforeItConflict(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{ChangeLogBytes: 220})
	for range 20 {
		r.submit(put("k"))
	}
	rows, err := readRows(r.disk, r.state.prefix+changeRows, (*page).code)
	require.NoError(t, err)
	require.Len(t, rows, 6)
	require.Equal(t, &CompactedError{20}, r.View().Changes(13, nil))
	elsewhere := []Span{table.Key("z").Span()}
	require.Equal(t, Stale, r.submit(Request{At: 13, Ranges: elsewhere}).Verdict)
	require.Equal(t, Done, r.submit(Request{At: 14, Ranges: elsewhere}).Verdict)
	require.Equal(t, Misplaced, r.submit(Request{At: 14, Ranges: []Span{(table + 1).Span()}}).Verdict)
}

func TestChangeLogTakesItsValuesOutOfRaftsLogBeforeThatDropsThem(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	var want []Entry
	for i := range uint64(24) {
		w := Write{Key: table.Key(strconv.Itoa(int(i % 5))), Value: bytes.Repeat([]byte{byte(i)}, maxFillBytes/10)}
		r.Propose(&Proposal{1, i + 1, 1, Request{Writes: []Write{w}}})
		want = append(want, Entry{Key: w.Key, Value: w.Value, Version: Version(i + 1)})
	}
	r.settle()
	valuesIn := func(prefix string) (n int) {
		require.NoError(t, r.disk.Scan(prefix, prefix+prefixEnd, store.Ascending, func(_ string, row []byte) bool {
			n += len(row) / (maxFillBytes / 10)
			return true
		}))
		return n
	}
	for _, inLog := range []int{24, 14, 4, 0} {
		require.Equal(t, inLog, valuesIn(logRows))
		require.Equal(t, 24-inLog, valuesIn(r.state.prefix+changeRows))
		var got []Entry
		require.NoError(t, r.View().Changes(1, func(e Entry) bool {
			got = append(got, e)
			return true
		}))
		require.True(t, reflect.DeepEqual(want[1:], got))
		r.pass(3 * time.Minute)
	}
}

func TestRangeConflictsWithAChangeOfTheSameEntry(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	r.Propose(&Proposal{1, 1, 1, put("k")})
	r.number++
	require.Equal(t, Stale, r.submit(Request{Ranges: []Span{table.Span()}}).Verdict)
}

func TestKeysAndLocksExpireInBoundedEntries(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	var q Request
	for i := range maxExpiredPerEntry + 2 {
		q.Writes = append(q.Writes, Write{Key: table.Key(strconv.Itoa(10000 + i)), TTL: time.Second})
	}
	r.submit(q)
	r.submit(put("10000"))
	owner := r.submit(Request{Verb: Lock, Hold: time.Second, Shared: []Span{table.Span()}}).Owner
	for i, left := range []int{maxExpiredPerEntry + 2, 2, 1, 1} {
		r.pass(600 * time.Millisecond)
		rows, err := readRows(r.disk, dataRows, (*Entry).code)
		require.NoError(t, err)
		require.Len(t, rows, left)
		require.Equal(t, i == 0, r.IsMarked(owner))
	}
}

func TestEntrySizeIsBounded(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	before := r.Status().Applied
	for i := range uint64(3) {
		r.Propose(&Proposal{1, i + 1, 1, Request{Writes: []Write{{Key: table.Key("k"), Value: make([]byte, maxEntryBytes*2/5)}}}})
	}
	r.settle()
	require.Equal(t, before+2, r.Status().Applied)
}

func TestVotesAreRequestedAndGrantedOnlyOnceOnDisk(t *testing.T) {
	t.Parallel()
	for heard, sent := range map[pb.MessageType]pb.MessageType{pb.MsgTimeoutNow: pb.MsgVote, pb.MsgVote: pb.MsgVoteResp} {
		r := newRig(t, 3, Rules{})
		r.receive(&pb.Message{Type: &heard, Term: new(uint64(2)), LogTerm: new(uint64(2))})
		require.False(t, r.hasSent(sent))
		r.settle()
		require.True(t, r.hasSent(sent))
	}
}

func TestReadIndexReplyToAnEarlierIncarnationIsIgnored(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, Rules{})
	for want, start := range []uint64{6, 7} {
		r.receive(&pb.Message{Type: pb.MsgReadIndexResp.Enum(), Entries: []*pb.Entry{{Data: []byte(ordered(start) + ordered(uint64(1)))}}})
		round, _ := r.Confirmed()
		require.EqualValues(t, want, round)
	}
}

func TestSnapshotKeepsLaterEntriesOnlyIfTheLogMatches(t *testing.T) {
	t.Parallel()
	for at, last := range map[position]uint64{{2, 2}: 3, {2, 5}: 2, {9, 2}: 9} {
		r := newRig(t, 1, Rules{})
		r.log.beginAfter(at)
		r.disk.Write(*r.host.Disc.Take())
		require.NoError(t, r.log.load(0))
		require.Equal(t, last, r.log.last())
	}
}

func TestEntryThatMeetsADamagedRowWritesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, 1, Rules{})
	r.disk.Write(store.Batch{Ops: []store.Op{{Key: dataRows + string(table.Key("k")), Value: []byte{9}}}})
	r.submit(put("k"))
	require.ErrorIs(t, r.host.Disc.Err(), codec.ErrUnreadable)
	again, err := Load(hostOn(r.disk))
	require.NoError(t, err)
	require.Zero(t, again[0].Status().Version)
}

func TestRequestsBeyondTheLimitsAreRefused(t *testing.T) {
	t.Parallel()
	a, b, huge := table.Key("a"), table.Key("b"), make([]byte, maxValueBytes+1)
	for i, is := range []struct {
		Request
		err error
	}{
		{Request{Writes: []Write{{Key: a, Value: huge[1:]}}}, nil},
		{Request{Writes: []Write{{Key: a, Value: huge}}}, kv.ErrValueTooLarge},
		{Request{Writes: []Write{{Key: a, Value: huge[1:]}, {Key: b, Value: huge[:1<<20]}}}, ErrTooLarge},
		{Request{Reads: make([]Read, MaxKeys+1)}, ErrTooLarge},
		{put(strings.Repeat("k", 1025)), kv.ErrBadKey},
		{Request{Writes: []Write{{Key: a, TTL: -1}}}, kv.ErrBadTTL},
		{Request{Writes: []Write{{Key: a}, {Key: a}}}, ErrBadRequest},
		{Request{Verb: evict}, ErrBadRequest},
		{Request{Verb: Reseat, Seats: []Seat{{Address: Address{"a", 1}}}}, ErrBadRequest},
	} {
		require.ErrorIs(t, is.Validate(), is.err, i)
	}
}

func everyRequest() []Request {
	a, b := table.Key("a"), table.Key("b")
	return []Request{
		put("a"),
		{At: 1, Ranges: []Span{{a, b}}, Reads: []Read{{a, 1}}, Writes: []Write{{Key: a, Delete: true}, {Key: b, Value: []byte("w"), TTL: time.Hour}}},
		{Verb: Lock, Hold: time.Minute, Shared: []Span{a.Span()}, Exclusive: []Span{b.Span()}},
		{Verb: Release, Owner: 5},
		{Verb: Reseat, Seating: Seating{1, []Seat{{Address{"a", 1}, true}, {Address{"b", 2}, false}}, true}},
		{Owner: 6, HasLocks: true},
	}
}

func everyMessage() []Message {
	n := func(v uint64) *uint64 { return &v }
	all := []Message{
		{raft: &pb.Message{
			Type: pb.MsgApp.Enum(), Term: n(3), LogTerm: n(4), Index: n(5), Commit: n(6), RejectHint: n(7), Reject: new(true),
			Context: []byte("c"), Entries: []*pb.Entry{{Term: n(8), Index: n(9), Data: []byte("e")}},
		}},
		{kind: proposalMessage, proposal: []byte("p")},
		{kind: chunkMessage, chunk: &chunk{transferID{3, 4}, position{5, 6}, table.Span(), 7, true, []row{{"k", []byte("v")}}, 8}},
		{kind: ackMessage, ack: &chunkAck{transferID{3, 4}, 5}},
	}
	for i := range all {
		all[i].Group, all[i].from, all[i].to = Group{Origin: 9, Shard: 1}, 1, 2
	}
	return all
}

func TestEncodingIsStable(t *testing.T) {
	t.Parallel()
	datadriven.RunTest(t, "testdata/format1", func(t *testing.T, d *datadriven.TestData) string {
		t.Helper()
		var out strings.Builder
		if d.Cmd == "messages" {
			for _, m := range everyMessage() {
				fmt.Fprintf(&out, "%x\n", codec.Encode(m.Code))
			}
			return out.String()
		}
		r := newRigOf(t, level1, 1, Rules{})
		for _, q := range everyRequest() {
			r.submit(q)
		}
		r.host.Release = 2
		r.pass(0)
		from, to := "", prefixEnd
		if d.Cmd == "pages" {
			r.pass(3 * time.Minute)
			from, to = r.state.prefix+changeRows, r.state.prefix+changeRows+prefixEnd
		}
		require.NoError(t, errors.Join(r.Err(), r.disk.Scan(from, to, store.Ascending, func(key string, value []byte) bool {
			fmt.Fprintf(&out, "%c %x = %x\n", key[0], key[1:], value)
			return true
		})))
		return out.String()
	})
}

func FuzzProposalFromAFollowerNeverStopsTheLeader(f *testing.F) {
	for _, q := range append(everyRequest(), Request{Verb: raise}, Request{Verb: raise + 1}) {
		f.Add(codec.Encode((&Proposal{1, 1, 1, q}).code))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		r := newRig(t, 1, Rules{})
		r.Receive(Address{"b", 2}, &Message{Group: r.log.group, from: 2, to: 1, kind: proposalMessage, proposal: data})
		r.settle()
		r.pass(time.Hour)
		require.NoError(t, errors.Join(r.Err(), r.host.Disc.Err()))
	})
}

func FuzzMessageRoundTrip(f *testing.F) {
	for _, m := range everyMessage() {
		f.Add(codec.Encode(m.Code))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		var m, again Message
		if codec.Decode(data, m.Code) == nil {
			require.NoError(t, codec.Decode(codec.Encode(m.Code), again.Code))
			require.Equal(t, m, again)
			require.Error(t, codec.Decode(data[:len(data)-1], new(Message).Code))
		}
	})
}
