package device

import (
	"context"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/kv"
)

const (
	// A step takes no further task once it has maxStepTasks, or has maxStepBytes to store.
	maxStepTasks = 1024
	maxStepBytes = 4 << 20
	// reloadInterval is how often an idle device tries to load its queue after a failure.
	reloadInterval = time.Second
)

// step is what the tasks of one commit work with.
type step struct {
	queue    *queue.Queue
	snapshot *follower.Snapshot
	schemas  schemas
	merge    func(feed.Access, string, queue.Sides) (queue.Merged, bool) // Config.Merge
	now      queue.Time
	// copyTime is the same point in time on the follower's clock.
	copyTime time.Duration

	changes queue.Changes
	bytes   int
	// hasUndoneWrite ends the step, since its snapshot shows that write in place of the copy's entry.
	hasUndoneWrite bool
}

// add notes changes of the queue that the step has to store.
func (s *step) add(c queue.Changes) {
	s.changes.Records = append(s.changes.Records, c.Records...)
	s.changes.Keys = append(s.changes.Keys, c.Keys...)
	s.changes.Blocked = append(s.changes.Blocked, c.Blocked...)
	for _, r := range c.Records {
		s.bytes += len(r.Value)
	}
}

// addEdits is add for changes that may undo a write: those of a client's edit, or of a refusal that finds a correction.
func (s *step) addEdits(c queue.Changes) {
	merges := s.mergeBlocked()
	s.add(c)
	s.add(merges)
	for _, key := range slices.Concat(c.Keys, merges.Keys) {
		if _, isQueued := s.queue.Shown(key); !isQueued {
			s.hasUndoneWrite = true
		}
	}
}

// task is a caller's work on the queue.
type task struct {
	run func(*step) error
	// err may be read once done is closed.
	err  error
	done chan struct{}
}

// condition reports whether a wait is over, and its result. If it is not over, the error is the one to
// return on a timeout.
type condition func(*step) (isOver bool, _ error)

// waiter has a condition that is checked after each commit.
type waiter struct {
	check  condition
	result chan error
}

