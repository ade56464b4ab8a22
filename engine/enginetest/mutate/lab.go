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
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
)

// errBuild says that a test does not compile.
var errBuild = errors.New("does not compile")

const (
	// compilerFlags compiles this module without inlining, which takes a third less. The compiler names all
	// mistakes, not ten: one build then finds every mutant that cannot share the program.
	compilerFlags = "-gcflags=./...=-l -e"
	// runLimit bounds one run of a test: a mutant may make it run for ever, which is a way to notice it.
	runLimit = "60s"
	// checkLimit bounds a run on the source as it is, where a slow machine must not pass for a failure.
	checkLimit = "10m"
	// simBatch is how many histories package sim plays before the first look whether one has failed; each further batch is twice as long. Package
	// model ends with the first history that fails.
	simBatch = 2
)

// workspace builds and runs tests of the module at root with some of its files replaced. Safe for concurrent use.
type workspace struct {
	root, dir string
	made      atomic.Int64
}

// newWorkspace makes room for what is built. The caller calls close.
func newWorkspace(root string) (*workspace, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return nil, fmt.Errorf("find module: %w", err)
	}
	dir, err := os.MkdirTemp("", "mutate")
	if err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	return &workspace{root: root, dir: dir}, nil
}

// close removes everything that was built. What cannot be removed lies in the folder for temporary files.
func (l *workspace) close() { _ = os.RemoveAll(l.dir) }

// variant is the module with some files replaced, and the test programs that were built of it, by package.
type variant struct {
	workspace *workspace
	dir       string
	replace   map[string]string
	programs  map[string]program
	// active is the number of the mutant that wakes in the programs, 0 for none.
	active int
	// limit bounds one run of a test.
	limit string
}

// program is a test program. With usesRapid it has tests of package rapid, and knows a flag of that.
type program struct {
	path      string
	usesRapid bool
}

// variant prepares the module with the files replaced by these contents. The caller calls close.
func (l *workspace) variant(files map[string]string) (*variant, error) {
	v := &variant{
		workspace: l, dir: filepath.Join(l.dir, strconv.FormatInt(l.made.Add(1), 10)),
		replace: map[string]string{}, programs: map[string]program{}, limit: runLimit,
	}
	if err := os.Mkdir(v.dir, 0o700); err != nil {
		return nil, fmt.Errorf("make folder: %w", err)
	}
	for file, text := range files {
		copied := filepath.Join(v.dir, strconv.Itoa(len(v.replace))+".go")
		if err := os.WriteFile(copied, []byte(text), 0o600); err != nil {
			return nil, fmt.Errorf("write source: %w", err)
		}
		v.replace[filepath.Join(l.root, file)] = copied
	}
	return v, nil
}

func (v *variant) close() { _ = os.RemoveAll(v.dir) }

// activate returns the variant with a mutant awake. It shares the programs, which are built before.
func (v *variant) activate(number int) *variant {
	activated := *v
	activated.active = number
	return &activated
}

// program returns the program with all tests of a package, and builds it unless there is one. errBuild when that does not compile.
func (v *variant) program(ctx context.Context, pkg string) (program, error) {
	if built, ok := v.programs[pkg]; ok {
		return built, nil
	}
	overlay, err := v.overlay()
	if err != nil {
		return program{}, err
	}
	out := filepath.Join(v.dir, strconv.Itoa(len(v.programs))+".test")
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-vet=off", "-overlay", overlay, compilerFlags, "-ldflags=-s -w", "-o", out, pkg)
	cmd.Dir = v.workspace.root
	cmd.Env = append(os.Environ(), "GOGC=off") // a compiler lives for seconds and needs less than 400 MB: collecting takes longer
	if output, err := cmd.CombinedOutput(); err != nil {
		return program{}, fmt.Errorf("%s %w: %w\n%s", pkg, errBuild, err, output)
	}
	built := program{out, usesRapid(filepath.Join(v.workspace.root, pkg))}
	v.programs[pkg] = built
	return built, nil
}

// buildAll builds the programs of all tests.
func (v *variant) buildAll(ctx context.Context, tests []test) error {
	for _, t := range tests {
		if _, err := v.program(ctx, t.pkg); err != nil {
			return err
		}
	}
	return nil
}

// overlay writes down for the go command which files are replaced.
func (v *variant) overlay() (string, error) {
	b, err := json.Marshal(map[string]any{"Replace": v.replace})
	if err != nil {
		return "", fmt.Errorf("encode overlay: %w", err)
	}
	path := filepath.Join(v.dir, "overlay.json")
	if err := os.WriteFile(path, b, 0o600); err != nil {
		return "", fmt.Errorf("write overlay: %w", err)
	}
	return path, nil
}

// finding is what one test says of a variant.
type finding struct {
	test     test
	detected bool
	// history is the seed of the history that failed; 0 for a test that plays none.
	history int
	output  string
}

// try runs a test until it fails or has played all its histories.
func (v *variant) try(ctx context.Context, t test) (finding, error) {
	p, err := v.program(ctx, t.pkg)
	if err != nil {
		return finding{}, err
	}
	if t.histories == 0 {
		return v.runOnce(ctx, t, p, nil)
	}
	var f finding
	batch := t.histories
	if t.pkg == simPackage {
		batch = simBatch
	}
	for first := 1; first <= t.histories; first, batch = first+batch, 2*batch {
		count := min(batch, t.histories-first+1)
		if f, err = v.runOnce(ctx, t, p, seedFlags(t.pkg, first, count)); err != nil || f.detected {
			return f, err
		}
	}
	return f, nil
}

// runOnce runs a test program once. On one processor, the histories follow one another.
func (v *variant) runOnce(ctx context.Context, t test, p program, flags []string) (finding, error) {
	args := append([]string{"-test.run=^" + t.name + "$", "-test.failfast", "-test.timeout=" + v.limit}, flags...)
	if p.usesRapid {
		args = append(args, "-rapid.nofailfile") // what a mutant fails with is of no use later
	}
	cmd := exec.CommandContext(ctx, p.path, args...)
	cmd.Dir = filepath.Join(v.workspace.root, t.pkg)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", activeEnv+"="+strconv.Itoa(v.active))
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

// usesRapid reports whether the folder has tests of package rapid.
func usesRapid(dir string) bool {
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	return err == nil && slices.ContainsFunc(files, func(file string) bool {
		text, err := os.ReadFile(file)
		return err == nil && bytes.Contains(text, []byte(`"pgregory.net/rapid"`))
	})
}

// errNoTest says that a mutant names a test that is not there.
var errNoTest = errors.New("no such test")

// The packages that play random histories.
const (
	modelPackage  = "./engine/enginetest/model"
	simPackage    = "./engine/sim"
	strongPackage = "./strong/sim"
)

// seedFlags are the flags with which a package plays count histories from the first seed on, nil for a package that plays none. Package model always
// begins with the first.
func seedFlags(pkg string, first, count int) []string {
	switch pkg {
	case modelPackage:
		return []string{"-histories=" + strconv.Itoa(count)}
	case simPackage, strongPackage:
		return []string{"-sim.first=" + strconv.Itoa(first), "-sim.histories=" + strconv.Itoa(count)}
	}
	return nil
}

// seedOf finds the seed in what a failed test says, 0 when there is none.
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
