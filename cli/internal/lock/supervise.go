package lock

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/kvnode/kvnode/cli/internal/shell"
	"github.com/kvnode/kvnode/kv"
)

const (
	// pollInterval is how often a job is checked for changes that the system does not report.
	pollInterval = 20 * time.Millisecond
	// maxGrace limits the time between SIGTERM and SIGKILL, which is a tenth of the time to live.
	maxGrace = 10 * time.Second
	// signalDelay is how long to wait for a signal after the context has ended. A signal within
	// that time is taken to be the cause, so the job gets no additional SIGTERM.
	signalDelay = 500 * time.Millisecond
)

// supervise runs a command as a job, and returns its outcome once the job has stopped. It prints
// nothing, because a blocked stderr must not keep it from stopping the job.
func supervise(ctx context.Context, cmd *exec.Cmd, l kv.Lock, ttl time.Duration) error {
	signals := make(chan os.Signal, 8)
	for _, s := range caughtSignals() {
		if !signal.Ignored(s) { // under nohup, the command must ignore SIGHUP too
			signal.Notify(signals, s)
		}
	}
	defer signal.Stop(signals)
	if err := l.Err(); err != nil {
		return err
	}
	if ctx.Err() != nil {
		return interrupted(ctx)
	}
	cmd.WaitDelay = time.Second // for pipes that a process outside the job keeps open
	j, err := startJob(cmd)
	if err != nil {
		return cannotRun(err)
	}
	exited, code := make(chan struct{}), 0
	go func() {
		defer close(exited)
		code = j.wait()
	}()
	forwardSignals(ctx, j, signals, exited, l.Context().Done())
	stop(j, min(ttl/10, maxGrace, time.Until(l.Expires())/2))
	<-exited
	j.close()
	if code == 0 {
		return nil
	}
	return &shell.ExitError{Code: code}
}

// forwardSignals returns when the command has exited or the lock is lost. If ctx ends without a
// signal, which happens in programs that embed the command line, the job gets SIGTERM.
func forwardSignals(ctx context.Context, j *job, signals <-chan os.Signal, exited, lost <-chan struct{}) {
	canceled := ctx.Done()
	var terminate <-chan time.Time
	for {
		select {
		case s := <-signals:
			if s == os.Interrupt || s == syscall.SIGTERM {
				canceled, terminate = nil, nil
			}
			j.signal(s)
		case <-canceled:
			canceled, terminate = nil, time.After(signalDelay)
		case <-terminate:
			j.signal(syscall.SIGTERM)
		case <-exited:
			return
		case <-lost:
			return
		}
	}
}

// stop asks the remaining processes of a job to exit, and kills them after the grace period.
func stop(j *job, grace time.Duration) {
	j.signal(syscall.SIGTERM)
	for began := time.Now(); j.isRunning(); <-time.After(pollInterval) {
		if time.Since(began) >= grace {
			j.signal(os.Kill)
			return
		}
	}
}
