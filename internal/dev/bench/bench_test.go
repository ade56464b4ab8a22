package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

func selected(t *testing.T, flags string) (options, []trial) {
	t.Helper()
	o, err := parseOptions(strings.Fields(flags), io.Discard)
	require.NoError(t, err)
	trials, err := o.trials(t.Context())
	require.NoError(t, err)
	return o, trials
}

func TestEveryTargetHasItsTrials(t *testing.T) {
	o, trials := selected(t, "-base "+fakeBase(t, "base", "-list")+" -only targets,large-*,strong-*,function-*,replica-*,shards-*,resp-*")
	ids := []trialID{{}} // the peer of an absolute target
	for _, tr := range trials {
		ids = append(ids, tr.trialID)
	}
	for _, target := range targets(o) {
		target = target.check(report{Bases: []string{"base"}}).target
		require.Subset(t, ids, []trialID{target.trialID, target.Peer})
	}
}

func TestRowsOfStrongTablesRunOnlyIfNamed(t *testing.T) {
	for flags, want := range map[string]bool{"": false, "-only targets": true, "-only *-64": false, "-only strong-get-*": true, "-only function-*": true, "-list": true} {
		_, trials := selected(t, flags)
		require.Equal(t, want, slices.ContainsFunc(trials, func(tr trial) bool { return tr.System == strongLibSystem }), flags)
	}
}

func TestAMisspeltRowIsRefused(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-only", "idle,memroy"}, io.Discard, io.Discard), `"memroy" selects nothing`)
}

func TestTargetsAreCheckedAgainstTheMedianOfPairedRatios(t *testing.T) {
	o, trials := selected(t, "-base "+fakeBase(t, "base", "-list")+" -only put-all-1,put-all-64")
	var samples []sample
	for system, rounds := range map[string][]float64{
		httpSystem: {900, 100, 400}, redisSystem: {600, 100, 100}, httpSystem + "@base": {1800, 200, 800}, setSystem: {750},
	} {
		for _, v := range rounds {
			samples = append(samples,
				sample{trialID: trialID{"put-all-1", system}, Figures: figures{p50: v}},
				sample{trialID: trialID{"put-all-64", system}, Figures: figures{rate: v}})
		}
	}
	r := newReport(o, trials, samples)
	require.NoError(t, r.failure())
	tooSlow := relativeTarget("put-all-1", setSystem, "", p50, redisSystem, 1.1)
	require.False(t, *tooSlow.check(r).Reached)
	for _, line := range []string{
		"| 400 | redis | 100 | 3 (2 to 8) | 1.5 (1 to 4) | ≤ 2.6 | yes |",
		"| 1.5 (1 to 4) | ≥ 0.55 | yes |",
		"| 1.25 | ≤ 1.74 | yes |",
		"| 1.25 | ≥ 1.7 | no |",
		"| ≥ 1 | not measured |",
		"| kvnode-http (3 rounds) | 400 (100 to 900) | 1.5 (1 to 4) | 0.5 (0.5 to 0.5) |",
	} {
		require.Contains(t, r.markdown(), line)
	}
}

// fakeWorker takes a second for a sample, and fails as often as failures has it for its system.
type fakeWorker struct {
	system   string
	events   *[]string
	failures map[string]int
}

func (w fakeWorker) sample() sample {
	<-time.After(time.Second)
	*w.events = append(*w.events, w.system)
	if w.failures[w.system]--; w.failures[w.system] >= 0 {
		return sample{Error: "crashed"}
	}
	return sample{Figures: figures{rate: 1}}
}

func (w fakeWorker) close() { *w.events = append(*w.events, "stop") }

