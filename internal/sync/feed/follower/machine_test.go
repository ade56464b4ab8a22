package follower_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

// script drives a Machine with frames that a test writes by hand.
type script struct {
	t        *testing.T
	machine  *follower.Machine
	now      time.Duration
	snapshot *follower.Snapshot
	// cores has the first frame of each core that answers, and failure is the error of the others.
	cores   map[string]feed.Frame
	failure error
	// conn is the last feed with tables that was opened, and sync the last sync.
	conn   follower.Open
	sync   follower.Sync
	events []follower.Event

	// Only a device has these. changes came with the last snapshot.
	disk    *disk
	started time.Time
	changes []follower.Change
	// fetches has the last request for the large entry of each key.
	fetches map[string]follower.Fetch
}

// firstFrame returns that of a core among a, b and c, which reaches the members named by the letters.
func firstFrame(self, reached string, replicas int) feed.Frame {
	c := &feed.Cluster{Name: "test", Self: self}
	for _, name := range []string{"a", "b", "c"} {
		c.Cores = append(c.Cores, feed.Core{Name: name, HTTP: name, IsReached: strings.Contains(reached, name)})
	}
	return feed.Frame{Feed: "feed", Cluster: c, Replicas: replicas}
}

// newScript returns a replica of all tables that start with t. It is connected to b, which has the
// fewest replicas.
func newScript(t *testing.T, cfg follower.Config) *script {
	t.Helper()
	cfg.Cores, cfg.Tables = []string{"a"}, feed.Selection{"t*"}
	if cfg.MaxBytes == 0 {
		cfg.MaxBytes = 1 << 20
	}
	s := &script{t: t, machine: follower.NewMachine(cfg, rand.New(rand.NewPCG(1, 2))), failure: io.ErrClosedPipe}
	s.cores = map[string]feed.Frame{"a": firstFrame("a", "abc", 2), "b": firstFrame("b", "abc", 1), "c": firstFrame("c", "abc", 3)}
	s.drain()
	s.awaitConnection()
	require.Equal(t, "b", s.conn.Addr)
	return s
}

func (s *script) drain() {
	if ops := s.machine.Unsaved(s.now, s.started.Add(s.now)); ops != nil {
		s.machine.Saved(s.now, s.disk.Commit(ops))
	}
	out := s.machine.Drain()
	if out.Snapshot != nil {
		s.snapshot, s.changes = out.Snapshot, out.Changes
	}
	s.events = append(s.events, out.Events...)
	for _, s.sync = range out.Syncs {
		require.NoError(s.t, s.sync.Request.Validate())
	}
	for _, f := range out.Fetches {
		s.fetches[f.Request.Key] = f
	}
	for _, open := range out.Opens {
		if len(open.Request.Tables) > 0 {
			s.conn = open
			s.conn.Feed = "feed" // as its first frame will say
		}
		if first, ok := s.cores[open.Addr]; ok {
			s.machine.Receive(s.now, open.Stream, &first)
		} else {
			s.machine.Fail(s.now, open.Stream, s.failure)
		}
		s.drain()
	}
}

func (s *script) tick() {
	s.now += follower.TickInterval
	s.machine.Tick(s.now)
	s.drain()
}

// awaitConnection lets time pass without frames until a new feed is open, and returns how long it took.
func (s *script) awaitConnection() time.Duration {
	start := s.now
	for old := s.conn.Stream; s.conn.Stream == old; s.tick() {
		require.Less(s.t, s.now-start, time.Minute)
	}
	return s.now - start
}

// pass lets time pass, with empty frames.
func (s *script) pass(d time.Duration) {
	for end := s.now + d; s.now < end; s.tick() {
		s.receive(feed.Frame{})
	}
}

func (s *script) receive(f feed.Frame) {
	s.machine.Receive(s.now, s.conn.Stream, &f)
	s.drain()
}

func (s *script) answer() { s.receive(feed.Frame{Answered: s.sync.Request.ID}) }

