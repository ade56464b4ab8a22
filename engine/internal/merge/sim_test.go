package merge_test

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

var (
	seedFirst = flag.Uint64("first", 1, "the seed of the first history")
	seeds     = flag.Uint64("histories", testsize.Pick[uint64](40, 400), "the number of histories")
)

// randomScenario has two to five nodes, and up to six changes of the network.
func randomScenario(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 1))
	pick := func(of ...int64) int64 { return of[r.IntN(len(of))] }
	sometimes := func(p float64) float64 { return p * float64(r.IntN(2)) }
	s := scenario{
		nodes: 2 + r.IntN(4), clients: 2 + r.IntN(9), duration: pick(8, 20, 40) * second,
		think: pick(20, 500, 3000), pause: pick(300, 1000, 4000), late: pick(0, 0, 4*second, 15*second), delay: pick(2, 50, 600),
		loss: sometimes(0.1), roam: sometimes(0.2), reuse: sometimes(0.2), blind: sometimes(0.5), retry: sometimes(0.3),
		restarts: int(pick(0, 2, 7)), breaksHandler: r.IntN(4) == 0, autosaves: r.IntN(4) == 0,
	}
	if r.IntN(3) == 0 {
		s.deletes, s.hidesDeletes = float64(pick(3, 30))/100, r.IntN(2) == 0
	}
	for at := r.Int64N(s.duration / 4); at < s.duration && len(s.splits) < 6; at += 1 + r.Int64N(pick(second/2, 4*second, 25*second)) {
		next, sides := split{at: at}, 1+r.IntN(3)
		for i := range next.sides {
			next.sides[i] = r.IntN(sides)
		}
		s.splits = append(s.splits, next)
	}
	switch r.IntN(10) {
	case 0:
		s.keyBytes, s.valueBytes = 64<<10, 4<<10
	case 1:
		s.isOneWay, s.retry = true, 0 // such a link can make a retry count twice
	case 2:
		s.isChain = true
	case 3:
		s.mergesItself, s.breaksHandler, s.deletes = true, true, 0
	}
	if seed%4 == 3 { // busy, with a run under way when the network splits again
		s.nodes, s.clients, s.duration, s.late, s.think, s.pause = 3+r.IntN(3), 4+r.IntN(5), 18*second, 0, pick(20, 500), pick(300, 1000)
		at := 8*second + r.Int64N(second)
		s.splits = []split{
			{second, groups{2}},
			{at, groups{2, 0, 1, r.IntN(2), r.IntN(3)}},
			{at + r.Int64N(8*second), groups{r.IntN(2), 0, r.IntN(2), r.IntN(2), r.IntN(3)}},
		}
	}
	return s
}

func TestHistories(t *testing.T) {
	var all outcome
	withheld := 0
	for seed := *seedFirst; seed < *seedFirst+*seeds; seed++ {
		s := randomScenario(seed)
		o := play(s, seed)
		require.Empty(t, o.fault, "seed %d: %+v", seed, s)
		if o.isWithheld {
			withheld++
		}
		all.edits, all.refused, all.duplicates, all.retired = all.edits+o.edits, all.refused+o.refused, all.duplicates+o.duplicates, all.retired+o.retired
	}
	t.Logf("%d histories: %d edits, %d refused, %d stored twice, %d actors retired, %d merges withheld beyond the bounds",
		*seeds, all.edits, all.refused, all.duplicates, all.retired, withheld)
	if *seeds >= 40 {
		require.Positive(t, min(all.duplicates, all.retired, withheld), "a kind of event no longer occurs")
		require.Less(t, all.refused, all.edits/10)
	}
}

// TestCosts bounds the handler calls and the memory in ordinary use, with values of 1 KiB.
func TestCosts(t *testing.T) {
	long, busy := testsize.Pick(hour/2, 48*hour), testsize.Pick(second, 30*second)
	for _, c := range []struct {
		scenario

		meanCalls float64
		mostCalls int
		peakKiB   int64
	}{
		{scenario{name: "one writer", clients: 1, duration: 5 * minute, think: 2, pause: 2 * second}, 0, 0, 8},
		{scenario{name: "one writer in a split", clients: 1, duration: 10 * minute, think: 2, pause: second, splits: []split{{minute, groups{0, 0, 1}}}}, 0, 0, 27},
		{scenario{name: "saving without reading", clients: 2, duration: 3 * minute, think: 100, pause: 100, autosaves: true, stopOthers: 20 * second}, 66, 130, 300},
		{scenario{name: "split of an hour", clients: 6, duration: 2 * hour, think: 10 * second, pause: 2 * minute, splits: []split{{hour / 2, groups{0, 0, 1}}, {hour + hour/2, groups{}}}}, 0.4, 8, 54},
		{scenario{name: "long split", clients: 6, duration: long + hour, think: 10 * second, pause: 2 * minute, splits: []split{{hour / 2, groups{0, 0, 1}}, {long + hour/2, groups{}}}}, 0.4, 8, 54},
		{scenario{name: "two sites", nodes: 2, clients: 2, duration: 4 * second, pause: 2, blind: 1, delay: 80}, 3, 60, 2146},
		{scenario{name: "hot key", clients: 16, duration: 4 * second, think: 30, pause: 2}, 12.6, 36, 2974},
		{scenario{name: "hot key in a split", clients: 16, duration: busy + 3*second, think: 30, pause: 2, splits: []split{{second, groups{0, 0, 1}}, {busy + second, groups{}}}}, 8.8, 746, 9408},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.nodes, c.delay, c.valueBytes, c.isForCosts = cmp.Or(c.nodes, 3), cmp.Or(c.delay, 5), 1<<10, true
			o := play(c.scenario, 1)
			mean := float64(o.calls) / float64(o.reads)
			t.Logf("%d edits; %.1f calls for a read, and at most %d; a history of at most %d KiB", o.edits, mean, o.mostCalls, o.peakBytes>>10)
			require.Empty(t, o.fault)
			require.LessOrEqual(t, mean, c.meanCalls)
			require.LessOrEqual(t, o.mostCalls, c.mostCalls)
			require.LessOrEqual(t, o.peakBytes>>10, c.peakKiB)
		})
	}
}
