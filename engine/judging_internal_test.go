package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/replica"
)

func TestResolvedConflictDoesNotQueueBehindTheOthersAgain(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	for i := range 3 * maxHandlerRuns {
		s.fork(strconv.Itoa(i))
	}
	job := handlerJobs(s.run(3 * time.Second))[0]
	v, err := s.core().runCounted(t.Context(), job)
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
		v, err := s.core().runCounted(t.Context(), jobs[0])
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
		s.core().run(t.Context(), job)
	}
	for _, want := range []int{maxConsideredWhenBusy, maxConsidered} {
		s.step()
		require.Equal(t, want, s.core().conflicts.allowance)
	}
}

func TestJournalEntryInheritsNothingFromOneThatWasDropped(t *testing.T) {
	t.Parallel()
	j := newJournal()
	j.noteOf([]replica.Version{{Value: []byte("old")}}, Conflict{ID: "old", Merger: "a"})
	j.end("old", Overwritten)
	j.noteOf([]replica.Version{{Value: make([]byte, maxJournalBytes)}}, Conflict{ID: "large"})
	siblings := []replica.Version{{Value: []byte("x")}, {Value: []byte("y")}}
	j.noteOf(siblings, Conflict{ID: "new"})
	require.Equal(t, []Conflict{{ID: "new", Versions: publicVersions(siblings)}}, j.list())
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
