package engine

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/catalogue"
	"github.com/kvnode/kvnode/kv"
)

// newCutOff returns a cluster of two. One node is cut off, and has missed the retirement of its own
// earlier actor. The other has overwritten that actor's versions and finalized it.
func newCutOff(t *testing.T, knows string) (*testCluster, clock.Actor) {
	t.Helper()
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.Disk, cfg.CloseAfter = nil, 6*time.Second }
	f.start(knows)
	f.start("behind")
	f.run(6 * time.Second)
	f.create("behind", "carts", kv.TableOptions{})
	f.run(time.Second)
	f.put("behind", "carts", "k", "v")
	gone := f.core("behind").shared.cfg.Actor
	f.restart("behind")
	f.run(20 * time.Second)
	f.deliver = func(from, to string, _ Transmit) bool { return from != "behind" && to != "behind" }
	f.run(3 * time.Second)
	f.call(knows, func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "behind") })
	f.put(knows, "carts", "k", "later")
	f.run(20 * time.Second)
	rec, _ := f.core(knows).shared.store.retirement(gone)
	require.True(t, rec.Retired)
	return f, gone
}

// newBehind returns that cluster after the other node has reported the retirement, and nothing
// else.
func newBehind(t *testing.T, knows string) *testCluster {
	t.Helper()
	f, gone := newCutOff(t, knows)
	f.deliver = nil
	isReported := false
	for end := f.now.Add(5 * time.Second); !isReported && f.now.Before(end); {
		f.run(TickInterval / 2)
		rec, _ := f.core("behind").shared.store.retirement(gone)
		isReported = rec.Retired
	}
	require.True(t, isReported)
	require.Equal(t, "v", f.values("behind", "carts", "k"))
	return f
}

// No member is left that knows what replaced its values.
func TestWhatOnlyALaggingMemberHasIsNotRemoved(t *testing.T) {
	f := newBehind(t, "a")
	f.kill("a")
	f.run(20 * time.Second)
	f.start("a")
	f.run(time.Minute)
	require.Equal(t, "v", f.values("behind", "carts", "k"))
	require.Equal(t, "v", f.values("a", "carts", "k"))
}

// A member that has joined since lags too, and is no help.
func TestWhoIsBehindTakesEverythingFromOneThatIsNot(t *testing.T) {
	f := newBehind(t, "knows")
	f.deliver = func(from, to string, _ Transmit) bool { return from != "knows" && to != "knows" }
	f.run(20 * time.Second)
	f.start("a")
	started := f.next
	f.run(40 * time.Second)
	require.Equal(t, "v", f.values("a", "carts", "k"))
	require.Equal(t, started, f.next, "neither takes anything from the other")
	f.deliver = nil
	f.run(time.Minute)
	for name := range f.nodes {
		require.Equal(t, "later", f.values(name, "carts", "k"), "%s", name)
		require.False(t, f.nodes[name].d.Lags(), "%s", name)
	}
}

// goFirst starts an empty node a while the only member that it can reach restarts, and stops that
// member as soon as a is ready.
func (f *testCluster) goFirst(member string) {
	f.t.Helper()
	f.start("a")
	f.restart(member)
	for end := f.now.Add(10 * time.Second); len(f.ready()) == 0 && f.now.Before(end); {
		f.run(TickInterval / 2)
	}
	require.Equal(f.t, []string{"a"}, f.ready())
	require.False(f.t, f.nodes[member].d.Ready())
	f.kill(member)
}

// Otherwise it would finalize the actor again with no accepted mutations, and whoever has its
// values would reissue them.
func TestFirstToBeReadyIsNotBehindWhenItHasAllOfOneThatIsNot(t *testing.T) {
	f, _ := newCutOff(t, "knows")
	f.goFirst("knows")
	f.run(3 * time.Second)
	f.call("a", func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "knows") })
	f.run(20 * time.Second)
	f.deliver = nil
	f.run(30 * time.Second)
	for name := range f.nodes {
		require.Equal(t, "later", f.values(name, "carts", "k"), "%s", name)
	}
}

