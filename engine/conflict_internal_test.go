package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/kv"
)

// handlerJobs lists the jobs among effects.
func handlerJobs(effects []Effect) (jobs []Job) {
	for _, e := range effects {
		if j, ok := e.(RunHandler); ok {
			jobs = append(jobs, j.Job)
		}
	}
	return jobs
}

// inFlight returns a node with a conflict of carts that its handler has not resolved yet.
func inFlight(t *testing.T, module string) (*solo, Job) {
	t.Helper()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", module)
	s.fork("k")
	jobs := handlerJobs(s.run(3 * time.Second))
	require.Len(t, jobs, 1)
	return s, jobs[0]
}

// conflicted returns a node that has considered each of many conflicts.
func conflicted(t *testing.T, conflicts int) *solo {
	t.Helper()
	s := newSolo(t)
	s.create("carts")
	for i := range conflicts {
		s.fork(strconv.Itoa(i))
	}
	s.run(5 * time.Second)
	require.Empty(t, s.core().conflicts.pending)
	require.False(t, s.core().conflicts.rescan)
	return s
}

func TestOneStepConsidersABoundedNumberOfConflicts(t *testing.T) {
	testsize.SkipUnderRace(t)
	const conflicts = 3 * maxConsidered
	s := conflicted(t, conflicts)
	s.create("other")
	s.d.Step(s.now)
	require.True(t, s.core().conflicts.rescan)
	for left := conflicts - maxConsidered; left >= 0; left -= maxConsidered {
		s.step()
		require.Len(t, s.core().conflicts.pending, left)
	}
}

func TestCatalogueWriteThatChangesNoHandlerConsidersNoConflict(t *testing.T) {
	s := conflicted(t, 10)
	version := s.core().shared.store.facts.Version
	s.core().boot.register()
	s.d.Step(s.now)
	require.Greater(t, s.core().shared.store.facts.Version, version)
	require.False(t, s.core().conflicts.rescan)
}

func TestSameJobRunsOnceAtATimeAlthoughAllIsLookedAtAgain(t *testing.T) {
	s, job := inFlight(t, "slow")
	for range 10 {
		s.core().conflicts.rescan = true
		require.Empty(t, handlerJobs(s.run(time.Second)), "the first run has not ended")
	}
	s.step(s.d.Judge(job))
	s.core().conflicts.rescan = true
	require.Empty(t, handlerJobs(s.run(time.Second)), "there is a verdict")
	s.fork("k")
	require.Len(t, handlerJobs(s.run(time.Second)), 1, "other siblings are another job")
}

func TestBaseThatIsFetchedAgainMeanwhileIsNotAHandlerError(t *testing.T) {
	errs := 0
	s := newSolo(t, func(cfg *Config) {
		cfg.Events = func(e Event) {
			if e.Kind == EventError {
				errs++
			}
		}
	})
	s.create("carts")
	s.install("carts", "any")
	s.fork("k")
	jobs := handlerJobs(s.run(5 * time.Second))
	require.NotEmpty(t, jobs)
	s.step(handlerFinished{job: jobs[0], err: errBaseMissing}) // a new peer may have it
	require.Zero(t, errs)
	require.Contains(t, handlerJobs(s.run(2*handlerRetry)), jobs[0])
}

func TestMergerTellsItsVerdictAgainAfterThatOfAnotherHandler(t *testing.T) {
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "any")
	s.fork("k")
	jobs := handlerJobs(s.run(5 * time.Second))
	require.NotEmpty(t, jobs)
	s.step(s.d.Judge(jobs[0]))
	c, id, sha := s.core(), jobs[0].conflict(), s.active().SHA256
	resolvedBy := func() string { by, _ := c.shared.journal.resolvedBy(id); return by }
	require.Equal(t, sha, resolvedBy())

	// From the merger during a split.
	c.shared.journal.note(kv.Conflict{ID: id, State: kv.Resolved, Verdict: "value", SHA256: "another"})
	require.Equal(t, "another", resolvedBy())
	c.conflicts.rescan = true
	s.run(time.Second)
	require.Equal(t, sha, resolvedBy())
}

