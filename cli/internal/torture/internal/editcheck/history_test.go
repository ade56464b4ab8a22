package editcheck

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
	"github.com/kvnode/kvnode/kv"
)

// fixture is a history, and a store that applies edits only when a test says so.
type fixture struct {
	*History

	t       *testing.T
	rand    *rand.Rand
	entries map[ledger.Place]kv.Entry
}

func newFixture(t *testing.T, onDisk bool) *fixture {
	t.Helper()
	return &fixture{History: NewHistory(onDisk, true), t: t, rand: rand.New(rand.NewPCG(1, 2)), entries: map[ledger.Place]kv.Entry{}}
}

// draw returns the next edit that matches. Those before it are refused.
func (f *fixture) draw(matches func(Edit) bool) *Attempt {
	for {
		a := f.Begin("e0", []string{"a", "b", "c"}, f.rand)
		if matches(a.Edit) {
			return a
		}
		f.End(a, "Go", Answer{Outcome: Refused})
	}
}

// edit draws an edit, applies it a number of times, and answers it.
func (f *fixture) edit(matches func(Edit) bool, times int, answer Answer) Edit {
	a := f.draw(matches)
	for range times {
		f.apply(a.Edit)
	}
	f.End(a, "Go", answer)
	return a.Edit
}

func (f *fixture) apply(e Edit) {
	place := ledger.Place{Table: e.Table, Key: e.Key}
	value, err := e.apply(f.entries[place].Value)
	require.NoError(f.t, err)
	f.entries[place] = kv.Entry{Value: value, State: kv.Resolved}
}

func (f *fixture) check() string {
	return strings.Join(f.Checkpoint(func(p ledger.Place) kv.Entry { return f.entries[p] }), "\n")
}

func sumAt(level kv.AckLevel) func(Edit) bool {
	return func(e Edit) bool { return e.Table == Sums && e.Ack == level }
}

func addition(e Edit) bool { return e.Field != "" && e.From == 0 }
func raise(e Edit) bool    { return e.From != 0 && e.To != 0 }
func removal(e Edit) bool  { return e.From != 0 && e.To == 0 }

func acknowledged() Answer { return Answer{Outcome: Acknowledged, Node: "http://a", Acked: 1} }

func TestCorrectHistoryPassesAndKeepsDocumentsSmall(t *testing.T) {
	f := newFixture(t, true)
	for range 10 {
		for i := range 2000 {
			a := f.Begin(string(rune('A'+i%50)), []string{"a"}, f.rand)
			if a == nil {
				continue
			}
			outcome := []Outcome{Acknowledged, Acknowledged, Acknowledged, Unknown, Refused, Skipped}[f.rand.IntN(6)]
			if outcome == Acknowledged || outcome == Unknown && f.rand.IntN(2) == 0 {
				f.apply(a.Edit)
			}
			f.End(a, "Go", Answer{Outcome: outcome})
		}
		require.Empty(t, f.check())
		require.Less(t, len(f.entries[documentPlace(0)].Value), 2000)
	}
	require.Greater(t, f.Counts()["acknowledged, Go"], 5000)
}

func TestSumCountsEachEditAsItsOutcomeAllows(t *testing.T) {
	for outcome, allowed := range map[Outcome][3]bool{
		Acknowledged: {false, true, false}, Unknown: {true, true, false}, Refused: {true, false, false},
	} {
		for times, isAllowed := range allowed {
			for _, level := range []kv.AckLevel{kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll} {
				f := newFixture(t, true)
				f.edit(sumAt(level), times, Answer{Outcome: outcome})
				require.Equal(t, isAllowed, f.check() == "", "%s at level %s, applied %d times", outcome, level, times)
			}
		}
	}
}

func TestFieldCountsEachStepAsItsOutcomeAllows(t *testing.T) {
	for outcome, allowed := range map[Outcome][2]bool{
		Acknowledged: {false, true}, Unknown: {true, true}, Refused: {true, false}, Skipped: {true, false},
	} {
		for times, isAllowed := range allowed {
			for name, step := range map[string]func(Edit) bool{"addition": addition, "raise": raise, "removal": removal} {
				f := newFixture(t, true)
				f.edit(addition, 1, acknowledged())
				f.edit(step, times, Answer{Outcome: outcome})
				require.Equal(t, isAllowed, f.check() == "", "%s %s, applied %d times", outcome, name, times)
			}
		}
	}
}

