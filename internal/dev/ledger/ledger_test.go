package ledger_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/ledger"
)

// scenario drives a ledger of one key as the clients of three nodes would.
type scenario struct {
	*ledger.Ledger

	t *testing.T
}

func at() ledger.Place { return ledger.Place{Table: "plain", Key: "k1"} }

func newScenario(t *testing.T) scenario {
	t.Helper()
	return scenario{t: t, Ledger: ledger.New("n0", "n1", "n2")}
}

func newScenarioOnDisk(t *testing.T) scenario {
	t.Helper()
	return scenario{t: t, Ledger: ledger.NewOnDisk("n0", "n1", "n2")}
}

// writes records a write and its response. For a write without a read, previous is what it
// replaced.
func (s scenario) writes(w *ledger.Write, acked int, previous ...string) {
	s.t.Helper()
	w.Place, w.What = at(), w.ID
	s.Begin(w)
	s.End(w, ledger.Answer{Outcome: ledger.Written, Acked: acked, Told: true, Previous: previous})
}

// wrote records a put. Without a read it replaces what the node held.
func (s scenario) wrote(id string, acked int, read *ledger.Observation, previous ...string) {
	s.t.Helper()
	s.writes(&ledger.Write{ID: id, Read: read}, acked, previous...)
}

func (s scenario) deletes(id string, acked int, read *ledger.Observation, previous ...string) {
	s.t.Helper()
	s.writes(&ledger.Write{ID: id, Deleted: true, Read: read}, acked, previous...)
}

// sends records a write with an inconclusive response.
func (s scenario) sends(id string, o ledger.Outcome) {
	s.t.Helper()
	w := &ledger.Write{ID: id, Place: at(), What: id}
	s.Begin(w)
	s.End(w, ledger.Answer{Outcome: o, Why: errors.New("why: because")})
}

func (s scenario) reads(values ...string) *ledger.Observation {
	s.t.Helper()
	r := s.Look(at())
	s.Show(r, "a node", values)
	return r
}

// readsAt records a read that a known node answers.
func (s scenario) readsAt(node string, values ...string) {
	s.t.Helper()
	s.Show(s.LookAt(node, at()), "node "+node, values)
}

func (s scenario) loses() { s.EndLoss(s.BeginLoss()) }

func (s scenario) holds(values ...string) {
	s.t.Helper()
	held := map[ledger.Place][]string{}
	if len(values) > 0 {
		held[at()] = values
	}
	s.Checkpoint(held)
}

func (s scenario) isClean() {
	s.t.Helper()
	require.Empty(s.t, s.Violations())
}

func (s scenario) isCaught(says string) {
	s.t.Helper()
	require.Contains(s.t, strings.Join(s.Violations(), "\n"), says)
}

func TestConcurrentWritesStayAndCoveredOnesGo(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	seen := s.reads("a")
	s.wrote("b", 2, seen, "a")
	s.wrote("c", 2, seen, "b")
	s.reads("b", "c")
	s.holds("b", "c")
	s.wrote("d", 3, s.reads("b", "c"), "b", "c")
	s.deletes("e", 3, nil, "d")
	s.holds()
	s.isClean()
}

func TestAcknowledgedWriteThatIsMissingIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 2, nil)
	s.loses()
	s.holds()
	s.isCaught("a is lost")
}

func TestWriteThatACheckpointFoundIsEverywhere(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 1, nil)
	s.holds("a")
	s.loses()
	s.loses()
	s.holds()
	s.isCaught("a is lost")
}

func TestWriteOfWhichEveryHolderLostItsMemoryMayBeMissing(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 2, nil)
	s.loses()
	s.loses()
	s.holds()
	s.isClean()
}

func TestLossThatWasOverBeforeAWriteBeganDoesNotCount(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.loses()
	s.wrote("a", 1, nil)
	s.holds()
	s.isCaught("a is lost")
}

func TestLossUnderWayCountsForWritesThatBeginMeanwhile(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	l := s.BeginLoss()
	s.wrote("a", 1, nil)
	s.EndLoss(l)
	s.holds()
	s.isClean()
}

