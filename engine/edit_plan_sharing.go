package engine

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/kvnode/kvnode/kv"
)

// planWait is how long a reader waits for another's run of the same plan.
const planWait = time.Second

var errPlanBusy = errors.New("these versions are still being merged: read again")

// runningPlans lets the readers of the same siblings share one run of a plan, which may be long. The
// zero value is ready, and safe for concurrent use.
type runningPlans struct {
	mu sync.Mutex
	m  map[runningPlan]planWaiters
}

type runningPlan struct {
	key   string
	input viewInput
}

// planWaiters describes the readers that have found a plan running.
type planWaiters struct {
	// ended is nil until somebody waits, and closed when the run has ended.
	ended chan struct{}
	// hasGivenUp is set once one of them has been shown the key as unavailable.
	hasGivenUp bool
}

// begin reports whether the caller is to run the plan, and must then call end. Otherwise it has waited for
// another's run, whose result is then cached unless that has failed.
func (r *runningPlans) begin(ctx context.Context, id runningPlan) (isFirst bool, err error) {
	other := r.join(id)
	if other == nil {
		return true, nil
	}
	select {
	case <-other:
		return false, nil
	case <-time.After(planWait):
	case <-ctx.Done():
	}
	return false, r.giveUp(id)
}

// join returns the channel of a run that is in progress. If there is none, it registers the caller's.
func (r *runningPlans) join(id runningPlan) chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.m == nil {
		r.m = map[runningPlan]planWaiters{}
	}
	waiters, isRunning := r.m[id]
	if isRunning && waiters.ended == nil {
		waiters.ended = make(chan struct{})
	}
	r.m[id] = waiters
	return waiters.ended
}

// giveUp returns errPlanBusy, unless the run has just ended.
func (r *runningPlans) giveUp(id runningPlan) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiters, isRunning := r.m[id]
	if !isRunning {
		return nil
	}
	waiters.hasGivenUp = true
	r.m[id] = waiters
	return errPlanBusy
}

// end reports whether a reader has given up waiting for the run.
func (r *runningPlans) end(id runningPlan) (hasGivenUp bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	waiters := r.m[id]
	if waiters.ended != nil {
		close(waiters.ended)
	}
	delete(r.m, id)
	return waiters.hasGivenUp
}

// runShared is sharedState.run for a plan.
func (sh *sharedState) runShared(ctx context.Context, job Job) view {
	id := runningPlan{job.key, job.input()}
	isFirst, err := job.t.views.running.begin(ctx, id)
	switch {
	case err != nil:
		return latest(job.versions, kv.Unavailable, err.Error())
	case isFirst:
		defer job.endSharedRun(id)
	}
	if v, ok := job.cached(); ok {
		return v
	}
	return sh.run(ctx, job)
}

// endSharedRun announces the key again if a reader has given up. That may have been a watcher or the feed of a device,
// which would otherwise show the newest sibling until the key is next written.
func (j Job) endSharedRun(id runningPlan) {
	if j.t.views.running.end(id) {
		j.t.log.Rejudge(j.key)
	}
}
