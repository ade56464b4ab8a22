package follower_test

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "rewrite the golden files")

func noon() time.Time { return time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC) }

// startDevice starts a device of all tables that start with t, at a time after noon. No core answers yet.
func startDevice(t *testing.T, d *disk, after time.Duration, cores ...string) *script {
	t.Helper()
	return startWithPrefixes(t, d, nil, after, cores...)
}

func startWithPrefixes(t *testing.T, d *disk, prefixes []string, after time.Duration, cores ...string) *script {
	t.Helper()
	cfg := follower.Config{
		Started: noon().Add(after), Cores: cores, Tables: feed.Selection{"t*"}, MaxBytes: 1 << 30,
		Device: &follower.DeviceConfig{Storage: d, Prefixes: prefixes},
	}
	s := &script{t: t, machine: follower.NewMachine(cfg, rand.New(rand.NewPCG(1, 2))), failure: io.ErrClosedPipe, disk: d, started: cfg.Started}
	s.fetches = map[string]follower.Fetch{}
	s.machine.Load(d)
	s.drain()
	return s
}

// newDevice returns a device that follows the core a, and has a copy of the table t.
func newDevice(t *testing.T, entries ...kv.Entry) *script {
	t.Helper()
	s := startDevice(t, newDisk(), 0, "a")
	s.reach(ofCluster(1, firstFrame("a", "abc", 0)))
	s.begin(1)
	s.finish(s.compare(entries)...)
	return s
}

func ofCluster(origin uint64, first feed.Frame) feed.Frame {
	first.Cluster.Lineage.Origins = []uint64{origin}
	return first
}

// reach ends the connection, and waits for one to any of the cores.
func (s *script) reach(cores ...feed.Frame) {
	s.cores = map[string]feed.Frame{}
	for _, first := range cores {
		s.cores[first.Cluster.Self] = first
	}
	s.machine.Fail(s.now, s.conn.Stream, io.ErrClosedPipe)
	for s.awaitConnection(); s.cores[s.conn.Addr].Cluster == nil; {
		s.awaitConnection()
	}
}

func (s *script) send(sections ...feed.Section) { s.receive(feed.Frame{Sections: sections}) }

// begin announces the table t, and answers the first sync.
func (s *script) begin(id uint64) {
	s.receive(feed.Frame{Time: s.started.Add(s.now), Answered: s.sync.Request.ID, Sections: []feed.Section{{
		Kind: feed.Begin, Table: "t", ID: id, Token: "token", Options: kv.TableOptions{Type: kv.OrderedSet}, Indexes: []kv.Index{{Field: "n"}},
		Access: feed.Access{Read: access.Keys{All: true}, Write: access.Keys{Prefixes: []string{"k"}}, AllowsOfflineWrites: true},
	}}})
}

// compare starts a comparison of t, and returns the buckets in which the device differs from the entries.
func (s *script) compare(entries []kv.Entry) []feed.Section {
	compare := feed.Section{Kind: feed.Compare, Table: "t", Comparison: 1, Buckets: feed.BucketsFor(len(entries))}
	s.send(compare)
	ours, theirs, all := feed.NewSums(&compare), s.sync.Request.Sums, make([]feed.Section, compare.Buckets)
	s.answer()
	for i := range all {
		all[i] = feed.Section{Kind: feed.Bucket, Table: "t", Bucket: i}
	}
	for _, e := range entries {
		bucket := &all[ours.Add(&e)]
		bucket.Entries = append(bucket.Entries, e)
	}
	return slices.DeleteFunc(all, func(b feed.Section) bool { return ours.Of(b.Bucket) == theirs.Of(b.Bucket) })
}

// finish sends the end of a catch-up of t, and answers the sync that publishes it.
func (s *script) finish(sections ...feed.Section) {
	s.send(append(sections, feed.Section{Kind: feed.Synced, Table: "t"})...)
	s.answer()
}

func live(entries ...kv.Entry) feed.Section {
	return feed.Section{Kind: feed.Live, Table: "t", Token: "later", Entries: entries}
}

func (s *script) show(all ...follower.Pending) {
	s.machine.ShowPending(all)
	s.tick()
}

