package steady_test

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/steady"
	"github.com/kvnode/kvnode/internal/dev/test/clocktest"
)

const day, month, year = 24 * time.Hour, 30 * 24 * time.Hour, 365 * 24 * time.Hour

// node is a clock on a simulated machine. truth has the right time.
type node struct {
	*steady.Clock

	t             *testing.T
	system, truth *clocktest.System
}

func newNode(t *testing.T) *node {
	t.Helper()
	system := clocktest.New()
	return &node{steady.Start(system, steady.State{}), t, system, clocktest.New()}
}

func (n *node) run(d time.Duration) {
	n.Now()
	n.system.Skip(d)
	n.truth.Skip(d)
	n.Now()
}

func (n *node) restart(downtime, ahead time.Duration) {
	file, err := json.Marshal(n.State())
	require.NoError(n.t, err)
	require.Less(n.t, len(file), 4096)
	n.system.Skip(downtime)
	n.truth.Skip(downtime)
	n.system.SetAhead(ahead)
	var saved steady.State
	require.NoError(n.t, json.Unmarshal(file, &saved))
	n.Clock = steady.Start(n.system, saved)
}

func (n *node) requireAhead(want time.Duration, got time.Time) {
	n.t.Helper()
	require.WithinDuration(n.t, n.truth.Now().Add(want).Round(0), got, time.Minute)
}

func TestJumpIsIgnoredUntilItHasLasted(t *testing.T) {
	for _, jump := range []time.Duration{5 * time.Minute, year, -year, 200 * year} { // the last has no monotonic reading
		n := newNode(t)
		began := n.Now()
		for _, ahead := range []time.Duration{jump, 0, jump} {
			n.system.SetAhead(ahead)
			n.run(steady.SettleTime * 2 / 3)
			n.requireAhead(0, n.Now())
			n.requireAhead(0, n.Earliest(month))
			require.Equal(t, ahead != 0, n.IsIgnoringJump())
			require.Len(t, n.Changed(), 1)
			<-n.Changed()
		}
		require.InDelta(t, 2*steady.SettleTime, n.Now().Sub(began), float64(time.Minute), "timers are not affected")
		n.run(steady.SettleTime / 2)
		n.requireAhead(jump, n.Now())
		n.requireAhead(min(jump, 0), n.Earliest(month))
	}
}

func TestCorrectionOfAWrongStartIsFollowedAtOnce(t *testing.T) {
	for _, ahead := range []time.Duration{year, -year} {
		n := newNode(t)
		n.restart(0, ahead)
		n.restart(0, ahead)
		n.requireAhead(min(ahead, 0), n.Earliest(month))
		n.system.SetAhead(0)
		n.requireAhead(0, n.Now())
		n.system.SetAhead(ahead)
		n.requireAhead(0, n.Now())
	}
}

func TestSleepIsNotAJump(t *testing.T) {
	n := newNode(t)
	n.system.Suspend(year)
	n.requireAhead(year, n.Now())
	n.requireAhead(year, n.Earliest(month))
}

func TestNodeThatStopsEveryNightStillRemoves(t *testing.T) {
	n := newNode(t)
	for range 2000 {
		n.run(day / 2)
		n.restart(day/2, 0)
	}
	n.requireAhead(-day/2, n.Earliest(steady.SettleTime))
	require.Less(t, n.Now().Sub(n.Earliest(month)), month*5/4)
}

func TestNothingSeemsOldBeforeItIsAndTheDelayEnds(t *testing.T) {
	type entry struct{ dated, made time.Time }
	spans := []time.Duration{0, 5 * time.Minute, time.Hour, day, 20 * day, year}
	for seed := range uint64(30) {
		n, rng := newNode(t), rand.New(rand.NewPCG(seed, 0))
		anyError := func() time.Duration { return spans[rng.IntN(len(spans))] * time.Duration(rng.IntN(3)-1) }
		var entries []entry
		for range 400 {
			switch rng.IntN(3) {
			case 0:
				n.system.SetAhead(anyError())
			case 1:
				n.restart(anyError().Abs()/5*2, anyError())
			default:
				n.run(spans[rng.IntN(4)])
			}
			entries = append(entries, entry{n.Now(), n.truth.Now()})
			for _, period := range []time.Duration{time.Hour, month} {
				earliest, now := n.Earliest(period), n.truth.Now()
				for _, e := range entries {
					if earliest.Sub(e.dated) > period && now.Sub(e.made) < period-steady.Tolerance {
						t.Fatalf("seed %d: an entry goes after %v of %v", seed, now.Sub(e.made), period)
					}
				}
			}
		}
		n.restart(year, 0)
		n.run(month)
		n.requireAhead(0, n.Earliest(month))
	}
}

// The file testdata/clock.json must never change.
func TestSampleOfTheFormatIsRead(t *testing.T) {
	file, err := os.ReadFile("testdata/clock.json")
	require.NoError(t, err)
	var saved steady.State
	require.NoError(t, json.Unmarshal(file, &saved))
	system, then := clocktest.New(), time.UnixMilli(1_800_000_000_000)
	system.SetAhead(time.Until(then))
	c := steady.Start(system, saved)
	require.WithinDuration(t, then.Add(-time.Hour), c.Earliest(day), time.Minute)
	require.WithinDuration(t, then.Add(-25*time.Hour), c.Earliest(month), time.Minute)
	require.Equal(t, time.Hour.Milliseconds(), c.State().LastJump)
}

func BenchmarkNow(b *testing.B) {
	c := steady.Start(steady.Machine(), steady.State{})
	for name, now := range map[string]func() time.Time{"system": time.Now, "steady": c.Now} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				now()
			}
		})
	}
}
