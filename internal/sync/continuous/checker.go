package continuous

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
)

const (
	// checkRounds is the least number of intervals between two checks that find nothing. A check of a large destination
	// is followed by one interval for each filesPerRound files that it has listed, which is one request to S3.
	checkRounds   = 30
	filesPerRound = 1000
	// failedCheckRounds is the number of intervals after which a check is repeated that the store has failed.
	failedCheckRounds = 3
)

// checker decides when the latest state is checked, and asks for a full backup if that cannot be restored. Its fields
// belong to the goroutine that calls Follower.Round, except that the scrubber belongs to a running task.
type checker struct {
	follower *Follower
	scrubber *scrubber
	task     task

	// next is when the next check is due. generation is generation.First in the last one.
	next       time.Time
	generation uint64
	// failingSince is when the first of the checks began that have failed in a row.
	failingSince time.Time
	// damage says why the latest state cannot be restored. Only a check that finds nothing clears it.
	damage error
	// nextRepair is the earliest time of a full backup because of damage. The pause before it grows while those do not
	// help, as when the cluster has lost the same value.
	nextRepair  time.Time
	repairPause time.Duration
	// progress is nil until a check has ended.
	progress *progress
	// keptVersions is the advice of objects.Versioned.
	keptVersions string
}

// isDue needs an intact end of the log.
func (c *checker) isDue() bool {
	mayBeRepaired := c.damage != nil && c.follower.end.last.Generation.First != c.generation
	return !c.task.isRunning() && (mayBeRepaired || !time.Now().Before(c.next))
}

// startIfDue must be called between rounds, while the end of the log is intact.
func (c *checker) startIfDue(ctx context.Context) {
	end, began := c.follower.end, time.Now()
	if !c.isDue() {
		return
	}
	c.task.start(ctx, func(ctx context.Context) func() error {
		numListed, err := c.scrubber.check(ctx, end)
		progress := c.scrubber.progress(err)
		advice, adviceErr := keptVersions(ctx, c.follower.cfg.Destination.Store)
		return func() error {
			if adviceErr == nil {
				c.noteKeptVersions(advice)
			}
			if progress.Since != 0 {
				c.progress = &progress
			}
			return c.note(end.last.Generation.First, began, numListed, err)
		}
	})
}

// note takes the result of a check, and returns its error if that still matters.
func (c *checker) note(generation uint64, began time.Time, numListed int, err error) error {
	switch latest := c.follower.end.last; {
	case err == nil:
		c.noteIntact(numListed)
	case latest == nil || latest.Generation.First != generation:
		// A new generation has begun meanwhile, and the files of this one may have been removed for their age.
		c.next = time.Time{}
		return nil
	default:
		c.noteFailure(began, err, generation)
	}
	c.generation = generation
	return err
}

func keptVersions(ctx context.Context, store objects.Store) (string, error) {
	if versioned, ok := store.(objects.Versioned); ok {
		return versioned.KeptVersions(ctx, logFolder, dataFolder, chunksFolder)
	}
	return "", nil
}

func (c *checker) noteKeptVersions(advice string) {
	if advice != "" && c.keptVersions == "" {
		c.follower.cfg.Log.Warn("the destination never frees removed files", "advice", advice)
	}
	c.keptVersions = advice
}

func (c *checker) inRounds(n int) time.Time {
	return time.Now().Add(time.Duration(n) * c.follower.cfg.Interval)
}

func (c *checker) noteIntact(numListed int) {
	c.next = c.inRounds(max(checkRounds, numListed/filesPerRound))
	c.failingSince = time.Time{}
	c.damage, c.repairPause = nil, 0
}

func (c *checker) noteFailure(began time.Time, err error, generation uint64) {
	cfg := c.follower.cfg
	c.next = c.inRounds(failedCheckRounds)
	if c.failingSince.IsZero() {
		c.failingSince = began
	}
	// A service may answer every read of one file with an internal error. That is as bad as a damaged file.
	isLasting := time.Since(c.failingSince) >= checkRounds*cfg.Interval
	if !isFileError(err) && !isLasting {
		return
	}
	if repairHasFailed := c.damage != nil && generation != c.generation; repairHasFailed {
		c.repairPause = wait.NextPause(2*c.repairPause, cfg.Interval, cfg.FullEvery)
	}
	if isNews := c.damage == nil || generation != c.generation; isNews {
		c.nextRepair = time.Now().Add(c.repairPause)
	}
	c.next = c.inRounds(checkRounds) // or sooner, once a new generation has begun
	advice := "a full backup follows"
	if problemOf(err) == archived {
		advice = "remove the bucket's rule that archives files; " + advice
	}
	c.damage = fmt.Errorf("the latest state cannot be restored: %w: %s", err, advice)
}

// wantsFull reports whether the latest generation is damaged, and is due to be replaced.
func (c *checker) wantsFull() bool {
	isOfLatest := c.generation == c.follower.end.last.Generation.First
	return c.damage != nil && isOfLatest && !time.Now().Before(c.nextRepair)
}

// needsEntry reports whether bad chunks have been found that the log does not name. A flipped bit leaves no other trace.
func (c *checker) needsEntry() bool {
	return c.progress != nil && len(c.progress.Bad) > 0 && len(c.follower.end.last.Checked.Bad) == 0
}

// problem returns what the operator should know, or nil.
func (c *checker) problem() error {
	if c.damage == nil && c.task.failure != nil {
		return fmt.Errorf("read the backup back: %w", c.task.failure)
	}
	return c.damage
}

// advice is like problem, for what does not endanger the backup.
func (c *checker) advice() error {
	if c.keptVersions == "" {
		return nil
	}
	return errors.New(c.keptVersions)
}

func (c *checker) close() {
	c.task.stop()
	c.scrubber.reset(generation{})
}