func pending(e kv.Entry) follower.Pending {
	e.Context = "of " + e.Key
	return follower.Pending{Table: "t", Key: e.Key, Entry: &e}
}

func delivered(e kv.Entry) follower.Pending {
	p := pending(e)
	p.Delivery = &push.Delivery{Table: "t", TableID: 1, Key: e.Key, Context: "dot"}
	return p
}

// scan describes the result of a query of t. A star marks a pending entry.
func (s *script) scan(q kv.Query) string {
	r, err := s.reader("t")
	require.NoError(s.t, err)
	require.True(s.t, r.CanScan(q))
	var words []string
	require.NoError(s.t, r.Scan(s.t.Context(), q, func(e kv.Entry) bool {
		words = append(words, e.Key+"="+string(e.Value)+map[bool]string{true: "*"}[e.Pending])
		return true
	}))
	return strings.Join(words, " ")
}

func numbered(n int, value string) (entries []kv.Entry) {
	for i := range n {
		entries = append(entries, entry(strconv.Itoa(i), value))
	}
	return entries
}

func TestDeviceStartsOfflineAndItsClocksHaveKeptRunning(t *testing.T) {
	before := newDevice(t, entry("k", "v"), expiring("x", noon().Add(time.Hour)))
	for after, want := range map[time.Duration]string{time.Minute: "k=v x=v", 2 * time.Hour: "k=v", -24 * time.Hour: "k=v x=v"} {
		s := startDevice(t, before.disk.image(), after, "a")
		_, err := s.snapshot.CheckReady(0)
		require.NoError(t, err)
		require.Equal(t, want, s.scan(kv.Query{}))
		require.InDelta(t, max(after, 0).Seconds(), s.snapshot.Staleness(0).Seconds(), 1)
		require.WithinDuration(t, noon().Add(max(after, 0)), s.snapshot.ClusterTime(0), time.Second)
		require.Equal(t, before.snapshot.Tables(), s.snapshot.Tables())
		s.requireGet("t2", kv.ErrNoTable)
	}
}

func TestDamagedCopyIsFetchedAgain(t *testing.T) {
	d := newDevice(t, numbered(20, "old")...).disk.image()
	d.records["r damaged"] = "?"
	s := startDevice(t, d, 0, "a")
	require.Equal(t, follower.StorageFailed, s.lastEvent().Kind)
	s.requireGet("t", kv.ErrNotReady)
	s.reach(firstFrame("a", "abc", 0))
	s.begin(1)
	s.finish(s.compare([]kv.Entry{entry("k", "v")})...)
	require.Equal(t, "k=v", startDevice(t, d, 0, "a").scan(kv.Query{}))
	require.Equal(t, 1, d.count("r"))
}

func TestInterruptedComparisonKeepsItsProgressAcrossARestart(t *testing.T) {
	for name, id := range map[string]uint64{"of the same table": 1, "of a table that was created again": 2} {
		s, want := newDevice(t, numbered(200, "old")...), numbered(120, "new")
		s.reach(s.cores["a"])
		s.begin(id)
		buckets := s.compare(want)
		s.send(buckets[:5]...)
		s.send(live(entry("buffered", "lost")))

		s = startDevice(t, s.disk.image(), time.Minute, "a")
		require.NotContains(t, s.scan(kv.Query{}), "new", name)
		s.reach(firstFrame("a", "abc", 0))
		require.Equal(t, []feed.Copy{{Table: "t", ID: 1, Token: "token", MustCompare: id == 1}}, s.conn.Request.Copies, name)
		s.begin(id)
		require.Equal(t, buckets[5:], s.compare(want), name)
		s.finish(buckets[5:]...)
		shown := startDevice(t, s.disk, 0, "a").scan(kv.Query{})
		require.Equal(t, []int{120, 0}, []int{strings.Count(shown, "new"), strings.Count(shown, "old")}, name)
		require.Equal(t, 120+2, s.disk.count(""), "the rows, the table and the head")
	}
}

