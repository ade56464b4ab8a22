//go:build unix

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const (
	// logDir has the output of each step's last run, as NAME.log.
	logDir = "bin/checks"
	// cleanupTime is how long a step may clean up after it has been told to stop.
	cleanupTime = 10 * time.Second
)

// errNeeds means that a step could not run because one that it needs has failed.
var errNeeds = errors.New("it needs")

// runner runs steps one after another, each at most once.
type runner struct {
	project
	installer  *installer
	seed       string
	goPackages []string
	isRelease  bool
	stopsEarly bool
	// afterStep, if set, gets each result that is the step's own: not if it was interrupted, or lacked
	// what it needs.
	afterStep func(context.Context, *job) error

	began   time.Time
	jobs    []*job
	skipped []string
}

// job is one run of a step.
type job struct {
	step
	script string
	log    string
	took   time.Duration
	err    error
}

// runAll runs the steps, and then finishes the run.
func (r *runner) runAll(ctx context.Context, steps []step) error {
	for _, s := range steps {
		r.run(ctx, s)
	}
	return r.finish(ctx)
}

// run runs a step after those that it needs.
func (r *runner) run(ctx context.Context, s step) {
	for _, next := range r.pending(s) {
		if ctx.Err() != nil || r.stopsEarly && r.hasFailed() {
			r.skipped = append(r.skipped, s.Name)
			return
		}
		r.runJob(ctx, next)
	}
}

// pending returns what run would still have to do for a step.
func (r *runner) pending(s step) []step {
	return slices.DeleteFunc(r.list.withNeeds(s), func(s step) bool { return r.job(s.Name) != nil })
}

// finish prints the report. It returns errFailed if a step has failed, or the run was cut short.
func (r *runner) finish(ctx context.Context) error {
	r.report(context.Cause(ctx))
	if ctx.Err() != nil || r.hasFailed() {
		return errFailed
	}
	return nil
}

// job returns the run of a step, or nil.
func (r *runner) job(name string) *job {
	for _, j := range r.jobs {
		if j.Name == name {
			return j
		}
	}
	return nil
}

func (r *runner) hasFailed() bool {
	return slices.ContainsFunc(r.jobs, func(j *job) bool { return j.err != nil })
}

func (r *runner) runJob(ctx context.Context, s step) {
	j := &job{step: s, script: s.Run, log: logDir + "/" + s.Name + ".log"}
	if r.isRelease {
		j.script = s.releaseScript()
	}
	r.jobs = append(r.jobs, j)
	r.out.printf("\n==> %s: %s\n", s.Name, s.About)
	if err := r.prepare(ctx, j); err != nil {
		j.err = fmt.Errorf("not run: %w", err)
	} else {
		began := time.Now()
		j.err = r.execute(ctx, j)
		j.took = time.Since(began)
	}
	r.out.printf("%s<== %s\n", r.logOf(j), j)
	if r.afterStep != nil && ctx.Err() == nil && !errors.Is(j.err, errNeeds) {
		j.err = errors.Join(j.err, r.afterStep(ctx, j))
	}
}

// prepare empties a job's log, and installs its packages.
func (r *runner) prepare(ctx context.Context, j *job) error {
	if err := r.repo.write(j.log, ""); err != nil {
		return err
	}
	for _, name := range j.Needs {
		if r.job(name).err != nil {
			return fmt.Errorf("%w %s", errNeeds, name)
		}
	}
	return r.installer.install(ctx, r.out, j.Packages)
}

// execute runs a step's command in a process group of its own, so that all its processes stop with it.
func (r *runner) execute(ctx context.Context, j *job) error {
	packages, err := r.packagesFor(ctx, j.step, r.goPackages)
	if err != nil {
		return err
	}
	log, err := os.OpenFile(r.repo.path(j.log), os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }() // only the command has written to it
	if j.Limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, j.Limit, fmt.Errorf("not finished after %v", j.Limit))
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", j.script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = string(r.repo), log, log
	cmd.Env = append(cmd.Environ(), "KVNODE="+r.repo.path("bin/kvnode"), "SEED="+r.seed, "DEBIAN_FRONTEND=noninteractive",
		"GO_PACKAGES="+strings.Join(packages, " "), "ONLY_CHANGED="+strconv.FormatBool(!slices.Contains(r.goPackages, allPackages)))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return stopGroup(cmd.Process.Pid) }
	if err := cmd.Run(); ctx.Err() == nil {
		return err
	}
	return context.Cause(ctx)
}

// stopGroup asks a process group to stop, and kills what is left of it after cleanupTime.
func stopGroup(id int) error {
	if err := syscall.Kill(-id, syscall.SIGTERM); err != nil {
		return err
	}
	poll := time.NewTicker(50 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(cleanupTime); time.Now().Before(deadline); <-poll.C {
		if isGone := syscall.Kill(-id, 0) != nil; isGone {
			return nil
		}
	}
	return syscall.Kill(-id, syscall.SIGKILL)
}