// copy sends a full copy, and answers the syncs that publish it.
func (s *script) copy(table string, o kv.TableOptions, entries ...kv.Entry) {
	s.receive(feed.Frame{Sections: []feed.Section{
		{Kind: feed.Begin, Table: table, ID: 1, Options: o, Token: "token"},
		{Kind: feed.FullCopy, Table: table},
		{Kind: feed.CatchUp, Table: table, Entries: entries},
		{Kind: feed.Synced, Table: table},
	}})
	s.answer()
	s.answer()
}

func (s *script) reader(table string) (follower.Reader, error) {
	r, _, err := s.snapshot.Route(s.now, table, kv.CallOptions{Local: true}, 0)
	return r, err
}

func (s *script) get(table, key string) (kv.Entry, error) {
	r, err := s.reader(table)
	if err != nil {
		return kv.Entry{}, err
	}
	return r.Get(key)
}

// requireGet checks the result of reading the key k.
func (s *script) requireGet(table string, want error) {
	s.t.Helper()
	_, err := s.get(table, "k")
	require.ErrorIs(s.t, err, want)
}

func (s *script) lastEvent() follower.Event { return s.events[len(s.events)-1] }

func entry(key, value string) kv.Entry {
	return kv.Entry{Key: key, Value: []byte(value), State: kv.Single, Siblings: []kv.Version{{Value: []byte(value)}}}
}

func expiring(key string, at time.Time) kv.Entry {
	e := entry(key, "v")
	e.Expires, e.Siblings[0].Expires = at, at
	return e
}

func TestReplicaLeavesASilentCoreAndResumesAtAnother(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	require.InDelta(t, 3.3, s.awaitConnection().Seconds(), 0.35)
	require.Equal(t, "a", s.conn.Addr, "b has failed, and a has fewer replicas than c")
	require.Equal(t, []feed.Copy{{Table: "t", ID: 1, Token: "token"}}, s.conn.Request.Copies)
	s.requireGet("t", nil)
}

func TestBytesOfALargeFrameAreNotSilence(t *testing.T) {
	s := newScript(t, follower.Config{})
	for core := s.conn.Core; s.now < 10*time.Second; s.tick() {
		s.machine.Hear(s.now, core.Stream)
		require.Equal(t, core, s.snapshot.Core)
	}
}

func TestReplicaLeavesAMinorityCoreOnlyForAMajorityCore(t *testing.T) {
	for _, reachedByA := range []string{"ac", "a"} {
		s := newScript(t, follower.Config{})
		s.copy("t", kv.TableOptions{})
		s.cores = map[string]feed.Frame{"a": firstFrame("a", reachedByA, 9), "b": firstFrame("b", "b", 0)}
		s.receive(feed.Frame{Cluster: s.cores["b"].Cluster})
		s.pass(9900 * time.Millisecond)
		require.Equal(t, "b", s.snapshot.Core.Addr)
		s.pass(time.Second)
		require.Equal(t, map[string]string{"ac": "a", "a": "b"}[reachedByA], s.snapshot.Core.Addr)
	}
}

// askToMove makes b, which now has the given number of replicas, ask this one to move.
func (s *script) askToMove(replicas int) {
	s.cores["b"] = firstFrame("b", "abc", replicas)
	s.receive(feed.Frame{ShouldMove: true})
	s.pass(time.Second)
}

func TestReplicaMovesOnlyIfThatEvensOutTheCores(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	s.askToMove(3)
	require.Equal(t, "b", s.conn.Addr, "a has only one fewer")
	s.pass(5 * time.Second)
	s.askToMove(4)
	require.Equal(t, "a", s.conn.Addr)
	s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Begin, Table: "t", ID: 1}, {Kind: feed.Resume, Table: "t"}, {Kind: feed.Synced, Table: "t"}}})
	s.answer()
	s.answer()
	require.Equal(t, "a", s.snapshot.Core.Addr)
	s.requireGet("t", nil)
}

