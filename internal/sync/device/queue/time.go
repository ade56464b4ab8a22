package queue

import "time"

// Time is a reading of the device's two clocks.
type Time struct {
	// Wall may be wrong, and may jump.
	Wall time.Time
	// Elapsed comes from a monotonic clock that counts sleep. It may start anywhere when the queue is opened.
	Elapsed time.Duration
}

// maxUnsavedDrift is how far the wall clock may move against the cluster's before that is stored.
const maxUnsavedDrift = 5 * time.Second

const (
	// maxReportDelay is how far a report may be behind the estimate, and still count as delayed.
	maxReportDelay = 5 * time.Second
	// A monotonic clock gains at most one part in driftDivisor.
	driftDivisor = 1000
)

// ObserveTime notes the time that a core has just reported, and corrects the writes that have not been sent. It
// rarely has changes.
func (q *Queue) ObserveTime(reported time.Time, now Time) Changes {
	if reported.IsZero() {
		return Changes{}
	}
	reported = q.clock.withoutDelay(reported, now)
	q.correctTimes(reported.Sub(q.clock.now(now)), now)
	q.clock = clusterClock{isKnown: true, at: plain(reported), elapsed: now.Elapsed, numReports: q.clock.numReports + 1}
	var c Changes
	q.storeCorrected(&c)
	h := &q.header
	// After the wall clock has gone back, the stored pair measures no time at all, although it looks right for five seconds.
	isPairUsable := h.time.isKnown && !h.isTimeLost && !h.time.hasWallGoneBack(now)
	isSaved := isPairUsable && h.time.resume(now).at.Sub(reported).Abs() <= maxUnsavedDrift
	if isSaved && len(c.Records) == 0 {
		return c
	}
	h.time, h.isTimeLost = q.clock.save(now), false
	return Changes{Records: append(c.Records, h.record())}
}

// ClusterTime estimates the cluster's time: its last report, plus the time that has elapsed since. It is
// the wall clock's if there has never been a report.
func (q *Queue) ClusterTime(now Time) time.Time { return q.clock.now(now) }

// clusterClock estimates the cluster's time without the wall clock.
type clusterClock struct {
	isKnown bool
	// at was the cluster's time when the monotonic clock read elapsed.
	at      time.Time
	elapsed time.Duration
	// numReports counts the reports since the queue was opened.
	numReports uint64
}

func (c clusterClock) now(now Time) time.Time { return c.at.Add(now.Elapsed - c.elapsed) }

// withoutDelay returns the time that a report stands for. A device reconnects, and the report waits for two seconds
// behind its catch-up. Taken for an error of the clock, that would make all its offline edits two seconds older.
func (c clusterClock) withoutDelay(reported time.Time, now Time) time.Time {
	earliest := c.now(now).Add(-(now.Elapsed - c.elapsed) / driftDivisor)
	delay := earliest.Sub(reported)
	if isDelayed := 0 < delay && delay < maxReportDelay; isDelayed && c.numReports > 0 {
		return earliest
	}
	return reported
}

// editTime is zero if the cluster's time is unknown. The core then uses the time of arrival.
func (c clusterClock) editTime(now Time) time.Time {
	if !c.isKnown {
		return time.Time{}
	}
	return c.now(now)
}

func (c clusterClock) save(now Time) savedTime {
	return savedTime{isKnown: c.isKnown, cluster: c.now(now), wall: plain(now.Wall)}
}

// savedTime pairs the cluster's time with the wall clock's, which measures the time across a restart.
type savedTime struct {
	isKnown       bool
	cluster, wall time.Time
}

func (s savedTime) hasWallGoneBack(now Time) bool { return s.isKnown && now.Wall.Before(s.wall) }

// resume counts no time if the wall clock has gone back, as one without a battery does.
func (s savedTime) resume(now Time) clusterClock {
	if !s.isKnown {
		return clusterClock{at: plain(now.Wall), elapsed: now.Elapsed}
	}
	return clusterClock{isKnown: true, at: s.cluster.Add(max(now.Wall.Sub(s.wall), 0)), elapsed: now.Elapsed}
}

// plain returns a time as it is after being stored: without a zone or a monotonic reading.
func plain(t time.Time) time.Time { return t.Round(0).UTC() }
