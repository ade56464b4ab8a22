package engine

import (
	"time"

	"github.com/kvnode/kvnode/engine/replica"
)

// momentAt is the moment of a time; the zero time never comes.
func momentAt(t time.Time) replica.Moment {
	if t.IsZero() {
		return replica.Moment{}
	}
	return replica.MomentOf(t.UnixMilli())
}

// timeOf is the reverse of momentAt.
func timeOf(m replica.Moment) time.Time {
	if m.IsNever() {
		return time.Time{}
	}
	return time.UnixMilli(m.UnixMilli()).UTC()
}
