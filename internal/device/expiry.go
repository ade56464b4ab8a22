package device

// A time to live starts when a core applies the write. An expiry time, such as the one that an edit keeps,
// does not move, and the device hides the write once it has passed.

import (
	"time"

	"github.com/kvnode/kvnode/internal/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// clockTolerance is how far the queue's and the readers' estimates of the cluster's time may differ.
const clockTolerance = 5 * time.Second

// clusterTime returns the time by which readers hide expired keys.
func (s *step) clusterTime() time.Time { return s.snapshot.ClusterTime(s.copyTime) }

// expiryOf returns the time to live or the expiry time of a put.
func (s *step) expiryOf(key queue.Key, item kv.KV, o kv.WriteOptions) (*time.Duration, time.Time) {
	switch {
	case item.Expires.IsZero() && item.Persistent:
		return new(kv.Forever), time.Time{}
	case item.Expires.IsZero():
		return o.TTL, time.Time{}
	}
	if w, ok := s.queue.Shown(key); ok && o.Context != "" && s.isEstimateFor(w, item.Expires) {
		return w.TTL, time.Time{}
	}
	// A core stores milliseconds, and the device must hide the write at the same time.
	return nil, item.Expires.Truncate(time.Millisecond)
}

// expiryOfSave is expiryOf for a save. Unless that asks for another, the key keeps the expiry that it has now.
func (s *step) expiryOfSave(key queue.Key, item kv.KV, o kv.WriteOptions, shown kv.Entry) (*time.Duration, time.Time) {
	if asksForExpiry := o.TTL != nil || !item.Expires.IsZero() || item.Persistent; asksForExpiry || !shown.Exists() {
		return s.expiryOf(key, item, o)
	}
	if w, isQueued := s.queue.Shown(key); isQueued {
		return w.TTL, w.Expires
	}
	return s.expiryOf(key, kv.KV{Expires: shown.Expires, Persistent: shown.Persistent}, o)
}

// isEstimateFor reports whether a reader may have got an expiry time from a write whose time to live has
// not begun. Readers get the time of their read plus that. An edit that keeps it keeps the time to live.
func (s *step) isEstimateFor(w queue.Shown, expires time.Time) bool {
	if w.TTL == nil || *w.TTL == kv.Forever || w.Delivery != nil {
		return false
	}
	readAt := expires.Add(-*w.TTL)
	return readAt.After(w.Time.Add(-clockTolerance)) && readAt.Before(s.clusterTime().Add(clockTolerance))
}