func TestResolvedConflictDoesNotQueueBehindTheOthersAgain(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	for i := range 3 * maxHandlerRuns {
		s.fork(strconv.Itoa(i))
	}
	job := handlerJobs(s.run(3 * time.Second))[0]
	v, err := s.core().shared.runCounted(t.Context(), job)
	require.NoError(t, err)
	require.Len(t, handlerJobs(s.step(handlerFinished{job: job, view: v})), 1)
	require.NotContains(t, s.core().conflicts.pending, job.id())
}

func TestMergerResolvesABoundedNumberOfConflictsBetweenTicks(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	for i := range maxConsidered + 2*maxHandlerRuns {
		s.fork(strconv.Itoa(i))
	}
	for jobs := handlerJobs(s.run(3 * time.Second)); len(jobs) > 0; jobs = jobs[1:] {
		v, err := s.core().shared.runCounted(t.Context(), jobs[0])
		require.NoError(t, err)
		jobs = append(jobs, handlerJobs(s.d.Step(s.now, handlerFinished{job: jobs[0], view: v}))...)
	}
	require.Len(t, s.core().conflicts.pending, maxHandlerRuns)
	require.Len(t, handlerJobs(s.step()), maxHandlerRuns)
}

func TestMergerSlowsDownWhileReadersResolve(t *testing.T) {
	t.Parallel()
	s, job := inFlight(t, "union")
	for range maxConsidered + 1 {
		s.core().shared.run(t.Context(), job)
	}
	for _, want := range []int{maxConsideredWhenBusy, maxConsidered} {
		s.step()
		require.Equal(t, want, s.core().conflicts.allowance)
	}
}

func TestJournalEntryInheritsNothingFromOneThatWasDropped(t *testing.T) {
	t.Parallel()
	j := newJournal()
	j.noteOf(1, []replica.Version{{Value: []byte("old")}}, kv.Conflict{ID: "old", Merger: "a"})
	j.end("old", kv.Overwritten)
	j.noteOf(1, []replica.Version{{Value: make([]byte, maxJournalBytes)}}, kv.Conflict{ID: "large"})
	siblings := []replica.Version{{Value: []byte("x")}, {Value: []byte("y")}}
	j.noteOf(1, siblings, kv.Conflict{ID: "new"})
	require.Equal(t, []kv.Conflict{{ID: "new", Versions: publicVersions(siblings)}}, j.list())
	require.Empty(t, j.ending("new"))
	require.Equal(t, 2, j.bytes)
}

func TestCollapseKeepsTheLastOfEqualVersionsAndLeavesItsArgument(t *testing.T) {
	t.Parallel()
	of := func(values string) (versions []replica.Version) {
		for _, b := range []byte(values) {
			versions = append(versions, replica.Version{Value: []byte{b}})
		}
		return versions
	}
	for given, want := range map[string]string{"": "", "ab": "ab", "aaa": "a", "abcab": "cab"} {
		versions := of(given)
		require.Equal(t, of(want), collapse(versions))
		require.Equal(t, of(given), versions)
	}
}

func TestViewCacheGivesItsRoomBackWhenMostConflictsAreOver(t *testing.T) {
	c := newViewCache()
	const keys = 10_000
	for i := range keys {
		c.put(strconv.Itoa(i), viewInput{siblings: "siblings", handler: "handler"}, view{state: kv.Kept})
	}
	for i := range keys {
		c.drop(strconv.Itoa(i))
		_, there := c.get(strconv.Itoa(i), viewInput{siblings: "siblings", handler: "handler"})
		require.False(t, there)
	}
	require.Less(t, c.peak, looseViews)
	c.put("k", viewInput{siblings: "siblings", handler: "handler"}, view{state: kv.Resolved})
	v, there := c.get("k", viewInput{siblings: "siblings", handler: "handler"})
	require.True(t, there)
	require.Equal(t, kv.Resolved, v.state)
}