func TestResumedCatchUpStartsFromThePublishedCopy(t *testing.T) {
	s := newDevice(t, numbered(200, "v")...)
	s.reach(s.cores["a"])
	s.begin(1)
	s.send(feed.Section{Kind: feed.Resume, Table: "t"}, feed.Section{Kind: feed.CatchUp, Table: "t", Entries: []kv.Entry{entry("k", "only at a")}})
	s.reach(s.cores["a"])
	require.Equal(t, []feed.Copy{{Table: "t", ID: 1, Token: "token"}}, s.conn.Request.Copies, "the sums would cost more than one entry")
	s.begin(1)
	s.finish(feed.Section{Kind: feed.Resume, Table: "t"})
	s.requireGet("t", kv.ErrNotFound)
	require.Equal(t, 200, s.disk.count("r"))
}

func TestDiskWorkIsInProportionToTheChange(t *testing.T) {
	entries := numbered(2000, "v")
	s := newDevice(t, entries...)
	ops := s.disk.numOps
	s.send(live(entry("7", "changed")))
	require.Equal(t, 3, s.disk.numOps-ops, "the row, its token and the head")

	s.reach(s.cores["a"])
	s.begin(1)
	s.finish(s.compare(entries)...)
	require.Less(t, s.disk.numOps-ops, 100)

	commits, first := s.disk.numCommits, s.sync.Request.ID
	for end, answered := s.now+10*time.Minute, first; s.now < end; s.tick() {
		if s.sync.Request.ID != answered {
			answered = s.sync.Request.ID
			s.answer()
		}
	}
	require.InDelta(t, 20, s.sync.Request.ID-first, 1)
	require.InDelta(t, 5, s.disk.numCommits-commits, 1)

	s.send(feed.Section{Kind: feed.Forbidden, Table: "t"})
	require.Zero(t, s.disk.count("r"))
}

func TestFailingDiskStopsOnlyTheUpdatesOfTheCopy(t *testing.T) {
	s := newDevice(t, entry("j", "1"), entry("k", "1"))
	s.disk.fails = true
	s.show(delivered(entry("j", "2")))
	s.receive(feed.Frame{Answered: s.sync.Request.ID, Confirmed: []bool{true}, Sections: []feed.Section{live(entry("j", "2"), entry("k", "2"))}})
	for i := range 5000 {
		key := "gone" + strconv.Itoa(i)
		s.send(live(entry(key, "v"), kv.Entry{Key: key}))
	}
	s.show(pending(entry("l", "3")))
	require.Equal(t, "j=2* k=1 l=3*", s.scan(kv.Query{}))
	require.Empty(t, s.snapshot.Confirmed())
	require.Equal(t, s.conn.Core, s.snapshot.Core, "the queue can still drain")
	status := s.snapshot.Status(s.now)
	require.True(t, status.Ready)
	require.Contains(t, status.ReadReplica.Problem, errDisk.Error())

	s.disk.fails, s.disk.numOps = false, 0
	s.pass(6 * time.Second)
	require.Equal(t, "j=2 k=2 l=3*", s.scan(kv.Query{}))
	require.Equal(t, "j=2 k=2", startDevice(t, s.disk, 0, "a").scan(kv.Query{}))
	require.NoError(t, s.snapshot.StorageError())
	require.Less(t, s.disk.numOps, 2000, "the deleted keys that it remembers are limited")
}

