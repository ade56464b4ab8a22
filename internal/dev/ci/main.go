//go:build unix

// Command ci runs the project's checks. Start it as .ci/run.
//
// All checks are steps in one list, .ci/steps.yaml (list.go). The gate is the part of the list that
// CI runs. It is the same for every commit, and has one deadline.
//
// All other steps are long steps, which together take more than an hour. They wait in a queue,
// .ci/passed, with the one that passed longest ago at the front (queue.go). "make long" works on
// that queue for a given time. "make release" runs those that have not passed on their present
// inputs, and the gate (release.go). A step's inputs are the files that it reaches through Go's imports
// and through the paths in scripts and tests (inputs.go). The steps that test all Go packages are split
// into parts, each with its own pass (parts.go).
//
// A step is a shell command with a log file (runner.go). It runs once and is never retried. The
// report ends with the line "N passed, N failed, N skipped" (report.go).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const usage = `Usage: .ci/run                      the gate, which CI runs
       .ci/run --check              what must pass before a push; stops at the first failure
       .ci/run --long MINUTES       the stalest long step, and then those that fit into the time
       .ci/run STEP...              these steps, and those that they need
       .ci/run --release            the long steps that have not passed on their present inputs, and the gate
       .ci/run --release STEP...    these steps, as a release runs them, even if they have passed
       .ci/run --affected PATH...   list the long steps that depend on these files, with their last times
       .ci/run --list               explain the steps

The result of a long step goes to .ci/passed, unless the work tree has uncommitted changes.
SEED=N sets the first seed of the simulations that do not use fixed ones.
`

// errFailed means that a step has failed, which the report has already said.
var errFailed = errors.New("a step failed")

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	code := run(ctx, ".", os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

// run is main with its environment passed in. It returns the exit code: 1 if a step has failed, and
// 2 if the arguments or the list are wrong.
func run(ctx context.Context, root string, args []string, stdout, stderr io.Writer) int {
	err := dispatch(ctx, root, args, printer{stdout})
	switch {
	case err == nil:
		return 0
	case errors.Is(err, flag.ErrHelp):
		printer{stdout}.printf("%s", usage)
		return 0
	case errors.Is(err, errFailed):
		return 1
	}
	printer{stderr}.printf(".ci/run: %v\n", err)
	return 2
}

func dispatch(ctx context.Context, root string, args []string, out printer) error {
	flags := flag.NewFlagSet("ci", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	isCheck, isRelease, isList := flags.Bool("check", false, ""), flags.Bool("release", false, ""), flags.Bool("list", false, "")
	isAffected := flags.Bool("affected", false, "")
	var budget time.Duration
	flags.Func("long", "", func(minutes string) (err error) {
		budget, err = parseMinutes(minutes)
		return err
	})
	if err := flags.Parse(args); err != nil {
		return err
	}
	names := flags.Args()
	takesNames := flags.NFlag() == 0 || *isRelease || *isAffected
	if flags.NFlag() > 1 || len(names) > 0 && !takesNames {
		return errors.New("these arguments cannot be combined: see --help")
	}
	p, err := openProject(root, out)
	if err != nil {
		return err
	}
	if *isAffected {
		return p.affected(ctx, names)
	}
	named, err := p.list.named(names)
	if err != nil {
		return err
	}
	switch {
	case *isCheck:
		return p.check(ctx)
	case budget > 0:
		return p.long(ctx, budget)
	case *isRelease:
		return p.release(ctx, named)
	case *isList:
		p.list.explain(out)
		return nil
	case len(named) > 0:
		return p.runAndRecord(ctx, p.runner(p.commitSeed(ctx)), named)
	}
	return p.gate(ctx)
}

func parseMinutes(text string) (time.Duration, error) {
	_, notNumber := strconv.ParseFloat(text, 64)
	d, err := time.ParseDuration(text + "m")
	if notNumber != nil || err != nil || d <= 0 {
		return 0, errors.New("give a number of minutes above 0, such as 25")
	}
	return d, nil
}

// project is a work tree with its list of steps. Its methods are the modes of the command.
type project struct {
	repo repository
	list list
	out  printer
}

func openProject(root string, out printer) (project, error) {
	root, err := filepath.Abs(root)
	if err != nil {
		return project{}, fmt.Errorf("find the work tree: %w", err)
	}
	l, err := readList(filepath.Join(root, listFile))
	return project{repo: repository(root), list: l, out: out}, err
}

// gate runs what CI runs.
func (p project) gate(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, p.list.Deadline, fmt.Errorf("the gate has not finished after %v", p.list.Deadline))
	defer cancel()
	return p.runner(p.commitSeed(ctx)).runAll(ctx, p.list.in(suiteGate))
}

// check runs what must pass before a push, and tells the steps which packages the push would change.
func (p project) check(ctx context.Context) error {
	r := p.runner(p.commitSeed(ctx))
	r.stopsEarly = true
	r.goPackages = p.repo.unpushedPackages(ctx)
	return r.runAll(ctx, p.list.in(suiteCheck))
}

// long runs the stalest step, however long it takes. It then runs each later step that, by the time of
// its last pass, would end within the budget.
func (p project) long(ctx context.Context, budget time.Duration) error {
	q, err := p.readQueue()
	if err != nil {
		return err
	}
	r := p.runner(p.commitSeed(ctx))
	rec, err := p.newRecorder(ctx)
	if err != nil {
		return err
	}
	r.afterStep = rec.record
	for i, s := range q.order(p.list.in(suiteLong)) {
		pending := r.pending(s)
		// A new step comes first, but must not keep out one that has failed, which has the top line.
		isDue := i == 0 || q.index(s.Name) == 0
		if isDue || time.Since(r.began)+q.estimate(pending) <= budget {
			r.run(ctx, s)
		} else if len(pending) > 0 {
			r.skipped = append(r.skipped, s.Name)
		}
	}
	return r.finish(ctx)
}

func (p project) runAndRecord(ctx context.Context, r *runner, steps []step) error {
	if slices.ContainsFunc(steps, func(s step) bool { return s.isIn(suiteLong) }) {
		rec, err := p.newRecorder(ctx)
		if err != nil {
			return err
		}
		r.afterStep = rec.record
	}
	return r.runAll(ctx, steps)
}

func (p project) runner(seed string) *runner {
	if given := os.Getenv("SEED"); given != "" {
		seed = given
	}
	in := &installer{common: p.list.Packages, isRoot: os.Geteuid() == 0}
	return &runner{project: p, installer: in, seed: seed, goPackages: []string{allPackages}, began: time.Now()}
}

func (p project) commitSeed(ctx context.Context) string { return seedFrom(p.repo.commitNumber(ctx)) }

// seedFrom returns a seed above all that the tests use as fixed ones.
func seedFrom(n uint32) string { return strconv.FormatUint(10_000_000+uint64(n), 10) }

// printer ignores write errors, since there would be nowhere to report them.
type printer struct{ io.Writer }

func (p printer) printf(format string, args ...any) { _, _ = fmt.Fprintf(p.Writer, format, args...) }

// field prints a labelled line of --list, unless it would be empty.
func (p printer) field(label string, values ...string) {
	if text := strings.TrimSpace(strings.Join(values, " ")); text != "" {
		p.printf("    %-9s %s\n", label, strings.ReplaceAll(text, "\n", "\n              "))
	}
}
