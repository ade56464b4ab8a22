// Command bench runs the same work on kvnode, Redis, etcd and NATS's key-value store, compares the
// results with kvnode's targets, and writes the published figures. It runs on Linux, from this
// folder; see internal/dev/bench/README.md.
//
// A row is one kind of work, and a trial is a row on one system. The speed of a shared machine
// changes from minute to minute, so all clusters of a row keep running, and each round loads one
// after another for a fraction of a second. Figures are only divided by those of the same round,
// and the report has the median of these paired ratios.
//
// Each trial has a worker process of its own, so a crash or a hang costs one trial, and no system
// inherits another's heap.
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
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		_, _ = fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// The first arguments with which the program starts itself.
const (
	roleWorker = "worker"
	roleFloor  = "floor"
)

func run(ctx context.Context, args []string, out, talk io.Writer) error {
	switch {
	case len(args) == 2 && args[0] == roleWorker:
		return runWorker(ctx, args[1], os.Stdin, out)
	case len(args) == 3 && args[0] == roleFloor:
		return serveFloor(ctx, args[1], args[2])
	}
	o, err := parseOptions(args, talk)
	if err != nil {
		return err
	}
	if o.From != "" {
		r, err := loadReport(o.From)
		if err != nil {
			return err
		}
		return present(o, r, out)
	}
	trials, err := o.trials(ctx)
	if err != nil {
		return err
	}
	if o.List {
		_, err := io.WriteString(out, listOf(trials))
		return err
	}
	return compare(ctx, o, trials, out, talk)
}

// compare runs the trials and reports what was measured, also after failures or an interrupt.
func compare(ctx context.Context, o options, trials []trial, out, talk io.Writer) (err error) {
	if o.Dir, err = os.MkdirTemp(o.Dir, "kvnode-bench-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.Dir)) }()
	if o.Dir, err = filepath.Abs(o.Dir); err != nil {
		return err
	}
	code, versions := commit(ctx), o.Programs.prepare(ctx, trials, o.Dir, talk)
	s := schedule{options: o, talk: talk, start: startWorker}
	r := newReport(o, trials, s.run(ctx, trials))
	r.Commit, r.Machine, r.Versions = code, machine(), versions
	return errors.Join(r.save(o.JSON), present(o, r, out), r.failure(), ctx.Err())
}

// present prints a report, and publishes it if the flags ask for that.
func present(o options, r report, out io.Writer) error {
	_, err := io.WriteString(out, r.markdown())
	if o.Publish != "" {
		err = errors.Join(err, newPublication(r).publish(o.Publish, o.Partial))
	}
	return err
}