func TestEveryReadShowsThePendingWrites(t *testing.T) {
	s := newDevice(t, entry("a", `{"n":1}`), entry("b", `{"n":2}`), entry("c", `{"n":3}`))
	byIndex, added := kv.Query{Index: kv.IndexQuery{Field: "n", From: kv.Null{}}}, pending(entry("d", `{"n":0}`))
	added.Entry.TTL = time.Second
	s.show(pending(entry("a", `{"n":9}`)), pending(kv.Entry{Key: "b", Deleted: true}), added)
	s.pass(2 * time.Second)
	s.send(live(entry("a", `{"n":4}`), entry("b", `{"n":5}`), entry("c", `{"n":6}`)))
	require.Equal(t, []follower.Change{{Table: "t", Keys: []string{"a", "b", "c"}}}, s.changes)
	require.Equal(t, `a={"n":9}* c={"n":6} d={"n":0}*`, s.scan(kv.Query{}))
	require.Equal(t, `d={"n":0}* c={"n":6} a={"n":9}*`, s.scan(byIndex))
	require.Equal(t, `d=* c=`, s.scan(kv.Query{Reverse: true, KeysOnly: true, Limit: 2}))
	require.Equal(t, 3, s.snapshot.Copies()[0].Keys)
	deleted, err := s.get("t", "b")
	require.ErrorIs(t, err, kv.ErrNotFound)
	require.Equal(t, kv.Entry{Key: "b", Deleted: true, Pending: true, Context: "of b"}, deleted)
	e, _ := s.get("t", "d")
	require.Equal(t, []any{time.Second, "of d"}, []any{e.TTL, e.Context})

	s.show(follower.Pending{Table: "t", Key: "b"}, follower.Pending{Table: "t", Key: "d"})
	require.Equal(t, `b={"n":5} c={"n":6} a={"n":9}*`, s.scan(byIndex))
	s.reach(s.cores["a"])
	s.begin(2)
	s.finish(s.compare([]kv.Entry{entry("e", "{}")})...)
	require.Equal(t, `a={"n":9}* e={}`, s.scan(kv.Query{}))
}

func TestWorkOfAFrameOrAWriteDoesNotGrowWithThePendingWrites(t *testing.T) {
	allocations := func(n int) float64 {
		s := newDevice(t)
		var all []follower.Pending
		for _, e := range numbered(n, "v") {
			all = append(all, pending(e))
		}
		s.show(all...)
		return testing.AllocsPerRun(10, func() {
			s.send(live(entry("k", "v")))
			s.show(all[0])
		})
	}
	require.Less(t, allocations(10_000), 1.5*allocations(10))
}

func TestDeliveredWriteIsShownUntilThePublishedCopyHasIt(t *testing.T) {
	s, write := newDevice(t, entry("k", "old")), delivered(entry("k", "new"))
	confirm := func(had bool, sections ...feed.Section) {
		require.Equal(t, []push.Delivery{*write.Delivery}, s.sync.Request.Deliveries)
		s.receive(feed.Frame{Answered: s.sync.Request.ID, Confirmed: []bool{had}, Sections: sections})
	}
	s.show(write)
	confirm(false)
	require.Equal(t, "k=new*", s.scan(kv.Query{}), "the core lacks it")
	s.pass(2 * time.Second)
	confirm(true, feed.Section{Kind: feed.Begin, Table: "t", ID: 1})
	require.Equal(t, "k=new*", s.scan(kv.Query{}), "the older copy is still published")
	s.pass(4 * time.Second)
	s.send(append(s.compare([]kv.Entry{entry("k", "merged")}), feed.Section{Kind: feed.Synced, Table: "t"})...)
	commits := s.disk.numCommits
	confirm(true)
	require.Equal(t, "k=merged", s.scan(kv.Query{}))
	require.Equal(t, commits+1, s.disk.numCommits)

	s = startDevice(t, s.disk, 0, "a")
	s.show(write)
	require.Equal(t, "k=merged", s.scan(kv.Query{}), "the queue had not dropped it yet")
	require.Equal(t, []push.Delivery{*write.Delivery}, s.snapshot.Confirmed())
	s.machine.Release(s.snapshot.Confirmed())
	s.machine.Flush()
	s.drain()
	require.Empty(t, startDevice(t, s.disk, 0, "a").snapshot.Confirmed())
}

func TestManyDeliveriesAreNamedInSeveralSyncs(t *testing.T) {
	s := newDevice(t)
	var all []follower.Pending
	for _, e := range numbered(2500, "v") {
		all = append(all, delivered(e))
	}
	s.show(all...)
	for range 3 {
		s.receive(feed.Frame{Answered: s.sync.Request.ID, Confirmed: slices.Repeat([]bool{true}, len(s.sync.Request.Deliveries))})
	}
	require.Len(t, s.snapshot.Confirmed(), len(all))
}

