package continuous

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/kv"
)

const (
	reportInterval = 10 * time.Second
	// repeatedWarning is the time after which a lasting failure is logged again.
	repeatedWarning = time.Minute
	// unknownLag is assumed for a destination that has never been read, or is damaged. The cluster counts that as behind.
	unknownLag = 2 * time.Minute
)

// Reporter tells the cluster how its backup is doing.
type Reporter interface {
	ReportBackup(ctx context.Context, r kv.BackupReport) error
}

// status is the outcome of the latest round.
type status struct {
	// current is when the destination was last known to have everything.
	current time.Time
	// advice is about something that does not endanger the backup.
	problem, advice error
}

func (s *status) isStandby() bool { return errors.Is(s.problem, ErrStandby) }

// Run makes a round in every interval until ctx is done, and then a last one. It returns early only if isFatal is true of
// the error of the first round, which is then a mistake in the settings.
func (f *Follower) Run(ctx context.Context, to Reporter, isFatal func(error) bool) error {
	defer f.Close()
	r := runner{follower: f, to: to, changed: make(chan struct{}, 1)}
	reporting, stopReporting := context.WithCancel(ctx)
	var reporter sync.WaitGroup
	reporter.Go(func() { r.report(reporting) })
	defer reporter.Wait()
	defer stopReporting()

	for isFirst := true; ctx.Err() == nil; isFirst = false {
		began := time.Now()
		err := f.Round(ctx)
		if isFirst && err != nil && isFatal(err) {
			return err
		}
		// A follower that has just started, or taken over, should not call a damaged backup current.
		f.checker.task.await(min(f.cfg.Interval-time.Since(began), reportInterval))
		if ctx.Err() == nil {
			r.note(began, err)
		}
		wait.Sleep(ctx, f.pauseAfter(time.Since(began), err))
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportInterval)
	defer cancel()
	if err := f.Round(last); err != nil {
		f.cfg.Log.Warn("stopped without the latest changes", "error", err)
	}
	return nil
}

// pauseAfter spares the node an unbroken series of large increments that the destination refuses.
func (f *Follower) pauseAfter(took time.Duration, err error) time.Duration {
	if err != nil {
		return f.cfg.Interval
	}
	return max(f.cfg.Interval-took, 0)
}

// runner logs and reports the outcomes of rounds. It reports from a goroutine of its own, since a round can take hours.
type runner struct {
	follower *Follower
	to       Reporter
	status   atomic.Pointer[status]
	changed  chan struct{}
	warned   time.Time
}

func (r *runner) note(began time.Time, err error) {
	log, previous, next := r.follower.cfg.Log, r.status.Load(), r.statusAfter(began, err)
	r.status.Store(next)
	hasChanged := previous == nil || (previous.problem == nil) != (next.problem == nil) || previous.isStandby() != next.isStandby()
	switch {
	case next.isStandby() && hasChanged:
		log.Info("another follower writes to this destination, so this one stands by")
	case next.isStandby():
		// That can last for months, and is not a problem.
	case next.problem == nil && hasChanged:
		log.Info("the backup is current", "destination", r.follower.cfg.Destination.Store.String())
	case next.problem != nil && (hasChanged || time.Since(r.warned) >= repeatedWarning):
		r.warned = time.Now()
		log.Warn("the backup has a problem, and keeps trying", "error", next.problem)
	}
	if hasChanged && len(r.changed) == 0 {
		r.changed <- struct{}{}
	}
}

// statusAfter describes a round that has returned err.
func (r *runner) statusAfter(began time.Time, err error) *status {
	f := r.follower
	s := &status{current: began.Add(-f.maintenance.overdue()), advice: f.checker.advice()}
	s.problem = cmp.Or(err, f.checker.problem(), f.maintenance.fullFailure, f.maintenance.task.failure)
	switch {
	case s.isStandby():
		s.current = r.timeOfLastEntry()
	case f.checker.damage != nil:
		if cause := cmp.Or(err, f.maintenance.fullFailure); cause != nil {
			s.problem = fmt.Errorf("%w, but has failed: %w", f.checker.damage, cause)
		}
		s.current = slices.MinFunc([]time.Time{r.lastCurrent(), began.Add(-unknownLag)}, time.Time.Compare)
	case err != nil:
		s.current = r.lastCurrent()
	}
	return s
}

// lastCurrent does not count from the start of the process, or a follower that keeps restarting would seem current.
func (r *runner) lastCurrent() time.Time {
	if previous := r.status.Load(); previous != nil {
		return previous.current
	}
	return r.timeOfLastEntry()
}

func (r *runner) timeOfLastEntry() time.Time {
	if last := r.follower.end.last; last != nil && last.Head.Time().Before(time.Now()) {
		return last.Head.Time()
	}
	return time.Now().Add(-unknownLag)
}

func (r *runner) report(ctx context.Context) {
	ticker := time.NewTicker(reportInterval)
	defer ticker.Stop()
	for hasFailed := false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		case <-r.changed:
		}
		s := r.status.Load()
		if s == nil || s.isStandby() {
			continue // the cluster notices if no follower reports
		}
		err := r.send(ctx, s)
		if isNews := err != nil && !hasFailed && s.problem == nil; isNews && ctx.Err() == nil {
			r.follower.cfg.Log.Warn("the cluster cannot monitor this backup", "error", err)
		}
		hasFailed = err != nil
	}
}

func (r *runner) send(ctx context.Context, s *status) error {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	report := kv.BackupReport{Destination: r.follower.cfg.Destination.Store.String(), Behind: time.Since(s.current)}
	if problem := cmp.Or(s.problem, s.advice); problem != nil {
		report.Problem = problem.Error()
	}
	if r.to.ReportBackup(ctx, report) == nil {
		return nil
	}
	return r.to.ReportBackup(ctx, report) // the node may just have closed an unused connection
}
