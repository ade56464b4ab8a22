package continuous

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/kv"
)

const (
	// maxPrunePause is the time between two removals of a generation. The cluster's clock must have run without a jump for
	// that long, so a shorter jump removes nothing.
	maxPrunePause = time.Hour
	// A generation that seems long overdue means downtime, or a clock that stays wrong. It waits for doubtfulPauses pauses.
	doubtfulPauses = 8
	// toleratedFullDelay is how long full backups may fail before the backup counts as behind.
	toleratedFullDelay = time.Hour
	// maxClockSkew is the largest change of the cluster's clock against this process's that does not count as a jump.
	maxClockSkew = 10 * time.Minute
	// retryRounds is the number of intervals after which a failed task is tried again.
	retryRounds = 30
)

// maintenance takes the full backups and removes the old ones, in one background task at a time. Its fields belong to the
// goroutine that calls Follower.Round.
type maintenance struct {
	follower *Follower

	task task
	// fullFailure is the error of the latest full backup, until another has succeeded.
	fullFailure error

	// isFullWanted is the operator's wish for a full backup.
	isFullWanted bool
	// full is a full backup that no entry names yet.
	full *fullBackup
	// oldest is the oldest generation to keep. The files of those before sweptUntil have been removed.
	oldest     generation
	sweptUntil uint64
	numDoubts  int

	nextFull, nextSweep, nextPrune time.Time
	// clusterTime is that of the latest increment, and seenAt this process's time then.
	clusterTime, seenAt time.Time
}

type fullBackup struct {
	stream stream
	after  uint64
}

// needsEntry reports whether a task has a result that the log must record.
func (m *maintenance) needsEntry() bool {
	return m.full != nil || m.oldest.First > m.follower.end.last.Oldest
}

func (m *maintenance) noteEntry(e *entry) {
	if m.full != nil && e.Generation.First > m.full.after {
		m.full = nil
	}
}

// stop ends the task, and forgets all results, which may not apply to what the log has become.
func (m *maintenance) stop() {
	m.task.stop()
	*m = maintenance{follower: m.follower, isFullWanted: m.isFullWanted}
}

// startIfDue must be called between rounds. isCurrent says that the last one has succeeded.
func (m *maintenance) startIfDue(ctx context.Context, clusterTime time.Time, isCurrent bool) {
	now, pause := time.Now(), min(maxPrunePause, m.follower.cfg.FullEvery/(2*doubtfulPauses))
	if m.seenAt.IsZero() || (clusterTime.Sub(m.clusterTime)-now.Sub(m.seenAt)).Abs() > maxClockSkew {
		m.nextPrune = now.Add(pause)
	}
	m.clusterTime, m.seenAt = clusterTime, now
	switch {
	case m.task.isRunning():
		// It is the only one at a time.
	case m.oldest.After > m.sweptUntil && !now.Before(m.nextSweep):
		m.startSweep(ctx)
	case isCurrent && m.isFullDue() && !now.Before(m.nextFull):
		m.startFull(ctx)
	case !now.Before(m.nextPrune):
		m.nextPrune = now.Add(pause)
		m.startChoosingOldest(ctx)
	}
}

func (m *maintenance) retryTime() time.Time {
	return time.Now().Add(retryRounds * m.follower.cfg.Interval)
}

func (m *maintenance) isFullDue() bool {
	last := m.follower.end.last
	mayHaveChanged := last.LastChange > last.Generation.After || len(last.Summary.OnlyInFull) > 0
	isOld := m.clusterTime.Sub(time.UnixMilli(last.Generation.Began)).Abs() >= m.follower.cfg.FullEvery
	return m.isFullWanted || m.follower.checker.wantsFull() || mayHaveChanged && isOld
}

// overdue returns for how long a full backup has been due, if it keeps failing.
func (m *maintenance) overdue() time.Duration {
	if m.fullFailure == nil {
		return 0
	}
	late := m.clusterTime.Sub(time.UnixMilli(m.follower.end.last.Generation.Began)) - m.follower.cfg.FullEvery
	if late < toleratedFullDelay {
		return 0
	}
	return late
}

func (m *maintenance) startFull(ctx context.Context) {
	f := m.follower
	after, position := f.end.number, f.position
	u := &upload{follower: f, isBeside: true, skipsLost: errors.Is(m.fullFailure, kv.ErrContentLost)}
	m.task.start(ctx, func(ctx context.Context) func() error {
		stored, err := f.storeFull(ctx, u, after, position)
		return func() error {
			if err != nil {
				m.nextFull = m.retryTime()
				m.fullFailure = fmt.Errorf("take a full backup: %w", err)
				return m.fullFailure
			}
			m.fullFailure = nil
			m.full = &fullBackup{stored, after}
			return nil
		}
	})
}

func (f *Follower) storeFull(ctx context.Context, u *upload, after uint64, position increment.Position) (stream, error) {
	a, err := ask(ctx, f.cfg.Node, increment.Request{Operation: increment.Full, Since: increment.Position{Origins: position.Origins}})
	if err != nil {
		return stream{}, err
	}
	defer a.spool.close()
	// The increments rely on these tables. Another node, for example, would have answered with its own local tables.
	for name, had := range position.Tables {
		if has := a.summary.Position.Tables[name]; has.ID != had.ID || has.HistoryID != had.HistoryID {
			return stream{}, errors.New("table " + name + " was replaced just as it began")
		}
	}
	u.answer = a
	return u.run(ctx, after+1)
}

func (m *maintenance) startChoosingOldest(ctx context.Context) {
	cfg, last, now := m.follower.cfg, *m.follower.end.last, m.clusterTime
	last.Oldest = max(last.Oldest, m.oldest.First)
	m.task.start(ctx, func(ctx context.Context) func() error {
		all, err := cfg.Destination.generations(ctx, &last)
		return func() error {
			if err != nil {
				return fmt.Errorf("look for old backups: %w", err)
			}
			m.chooseOldest(all, now)
			return nil
		}
	})
}

// chooseOldest gives up at most one of the generations, which are listed as by Destination.generations.
func (m *maintenance) chooseOldest(all []*entry, now time.Time) {
	cfg := m.follower.cfg
	m.oldest = all[len(all)-1].Generation
	switch overdue := timeSinceOldestEnded(all, now) - cfg.Keep; {
	case overdue < 0:
		m.numDoubts = 0
	case overdue > max(cfg.FullEvery, maxPrunePause) && m.numDoubts+1 < doubtfulPauses:
		m.numDoubts++
	default:
		m.numDoubts = 0
		m.oldest = all[len(all)-2].Generation
	}
}

func (m *maintenance) startSweep(ctx context.Context) {
	f, oldest := m.follower, m.oldest
	f.used.begin()
	m.task.start(ctx, func(ctx context.Context) func() error {
		defer f.used.end()
		err := f.cfg.Destination.sweep(ctx, oldest, &f.used)
		return func() error {
			if err != nil {
				m.nextSweep = m.retryTime()
				return fmt.Errorf("remove old backups: %w", err)
			}
			m.sweptUntil = oldest.After
			f.cfg.Log.Info("removed old backups", "before", FormatTime(time.UnixMilli(oldest.Began)))
			return nil
		}
	})
}