func TestRemovedFieldMustNotReturn(t *testing.T) {
	f := newFixture(t, true)
	added := f.edit(addition, 1, acknowledged())
	f.edit(removal, 1, acknowledged())
	require.Empty(t, f.check())
	f.apply(added)
	require.Contains(t, f.check(), "field "+added.Field+" is 1, but an earlier checkpoint found it absent")
}

func TestWhatACheckpointFoundMustStay(t *testing.T) {
	for _, kind := range []func(Edit) bool{addition, sumAt(kv.AckLocal), sumAt(kv.AckAll), sumAt(kv.AckOne)} {
		f := newFixture(t, false)
		f.edit(kind, 1, Answer{Outcome: Unknown})
		require.Empty(t, f.check())
		f.BeginLoss("a")()
		clear(f.entries)
		require.NotEmpty(t, f.check())
	}
}

func TestUnknownEditMayArriveUntilTheSecondCheckpoint(t *testing.T) {
	for _, kind := range []func(Edit) bool{addition, sumAt(kv.AckLocal)} {
		for checkpoints, isAllowed := range []bool{true, true, false} {
			f := newFixture(t, true)
			e := f.edit(kind, 0, Answer{Outcome: Unknown})
			for range checkpoints {
				require.Empty(t, f.check())
			}
			f.apply(e)
			require.Equal(t, isAllowed, f.check() == "", "%+v after %d checkpoints", e, checkpoints)
		}
	}
}

func TestUnknownEditThatWasCountedMustNotArriveAgain(t *testing.T) {
	f := newFixture(t, true)
	e := f.edit(sumAt(kv.AckLocal), 1, Answer{Outcome: Unknown})
	require.Empty(t, f.check())
	f.apply(e)
	require.Contains(t, f.check(), "counts 1 edits at level local, but 0 were durable and at most 0 were applied")
}

func TestAcknowledgedEditMayBeLostOnlyWithAllItsCopies(t *testing.T) {
	for name, c := range map[string]struct {
		onDisk, mayForward, mayBeLost bool
		acked                         int
		before, after                 []string // the nodes that lose their memory
	}{
		"no node is lost":                        {acked: 1},
		"its node is lost":                       {acked: 1, after: []string{"a"}, mayBeLost: true},
		"its node has a disk":                    {acked: 1, after: []string{"a"}, onDisk: true},
		"another node is lost":                   {acked: 1, after: []string{"b"}},
		"its node was lost earlier":              {acked: 1, before: []string{"a"}},
		"its node was starting and forwarded it": {acked: 1, before: []string{"a"}, after: []string{"b"}, mayBeLost: true},
		"its node forwarded it after a trap":     {acked: 1, mayForward: true, after: []string{"b"}, mayBeLost: true},
		"one of two copies is lost":              {acked: 2, after: []string{"a"}},
		"both copies are lost":                   {acked: 2, after: []string{"a", "b"}, mayBeLost: true},
	} {
		for _, kind := range []func(Edit) bool{addition, sumAt(kv.AckAll)} {
			f := newFixture(t, c.onDisk)
			for _, node := range c.before {
				f.BeginLoss(node)()
			}
			if c.mayForward {
				f.ExpectRestarts([]string{"a"})
			}
			f.edit(func(e Edit) bool { return kind(e) && e.Ack == kv.AckAll }, 0, Answer{Outcome: Acknowledged, Node: "http://a", Acked: c.acked})
			for _, node := range c.after {
				f.BeginLoss(node)()
			}
			require.Equal(t, c.mayBeLost, f.check() == "", name)
		}
	}
}

func TestEditThatMayBeLostDoesNotHideTheLossOfADurableOne(t *testing.T) {
	f := newFixture(t, false)
	f.edit(sumAt(kv.AckLocal), 1, acknowledged())
	f.edit(sumAt(kv.AckOne), 0, Answer{Outcome: Acknowledged, Node: "a"})
	f.BeginLoss("a")()
	require.Contains(t, f.check(), "counts 0 edits at level one or quorum, but 1 were durable")
}

func TestUnresolvedOrMalformedKeyIsAViolation(t *testing.T) {
	for says, entry := range map[string]kv.Entry{
		"is failed on every node: history incomplete": {State: kv.Failed, Reason: "history incomplete"},
		"is kept on every node":                       {State: kv.Kept},
		`"x" is not a`:                                {State: kv.Single, Value: []byte("x")},
	} {
		for _, place := range []ledger.Place{sumPlace(), documentPlace(2)} {
			f := newFixture(t, true)
			f.entries[place] = entry
			require.Contains(t, f.check(), says)
		}
	}
}
