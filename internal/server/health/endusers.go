package health

import (
	"fmt"
	"strings"

	"github.com/kvnode/kvnode/internal/users/quota"
	"github.com/kvnode/kvnode/kv"
)

// assessEndUserRoom warns before the writes of end users are refused for lack of room.
func (h *Member) assessEndUserRoom(all []kv.EndUserRoom) {
	for _, r := range all {
		what, step := "the memory that end users may fill", "raise --max-memory"
		switch r.Resource {
		case "disk":
			what, step = "the disk's room for documents", "enlarge the disk"
		case "content":
			what, step = "its chunk store", "add room for chunks"
		}
		effect := fmt.Sprintf("and from %d%% only small prefixes of end users can grow", quota.TightPercent)
		switch {
		case r.Percent >= quota.ClosedPercent:
			effect = "so end users cannot add data"
		case r.Percent >= quota.TightPercent:
			effect = "so only small prefixes of end users can grow"
		}
		h.warn(fmt.Sprintf("%s is %d%% full, %s: delete keys, or %s%s", what, r.Percent, effect, step, describeLargest(r.Largest)))
	}
}

// assessNewAccounts only warns, because established users are not affected.
func (h *Member) assessNewAccounts(issuers []string) {
	for _, name := range issuers {
		h.warn("the room for new accounts of the issuer " + name + " is used up, and their writes were refused in the last five minutes: " +
			"find the largest with 'kvnode user top', and erase them or mark them as established")
	}
}

func describeLargest(prefixes []kv.PrefixSize) string {
	names := make([]string, len(prefixes))
	for i, p := range prefixes {
		names[i] = fmt.Sprintf("%s:%s (%.1f MiB)", p.Table, p.Prefix, float64(p.Bytes)/(1<<20))
	}
	return "; the largest are " + strings.Join(names, ", ")
}