func TestMovingReplicaGoesBackInsteadOfTakingAFullCopy(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	s.askToMove(9)
	require.Zero(t, s.snapshot.Core, "a write there might be missing at b")
	s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Begin, Table: "t", ID: 1}, {Kind: feed.FullCopy, Table: "t"}}})
	require.Equal(t, "b", s.snapshot.Core.Addr)
	s.pass(20 * time.Second)
	s.askToMove(9)
	require.Equal(t, "b", s.snapshot.Core.Addr)
	s.requireGet("t", nil)
}

func TestEmptyCoreWipesOnlyACopyThatIsTooStale(t *testing.T) {
	s := newScript(t, follower.Config{MaxStaleness: 20 * time.Second})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	alone := &feed.Cluster{Name: "test", Self: "a", Cores: []feed.Core{{Name: "a", HTTP: "a", IsReached: true}}}
	s.cores = map[string]feed.Frame{"a": {Feed: "feed", Cluster: alone}}
	absent := feed.Frame{Sections: []feed.Section{{Kind: feed.Absent, Table: "t"}}}
	for s.awaitConnection(); s.now < 20*time.Second; s.awaitConnection() {
		s.answer()
		require.Zero(t, s.snapshot.Core, "writes must not go there")
		s.receive(absent)
		require.ErrorContains(t, s.lastEvent().Err, "does not reach a majority of the 3 known members")
		s.requireGet("t", nil)
	}
	s.pass(time.Second)
	s.requireGet("t", kv.ErrStale)
	s.receive(absent)
	s.requireGet("t", kv.ErrNoTable)
}

func TestEmptyCoreRemovesNoLocalTable(t *testing.T) {
	alone := &feed.Cluster{Name: "test", Self: "a", Cores: []feed.Core{{Name: "a", HTTP: "a", IsReached: true}}}
	for _, sections := range [][]feed.Section{nil, {{Kind: feed.Absent, Table: "t"}}, {{Kind: feed.Begin, Table: "t"}}, {{Kind: feed.Local, Table: "t", ID: 1}}} {
		s := newScript(t, follower.Config{})
		s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Local, Table: "t", ID: 2}}})
		s.answer()
		s.cores = map[string]feed.Frame{"a": {Feed: "feed", Cluster: alone}}
		s.awaitConnection()
		s.receive(feed.Frame{Sections: sections, Answered: s.sync.Request.ID})
		require.ErrorContains(t, s.lastEvent().Err, "does not reach a majority of the 3 known members")
		kept, _ := s.snapshot.Table("t")
		require.EqualValues(t, 2, kept.ID)
	}
}

func TestMinorityCoreReplacesAStrongTableOnlyWithALaterVersion(t *testing.T) {
	known := feed.Position{History: 1, Version: 7}
	for at, isAccepted := range map[feed.Position]bool{{History: 1, Version: 1 << 40}: true, {History: 1, Version: 6}: false, {History: 2, Version: 8}: false} {
		s := newScript(t, follower.Config{})
		s.receive(feed.Frame{Strong: &feed.StrongState{Position: known}})
		s.copy("t", kv.TableOptions{Consistency: kv.Strong}, entry("k", "old"))
		s.cores = map[string]feed.Frame{"a": firstFrame("a", "a", 0)}
		s.awaitConnection()
		s.receive(feed.Frame{Strong: &feed.StrongState{Position: at}})
		s.copy("t", kv.TableOptions{Consistency: kv.Strong}, entry("k", "new"))
		e, err := s.get("t", "k")
		require.NoError(t, err)
		require.Equal(t, []bool{isAccepted, isAccepted}, []bool{string(e.Value) == "new", s.snapshot.Core.Addr == "a"}, "%+v", at)
	}
}

func TestReplicaWhoseLoginIsRefusedIsNotReadyButOneThatReachesNobodyIs(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	s.cores = nil
	for _, failure := range []error{follower.ErrMisconfigured, io.ErrClosedPipe} {
		s.failure = failure
		s.machine.Fail(s.now, s.conn.Stream, io.EOF)
		s.pass(20 * time.Second)
		_, err := s.snapshot.CheckReady(s.now)
		require.Equal(t, errors.Is(failure, follower.ErrMisconfigured), errors.Is(err, kv.ErrNotReady), "%v", err)
		s.requireGet("t", nil)
	}
}

