package health

import (
	"time"

	"github.com/kvnode/kvnode/kv"
)

// noteOverdue says what a member costs that has been absent for long and was not forgotten.
func (h *Member) noteOverdue(m kv.Member) {
	if !m.Overdue {
		return
	}
	since := "absent for a long time"
	if !m.LastHeard.IsZero() {
		since = "last heard at " + m.LastHeard.UTC().Format(time.RFC3339)
	}
	h.Notes = append(h.Notes, since+", and not forgotten automatically: until you forget it, it counts for --ack quorum, holds back "+
		"upgrades, and keeps the other nodes from freeing the space of deleted data")
}