func TestDeviceBelievesACoreWithoutItsTablesOnlyIfTheyWereDropped(t *testing.T) {
	alone, restored := ofCluster(2, firstFrame("a", "a", 0)), ofCluster(2, firstFrame("a", "abc", 0))
	alone.Cluster.Cores, restored.Cluster.Lineage.RestoredAt = alone.Cluster.Cores[:1], 1
	for name, c := range map[string]struct {
		core feed.Frame
		kind feed.Kind
		want error
	}{
		"it has restarted empty":           {alone, feed.Absent, nil},
		"it is cut off":                    {ofCluster(1, firstFrame("a", "a", 0)), feed.Absent, nil},
		"the table was dropped":            {ofCluster(1, firstFrame("a", "ab", 0)), feed.Absent, kv.ErrNoTable},
		"a backup without it was restored": {restored, feed.Absent, kv.ErrNoTable},
		"the right was revoked":            {alone, feed.Forbidden, access.ErrForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			s := startDevice(t, newDevice(t, entry("k", "v")).disk, time.Hour, "a")
			for end := s.now + 20*time.Second; s.now < end; {
				s.reach(c.core)
				require.Zero(t, s.snapshot.Core, "nothing may be pushed to it yet")
				s.receive(feed.Frame{Answered: s.sync.Request.ID, Sections: []feed.Section{{Kind: c.kind, Table: "t"}}})
			}
			s.requireGet("t", c.want)
			require.Equal(t, c.want != nil, s.snapshot.Core == s.conn.Core)
			require.True(t, s.snapshot.Status(s.now).Ready)
		})
	}
}

func TestDevicePrefersAMajorityCoreButFollowsAnyThatHasItsTables(t *testing.T) {
	s := startDevice(t, newDevice(t, entry("k", "v")).disk, time.Hour, "a", "b")
	cutOff, empty := ofCluster(1, firstFrame("a", "a", 0)), ofCluster(2, firstFrame("b", "b", 0))
	empty.Cluster.Cores = empty.Cluster.Cores[1:2]
	s.reach(cutOff, empty, firstFrame("c", "abc", 0))
	require.Equal(t, "b", s.conn.Addr, "it has a majority of its own members, and c is not among the addresses")
	s.send(feed.Section{Kind: feed.Absent, Table: "t"})
	s.awaitConnection()
	s.begin(1)
	s.finish(s.compare([]kv.Entry{entry("k", "at a")})...)
	s.pass(2 * time.Minute)
	require.Equal(t, []string{"a", "k=at a"}, []string{s.snapshot.Core.Addr, s.scan(kv.Query{})})
	s.cores["b"] = ofCluster(1, firstFrame("b", "bc", 9))
	s.pass(70 * time.Second)
	require.Equal(t, "b", s.conn.Addr)
}

func TestDeviceLeavesASilentCoreAfterAMinuteAndRetriesSoonerForAWaiter(t *testing.T) {
	s := newDevice(t)
	s.cores, s.failure = nil, kv.ErrUnsupported
	for start := s.now; s.snapshot.Core != (follower.Core{}); s.tick() {
		require.Less(t, s.now-start, 61*time.Second)
	}
	require.Greater(t, s.now, time.Minute)
	events, longest := len(s.events), time.Duration(0)
	for range 20 {
		longest = max(longest, s.awaitConnection())
	}
	require.InDelta(t, 12, longest.Seconds(), 4.1)
	require.Len(t, s.events, events+1, "the same failure is reported once")
	require.Contains(t, s.snapshot.Status(s.now).ReadReplica.Problem, kv.ErrUnsupported.Error())

	last := s.conn.Stream
	s.machine.AddWaiters(s.now, 1)
	s.drain()
	require.Greater(t, s.conn.Stream, last)
	for range 10 {
		require.Less(t, s.awaitConnection(), 1200*time.Millisecond)
	}
}

func TestDeviceThatMayOwnRowsSyncsEverySecond(t *testing.T) {
	for _, mayWrite := range []bool{false, true} {
		s := newDevice(t)
		s.pass(1100 * time.Millisecond)
		s.answer() // it has reported that it is caught up
		rights := feed.Access{Read: access.Keys{All: true}, Write: access.Keys{All: mayWrite}}
		s.send(feed.Section{Kind: feed.Alter, Table: "t", ID: 1, Options: kv.TableOptions{Owned: "10s"}, Access: rights})
		last := s.sync.Request.ID
		s.pass(1100 * time.Millisecond)
		require.Equal(t, mayWrite, s.sync.Request.ID > last)
	}
}