func TestFailedSearchesAreReportedOnce(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.cores, s.events = nil, nil
	s.machine.Fail(s.now, s.conn.Stream, io.EOF)
	s.pass(time.Minute)
	require.Len(t, s.events, 2)
	require.ErrorIs(t, s.events[0].Err, io.EOF)
	s.requireGet("t", kv.ErrNotReady)
	s.requireGet("t", io.ErrClosedPipe)
}

func TestStalenessCountsFromWhenTheSyncWasSent(t *testing.T) {
	s := newScript(t, follower.Config{MaxStaleness: 5 * time.Second})
	require.Equal(t, kv.Forever, s.snapshot.Staleness(s.now))
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	s.pass(3 * time.Second)
	s.answer()
	require.Equal(t, 2*time.Second, s.snapshot.Staleness(s.now), "the periodic sync was sent after one second")
	s.now += 3 * time.Second
	s.requireGet("t", nil)
	s.now++
	s.requireGet("t", kv.ErrStale) // without a tick
}

func TestStalenessOfAStrongTableIncludesThatOfTheCore(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.receive(feed.Frame{Strong: &feed.StrongState{Version: 7, Staleness: time.Minute}})
	s.copy("t", kv.TableOptions{Consistency: kv.Strong})
	r, err := s.reader("t")
	require.NoError(t, err)
	require.Equal(t, kv.VersionInfo{Version: 7, Staleness: time.Minute}, r.Version)

	r, waits, err := s.snapshot.Route(s.now, "t", kv.CallOptions{}, 0)
	require.NoError(t, err)
	require.False(t, waits || r.HasCopy(), "a linearizable read is forwarded")
	_, waits, err = s.snapshot.Route(s.now, "t", kv.CallOptions{Local: true, AtLeast: 8}, 0)
	require.True(t, waits)
	require.ErrorIs(t, err, kv.ErrNotReady)
}

func TestPositionOutlastsTheStrongTables(t *testing.T) {
	s := newScript(t, follower.Config{})
	at := func(version uint64) *feed.StrongState {
		return &feed.StrongState{History: 1, Version: version}
	}
	s.receive(feed.Frame{Strong: at(7)})
	s.copy("t", kv.TableOptions{Consistency: kv.Strong})
	s.receive(feed.Frame{Strong: at(8), Sections: []feed.Section{{Kind: feed.Absent, Table: "t"}}})
	for range 2 {
		s.awaitConnection()
		require.Equal(t, at(8).Position, s.conn.Request.Strong)
		s.receive(feed.Frame{Strong: at(7)})
	}
}

func TestSyncDoesNotCoverAnUnfinishedFirstCopy(t *testing.T) {
	s := newScript(t, follower.Config{})
	id := s.sync.Request.ID
	s.receive(feed.Frame{Answered: id, Sections: []feed.Section{{Kind: feed.Begin, Table: "t"}}})
	require.False(t, s.snapshot.Covers(id, "t") || s.snapshot.Covers(id, ""))
	require.True(t, s.snapshot.Covers(id, "other"))
	s.copy("t", kv.TableOptions{})
	require.True(t, s.snapshot.Covers(id, "t") && s.snapshot.Covers(id, ""))
}

func TestKeysExpireByTheClockOfTheirKind(t *testing.T) {
	s := newScript(t, follower.Config{})
	wall, shard := time.Unix(1e9, 0).UTC(), time.Unix(50, 0).UTC()
	s.receive(feed.Frame{Time: wall, Strong: &feed.StrongState{Time: shard}})
	s.copy("te", kv.TableOptions{}, expiring("k", wall.Add(time.Second)))
	s.copy("ts", kv.TableOptions{Consistency: kv.Strong}, expiring("k", shard.Add(time.Second)))
	s.now += 400 * time.Millisecond
	for _, table := range []string{"te", "ts"} {
		e, err := s.get(table, "k")
		require.NoError(t, err)
		require.Equal(t, 600*time.Millisecond, e.TTL)
		require.True(t, e.Expires.After(wall), "Expires is a wall-clock time")
	}
	s.now += 600 * time.Millisecond
	s.requireGet("te", kv.ErrNotFound)
	s.requireGet("ts", kv.ErrNotFound)
	s.receive(feed.Frame{Time: wall.Add(900 * time.Millisecond)})
	s.requireGet("te", kv.ErrNotFound) // a delayed frame does not bring it back

	s.now += time.Hour
	s.receive(feed.Frame{Strong: &feed.StrongState{Time: shard}})
	s.requireGet("ts", nil) // the time of the strong tables has stood still
}

