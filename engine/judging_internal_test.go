package engine

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine/replica"
)

func TestJudgedConflictDoesNotQueueBehindTheOthersAgain(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	for i := range 3 * maxJudging {
		s.fork(strconv.Itoa(i))
	}
	job := judging(s.run(3 * time.Second))[0]
	v, err := s.core().runCounted(t.Context(), job)
	require.NoError(t, err)
	require.Len(t, judging(s.step(judged{job: job, view: v})), 1)
	require.NotContains(t, s.core().cases.pending, job.id())
}

func TestMergerJudgesABoundedNumberOfConflictsBetweenTicks(t *testing.T) {
	t.Parallel()
	s := newSolo(t)
	s.create("carts")
	s.install("carts", "union")
	for i := range maxConsidered + 2*maxJudging {
		s.fork(strconv.Itoa(i))
	}
	for jobs := judging(s.run(3 * time.Second)); len(jobs) > 0; jobs = jobs[1:] {
		v, err := s.core().runCounted(t.Context(), jobs[0])
		require.NoError(t, err)
		jobs = append(jobs, judging(s.d.Step(s.now, judged{job: jobs[0], view: v}))...)
	}
	require.Len(t, s.core().cases.pending, maxJudging)
	require.Len(t, judging(s.step()), maxJudging)
}

func TestMergerSlowsDownWhileReadersJudge(t *testing.T) {
	t.Parallel()
	s, job := underWay(t, "union")
	for range maxConsidered + 1 {
		s.core().run(t.Context(), job)
	}
	for _, want := range []int{leastConsidered, maxConsidered} {
		s.step()
		require.Equal(t, want, s.core().cases.allowance)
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
