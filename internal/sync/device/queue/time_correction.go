package queue

// When the device hears the cluster's time, it learns the error of its estimate, and corrects the writes that
// it has not sent. It cannot always know when the error arose. It then leaves a write too old rather than too
// new, so that an old edit never beats a newer one.

import (
	"time"

	"github.com/kvnode/kvnode/kv"
)

const (
	// minCorrection keeps the delays of the network from changing any write.
	minCorrection = 500 * time.Millisecond
	// maxCorrectedBytes limits the corrected writes that one call stores.
	maxCorrectedBytes = 4 << 20
)

// editReading says when the last edit of a write was made in this run.
type editReading struct {
	Time

	// numReports is that of the clock.
	numReports uint64
}

// correctTimes is called before the clock is moved by an error. Readers are not told, since no value changes.
func (q *Queue) correctTimes(clockError time.Duration, now Time) {
	if clockError.Abs() < minCorrection && q.clock.isKnown {
		return
	}
	for w := range q.index.undelivered.all() {
		shift := q.errorOf(w, clockError, now)
		getsFirstTime := w.EditTime.IsZero() && !w.isLoaded
		hasNewTime := shift != 0 || getsFirstTime
		if w.state != kv.PendingWaiting || !hasNewTime {
			continue
		}
		w.created = w.created.Add(shift) // no index is sorted by the times
		if w.EditTime.IsZero() {
			// The device had never heard the time when it combined a put at 9:00:00 with one at 9:00:40. The write is as
			// old as the first, but must compete with the time of the second.
			w.EditTime = q.clock.now(w.editedAt.Time).Add(shift)
		} else {
			w.EditTime = w.EditTime.Add(shift)
		}
		q.corrected = append(q.corrected, w)
	}
}

// errorOf returns the part of the clock's error that it already had when a write was made.
func (q *Queue) errorOf(w *write, clockError time.Duration, now Time) time.Duration {
	isFirstReport := q.clock.numReports == 0
	mayHaveOldError := w.isLoaded && isFirstReport
	switch {
	case mayHaveOldError && q.hasErrorOfEarlierRun(w, clockError):
		// The device restarted with a wrong clock, made this write offline, and has restarted again since.
		return clockError
	case w.isLoaded, w.editedAt.numReports < q.clock.numReports:
		// The write is older than this run or than the last report, and so than the error.
		return 0
	case isFirstReport: // the wall clock has measured the restart wrongly
		return clockError
	}
	// The clock was right at the last report, so the machine may have been paused without noticing, as a virtual one
	// is. The wall clock shows how much of that was after the edit.
	missed := plain(now.Wall).Sub(plain(w.editedAt.Wall)) - (now.Elapsed - w.editedAt.Elapsed)
	return clockError - min(max(missed, min(clockError, 0)), max(clockError, 0))
}

// hasErrorOfEarlierRun reports whether a loaded write was made after the restart that has caused the error.
func (q *Queue) hasErrorOfEarlierRun(w *write, clockError time.Duration) bool {
	if clockError > 0 {
		return q.header.isTimeLost && w.position > q.header.timeLostAfter
	}
	// The wall clock has jumped ahead. The write was made before this run, so a later time must be wrong.
	startOfRun := q.clock.at.Add(clockError)
	return w.EditTime.Sub(startOfRun) > 2*maxUnsavedDrift
}

// storeCorrected stores some of the corrected writes. The others are stored by later calls, or when they are sent.
func (q *Queue) storeCorrected(c *Changes) {
	for size := int64(0); len(q.corrected) > 0 && size < maxCorrectedBytes; q.corrected = q.corrected[1:] {
		if w := q.corrected[0]; w.state == kv.PendingWaiting && q.index.undelivered.has(w) {
			c.Records, size = append(c.Records, w.record()), size+w.size()
		}
	}
	if len(q.corrected) == 0 {
		q.corrected = nil // the array still refers to the writes
	}
}