// Their clocks lack the actor, just like those of a member that has removed it.
func TestFirstToBeReadyStaysBehindBesideOneThatHasTheCatalogueAlone(t *testing.T) {
	f, gone := newCutOff(t, "knows")
	f.kill("behind")
	f.start("half")
	for end := f.now.Add(5 * time.Second); !f.core("half").shared.store.facts.Seals[gone].Retired && f.now.Before(end); {
		f.run(TickInterval / 2)
	}
	f.kill("knows")
	f.goFirst("half")
	require.True(t, f.nodes["a"].d.Lags())
}

// over writes a record of a retired actor for each of the given times.
func over(t *testing.T, c *Core, dates ...time.Time) {
	t.Helper()
	for i, at := range dates {
		actor := clock.ActorFrom([16]byte{200, byte(i >> 8), byte(i)})
		rec := catalogue.Retirement{Actor: actor, Retired: true, Time: uint64(at.UnixMilli())}
		_, _, err := c.shared.putCatalogue(catalogue.KeyRetirement+actor.String(), c.shared.codec.Encode(rec), c.shared.stamp())
		require.NoError(t, err)
	}
}

// every returns n times, of which the last is now.
func every(d time.Duration, n int, now time.Time) (dates []time.Time) {
	for i := range n {
		dates = append(dates, now.Add(-d*time.Duration(n-1-i)))
	}
	return dates
}

func TestSideOfASplitKeepsItsDiskAlthoughTheRecordsThatItLacksHaveBecomeOld(t *testing.T) {
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.CloseAfter = time.Second }
	f.start("a")
	f.start("b")
	f.run(6 * time.Second)
	f.deliver = func(string, string, Transmit) bool { return false }
	over(t, f.core("a"), every(time.Second, 2, f.now)...)
	f.run(2 * time.Second)
	f.now = f.now.Add(retirementRetention)
	f.start("b")
	f.run(5 * time.Second)
	f.deliver = func(from, _ string, e Transmit) bool {
		return from == "b" || !slices.Contains([]frameKind{frameMutations, frameChunk, frameRetirements}, frameKind(e.Payload[1]))
	}
	f.run(4 * time.Second)
	require.Zero(t, f.core("a").shared.store.facts.Dropped, "b lacks the records")
	require.True(t, f.core("a").retirement.allConnected())
	f.deliver = nil
	f.run(10 * time.Second)
	require.Empty(t, f.emptied)
	require.Positive(t, f.core("b").shared.store.facts.Dropped)
}

func TestRecordsOfIncarnationsThatAreOverAreKeptForNinetyDays(t *testing.T) {
	day := 24 * time.Hour
	s := newSolo(t, func(cfg *Config) { cfg.CloseAfter = time.Second })
	dates := every(day, 120, s.now)
	over(t, s.core(), dates...)
	s.run(3 * time.Second)
	require.Len(t, s.core().shared.store.retirements(), 90)
	require.Len(t, s.core().retirement.retired, 90)
	require.Equal(t, uint64(dates[29].UnixMilli()), s.core().shared.store.facts.Dropped)
	s.now = s.now.Add(365 * day)
	s.run(3 * time.Second)
	require.Len(t, s.core().shared.store.retirements(), 1, "who has the youngest has missed nothing")
}

func TestRecordsOfIncarnationsThatAreOverAreBounded(t *testing.T) {
	s := newSolo(t, func(cfg *Config) { cfg.CloseAfter, cfg.KeepRetired = time.Second, 300 })
	over(t, s.core(), every(time.Second, 320, s.now)...)
	s.run(3 * time.Second)
	require.Len(t, s.core().shared.store.retirements(), 300)
	_, kept := s.core().shared.store.retirement(clock.ActorFrom([16]byte{200, 0, 0}))
	require.False(t, kept, "the oldest goes")
	require.NotZero(t, s.core().shared.store.facts.Dropped)
}