func TestSchedule(t *testing.T) {
	for name, tc := range map[string]struct {
		flags          string
		crashesOfRedis int
		want           string
		hasFailed      bool
	}{
		"running clusters alternate":        {"-only get-1 -rounds 3", 0, "redis nats nats redis redis nats stop stop", false},
		"some rows need new clusters":       {"-only start -rounds 2", 0, "redis stop nats stop nats stop redis stop", false},
		"the limit costs only later rounds": {"-only get-* -limit 3s", 0, "redis nats nats redis stop stop redis nats stop stop", false},
		"a crash costs one trial":           {"-only get-1 -rounds 2", 1, "redis stop nats nats stop", true},
		"a further try gets a new cluster":  {"-only get-1 -rounds 1 -tries 2", 1, "redis stop redis nats stop stop", false},
		"all tries fail":                    {"-only get-1 -rounds 1 -tries 2", 2, "redis stop redis stop nats stop", true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var events []string
			failures := map[string]int{redisSystem: tc.crashesOfRedis}
			o, trials := selected(t, "-systems redis,nats "+tc.flags)
			s := schedule{options: o, talk: io.Discard, start: func(_ context.Context, _ options, id trialID) (sampler, error) {
				return fakeWorker{id.System, &events, failures}, nil
			}}
			r := newReport(o, trials, s.run(t.Context(), trials))
			require.Equal(t, tc.want, strings.Join(events, " "), name)
			require.Equal(t, tc.hasFailed, r.failure() != nil, name)
			require.Equal(t, tc.hasFailed, strings.Contains(r.markdown(), "| get-1 | redis | crashed |"), name)
		})
	}
}

type wrongWorker struct{ samples *int }

func (w wrongWorker) sample() sample {
	*w.samples++
	return sample{Error: fmt.Errorf("read back: %w", wrongResultf("an edit is lost")).Error()}
}

func (wrongWorker) close() {}

func TestAWrongResultIsNotTriedAgain(t *testing.T) {
	samples := 0
	o, trials := selected(t, "-systems redis -only get-1 -tries 3")
	s := schedule{options: o, talk: io.Discard, start: func(context.Context, options, trialID) (sampler, error) {
		return wrongWorker{&samples}, nil
	}}
	require.Error(t, newReport(o, trials, s.run(t.Context(), trials)).failure())
	require.Equal(t, 1, samples)
}

func TestAPacedCrowdKeepsItsRateAndDoesNotTimeItsPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func() error { return pause(t.Context(), 3*time.Millisecond) }
		got, err := crowd{clients: slices.Repeat([]operation{slow}, 8), timeEvery: 1, interval: time.Millisecond}.run(time.Second)
		require.NoError(t, err)
		require.InEpsilon(t, 1000, got.figures()[rate], 0.01)
		require.InDelta(t, 3000, got.figures()[p99], 0)
	})
}

// forgetful confirms writes that it drops.
type forgetful struct{ shardedMap }

func (*forgetful) put(context.Context, string, []byte, kv.AckLevel) error { return nil }

// confused has one value for all keys.
type confused struct{ shardedMap }

func (c *confused) get(ctx context.Context, member int, _ string) ([]byte, error) {
	return c.shardedMap.get(ctx, member, keyOf(49))
}

func TestAStoreThatCheatsGetsNoFigures(t *testing.T) {
	for row, tc := range map[string]struct {
		store cluster
		said  string
	}{"core-put": {new(forgetful), "lacks the last write"}, "core-get": {new(confused), "operations failed"}} {
		o, trials := selected(t, "-systems map -duration 1ms -timeout 100ms -scale 0.005 -only "+row)
		got := (&site{options: o, cluster: tc.store}).try(t.Context(), trials[0])
		require.Contains(t, got.Error, tc.said)
		require.Empty(t, got.Figures)
	}
}

// miscounting replies to its nth increment with n times replyStep, and stores n times storedStep.
type miscounting struct {
	shardedMap

	n, replyStep, storedStep int64
}

func (*miscounting) install(context.Context) error { return nil }

func (m *miscounting) increment(ctx context.Context, _ int, key string) (int64, error) {
	m.n++
	return m.n * m.replyStep, m.put(ctx, key, strconv.AppendInt(nil, m.n*m.storedStep, 10), kv.AckQuorum)
}

