//go:build unix

package main

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// queued returns the lines of the queue as "STEP:COMMIT", with HEAD for the current commit.
func (s sandbox) queued() string {
	s.t.Helper()
	q, err := parseQueue(s.read(queueFile))
	require.NoError(s.t, err)
	var lines []string
	for _, p := range q {
		lines = append(lines, p.step+":"+p.commit)
	}
	return strings.ReplaceAll(strings.Join(lines, " "), s.git("rev-parse", "--short=8", "HEAD"), "HEAD")
}

func TestLongRunsTheStalestAndThenThoseThatFit(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "full old 9000\nrace old 9000\ndeleted old 1\ndist old 60\ndeb old 9000\n")
	ran, output := s.ci(0, "--long", "25")
	require.Equal(t, "full dist", ran)
	require.Contains(t, output, "\nskipped: race deb\n")
	require.Equal(t, "race:old deb:old full:HEAD dist:HEAD", s.queued())
	require.Contains(t, s.read(queueFile), "\nrace old 9000\n")

	ran, _ = s.ci(0, "--long", "25")
	require.Equal(t, "race full dist", ran, "the queue's file is not an uncommitted change")
	ran, output = s.ci(0, "--long", "25")
	require.Equal(t, "dist deb race full", ran, "a step that another needs runs once")
	requireEnd(t, output, "\n4 passed, 0 failed, 0 skipped\n")
	require.Equal(t, "dist:HEAD deb:HEAD race:HEAD full:HEAD", s.queued())
}

func TestLongCountsWhatAStepNeeds(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "race old 1\ndeb old 1000\ndist old 1000\nfull old 9000\n")
	ran, _ := s.ci(0, "--long", "25")
	require.Equal(t, "race dist", ran)
}

func TestLongCountsTheTimeThatHasPassed(t *testing.T) {
	s := newSandbox(t, listOf("name: a, in: [long], limit: 1h, run: sleep 0.7", "name: b, in: [long], limit: 1h, run: echo b >>ran"))
	s.commit(queueFile, "a old 0\nb old 0\n")
	ran, _ := s.ci(0, "--long", "0.01")
	require.Empty(t, ran)
	require.Regexp(t, `\nb old 0\na [0-9a-f]{8} [1-9]\d* [0-9a-f]{12}$`, s.read(queueFile))
}

func TestNewStepComesFirstAndTheTopLineRunsToo(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "race old 9000\ndeb old 9000\n")
	ran, output := s.ci(0, "--long", "25")
	require.Equal(t, "full race", ran)
	require.Contains(t, output, "\nskipped: dist deb\n", "a second new step counts with its limit of an hour")
}

func TestStepThatLacksWhatItNeedsKeepsItsPlace(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "race old 1\ndist old 1\ndeb old 1\n")
	require.NoError(t, s.write("ran.broken", ""))
	s.ci(1, "deb")
	require.Equal(t, "dist:old race:old deb:old", s.queued())
}

func TestResultsOfAnotherRunAreKept(t *testing.T) {
	s := newSandbox(t, strings.Replace(smallList, "echo deb >>ran", "echo full other 1 >>.ci/passed", 1))
	s.ci(0, "deb")
	require.Equal(t, "dist:HEAD full:other deb:HEAD", s.queued())
}

func TestFailedStepStaysFirstUntilItPasses(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "race old 1\ndeb old 9000\ndist old 1000\nfull old 1\n")
	require.NoError(t, s.write("ran.broken", ""))
	ran, _ := s.ci(1, "--long", "25")
	require.Equal(t, "race dist full", ran)
	require.Equal(t, "dist:old deb:old race:HEAD full:HEAD", s.queued())
	ran, _ = s.ci(1, "--long", "0.0001")
	require.Equal(t, "dist", ran)

	require.NoError(t, os.Remove(s.path("ran.broken")))
	s.ci(0, "dist")
	require.Equal(t, "deb:old race:HEAD full:HEAD dist:HEAD", s.queued())
}

func TestInterruptedRunKeepsItsPassesAndBlamesNoStep(t *testing.T) {
	s := newSandbox(t, listOf(
		"name: a, in: [long], limit: 1h, run: 'true'",
		"name: b, in: [long], limit: 1h, run: 'true'",
		"name: c, in: [long], limit: 1h, run: exec sleep 3600",
	))
	s.commit(queueFile, "a old 1\nb old 9000\nc old 1\n")
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	out := writerFunc(func(text []byte) {
		if bytes.Contains(text, []byte("==> c")) {
			interrupt()
		}
	})
	require.Equal(t, 1, run(ctx, string(s.repository), []string{"--long", "25"}, out, out))
	require.Equal(t, "b:old c:old a:HEAD", s.queued())
}

type writerFunc func([]byte)

func (f writerFunc) Write(text []byte) (int, error) {
	f(text)
	return len(text), nil
}

func TestOnlyAPassOfAnUnchangedCommitIsRecorded(t *testing.T) {
	s := newSandbox(t, smallList)
	require.NoError(t, s.write("bus/new.go", "package bus\n"))
	_, output := s.ci(0, "race")
	require.Contains(t, output, "nothing will be recorded in .ci/passed: bus/new.go is not committed")
	s.commit(listFile, strings.Replace(smallList, "echo race >>ran", "git commit --allow-empty --message=Meanwhile", 1))
	s.ci(0, "race", "full")
	require.NoFileExists(t, s.path(queueFile))
}

func TestReleaseRunsAndRecordsEverything(t *testing.T) {
	s := newSandbox(t, smallList)
	ran, _ := s.ci(0, "--release")
	require.Equal(t, "race full-fresh dist deb lint edits", ran)
	require.Equal(t, "race:HEAD full:HEAD dist:HEAD deb:HEAD", s.queued())

	require.NoError(t, s.write("ran.broken", ""))
	_, output := s.ci(1, "--release", "dist")
	require.Contains(t, output, " .ci/run --release dist\n")
}

func TestQueueAfterAMerge(t *testing.T) {
	s := newSandbox(t, smallList)
	s.commit(queueFile, "race old 1\r\nfull old 1\r\nrace new 1\r\n")
	s.ci(0, "dist")
	require.Equal(t, "full:old race:new dist:HEAD", s.queued())

	s.commit(queueFile, "race old 1\n<<<<<<< HEAD\n")
	ran, output := s.ci(2, "--long", "25")
	require.Empty(t, ran)
	require.Contains(t, output, `.ci/passed:2: "<<<<<<< HEAD" is not STEP COMMIT SECONDS`)
}