// do runs a function in a step, and returns when its changes are stored and shown. Once a step has taken
// the function, do ignores ctx, so that the caller learns the outcome.
func (d *Device) do(ctx context.Context, run func(*step) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	t := &task{run: run, done: make(chan struct{})}
	select {
	case d.tasks <- t:
		<-t.done
		return t.err
	case <-d.stopped:
		return errClosed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// await runs begin in a step, and waits until the condition that it returns is met.
func (d *Device) await(ctx context.Context, begin func(*step) condition) error {
	w := &waiter{result: make(chan error, 1)}
	// Even a wait of a millisecond ends with the condition's own error, which says what is pending.
	err := d.do(context.WithoutCancel(ctx), func(s *step) error {
		w.check, d.waiters = begin(s), append(d.waiters, w)
		return nil
	})
	if err != nil {
		return err
	}
	select {
	case err := <-w.result:
		return err
	case <-d.stopped:
		return errClosed
	case <-ctx.Done():
	}
	return d.do(context.WithoutCancel(ctx), func(s *step) error {
		d.waiters = slices.DeleteFunc(d.waiters, func(other *waiter) bool { return other == w })
		isOver, err := w.check(s)
		if isOver {
			return err
		}
		return reword.As(err.Error(), err, ctx.Err())
	})
}

func (d *Device) runSteps(ctx context.Context) {
	for {
		var reload <-chan time.Time
		if d.queue == nil {
			reload = time.After(reloadInterval)
		}
		select {
		case <-ctx.Done():
			return
		case t := <-d.tasks:
			d.runStep(t)
		case <-d.needsStep:
			d.runStep(nil)
		case <-reload:
			d.runStep(nil)
		}
	}
}

// runStep runs a task, which may be nil, and those that are waiting behind it.
func (d *Device) runStep(next *task) {
	if err := d.maybeReload(); err != nil {
		if next != nil {
			next.err = err
			close(next.done)
		}
		return
	}
	s := &step{queue: d.queue, schemas: d.schemas, merge: d.cfg.Merge}
	d.copyChanges.passTo(s.queue)
	d.refresh(s)
	var tasks []*task
	for ; next != nil; next = d.nextTask(s, len(tasks)) {
		d.refresh(s)
		next.err, tasks = next.run(s), append(tasks, next)
	}
	if merges := s.mergeBlocked(); len(merges.Keys) > 0 {
		s.add(merges)
		d.hasWork.raise() // a refused write may have been corrected
	}
	err := d.commit(s)
	if confirmed := s.snapshot.Confirmed(); err == nil && len(confirmed) > 0 {
		d.follower.Release(confirmed)
	}
	if err == nil && s.snapshot.Core != (follower.Core{}) {
		d.follower.AskAbout(slices.Collect(s.queue.Awaited()))
	}
	for _, t := range tasks {
		if t.err == nil {
			t.err = err
		}
		close(t.done)
	}
}

// refresh gives a step the current snapshot, which is at least as new as any that a task's caller has
// read. The queue drops the delivered writes that it contains.
func (d *Device) refresh(s *step) {
	s.now, s.copyTime = d.now(), d.follower.Now()
	current := d.follower.Snapshot()
	if current == s.snapshot {
		return
	}
	s.snapshot = current
	if current.Core != (follower.Core{}) { // before any task can send a write, whose time is then final
		s.add(s.queue.ObserveTime(s.clusterTime(), s.now))
	}
	for table, t := range current.SendTimes() {
		s.queue.ObserveSendTime(table, t)
	}
	s.add(s.queue.Confirm(current.Confirmed()...))
	if current.Core != d.confirmingCore {
		// The last core had the write for which a save waits, but this one may lack it.
		d.confirmingCore = current.Core
		s.queue.ForgetConfirmations()
	}
	if _, hasWrites := s.queue.Due(s.now); hasWrites && len(current.Confirmed()) > 0 {
		d.hasWork.raise() // a write may have waited for a confirmation
	}
}

// nextTask returns a task that is waiting and fits into the step, or nil.
func (d *Device) nextTask(s *step, numTasks int) *task {
	if isFull := numTasks >= maxStepTasks || s.bytes >= maxStepBytes; isFull || s.hasUndoneWrite {
		return nil
	}
	select {
	case t := <-d.tasks:
		return t
	default:
		return nil
	}
}

// commit stores the changes of a step, and then lets them take effect.
func (d *Device) commit(s *step) error {
	if len(s.changes.Records) > 0 {
		if err := d.cfg.Queue.Commit(s.changes.Records); err != nil {
			d.keysToRefresh, d.queue = slices.AppendSeq(s.changes.Keys, d.queue.Keys()), nil
			d.noteFailure(err)
			return reword.As("not acknowledged: the device's disk has failed, and may or may not have stored the change: "+err.Error(), kv.ErrNotAcknowledged)
		}
	}
	d.show(s.changes.Keys)
	d.publishState()
	d.waiters = slices.DeleteFunc(d.waiters, func(w *waiter) bool {
		isOver, err := w.check(s)
		if isOver {
			w.result <- err
		}
		return isOver
	})
	for _, w := range s.changes.Blocked {
		if d.cfg.OnBlocked != nil {
			d.cfg.OnBlocked(w)
		}
	}
	return nil
}

// maybeReload replaces a discarded queue with what the store has.
func (d *Device) maybeReload() error {
	if d.queue != nil {
		return nil
	}
	if err := d.load(); err != nil {
		d.noteFailure(err)
		return d.Problem()
	}
	d.show(slices.AppendSeq(d.keysToRefresh, d.queue.Keys()))
	d.keysToRefresh = nil
	d.endsBackoff.raise()
	return nil
}

// noteFailure publishes a failure of the store, and ends all waits with it.
func (d *Device) noteFailure(cause error) {
	s := *d.state.Load()
	s.failure = reword.As("device not ready: it cannot store pending writes, so check its disk: "+cause.Error(), kv.ErrNotReady)
	d.state.Store(&s)
	for _, w := range d.waiters {
		w.result <- s.failure
	}
	d.waiters = nil
}
