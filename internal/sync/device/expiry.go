package device

// A time to live starts when a core applies the write. An expiry time does not move, and the device hides the
// write once it has passed. An edit that changes neither takes the expiry time that its key has on arrival.

import (
	"time"

	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
)

// clockTolerance is how far the queue's and the readers' estimates of the cluster's time may differ.
const clockTolerance = 5 * time.Second

// clusterTime returns the time by which readers hide expired keys.
func (s *step) clusterTime() time.Time { return s.snapshot.ClusterTime(s.copyTime) }

// setExpiry gives the edit of a put its time to live or its expiry time.
func (s *step) setExpiry(e *queue.Edit, t feed.Table, item kv.KV, o kv.WriteOptions) {
	defaultTTL, _ := t.Options.TTL.Duration() // one that it cannot parse is zero, and so counts
	e.ReadTime, e.HasDefaultTTL = s.clusterTime(), defaultTTL != kv.Forever
	w, isQueued := s.queue.Shown(queue.Key{Table: e.Table, Key: e.Key})
	editsQueuedWrite := isQueued && o.Context != ""
	switch {
	case item.Expires.IsZero() && item.Persistent:
		e.TTL = new(kv.Forever)
	case item.Expires.IsZero():
		e.TTL = o.TTL
	case editsQueuedWrite && s.isEstimateFor(w, item.Expires):
		// A client has queued a put with a time to live, has read it back with an estimated expiry time, and edits that
		// entry. As a fixed time, the estimate could pass before the device delivers either write.
		e.TTL, e.KeepsExpiry = w.TTL, true
	default: // a core stores milliseconds, and the device must hide the write at the same time
		e.Expires = item.Expires.Truncate(time.Millisecond)
	}
}

// setExpiryOfSave is setExpiry for a save. Unless that asks for another, the key keeps the expiry that it has.
func (s *step) setExpiryOfSave(e *queue.Edit, t feed.Table, item kv.KV, o kv.WriteOptions, shown kv.Entry) {
	asksForExpiry := o.TTL != nil || !item.Expires.IsZero() || item.Persistent
	e.KeepsExpiry = !asksForExpiry
	switch w, isQueued := s.queue.Shown(queue.Key{Table: e.Table, Key: e.Key}); {
	case asksForExpiry || !shown.Exists():
	case isQueued:
		item.Expires, o.TTL = w.Expires, w.TTL
	default:
		item.Expires, item.Persistent = shown.Expires, shown.Persistent
	}
	s.setExpiry(e, t, item, o)
}

// isEstimateFor reports whether a reader may have got an expiry time from a write whose time to live has
// not begun. Readers get the time of their read plus that. An edit that keeps it keeps the time to live.
func (s *step) isEstimateFor(w queue.Shown, expires time.Time) bool {
	hasTTL := w.TTL != nil && *w.TTL != kv.Forever
	if !hasTTL || w.Delivery != nil {
		return false
	}
	readAt := expires.Add(-*w.TTL)
	return readAt.After(w.Time.Add(-clockTolerance)) && readAt.Before(s.clusterTime().Add(clockTolerance))
}
