package health

import (
	"fmt"

	"github.com/kvnode/kvnode/kv"
)

// nearlyFullPercent is the share of its limit from which a device's queue is nearly full.
const nearlyFullPercent = 80

// assessQueue fails a device whose queue needs a person. Writes that only wait for the network do not.
func (h *Member) assessQueue(p kv.PendingSummary) {
	if p.Blocked > 0 {
		h.addProblem(Degraded, fmt.Sprintf("%d of its pending writes cannot be delivered: 'kvnode pending ls' says why they are blocked", p.Blocked))
	}
	if p.MaxBytes > 0 && p.Bytes >= p.MaxBytes/100*nearlyFullPercent {
		h.addProblem(Degraded, fmt.Sprintf("its pending writes take %d%% of --pending-bytes, beyond which it refuses writes: "+
			"connect it to the cluster, or raise the limit", 100*p.Bytes/p.MaxBytes))
	}
}

// assessHidden fails a device that has acknowledged writes which it will not deliver by itself.
func (h *Member) assessHidden(all []kv.HiddenWrites) {
	for _, w := range all {
		h.addProblem(Degraded, fmt.Sprintf("%d of its pending writes are hidden, because they were made under the login of %s: "+
			"give it that login again, or see 'kvnode pending release --help'", w.Writes, w.User))
	}
}

// isOfflineDevice reports whether s is that of a device which serves without a core, as it is meant to.
func isOfflineDevice(s kv.Status) bool {
	return s.Ready && s.ReadReplica != nil && s.ReadReplica.Pending != nil && s.ReadReplica.Core == "" && !s.ReadReplica.NeedsOperator
}