func TestAWrongSumGetsNoFigures(t *testing.T) {
	for said, store := range map[string]*miscounting{"add up to": {replyStep: 2, storedStep: 1}, `member 0 has "0"`: {replyStep: 1}} {
		o, trials := selected(t, "-systems redis -duration 1ms -timeout 100ms -only function-own-1")
		got := (&site{options: o, cluster: store}).try(t.Context(), trials[0])
		require.Contains(t, got.Error, said)
		require.Empty(t, got.Figures)
	}
}

func TestARatioToPutsIsALowerBound(t *testing.T) {
	o, trials := selected(t, "-only function-own-64")
	r := newReport(o, trials, []sample{
		{trialID: trialID{"function-own-64", strongLibSystem}, Figures: figures{rateToPuts: 0.4}},
		{trialID: trialID{"function-own-64", strongHTTPSystem}, Figures: figures{rateToPuts: 0.6}},
	})
	require.Contains(t, r.markdown(), "| 0.4 | ≥ 0.5 | no |")
	require.Contains(t, r.markdown(), "| 0.6 | ≥ 0.5 | yes |")
}

func TestSetFailsOnceAMemberWasMissing(t *testing.T) {
	ctx, s := t.Context(), &site{System: setSystem}
	defer s.close()
	c := &kvnodeCluster{site: s}
	require.NoError(t, c.grow(ctx))
	defer func() { require.NoError(t, c.embedded.Close(ctx)) }()
	addr, route, err := s.ports.reservePair()
	require.NoError(t, err)
	other, err := kvnode.Open(ctx, kvnode.Config{Name: "other", HTTP: addr, Route: route, Join: c.routes})
	require.NoError(t, err)
	require.NoError(t, c.put(ctx, "k", nil, kv.AckAll))
	require.NoError(t, s.await(ctx, func() error {
		_, err := other.Get(ctx, table, "k")
		return err
	}))
	require.NoError(t, other.Close(ctx))
	require.Eventually(t, func() bool { return errors.Is(c.put(ctx, "k", nil, kv.AckAll), errMemberMissing) }, 10*time.Second, time.Millisecond)
}

func TestOnlyTheServersOfOneSystemAreHeldToOneCore(t *testing.T) {
	t.Setenv("GOMAXPROCS", "7")
	for system, want := range map[string]string{httpSystem: "7", oneCoreSystem: "1"} {
		s := &site{System: system, dir: t.TempDir()}
		t.Cleanup(s.close)
		addr, _, err := s.ports.reservePair()
		require.NoError(t, err)
		require.ErrorContains(t, s.serve(t.Context(), addr, "sh", "-c", "echo cores=$GOMAXPROCS"), "cores="+want)
	}
}

func TestZipfGivesTheFirstOfTenThousandKeysATenth(t *testing.T) {
	z, random, hits := newZipf(10_000), rand.New(rand.NewPCG(1, 1)), map[int]int{}
	for range 100_000 {
		hits[z.pick(random)]++
	}
	require.InEpsilon(t, 9780, hits[0], 0.05)
	require.InEpsilon(t, 1000, hits[9], 0.1)
}

func TestTheLiveHeapIsOfANewCollectionAndWithoutLitter(t *testing.T) {
	log, old := filepath.Join(t.TempDir(), "log"), "gc 1 @0.1s 1%: 4->4->1 MB, 4 MB goal\n"
	require.NoError(t, os.WriteFile(log, []byte(old), 0o600))
	got, err := liveHeap(log, func() error {
		return os.WriteFile(log, []byte(old+"gc 2: 300->310->250 MB\ngc 3: 400->430->230 MB\n"), 0o600)
	})
	require.NoError(t, err)
	require.Equal(t, 200<<20, int(got))
	got, err = peakLiveHeap(log)
	require.NoError(t, err)
	require.Equal(t, 240<<20, int(got))
}

func TestSystemCallsOfAnyKindAreCounted(t *testing.T) {
	var c syscallCounter
	defer c.close()
	if err := c.attach(os.Getpid()); err != nil {
		t.Skip("this user cannot count system calls:", err)
	}
	for range 100_000 {
		unix.Getppid()
	}
	calls, err := c.read()
	require.NoError(t, err)
	require.InEpsilon(t, 100_000, calls, 0.2)
}