// longGone returns a node that has just restarted with k on its disk. Meanwhile k was deleted by
// actors whose records have been dropped.
func longGone(t *testing.T, keep int) *testCluster {
	t.Helper()
	f := withKey(t, func(cfg *Config) { cfg.KeepRetired = keep })
	f.kill("a")
	f.passHorizon()
	f.start("a")
	return f
}

// withKey returns two nodes with k on their disks.
func withKey(t *testing.T, change func(*Config)) *testCluster {
	t.Helper()
	f := newTestCluster(t)
	f.change = change
	f.start("b")
	f.start("a")
	f.run(6 * time.Second)
	f.create("b", "t", kv.TableOptions{Storage: kv.OnDisk})
	f.run(time.Second)
	f.put("b", "t", "k", "v")
	f.run(2 * time.Second)
	return f
}

// passHorizon lets b delete k without a, and retires the actors that did so.
func (f *testCluster) passHorizon() {
	f.t.Helper()
	f.run(5 * time.Second)
	f.restart("b")
	f.run(10 * time.Second)
	f.call("b", func(ctx context.Context, e *Engine) error { return e.Forget(ctx, "a") })
	f.remove("b", "t", "k")
	f.run(4 * time.Minute)
	for range 3 {
		f.restart("b")
		f.run(4 * time.Minute)
	}
	require.Empty(f.t, f.values("b", "t", "k"))
}

func TestNodeWithADiskOlderThanTheHorizonStartsEmpty(t *testing.T) {
	f := longGone(t, 1)
	before := f.core("b").shared.store.facts.Dropped
	require.Positive(t, before)
	f.run(30 * time.Second)
	require.Equal(t, []string{"a"}, f.emptied)
	for _, name := range []string{"a", "b"} {
		require.Empty(t, f.values(name, "t", "k"), "what was deleted does not come back with an old disk, at %s", name)
	}
	require.Len(t, f.ready(), 2)
}

func TestNodeThatFindsTheRecordsOfWhatItHasMissedKeepsItsDisk(t *testing.T) {
	f := longGone(t, 100)
	f.run(30 * time.Second)
	require.Empty(t, f.emptied)
	require.Empty(t, f.values("a", "t", "k"))
	require.Len(t, f.ready(), 2)
}

// The others may have only just started, and know nothing yet that would tell this node how stale
// it is.
func TestNodeWithAnOldDiskGivesNothingToWhoRemembersNothing(t *testing.T) {
	f := longGone(t, 1)
	f.kill("b")
	f.start("c")
	f.run(time.Second)
	f.start("b")
	f.run(30 * time.Second)
	require.Equal(t, []string{"a"}, f.emptied)
	for _, name := range []string{"b", "c"} {
		require.Empty(t, f.values(name, "t", "k"), "at %s", name)
	}
}

// withholdTables keeps all of b's data from a, except for the catalogue.
func (f *testCluster) withholdTables() {
	f.deliver = func(from, _ string, e Transmit) bool {
		if from != "b" || frameKind(e.Payload[1]) != frameChunk {
			return true
		}
		chunk, err := decode[chunkFrame](f.core("b").shared.codec, e.Payload[2:])
		require.NoError(f.t, err)
		return chunk.ID.Table == ""
	}
}

func TestNodeThatCatchesUpStartsEmptyWhenWhatItHasMissedIsForgotten(t *testing.T) {
	f := longGone(t, 100)
	f.withholdTables()
	f.run(2 * time.Second)
	require.True(t, f.nodes["a"].d.Lags())
	isLate := f.deliver
	f.deliver = func(from, to string, e Transmit) bool { // the catalogue overtakes the hello with the horizon
		return isLate(from, to, e) && (from != "b" || frameKind(e.Payload[1]) != frameHello)
	}
	f.core("b").shared.cfg.KeepRetired = 1
	f.core("b").retirement.dropOldRecords()
	f.run(500 * time.Millisecond)
	require.Equal(t, []string{"a"}, f.emptied)
	f.deliver = nil
	f.run(30 * time.Second)
	require.Len(t, f.ready(), 2)
	for _, name := range []string{"a", "b"} {
		require.Empty(t, f.values(name, "t", "k"), "at %s", name)
	}
}

