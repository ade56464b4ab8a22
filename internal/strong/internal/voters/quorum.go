package voters

import (
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/strong/shard"
)

// WhyNoQuorum explains why a group is unavailable at this node, and suggests a next step.
func (v View) WhyNoQuorum(id shard.ID) string {
	r := v.Status.Shards[id].Roster
	for _, ids := range [][]uint64{r.Voters, r.Outgoing} { // a joint change needs a majority of each
		if why := v.count(r, ids).shortage(); why != "" {
			return why
		}
	}
	if leader := v.Leader(id); leader != "" {
		return "the leader of the strong tables, " + leader + ", has not answered this node in time: try again"
	}
	return "a majority of the voters is connected, but this node knows no leader of the strong tables yet: try again"
}

// tally lists a set of voters, those of them that are down, and those that came back with another
// disk.
type tally struct{ all, down, lost []string }

func (v View) count(r shard.Configuration, ids []uint64) (t tally) {
	for _, m := range r.Members {
		if !slices.Contains(ids, m.ID) {
			continue
		}
		t.all = append(t.all, m.Node)
		if p, ok := v.peer(m.Node); !ok {
			t.down = append(t.down, m.Node)
		} else if p.Disc != m.Disc {
			t.lost = append(t.lost, m.Node)
		}
	}
	slices.Sort(t.all)
	slices.Sort(t.down)
	slices.Sort(t.lost)
	return t
}

// orReconnect does not suggest a recovery outright, because a node cannot tell a voter that has stopped from
// one that is cut off. A recovery during a network split loses the writes of the other side.
const orReconnect = ", or repair the network; if the majority is gone permanently, see docs/operations/recovery.md#recover-from-a-lost-majority"

// shortage describes the missing majority. It is empty if a majority is connected.
func (t tally) shortage() string {
	need := len(t.all)/2 + 1
	missing := need - (len(t.all) - len(t.down) - len(t.lost))
	if len(t.all) == 0 || missing <= 0 {
		return ""
	}
	why := fmt.Sprintf("strong tables need %d of the voters %s", need, strings.Join(t.all, ", "))
	if len(t.all) == 1 {
		why = "strong tables need their only voter"
	}
	why += clause(t.down, "is down", "are down") + clause(t.lost, "has lost its data directory", "have lost their data directories")
	switch {
	case missing > len(t.down):
		return why + ": run 'kvnode cluster recover'"
	case missing == len(t.down):
		return why + ": start " + list(t.down) + orReconnect
	}
	return fmt.Sprintf("%s: start %d of %s%s", why, missing, list(t.down), orReconnect)
}

func clause(names []string, singular, plural string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return "; " + names[0] + " " + singular
	}
	return "; " + list(names) + " " + plural
}

func list(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return names[0]
}