func TestMissingWriteIsExcusedByWhatMayHaveReplacedIt(t *testing.T) {
	t.Parallel()
	for name, replace := range map[string]func(s scenario) []string{
		"a put that is there": func(s scenario) []string {
			s.wrote("b", 1, nil, "a")
			return []string{"b"}
		},
		"a put through another": func(s scenario) []string {
			s.wrote("b", 1, nil, "a")
			s.wrote("c", 1, nil, "b")
			return []string{"c"}
		},
		"a delete": func(s scenario) []string {
			s.deletes("b", 1, nil, "a")
			return nil
		},
		"a put of unknown outcome that is there": func(s scenario) []string {
			s.sends("b", ledger.Unknown)
			return []string{"b"}
		},
		"a put through one of unknown outcome": func(s scenario) []string {
			s.sends("b", ledger.Unknown)
			s.wrote("c", 1, nil, "b")
			return []string{"c"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScenario(t)
			s.wrote("a", 3, nil)
			s.holds(replace(s)...)
			s.isClean()
		})
	}
}

func TestMissingWriteIsNotExcusedByWhatCannotHaveReplacedIt(t *testing.T) {
	t.Parallel()
	for name, others := range map[string]func(s scenario) []string{
		"a concurrent put": func(s scenario) []string {
			s.wrote("b", 3, &ledger.Observation{})
			return []string{"b"}
		},
		"a delete that had not seen it": func(s scenario) []string {
			s.deletes("b", 3, &ledger.Observation{})
			return nil
		},
		"a refused write": func(s scenario) []string {
			s.sends("b", ledger.Refused)
			return nil
		},
		"a refused delete": func(s scenario) []string {
			w := &ledger.Write{ID: "b", Place: at(), Deleted: true}
			s.Begin(w)
			s.End(w, ledger.Answer{Outcome: ledger.Refused, Why: errors.New("why")})
			return nil
		},
		"a write of unknown outcome that is not there": func(s scenario) []string {
			s.sends("b", ledger.Unknown)
			return nil
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScenario(t)
			s.wrote("a", 3, nil)
			s.holds(others(s)...)
			s.isCaught("a is lost")
		})
	}
}

func TestWriteThatBeganAfterAnUnknownOneEndedIsNotExcusedByIt(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.sends("b", ledger.Unknown)
	s.wrote("a", 3, nil)
	s.holds("b")
	s.isCaught("a is lost")
}

func TestReplacedVersionThatIsThereIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.wrote("b", 2, nil, "a")
	s.wrote("c", 2, nil, "b")
	s.holds("a")
	s.isCaught("a, which c has replaced")
}

func TestDeletedVersionThatIsThereIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.deletes("b", 2, s.reads("a"), "a")
	s.holds("a")
	s.isCaught("a, which b has replaced or deleted")
}

func TestDeleteThatMayBeLostExcusesTheVersion(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.deletes("b", 1, s.reads("a"), "a")
	s.loses()
	s.holds("a")
	s.isClean()
}

func TestVersionBesideWhatReplacedItIsFoundAtOnce(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 1, nil)
	s.wrote("b", 1, nil, "a")
	s.reads("a", "b")
	s.isCaught("a as a sibling of a version that replaced it")
}

func TestVersionThatComesBackAfterACheckpointIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 1, nil)
	s.deletes("b", 1, nil, "a")
	s.holds()
	s.isClean()
	s.reads("a")
	s.isCaught("shows a again")
}

func TestWriteOfUnknownOutcomeMayComeLate(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.sends("a", ledger.Unknown)
	s.holds()
	s.reads("a")
	s.holds("a")
	s.isClean()
	s.sends("b", ledger.Unknown)
	s.holds("a")
	s.holds("a")
	s.isClean()
	s.reads("b")
	s.isCaught("shows b again")
}

func TestWhatNobodyWroteIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.reads("a")
	s.isCaught("which nobody wrote there")

	s = newScenario(t)
	s.Begin(&ledger.Write{ID: "a", Place: ledger.Place{Table: "plain", Key: "other"}})
	s.reads("a")
	s.isCaught("which nobody wrote there")

	s = newScenario(t)
	s.Checkpoint(map[ledger.Place][]string{at(): {"a"}})
	s.isCaught("which nobody wrote there")
}

func TestRefusedWriteThatIsThereIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.sends("a", ledger.Refused)
	s.reads("a")
	s.isCaught("a, which was refused")

	s = newScenario(t)
	w := &ledger.Write{ID: "a", Place: at()}
	s.Begin(w)
	s.reads("a")
	s.isClean()
	s.End(w, ledger.Answer{Outcome: ledger.Refused, Why: errors.New("why")})
	s.isCaught("a was refused, and somebody has seen it")
}

func TestConditionalWriteThatReplacedWhatItsClientCannotHaveSeenIsFound(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	seen := s.reads("a")
	s.wrote("b", 3, nil, "a")
	s.writes(&ledger.Write{ID: "c", Read: seen, Unchanged: true}, 3, "b")
	s.isCaught("the conditional write c was taken, although the node held b")
}

func TestViolationIncludesTheHistoryOfItsKey(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.wrote("b", 3, &ledger.Observation{}, "a")
	s.holds("b")
	s.isCaught("plain/k1: a is lost")
	require.Equal(t, 2, strings.Count(s.Violations()[0], "\n"))
	require.Contains(t, s.Violations()[0], "b: written, at 3 nodes, replaces []")
}

func TestDeleteIsNoValueThatCouldBeThere(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.deletes("a", 3, nil)
	s.reads("a")
	s.isCaught("which nobody wrote there")
}

func TestWriteThatOnlyItsNodeHadIsFoundMissing(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	w := &ledger.Write{ID: "a", Place: at()}
	s.Begin(w)
	s.End(w, ledger.Answer{Outcome: ledger.Written, Acked: 1, Why: errors.New("not acknowledged")})
	s.holds()
	s.isCaught("a is lost")
}

func TestWriteThatNobodyHasForSureMayBeMissingAndWhatItReplacedMayBeThere(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.wrote("b", 0, nil, "a")
	s.holds("a")
	s.isClean()
}

func TestReaderWhoIsShownLessThanTheNodeHasAcknowledgedIsFound(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(s scenario){
		"there":      func(s scenario) { s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1) },
		"everywhere": func(s scenario) { s.wrote("a", 3, nil) },
		"there, after another": func(s scenario) {
			s.wrote("x", 3, nil)
			s.writes(&ledger.Write{ID: "a", Node: "n1"}, 2, "x")
		},
		"there, beside another": func(s scenario) {
			s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1)
			s.writes(&ledger.Write{ID: "x", Node: "n1", Read: &ledger.Observation{}}, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScenario(t)
			write(s)
			s.readsAt("n1")
			s.holds("a")
			s.isCaught("node n1 shows [], and not a, which was acknowledged there")
		})
	}
}

func TestReaderMayBeShownWhatHasReplacedTheAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1)
	s.readsAt("n0")
	s.readsAt("n1", "a")
	s.wrote("b", 1, nil, "a")
	s.wrote("c", 1, nil, "b")
	s.readsAt("n1", "c")
	s.deletes("d", 1, nil, "c")
	s.readsAt("n1")
	s.holds()
	s.isClean()
}

func TestWriteThatBeganAfterAReadExcusesNothingThatItShouldHaveShown(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1)
	s.readsAt("n1")
	s.deletes("b", 3, nil, "a")
	s.holds()
	s.isCaught("and not a, which was acknowledged there")

	s = newScenario(t)
	s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1)
	d := &ledger.Write{ID: "d", Place: at(), Deleted: true}
	s.Begin(d)
	s.readsAt("n1")
	s.wrote("b", 1, nil, "a")
	s.End(d, ledger.Answer{Outcome: ledger.Written, Acked: 1, Told: true, Previous: []string{"b"}})
	s.holds()
	s.isCaught("and not a, which was acknowledged there")
}