func TestReadsOfAnOfflineDeviceDoNotWait(t *testing.T) {
	d := newDevice(t, entry("k", "v")).disk
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1, new(publisher.Metrics))
		w.coreAt("a").isLost = true
		cfg := follower.Config{Cores: []string{"a"}, Tables: feed.Selection{"t*", "new"}, Device: &follower.DeviceConfig{Storage: d}}
		f := follower.Start(cfg, w, rand.New(rand.NewPCG(1, 2)), func(follower.Event) {})
		defer f.Close()
		require.NoError(t, f.AwaitReady(t.Context()))
		for table, want := range map[string]error{"t": nil, "t2": kv.ErrNoTable, "new": kv.ErrNotReady} {
			_, err := f.Read(t.Context(), table)
			require.ErrorIs(t, err, want)
			_, isKnown, err := f.Describe(t.Context(), table)
			require.NoError(t, err)
			require.Equal(t, want == nil, isKnown)
		}
		require.Zero(t, f.Now())
	})
}

// goldenDevice has every kind of record.
func goldenDevice(t *testing.T) *script {
	t.Helper()
	plain, conflict := expiring("k", noon().Add(time.Hour)), entry("c", "merged")
	plain.Context, plain.Siblings[0].Dot, plain.Siblings[0].Actor = "context", "dot", clock.ActorFrom([clock.ActorSize]byte{1})
	conflict.State, conflict.Siblings = kv.Resolved, []kv.Version{{Value: []byte("x")}, {Deleted: true}}
	conflict.Base, conflict.Overlaps, conflict.NumOverlaps = &kv.Version{Value: []byte("base")}, []string{"/n"}, 1
	s := newDevice(t, plain, conflict)
	s.receive(feed.Frame{Strong: &feed.StrongState{History: 9, Version: 300, Time: noon()}})
	s.copy("ts", kv.TableOptions{Consistency: kv.Strong}, entry("k", "strong"))
	s.show(delivered(plain))
	s.receive(feed.Frame{Answered: s.sync.Request.ID, Confirmed: []bool{true}})
	s.reach(s.cores["a"])
	s.begin(1)
	s.send(s.compare([]kv.Entry{conflict, entry("l", "drafted")})...)
	s.send(feed.Section{Kind: feed.Forbidden, Table: "t2"})
	return s
}

// sampleDisk returns a disk with the records of a file. With -rewrite, it first writes those of a disk there.
func sampleDisk(t *testing.T, path string, from *disk) *disk {
	t.Helper()
	if *rewrite {
		var text []byte
		for _, key := range slices.Sorted(maps.Keys(from.records)) {
			text = fmt.Appendf(text, "%q %q\n", key, from.records[key])
		}
		require.NoError(t, os.WriteFile(path, text, 0o600))
	}
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	d := newDisk()
	for line := range strings.Lines(string(text)) {
		var key, value string
		_, err := fmt.Sscanf(line, "%q %q", &key, &value)
		require.NoError(t, err)
		d.records[key] = value
	}
	return d
}

// The sample is that of format 1. A later format gets another file.
func TestCopyOfFormatOneLoads(t *testing.T) {
	want := goldenDevice(t)
	s := startDevice(t, sampleDisk(t, "testdata/copy-1.golden", want.disk), want.now, "a")
	require.Equal(t, want.snapshot.Tables(), s.snapshot.Tables())
	require.Equal(t, want.snapshot.Confirmed(), s.snapshot.Confirmed())
	require.EqualValues(t, 300, s.snapshot.Version())
	s.requireGet("t2", access.ErrForbidden)
	for _, at := range [][2]string{{"t", "k"}, {"t", "c"}, {"ts", "k"}} {
		e, _ := want.snapshot.Shown(at[0], at[1], want.now)
		got, err := s.get(at[0], at[1])
		require.NoError(t, err)
		got.TTL = e.TTL
		require.Equal(t, e, got)
	}
	s.reach(want.cores["a"])
	s.begin(1)
	conflict, _ := s.get("t", "c")
	require.Empty(t, s.compare([]kv.Entry{conflict, entry("l", "drafted")}))
}