func TestMissingTableIsReportedOnlyAfterASync(t *testing.T) {
	s := newScript(t, follower.Config{})
	route := func(sync uint64) (bool, error) {
		_, waits, err := s.snapshot.Route(s.now, "t", kv.CallOptions{}, sync)
		return waits, err
	}
	first := s.sync.Request
	id := s.machine.RequestSync(s.now)
	require.Equal(t, id, s.machine.RequestSync(s.now), "callers share a sync")
	s.drain()
	require.Equal(t, first, s.sync.Request, "only one sync is outstanding")
	s.answer()
	require.Equal(t, []bool{false, true}, []bool{first.IsUrgent, s.sync.Request.IsUrgent})
	waits, _ := route(id)
	require.True(t, waits)
	s.answer()
	waits, err := route(id)
	require.False(t, waits)
	require.ErrorIs(t, err, kv.ErrNoTable)

	s.machine.Fail(s.now, s.conn.Stream, io.EOF)
	s.drain()
	waits, err = route(follower.NoSync)
	require.False(t, waits, "there is no core to ask")
	require.ErrorIs(t, err, kv.ErrNoTable)
}

func TestForbiddenAndLocalTablesAreRefused(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, entry("k", "v"))
	s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Forbidden, Table: "t"}, {Kind: feed.Local, Table: "tl"}}})
	s.requireGet("t", access.ErrForbidden)
	s.requireGet("tl", kv.ErrUnsupported)
	require.ErrorIs(t, s.snapshot.CheckWrite("tl"), kv.ErrUnsupported)
	require.Empty(t, s.snapshot.Copies())
}

func TestSectionsOutOfOrderEndTheConnection(t *testing.T) {
	begin := feed.Section{Kind: feed.Begin, Table: "t"}
	for _, f := range []feed.Frame{
		{Sections: []feed.Section{{Kind: feed.Live, Table: "t"}}},
		{Sections: []feed.Section{begin, {Kind: feed.CatchUp, Table: "t"}}},
		{Sections: []feed.Section{begin, {Kind: feed.Resume, Table: "t"}}},
		{Sections: []feed.Section{begin, {Kind: feed.Synced, Table: "t"}}},
		{Answered: 99},
	} {
		s := newScript(t, follower.Config{})
		s.receive(f)
		require.ErrorIs(t, s.lastEvent().Err, feed.ErrMalformed)
		require.Zero(t, s.snapshot.Core)
	}
}

func TestMemoryLimitGivesUpNewTablesFirst(t *testing.T) {
	s := newScript(t, follower.Config{MaxBytes: 10_000})
	sized := func(key string, bytes int) kv.Entry { return entry(key, strings.Repeat("x", bytes)) }
	change := func(table string, e kv.Entry) {
		s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Live, Table: table, Entries: []kv.Entry{e}}}})
	}
	s.copy("t1", kv.TableOptions{}, sized("k", 6000))
	s.copy("t2", kv.TableOptions{}, sized("k", 5000))
	require.Equal(t, []any{follower.TooLarge, "t2"}, []any{s.lastEvent().Kind, s.lastEvent().Table})
	s.requireGet("t2", follower.ErrTooLarge)
	waits, err := s.snapshot.CheckReady(s.now)
	require.False(t, waits)
	require.ErrorContains(t, err, "raise --max-bytes (MaxBytes)")

	for i := range 10 { // overwritten and deleted values do not count
		change("t2", sized("k", 5000))
		change("t1", sized("k", 6000))
		change("t1", sized(strconv.Itoa(i), 3000))
		change("t1", kv.Entry{Key: strconv.Itoa(i), Deleted: true})
	}
	s.requireGet("t1", nil)

	s.receive(feed.Frame{Sections: []feed.Section{{Kind: feed.Begin, Table: "t3"}}})
	change("t3", sized("buffered", 5000))
	s.requireGet("t3", follower.ErrTooLarge)
	change("t1", sized("more", 5000))
	s.requireGet("t1", follower.ErrTooLarge)
	require.Equal(t, s.conn.Core, s.snapshot.Core, "writes continue")
}

