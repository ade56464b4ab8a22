package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// grace is the time that a worker has to report its timeout, or to exit, before it is killed.
const grace = 5 * time.Second

// assignment is the argument of a worker.
type assignment struct {
	Options options
	Trial   trialID
	// Dir is for the files of this worker alone.
	Dir string
}

// worker is a child process that has the clients of one trial, and whose children are the servers.
// For each byte of its input it measures one round, and writes the sample as JSON.
type worker struct {
	assignment

	cmd      *exec.Cmd
	requests io.WriteCloser
	samples  *json.Decoder
}

func startWorker(ctx context.Context, o options, id trialID) (_ sampler, err error) {
	w, program := &worker{Options: o, Trial: id}, thisProgram
	for _, b := range o.bases() {
		if system, ok := strings.CutSuffix(id.System, baseSeparator+b.name()); ok {
			if w.Trial.System = system; !id.needsOnlyServer() {
				program = b.program("bench")
			}
			w.Options.Programs.KVNode, w.Options.Profile = b.program("kvnode"), ""
		}
	}
	if w.Dir, err = os.MkdirTemp(o.Dir, "worker-"); err != nil {
		return nil, err
	}
	argument, err := json.Marshal(w.assignment)
	if err != nil {
		return nil, err
	}
	w.cmd = command(ctx, program, roleWorker, string(argument))
	w.cmd.Stderr, w.cmd.Env = os.Stderr, append(w.cmd.Env, "TMPDIR="+w.Dir)
	if w.requests, err = w.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := w.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	w.samples = json.NewDecoder(out)
	return w, w.cmd.Start()
}

func (w *worker) sample() (got sample) {
	watchdog := w.killAfter(w.Options.Timeout + grace)
	_, err := io.WriteString(w.requests, "\n")
	switch err := errors.Join(err, w.samples.Decode(&got)); {
	case !watchdog.Stop():
		return sample{Error: fmt.Sprint("no result within ", w.Options.Timeout)}
	case err != nil:
		return sample{Error: fmt.Sprint("the worker has crashed: ", err)}
	}
	return got
}

// close ignores errors: sample has reported a crash, and the run removes the files that are left.
func (w *worker) close() {
	defer w.killAfter(grace).Stop()
	_ = w.requests.Close()
	_ = w.cmd.Wait()
	_ = os.RemoveAll(w.Dir)
}

func (w *worker) killAfter(d time.Duration) *time.Timer {
	return time.AfterFunc(d, func() { _ = w.cmd.Process.Kill() }) // it may have exited
}

// runWorker is the child's side. Clients and nodes in this process are not closed; they end with it.
func runWorker(ctx context.Context, argument string, in io.Reader, out io.Writer) error {
	var a assignment
	if err := json.Unmarshal([]byte(argument), &a); err != nil {
		return fmt.Errorf("read the assignment: %w", err)
	}
	trials := allTrials(a.Options)
	i := slices.IndexFunc(trials, func(t trial) bool { return t.trialID == a.Trial })
	if i < 0 {
		return fmt.Errorf("this build has no row %s for %s", a.Trial.Row, a.Trial.System)
	}
	s := &site{options: a.Options, dir: a.Dir}
	defer s.close()
	for {
		if n, _ := in.Read(make([]byte, 1)); n == 0 {
			return nil
		}
		if err := json.NewEncoder(out).Encode(s.try(ctx, trials[i])); err != nil {
			return err
		}
	}
}
