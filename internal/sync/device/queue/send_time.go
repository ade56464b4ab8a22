package queue

// Send times; see package push. Whether writes get them is decided once for each device ID, when that is drawn. The
// watermark of a write with a send time may be forgotten, so it must not stand for a write without one.

import "github.com/kvnode/kvnode/kv"

// ObserveSendTime notes the send time that a feed has announced for a table, or has stored with its copy.
func (q *Queue) ObserveSendTime(table string, unixMilli int64) {
	if unixMilli > q.sendTimes[table] {
		q.sendTimes[table] = unixMilli
	}
}

// markSent stores what must be on disk before an attempt at a write.
func (q *Queue) markSent(c *Changes, w *write, now Time) {
	w.sentRound = q.round
	switch {
	case w.attempts != noneApplied:
		w.attempts = earlierUnknown
	case !w.IsLarge(): // the parts of an upload apply nothing, so a large write counts from BeginLargePush on
		w.attempts = lastUnknown
	}
	w.storeNote(c)
	lacksSendTime := w.isDated && w.SendTime == 0
	if w.state != kv.PendingWaiting && !lacksSendTime {
		return
	}
	q.update(c, w, func() {
		if w.state == kv.PendingWaiting {
			w.state = kv.PendingSent
			q.nameOwnDelete(w)
		}
		if lacksSendTime {
			// The announced time is old if the device has just woken up, or if its feed no longer has the table.
			w.SendTime = max(q.sendTimes[w.Table], q.clock.now(now).UnixMilli(), 1)
		}
	})
}