func TestEntriesAreReturnedAsTheCoreSentThem(t *testing.T) {
	single := entry("single", "v")
	stamp := clock.Timestamp(1 << 50)
	single.Context, single.Persistent = "context", true
	single.Siblings[0] = kv.Version{Value: single.Value, Stamp: stamp, Time: stamp.Time().UTC(), Actor: clock.ActorFrom([16]byte{1}), Dot: "a:1"}
	conflict := entry("conflict", "v")
	conflict.State, conflict.Conflict, conflict.Base = kv.Kept, "id", &kv.Version{Value: []byte("base")}
	conflict.Siblings = append(conflict.Siblings, kv.Version{Deleted: true})
	s := newScript(t, follower.Config{})
	s.copy("t", kv.TableOptions{}, single, conflict)
	r, err := s.reader("t")
	require.NoError(t, err)
	got, err := r.GetMany([]string{"single", "absent", "conflict"})
	require.NoError(t, err)
	require.Equal(t, []kv.Entry{single, {Key: "absent", Deleted: true}, conflict}, got)
	_, err = r.Value("")
	require.ErrorIs(t, err, kv.ErrBadKey)
}

func TestScansOfTheCopy(t *testing.T) {
	s := newScript(t, follower.Config{})
	s.receive(feed.Frame{Time: time.Unix(100, 0)})
	bag := kv.Entry{Key: "k", Values: [][]byte{[]byte("x1"), []byte("y2")}, State: kv.Single, Siblings: []kv.Version{{}}}
	s.copy("tbag", kv.TableOptions{Type: kv.Bag, Consistency: kv.Strong}, bag)
	s.copy("t", kv.TableOptions{Type: kv.Set}, entry("a", "1"), entry("b1", "2"), entry("b2", "1"), expiring("b3", time.Unix(99, 0)), entry("c", "2"))
	r, err := s.reader("t")
	bags, bagErr := s.reader("tbag")
	require.NoError(t, errors.Join(err, bagErr))
	scan := func(r follower.Reader, q kv.Query) string {
		var found []string
		require.True(t, r.CanScan(q))
		require.NoError(t, r.Scan(t.Context(), q, func(e kv.Entry) bool {
			found = append(found, e.Key)
			for _, value := range e.Values {
				found = append(found, string(value))
			}
			return true
		}))
		return strings.Join(found, " ")
	}
	for want, q := range map[string]kv.Query{
		"a b1 b2 c": {},
		"b1 b2":     {Prefix: "b"},
		"b2 b1":     {From: "b1", To: "c", Reverse: true},
		"c b2":      {Reverse: true, Limit: 2},
		"a b2":      {Pattern: kv.Pattern{Value: "1"}, AnyOrder: true},
		"":          {Prefix: "b", From: "c", Reverse: true},
	} {
		require.Equal(t, want, scan(r, q), "%+v", q)
	}
	for _, q := range []kv.Query{{AnyOrder: true, Limit: 1}, {Deleted: true}, {Index: kv.IndexQuery{Field: "f", From: kv.Null{}}}} {
		require.False(t, r.CanScan(q), "%+v", q)
	}
	require.Equal(t, "k y2", scan(bags, kv.Query{Value: "y*"}))
	require.Equal(t, "k x1 y2", scan(bags, kv.Query{}))
	_, err = bags.Value("k")
	require.ErrorIs(t, err, kv.ErrUnsupported)
}
