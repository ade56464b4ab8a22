package queue

import (
	"time"

	"github.com/kvnode/kvnode/kv"
)

// expiry says when a key expires. The zero value means never.
type expiry struct {
	at time.Time
	// startsOnArrival is set for a time to live, whose end the device cannot know.
	startsOnArrival bool
}

func expiryOf(ttl *time.Duration, expires time.Time, hasDefaultTTL bool) expiry {
	switch {
	case !expires.IsZero():
		return expiry{at: expires}
	case ttl != nil:
		return expiry{startsOnArrival: *ttl != kv.Forever}
	}
	return expiry{startsOnArrival: hasDefaultTTL}
}

// isSame is false for two times to live, since the second renews the first.
func (x expiry) isSame(other expiry) bool {
	return !x.startsOnArrival && !other.startsOnArrival && x.at.Equal(other.at)
}

func (e *Edit) expiry() expiry { return expiryOf(e.TTL, e.Expires, e.HasDefaultTTL) }

// keepsExpiry reports whether an edit is a put that leaves the expiry time as its client sees it.
func (e *Edit) keepsExpiry(seen entry) bool {
	isSame := seen.exists && e.expiry().isSame(seen.expiry)
	return !e.IsDelete && (e.KeepsExpiry || isSame)
}

// repeatsExpiryOf reports whether an edit has the same time to live as a write, as each of a heartbeat has.
func (e *Edit) repeatsExpiryOf(w *write) bool {
	hasSameTTL := e.TTL == w.TTL || e.TTL != nil && w.TTL != nil && *e.TTL == *w.TTL
	return hasSameTTL && e.Expires.Equal(w.Expires)
}

func hasExpired(expires, at time.Time) bool { return !expires.IsZero() && !expires.After(at) }
