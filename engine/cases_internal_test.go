package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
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

// inFlight returns a node with a conflict of carts that a module has not judged yet.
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

// conflicted returns a node that has looked at each of many conflicts.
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
	version := s.core().store.facts.Version
	s.core().boot.register()
	s.d.Step(s.now)
	require.Greater(t, s.core().store.facts.Version, version)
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
	s.step(handlerFinished{job: jobs[0], err: errBaseMissing}) // somebody has come since who may have it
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
	resolvedBy := func() string { by, _ := c.journal.resolvedBy(id); return by }
	require.Equal(t, sha, resolvedBy())

	c.journal.note(Conflict{ID: id, State: Resolved, Verdict: "value", SHA256: "another"}) // by who was the merger in a split
	require.Equal(t, "another", resolvedBy())
	c.conflicts.rescan = true
	s.run(time.Second)
	require.Equal(t, sha, resolvedBy())
}
