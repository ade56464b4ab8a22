package engine

import (
	"time"

	"github.com/kvnode/kvnode/engine/internal/replica"
)

// editTime converts the time at which a device says that it made a write. One that is in the future, or
// unknown, becomes the cluster's present time.
func (sh *sharedState) editTime(claimed time.Time) replica.Instant {
	now := sh.time()
	if claimed.IsZero() || claimed.After(timeOf(now)) {
		return now
	}
	return replica.InstantOf(claimed.UnixMilli())
}
