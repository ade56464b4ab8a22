//go:build unix

package main

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// smallList has steps of each suite. Every step appends its name to the file "ran".
const smallList = `
deadline: 1h
steps:
  - {name: lint, about: A., in: [gate, check], run: echo lint >>ran}
  - {name: edits, about: A., in: [gate], run: echo edits >>ran}
  - {name: race, about: A., in: [long, check], limit: 1h, run: 'echo race >>ran; echo "$GO_PACKAGES" >ran.packages'}
  - {name: full, about: A., in: [long], limit: 1h, run: 'echo full >>ran; echo "$SEED" >ran.seed', release: echo full-fresh >>ran}
  - {name: dist, about: A., in: [long], limit: 1h, run: 'echo dist >>ran; test ! -e ran.broken'}
  - {name: deb, about: A., in: [long], limit: 1h, run: echo deb >>ran, needs: [dist]}
`

// sandbox is a temporary git repository.
type sandbox struct {
	repository
	t *testing.T
}

// newSandbox returns a repository with a list of steps.
func newSandbox(t *testing.T, steps string) sandbox {
	t.Helper()
	for _, program := range []string{"git", "bash"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	// Nothing may depend on the user's configuration, or on a step or a git hook that runs this test.
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Setenv("GIT_CONFIG_SYSTEM", os.DevNull)
	for _, name := range []string{"SEED", "GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"} {
		t.Setenv(name, "")
		require.NoError(t, os.Unsetenv(name))
	}
	for _, role := range []string{"AUTHOR", "COMMITTER"} { // with these, the hashes are the same in every run
		t.Setenv("GIT_"+role+"_NAME", "kvnode")
		t.Setenv("GIT_"+role+"_EMAIL", "kvnode@example.com")
		t.Setenv("GIT_"+role+"_DATE", "2026-01-01T00:00:00Z")
	}
	s := sandbox{repository(t.TempDir()), t}
	s.git("init", "--quiet", "--initial-branch=main")
	s.commit(listFile, steps, ".gitignore", "/bin/\n/ran*\n", "bus/frame.go", "package bus\n", "go.mod", "module small\n\ngo 1.26\n")
	return s
}

func (s sandbox) git(args ...string) string {
	s.t.Helper()
	out, err := s.output(s.t.Context(), "git", args...)
	require.NoError(s.t, err)
	return out
}

// commit writes and commits files, which are given as pairs of a path and a text.
func (s sandbox) commit(files ...string) {
	s.t.Helper()
	for pair := range slices.Chunk(files, 2) {
		require.NoError(s.t, s.write(pair[0], pair[1]))
	}
	s.git("add", "--all")
	s.git("commit", "--quiet", "--allow-empty", "--message=A change")
}

func (s sandbox) read(file string) string {
	s.t.Helper()
	text, err := os.ReadFile(s.path(file))
	require.NoError(s.t, err)
	return strings.TrimSpace(string(text))
}

// ci runs the command, and returns the steps that have run and its output.
func (s sandbox) ci(wantCode int, args ...string) (ran, output string) {
	s.t.Helper()
	require.NoError(s.t, s.write("ran", ""))
	var out bytes.Buffer
	code := run(s.t.Context(), string(s.repository), args, &out, &out)
	require.Equal(s.t, wantCode, code, "%s", &out)
	return strings.Join(strings.Fields(s.read("ran")), " "), out.String()
}

// listOf returns a list of steps that differ only in the given fields.
func listOf(steps ...string) string {
	var text strings.Builder
	text.WriteString("deadline: 1h\nsteps:\n")
	for _, fields := range steps {
		fmt.Fprintf(&text, "  - {about: A., %s}\n", fields)
	}
	return text.String()
}

func requireEnd(t *testing.T, output, end string) {
	t.Helper()
	require.True(t, strings.HasSuffix(output, end), "the output should end with %q:\n%s", end, output)
}

func TestNamedStepsRunWithWhatTheyNeed(t *testing.T) {
	s := newSandbox(t, smallList)
	ran, output := s.ci(0, "deb", "full")
	require.Equal(t, "full dist deb", ran)
	requireEnd(t, output, "\n3 passed, 0 failed, 0 skipped\n")
	ran, _ = s.ci(0, "--release", "full")
	require.Equal(t, "full-fresh", ran)
}

func TestWrongArgumentsRunNothing(t *testing.T) {
	s := newSandbox(t, smallList)
	for _, args := range [][]string{
		{"lint", "lnit"},
		{"--check", "lint"},
		{"--check", "--release"},
		{"--all"},
		{"lint", "--release"},
		{"--long"},
		{"--long", "0"},
		{"--long", "25m"},
		{"--long", "1h5"},
		{"--long", "25", "race"},
	} {
		ran, _ := s.ci(2, args...)
		require.Empty(t, ran)
	}
}

func TestListExplainsStepsAndRunsNone(t *testing.T) {
	s := newSandbox(t, smallList)
	ran, output := s.ci(0, "--list")
	require.Empty(t, ran)
	require.Contains(t, output, "deb (long): A.\n    runs      echo deb >>ran\n    needs     dist\n")
}

func TestWrongListIsRefused(t *testing.T) {
	s := newSandbox(t, smallList)
	const good = "name: a, in: [gate], run: a"
	for message, steps := range map[string][]string{
		"are required":              {"name: a, in: [gate]"},
		"used twice":                {good, good},
		"either in gate or":         {"name: a, in: [check], run: a"},
		"requires a limit":          {"name: a, in: [long], run: a"},
		"only the gate's deadline":  {good + ", limit: 1h"},
		"no suite":                  {"name: a, in: [gate, often], run: a"},
		"a long step into the gate": {"name: b, in: [long], run: a, limit: 1h", good + ", needs: [b]"},
		"not an earlier step":       {good + ", needs: [a]"},
		"unknown field":             {good + ", neds: [a]"},
	} {
		require.NoError(t, s.write(listFile, listOf(steps...)))
		_, output := s.ci(2)
		require.Contains(t, output, message)
	}
}

func TestCIContinuesAfterAFailureAndRepeatsItAtTheEnd(t *testing.T) {
	s := newSandbox(t, listOf(
		`name: a, in: [gate], run: 'echo a >>ran; echo "--- FAIL: TestA"; seq 100; yes "ok  package" | head -n 99 || exit 3'`,
		"name: b, in: [gate], run: echo b >>ran",
		"name: c, in: [gate], run: echo c >>ran, needs: [a]",
	))
	ran, output := s.ci(1)
	require.Equal(t, "a b", ran, "nothing is retried, and nothing runs without what it needs")
	_, end, _ := strings.Cut(output, "\ntotal ")
	require.Contains(t, end, "a failed (exit status 3); from bin/checks/a.log:\n  | --- FAIL: TestA\n  | 81\n")
	require.Contains(t, end, "  | 100\n\nc failed (not run: it needs a)")
	require.Contains(t, end, "\na: --- FAIL: TestA\nc: not run: it needs a\n\nto repeat")
	requireEnd(t, end, " .ci/run a c\n1 passed, 2 failed, 0 skipped\n")
	require.Contains(t, s.read("bin/checks/a.log"), "\n50\n")
	require.Contains(t, s.read("bin/checks/times.txt"), "FAILED (exit status 3)")
}

func TestAnyFailingCommandOfAStepFailsIt(t *testing.T) {
	s := newSandbox(t, listOf("name: a, in: [gate], run: 'false; true'", "name: b, in: [gate], run: 'false | true'"))
	_, output := s.ci(1)
	requireEnd(t, output, "\n0 passed, 2 failed, 0 skipped\n")
}

func TestStepThatHangsIsStopped(t *testing.T) {
	s := newSandbox(t, listOf("name: a, in: [long], run: exec sleep 3600, limit: 100ms"))
	_, output := s.ci(1, "a")
	require.Contains(t, output, "FAILED (not finished after 100ms)")
}

func TestGateIsTheSameForEveryCommit(t *testing.T) {
	s := newSandbox(t, smallList)
	for _, file := range []string{"README.md", "go.mod"} {
		s.commit(file, "changed\n")
		ran, output := s.ci(0)
		require.Equal(t, "lint edits", ran)
		requireEnd(t, output, "\n2 passed, 0 failed, 0 skipped\n")
		require.Empty(t, s.git("status", "--porcelain"))
	}
}

func TestDeadlineEndsTheWholeGateAsAFailure(t *testing.T) {
	steps := listOf("name: a, in: [gate], run: exec sleep 3600", "name: b, in: [gate], run: echo b >>ran")
	s := newSandbox(t, strings.Replace(steps, "deadline: 1h", "deadline: 100ms", 1))
	ran, output := s.ci(1)
	require.Empty(t, ran)
	require.Contains(t, output, "\nstopped: the gate has not finished after 100ms\n0 passed, ")
}

func TestCheckRunsItsSuiteAndStopsAtAFailure(t *testing.T) {
	s := newSandbox(t, smallList)
	ran, _ := s.ci(0, "--check")
	require.Equal(t, "lint race", ran)
	require.NoFileExists(t, s.path(queueFile), "a check runs only a part of a long step")
	s.commit(listFile, strings.Replace(smallList, "echo lint >>ran", "'echo lint >>ran; false'", 1))
	ran, output := s.ci(1, "--check")
	require.Equal(t, "lint", ran)
	require.Contains(t, output, "\nskipped: race\n")
	requireEnd(t, output, "\n0 passed, 1 failed, 1 skipped\n")
}

func TestOnlyRootInstallsPackages(t *testing.T) {
	s := newSandbox(t, listOf("name: a, in: [gate], run: echo a >>ran, packages: [bash, kvnode-missing]"))
	require.NoError(t, s.write("bin/apt-get", "#!/bin/sh\necho \"$@\" >>\"$0.log\"\n"))
	require.NoError(t, os.Chmod(s.path("bin/apt-get"), 0o700))
	t.Setenv("PATH", s.path("bin")+":"+os.Getenv("PATH"))
	p, err := openProject(string(s.repository), printer{t.Output()})
	require.NoError(t, err)

	r := p.runner("1")
	r.installer.isRoot = false
	require.NoError(t, r.runAll(t.Context(), p.list.Steps))
	require.Equal(t, "a", s.read("ran"))
	require.NoFileExists(t, s.path("bin/apt-get.log"))

	r = p.runner("1")
	r.installer.isRoot = true
	require.NoError(t, r.runAll(t.Context(), p.list.Steps))
	require.Regexp(t, `update\n.* install .*-recommends kvnode-missing$`, s.read("bin/apt-get.log"))
}

func TestCheckNamesThePackagesThatAPushWouldChange(t *testing.T) {
	s := newSandbox(t, smallList)
	packages := func(args ...string) string {
		s.ci(0, args...)
		return s.read("ran.packages")
	}
	require.Equal(t, "./...", packages("--check"), "there is only one commit")
	s.commit("disk/disk.go", "package disk\n")
	require.Equal(t, "./disk", packages("--check"), "there is no remote")
	s.git("update-ref", "refs/remotes/origin/HEAD", "HEAD")
	require.Empty(t, packages("--check"), "the default branch has the commit")
	s.git("update-ref", "-d", "refs/remotes/origin/HEAD")
	s.git("branch", "pushed")
	s.git("branch", "--set-upstream-to=pushed")
	require.Empty(t, packages("--check"))
	s.commit("bus/frame.go", "package bus // changed\n", "docs/BUS.md", "", "bus/testdata/guest.go", "package main\n")
	require.NoError(t, s.write("small.go", "package small\n"))
	require.Equal(t, "./. ./bus", packages("--check"))
	require.Equal(t, "./...", packages("race"))
	s.commit("go.mod", "module small\n\ngo 1.25\n")
	require.Equal(t, "./...", packages("--check"))
}

func TestSeedFollowsTheCommitUnlessItIsGiven(t *testing.T) {
	s := newSandbox(t, smallList)
	seed := func() string {
		s.ci(0, "full")
		return s.read("ran.seed")
	}
	first := seed()
	require.Equal(t, first, seed())
	s.commit()
	require.NotEqual(t, first, seed())
	t.Setenv("SEED", "7")
	require.Equal(t, "7", seed())
}
