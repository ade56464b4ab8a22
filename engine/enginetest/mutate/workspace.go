package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// errBuild means that a test does not compile.
var errBuild = errors.New("does not compile")

const (
	// compilerFlags turns off inlining in this module, which saves a third of the build time.
	compilerFlags = "-gcflags=./...=-l"
	// noMutant is the number that activates no mutant.
	noMutant = 0
	// A mutant that makes a test hang counts as detected. So that a slow machine does not look like that,
	// a test may take slowdownLimit times as long as on the unmodified source, and at least leastLimit.
	slowdownLimit = 4
	leastLimit    = 30 * time.Second
	// checkLimit is the timeout on the unmodified source.
	checkLimit = 10 * time.Minute
	// simBatch is the number of histories in the first run of package sim; each further batch is
	// twice as large. Packages model and merge need no batches, because they stop at the first failure.
	simBatch = 2
)

// workspace builds and runs tests of the module at root with mutants compiled in. After build, it
// is safe for concurrent use.
type workspace struct {
	root, dir string
	// programs has the paths of the test binaries, by package.
	programs map[string]string
}

// newWorkspace creates a temporary directory for builds. The caller must call close.
func newWorkspace(root string) (*workspace, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("find module: %w", err)
	}
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	return &workspace{root: root, dir: dir, programs: map[string]string{}}, nil
}

// close removes the builds. Errors are ignored, since they are in the temporary directory.
func (l *workspace) close() { _ = os.RemoveAll(l.dir) }

// build builds the tests that the mutants name, with all of them compiled in and numbered from 1.
func (l *workspace) build(ctx context.Context, mutants []mutant) error {
	s, err := newSchema(l.root, mutants)
	if err != nil {
		return err
	}
	overlay, err := l.writeOverlay(s.files())
	if err != nil {
		return err
	}
	for _, t := range testsOf(mutants) {
		if err := l.maybeCompile(ctx, overlay, t.pkg); err != nil {
			return err
		}
	}
	return nil
}

// writeOverlay stores the contents of files, and returns the path of the overlay file that tells the
// go command to use them.
func (l *workspace) writeOverlay(files map[string]string) (string, error) {
	replace := map[string]string{}
	for file, text := range files {
		copied := filepath.Join(l.dir, strconv.Itoa(len(replace))+".go")
		if err := os.WriteFile(copied, []byte(text), 0o600); err != nil {
			return "", fmt.Errorf("write source: %w", err)
		}
		replace[filepath.Join(l.root, file)] = copied
	}
	b, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", fmt.Errorf("encode overlay: %w", err)
	}
	path := filepath.Join(l.dir, "overlay.json")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return "", fmt.Errorf("write overlay: %w", err)
	}
	return path, nil
}

// maybeCompile builds the test binary of a package unless it exists. It returns errBuild if that
// fails.
func (l *workspace) maybeCompile(ctx context.Context, overlay, pkg string) error {
	if _, ok := l.programs[pkg]; ok {
		return nil
	}
	out := filepath.Join(l.dir, strconv.Itoa(len(l.programs))+".test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, compilerFlags, "-ldflags=-s -w", "-o", out, pkg)
	cmd.Dir = l.root
	// A compiler runs for seconds and needs under 400 MB, so garbage collection only wastes time.
	cmd.Env = append(os.Environ(), "GOGC=off")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %w: %w\n%s", pkg, errBuild, err, output)
	}
	l.programs[pkg] = out
	return nil
}

// finding is the result of one test on a mutant.
type finding struct {
	test     test
	detected bool
	// history is the seed of the failing history, or 0 if the test has no histories.
	history int
	output  string
}

// try runs a test, with the mutant of the given number active, until it fails or has run all its
// histories. limit is the timeout of each run.
func (l *workspace) try(ctx context.Context, number int, t test, limit time.Duration) (f finding, err error) {
	if t.histories == 0 {
		return l.runOnce(ctx, number, t, limit, nil)
	}
	if t.likely > 0 {
		if f, err = l.runOnce(ctx, number, t, limit, seedFlags(t.pkg, t.likely, 1)); err != nil || f.detected {
			return f, err
		}
	}
	batch := t.histories
	if t.pkg == simPackage {
		batch = simBatch
	}
	for first := 1; first <= t.histories; first, batch = first+batch, 2*batch {
		count := min(batch, t.histories-first+1)
		if f, err = l.runOnce(ctx, number, t, limit, seedFlags(t.pkg, first, count)); err != nil || f.detected {
			return f, err
		}
	}
	return f, nil
}

// runOnce runs a test binary once, on one processor so that histories run in order. Tests
// run at their full size, which is what the tables assume.
func (l *workspace) runOnce(ctx context.Context, number int, t test, limit time.Duration, flags []string) (finding, error) {
	args := append([]string{"-test.run=^" + t.name + "$", "-test.failfast", "-test.timeout=" + limit.String()}, flags...)
	cmd := exec.CommandContext(ctx, l.programs[t.pkg], args...)
	cmd.Dir = filepath.Join(l.root, t.pkg)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "KVNODE_FULL_TESTS=1", activeEnv+"="+strconv.Itoa(number))
	var output bytes.Buffer
	cmd.Stdout, cmd.Stderr = &output, &output
	err := cmd.Run()
	f := finding{test: t, detected: err != nil, output: output.String()}
	switch _, failed := errors.AsType[*exec.ExitError](err); {
	case ctx.Err() != nil:
		return f, fmt.Errorf("run %s: %w", t, ctx.Err())
	case err != nil && !failed:
		return f, fmt.Errorf("run %s: %w", t, err)
	case strings.Contains(f.output, "no tests to run"), strings.Contains(f.output, "flag provided but not defined"):
		return f, fmt.Errorf("run %s: %w", t, errNoTest)
	case f.detected && t.histories > 0:
		f.history = seedOf(f.output)
	}
	return f, nil
}

// errNoTest means that a mutant names a test that does not exist.
var errNoTest = errors.New("no such test")

// The packages that run random histories.
const (
	modelPackage  = "./engine/enginetest/model"
	simPackage    = "./engine/sim"
	strongPackage = "./internal/strong/sim"
	mergePackage  = "./engine/internal/merge"
)

// seedFlags returns the flags that make a package run count histories starting at the seed first,
// or nil if it has no histories.
func seedFlags(pkg string, first, count int) []string {
	switch pkg {
	case modelPackage, mergePackage:
		return []string{"-first=" + strconv.Itoa(first), "-histories=" + strconv.Itoa(count)}
	case simPackage: // the histories of edits, of erasures and inside the fault model have flags of their own
		n := strconv.Itoa(count)
		return []string{"-sim.first=" + strconv.Itoa(first), "-sim.histories=" + n, "-sim.edits=" + n, "-sim.erasures=" + n, "-sim.model=" + n}
	case strongPackage:
		return []string{"-sim.first=" + strconv.Itoa(first), "-sim.histories=" + strconv.Itoa(count)}
	}
	return nil
}

// seedOf extracts the seed from a failed test's output, or returns 0.
func seedOf(output string) int {
	found := regexp.MustCompile(`seed[ =](\d+)`).FindStringSubmatch(output)
	if found == nil {
		return 0
	}
	seed, err := strconv.Atoi(found[1])
	if err != nil {
		return 0
	}
	return seed
}