func TestNodesOweReadersNothingThatWentWithAMemory(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.writes(&ledger.Write{ID: "a", Node: "n1"}, 1)
	s.loses()
	s.readsAt("n1")
	s.holds()
	s.isClean()
	l := s.BeginLoss()
	s.writes(&ledger.Write{ID: "b", Node: "n1"}, 1)
	s.EndLoss(l)
	s.readsAt("n1")
	s.holds()
	s.isClean()
	s.writes(&ledger.Write{ID: "c", Node: "n1"}, 1)
	r := s.LookAt("n1", at())
	s.loses()
	s.Show(r, "node n1", nil)
	s.holds()
	s.isClean()
}

func TestWhatHappenedIsCounted(t *testing.T) {
	t.Parallel()
	s := newScenario(t)
	s.wrote("a", 3, nil)
	s.wrote("b", 1, &ledger.Observation{}, "a")
	s.sends("c", ledger.Refused)
	s.sends("d", ledger.Unknown)
	s.reads("a", "b")
	s.holds("a", "b")
	want := ledger.Counts{Writes: 2, Refused: 1, Unknown: 1, Acknowledged: 1, Reads: 1, Conflicts: 2, Checkpoints: 1, Keys: 1}
	require.Equal(t, want, s.Counts())
	require.Equal(t, map[string]int{"why": 1}, s.Refusals())
	s.Fail("%s is down", "n0")
	require.Equal(t, []string{"n0 is down"}, s.Violations())
}

func TestWhatWasAcknowledgedOnDiskOutlivesAllProcesses(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		happens func(s scenario)
		then    []string
		says    string
	}{
		"a put at one node": {func(s scenario) { s.wrote("a", 1, nil) }, nil, "a is lost"},
		"a delete at one node": {func(s scenario) {
			s.wrote("a", 1, nil)
			s.deletes("b", 1, nil, "a")
		}, []string{"a"}, "a, which b has replaced or deleted"},
		"a write without an answer that was there": {func(s scenario) {
			s.sends("a", ledger.Unknown)
			s.holds("a")
		}, nil, "a is lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScenarioOnDisk(t)
			tc.happens(s)
			for range 3 {
				s.loses()
			}
			s.isClean()
			s.holds(tc.then...)
			s.isCaught(tc.says)
		})
	}
}

func TestWhatWasNotAcknowledgedOnDiskMayGoWithItsProcess(t *testing.T) {
	t.Parallel()
	s := newScenarioOnDisk(t)
	s.sends("a", ledger.Unknown)
	w := &ledger.Write{ID: "b", Place: at()}
	s.Begin(w)
	s.End(w, ledger.Answer{Outcome: ledger.Written, Acked: 1, Why: errors.New("not acknowledged")})
	s.loses()
	s.holds()
	s.isClean()
}

func TestDeleteThatThePowerHasUndoneTakesEffectThroughWhoSawIt(t *testing.T) {
	for _, hasSeen := range []bool{true, false} {
		l, p := ledger.NewOnDisk("a"), ledger.Place{Table: "t", Key: "k"}
		do := func(w *ledger.Write, o ledger.Outcome) {
			l.Begin(w)
			l.End(w, ledger.Answer{Outcome: o, Acked: 1})
		}
		read := l.Look(p)
		l.Show(read, "a", nil)
		do(&ledger.Write{ID: "old", Place: p}, ledger.Written)
		do(&ledger.Write{ID: "delete", Place: p, Deleted: true}, ledger.Unknown)
		if hasSeen {
			read = l.Look(p)
			l.Show(read, "a", nil)
		}
		l.Checkpoint(map[ledger.Place][]string{p: {"old"}})
		do(&ledger.Write{ID: "new", Place: p, Read: read}, ledger.Written)
		l.Checkpoint(map[ledger.Place][]string{p: {"new"}})
		require.Equal(t, hasSeen, len(l.Violations()) == 0, "%v", l.Violations())
	}
}
