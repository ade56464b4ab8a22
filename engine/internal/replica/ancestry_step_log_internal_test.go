package replica

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestStepLogGivesTheSameHistoriesAsSeparateLists(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testsize.Pick(20, 200)) {
		require.Equal(t, randomHistories(t, seed, true), randomHistories(t, seed, false), "seed %d", seed)
	}
}

// randomHistories lets two replicas write, and returns their deltas and their final histories. If
// isEager is set, no history stays in the step log.
func randomHistories(t *testing.T, seed uint64, isEager bool) (trace []string) {
	t.Helper()
	random, both := rand.New(rand.NewPCG(seed, 1)), []*Replica{newNumbered(1), newNumbered(2)}
	read := map[string]clock.Context{}
	for now := range clock.Timestamp(200) {
		i := random.IntN(8) / 7
		r, w := both[i], Write{Key: strconv.Itoa(random.IntN(5)), Value: []byte{byte(now)}, Now: now}
		r.ForgetTrails(now, max(now, 40)-40, math.MaxInt64)
		switch random.IntN(16) {
		case 0:
			w.Delete, w.Visible = true, now%2 == 0
		case 1:
			w.Context = read[w.Key]
		case 2, 3, 4:
			read[w.Key] = r.Context(w.Key)
		}
		w.Origin = w.Context == nil
		_, err := r.Set(w)
		require.NoError(t, err)
		if random.IntN(2) == 0 {
			trace = append(trace, replicate(t, r, both[1-i]))
		}
		if isEager {
			extractAll(both...)
		}
	}
	extractAll(both...)
	for _, r := range both {
		trace = append(trace, describeHistories(r)...)
		r.CollectPasts(nil)
		require.Zero(t, r.TrailBytes())
	}
	return trace
}

func newNumbered(n byte) *Replica { return New(clock.ActorFrom([clock.ActorSize]byte{n}), Options{}) }

// replicate sends and acknowledges a delta, and returns its encoding.
func replicate(t *testing.T, from, to *Replica) string {
	t.Helper()
	d, dots := from.Drain(1 << 20)
	frame := d.AppendBinary(nil)
	d, err := ParseDeltaTo(&Buffer{}, frame)
	require.NoError(t, err)
	_, err = to.Receive(d)
	require.NoError(t, err)
	from.WitnessDots(to.self, dots)
	from.Collect([]clock.Actor{to.self})
	return string(frame)
}

func extractAll(replicas ...*Replica) {
	for _, r := range replicas {
		for _, e := range r.objects.all() {
			r.histories.extract(e.at, e.Versions...)
		}
	}
}

func describeHistories(r *Replica) (out []string) {
	for key, e := range r.objects.all() {
		for _, v := range e.Versions {
			line := v.lineage()
			for _, s := range line.steps {
				out = append(out, fmt.Sprint(key, line.fromRoot, line.isIncomplete, *s.Ancestor, s.linear, s.replacedAt))
			}
		}
	}
	return out
}

func TestBusyKeyDoesNotEvictTheHistoryOfAnother(t *testing.T) {
	t.Parallel()
	r := newNumbered(1)
	overwrite := func(key string, times int) {
		for range times {
			_, err := r.Set(Write{Key: key, IsForced: true, Alone: true})
			require.NoError(t, err)
		}
	}
	overwrite("quiet", 2)
	overwrite("busy", 3*maxSteps)
	r.ForgetTrails(1, 0, 2*maxSteps*stepBytes)
	require.True(t, r.Get("quiet")[0].Past.hasHistory())
}
