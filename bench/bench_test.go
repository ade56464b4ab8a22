package main

import (
	"context"
	"errors"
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
	trials, err := o.trials()
	require.NoError(t, err)
	return o, trials
}

func TestEveryTargetHasItsTrials(t *testing.T) {
	_, trials := selected(t, "-only targets,strong-*,function-*,replica-*,shards-*,resp-*")
	for _, target := range targets() {
		for system := range strings.FieldsSeq(target.System + " " + target.Peer) {
			require.True(t, slices.ContainsFunc(trials, func(tr trial) bool { return tr.trialID == trialID{target.Row, system} }), target)
		}
	}
}

func TestRowsOfStrongTablesRunOnlyIfNamed(t *testing.T) {
	for flags, want := range map[string]bool{"": false, "-only targets": false, "-only *-64": false, "-only strong-get-*": true, "-only function-*": true, "-list": true} {
		_, trials := selected(t, flags)
		require.Equal(t, want, slices.ContainsFunc(trials, func(tr trial) bool { return tr.System == strongLibSystem }), flags)
	}
}

func TestAMisspeltRowIsRefused(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-only", "idle,memroy"}, io.Discard, io.Discard), `"memroy" selects nothing`)
}

func TestTargetsAreCheckedAgainstMedians(t *testing.T) {
	o, trials := selected(t, "-only put-all-1,put-all-64")
	var samples []sample
	for system, rounds := range map[string][]float64{httpSystem: {900, 100, 300}, setSystem: {250}, redisSystem: {150, 250}} {
		for _, v := range rounds {
			samples = append(samples,
				sample{trialID: trialID{"put-all-1", system}, Figures: figures{p50: v}},
				sample{trialID: trialID{"put-all-64", system}, Figures: figures{rate: 100.1 * v}})
		}
	}
	r := newReport(o, trials, samples)
	require.NoError(t, r.failure())
	for _, line := range []string{
		"| 300 (100 to 900) | redis 200 (150 to 250) | 1.5 | ≤ 1.5 × redis | 1 | yes |",
		"| 1.25 | ≤ 1 × redis | 1.25 | no |",
		"| 25,000 | redis 20,000 (15,000 to 25,000) | 1.25 | ≥ 1 × redis | 1.25 | yes |",
		"| ≥ 5 × etcd |  | not measured |",
	} {
		require.Contains(t, r.markdown(), line)
	}
}

func TestACrashCostsOneTrialAndTheLimitOnlyLaterRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, trials := selected(t, "-only put-one-* -systems redis -rounds 9 -limit 7s")
		s := schedule{options: o, talk: io.Discard, play: func(_ context.Context, t turn, yield func(sample)) error {
			for _, id := range t.Trials {
				<-time.After(time.Second)
				if id.Row == "put-one-64" {
					return errors.New("crashed")
				}
				yield(sample{trialID: id, Figures: figures{rate: 1}})
			}
			return nil
		}}
		r := newReport(o, trials, s.run(t.Context(), trials))
		require.Equal(t, []int{2, 0, 2}, []int{r.Results[0].Rounds, r.Results[1].Rounds, r.Results[2].Rounds})
		require.EqualError(t, r.failure(), "2 trials failed")
		require.Contains(t, r.markdown(), "| put-one-64 | redis | crashed |")
	})
}

func TestATrialHasFailedWhenAllItsTriesHave(t *testing.T) {
	o, trials := selected(t, "-only put-one-* -systems redis -rounds 1 -tries 3")
	played, failing := map[string]int{}, map[string]int{"put-one-1": 2, "put-one-64": 3}
	s := schedule{options: o, talk: io.Discard, play: func(_ context.Context, t turn, yield func(sample)) error {
		for _, id := range t.Trials {
			if played[id.Row]++; played[id.Row] <= failing[id.Row] {
				yield(sample{trialID: id, Error: "stalled"})
				return nil
			}
			yield(sample{trialID: id, Figures: figures{rate: 1}})
		}
		return nil
	}}
	r := newReport(o, trials, s.run(t.Context(), trials))
	require.Equal(t, []int{1, 0, 1}, []int{r.Results[0].Rounds, r.Results[1].Rounds, r.Results[2].Rounds})
	require.Equal(t, map[string]int{"put-one-1": 3, "put-one-64": 3, "put-one-256": 1}, played)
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
	require.Contains(t, r.markdown(), "| ≥ 0.5 | 0.8 | no |")
	require.Contains(t, r.markdown(), "| ≥ 0.5 | 1.2 | yes |")
}

func TestSetFailsOnceAMemberWasMissing(t *testing.T) {
	ctx, s := t.Context(), &site{trialID: trialID{System: setSystem}}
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
		s := &site{trialID: trialID{System: system}, dir: t.TempDir()}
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