func TestNodeThatOnlyKnowsOfAnEndIsAsOldAsWhatItHas(t *testing.T) {
	f := longGone(t, 100)
	f.withholdTables()
	f.run(2 * time.Second)
	require.True(t, f.nodes["a"].d.Lags())
	f.kill("a")
	f.core("b").shared.cfg.KeepRetired = 1
	f.deliver = nil
	f.run(time.Minute)
	require.Positive(t, f.core("b").shared.store.facts.Dropped)
	f.start("a")
	f.run(30 * time.Second)
	require.Equal(t, []string{"a"}, f.emptied)
	require.Empty(t, f.values("b", "t", "k"))
}

func TestNodeThatWasDownForLongIsNotAClusterOfItsOwn(t *testing.T) {
	f := withKey(t, func(cfg *Config) { cfg.KeepRetired, cfg.ForgetAfter = 1, time.Minute })
	f.run(2 * time.Minute)
	_, carried, err := f.nodes["a"].d.Close(f.now)
	require.NoError(t, err)
	f.kill("a")
	f.passHorizon()
	f.boot("a", carried)
	f.run(30 * time.Second)
	require.Equal(t, []string{"a"}, f.emptied)
	require.Empty(t, f.values("b", "t", "k"))
}

func TestRecentRecordsAreKeptUntilAReadyMemberHasThem(t *testing.T) {
	f := withKey(t, func(cfg *Config) { cfg.KeepRetired = 1 })
	over(t, f.core("b"), every(time.Millisecond, 7, f.now)...)
	f.core("b").retirement.dropOldRecords()
	require.Len(t, f.core("b").shared.store.retirements(), 7)
	f.run(5 * time.Second)
	f.core("b").retirement.dropOldRecords()
	require.Len(t, f.core("b").shared.store.retirements(), 1)
	f.run(5 * time.Second)
	require.Empty(t, f.emptied)
}

func TestNodeThatKnowsTheYoungestRecordThatWasDroppedKeepsItsDisk(t *testing.T) {
	f := newTestCluster(t)
	f.change = func(cfg *Config) { cfg.KeepRetired, cfg.CloseAfter = 1, time.Second }
	f.start("b")
	f.start("a")
	f.run(6 * time.Second)
	f.create("b", "t", kv.TableOptions{Storage: kv.OnDisk})
	over(t, f.core("b"), every(time.Second, 5, f.now)...)
	f.run(5 * time.Second)
	require.Positive(t, f.core("a").shared.store.facts.Dropped)
	f.kill("a")
	f.run(time.Second)
	f.start("a")
	f.run(10 * time.Second)
	require.Empty(t, f.emptied)
	require.Len(t, f.ready(), 2)
}

// A standalone node begins to join a cluster, gets the catalogue, and is then down while the horizon passes. If it
// discarded its disk as too stale, it would lose its own writes, which exist nowhere else.
func TestWritesToReplaySurviveTheHorizon(t *testing.T) {
	f, _ := withReplaySet(t)
	f.kill("c")
	f.withholdTables()
	f.run(10 * time.Second)
	require.False(t, f.core("a").shared.store.catalogue.isBlank())
	require.NotEmpty(t, f.core("a").boot.toReplay)
	f.kill("a")
	f.core("b").shared.cfg.KeepRetired = 1
	f.run(5 * time.Second)
	over(t, f.core("b"), every(time.Second, 2, f.now)...)
	f.core("b").retirement.dropOldRecords()
	require.Positive(t, f.core("b").shared.store.facts.Dropped)
	f.deliver = nil
	f.start("a")
	f.run(20 * time.Second)
	require.Empty(t, f.emptied)
	require.Equal(t, "v", f.values("b", "ours", "k"))
}
