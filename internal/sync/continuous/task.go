package continuous

import (
	"context"
	"time"
)

// task runs one job at a time in the background. Its methods and fields belong to the goroutine that calls Follower.Round.
type task struct {
	// done is nil unless a job runs. It gets a function that records the job's result.
	done   chan func() error
	cancel context.CancelFunc
	// failure is the error of the latest job.
	failure error
}

func (t *task) isRunning() bool { return t.done != nil }

func (t *task) start(ctx context.Context, job func(context.Context) (record func() error)) {
	ctx, t.cancel = context.WithCancel(ctx)
	done := make(chan func() error, 1)
	t.done = done
	go func() { done <- job(ctx) }()
}

// collect takes the result of a job that has ended.
func (t *task) collect() {
	select {
	case record := <-t.done:
		t.finish(record)
	default:
	}
}

// await is collect, but gives a running job some time to end.
func (t *task) await(timeout time.Duration) {
	if !t.isRunning() {
		return
	}
	select {
	case record := <-t.done:
		t.finish(record)
	case <-time.After(timeout):
	}
}

func (t *task) finish(record func() error) {
	t.cancel()
	t.done = nil
	t.failure = record()
}

// stop ends the job, and drops its result.
func (t *task) stop() {
	if t.isRunning() {
		t.cancel()
		<-t.done
		t.done = nil
	}
}
