package queue_test

import (
	"testing"
	"time"
)

// editTimes restarts the device, and returns the times of the keys' writes since the epoch.
func (d *device) editTimes(keys ...string) (times []time.Duration) {
	d.restart()
	for _, key := range keys {
		times = append(times, d.shown(key).Time.Sub(epoch()))
	}
	return times
}

func (d *device) hears(sinceEpoch time.Duration) {
	d.commit(d.ObserveTime(epoch().Add(sinceEpoch), d.now))
}

// writeAndWait writes a key, and lets an hour pass.
func (d *device) writeAndWait(key string) {
	d.mustWrite(edit(key, "1"))
	d.pass(time.Hour)
}

func TestTimesAreCorrectedAfterTheWallClockHasJumpedOverARestart(t *testing.T) {
	for _, jump := range []time.Duration{-year, year} {
		d := newDevice(t)
		d.hears(0)
		d.writeAndWait("before")
		d.now.Wall = d.now.Wall.Add(jump)
		d.restart()
		d.writeAndWait("between")
		d.restart()
		d.writeAndWait("after")
		d.now.Wall = epoch().Add(3 * time.Hour) // the network is back, and has set the wall clock
		d.hears(3 * time.Hour)
		equal(t, "the age", d.List(d.now)[2].Age, time.Hour)
		equal(t, "the times", d.editTimes("before", "between", "after"), []time.Duration{0, time.Hour, 2 * time.Hour})
	}
}

func TestReportSoonAfterTheWallClockHasGoneBackIsStored(t *testing.T) {
	d := newDevice(t)
	d.hears(0)
	d.now.Wall = d.now.Wall.Add(-year)
	d.pass(2 * time.Second)
	d.hears(2 * time.Second)
	d.pass(time.Hour)
	d.restart()
	d.mustWrite(edit("k", "1"))
	equal(t, "the time", d.editTimes("k"), []time.Duration{time.Hour + 2*time.Second})
}

func TestTimeOfASentWriteIsNotCorrected(t *testing.T) {
	d := newDevice(t)
	d.hears(0)
	d.restart()
	d.mustWrite(edit("sent", "1"))
	d.next()
	d.mustWrite(edit("waiting", "1"))
	d.hears(day)
	equal(t, "the times", d.editTimes("sent", "waiting"), []time.Duration{0, day})
}

func TestOnlyWritesAfterAnUnnoticedPauseAreCorrected(t *testing.T) {
	d := newDevice(t)
	d.hears(0)
	d.writeAndWait("reported")
	d.hears(time.Hour)
	d.writeAndWait("before")
	d.now.Wall = d.now.Wall.Add(day)
	d.writeAndWait("after")
	d.hears(day + 3*time.Hour)
	equal(t, "the times", d.editTimes("reported", "before", "after"), []time.Duration{0, time.Hour, day + 2*time.Hour})
}

func TestCombinedEditsGetTheTimeOfTheLastFromTheFirstReport(t *testing.T) {
	for _, skew := range []time.Duration{-year, 0, year} {
		d := newDevice(t)
		d.now.Wall = d.now.Wall.Add(skew)
		d.restart()
		d.mustWrite(edit("tea", "7"))
		d.pass(40 * time.Second)
		d.mustWrite(edit("tea", "6"))
		d.pass(20 * time.Second)
		d.hears(time.Minute)
		equal(t, "the number of writes", len(d.List(d.now)), 1)
		equal(t, "the age", d.List(d.now)[0].Age, time.Minute)
		equal(t, "the times", d.editTimes("tea"), []time.Duration{40 * time.Second})
	}
}
