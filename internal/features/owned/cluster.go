package owned

import (
	"fmt"
	"slices"
	"time"

	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

// maxSilence is how long a replica counts as live after its last sync. It syncs once a second, and
// its core takes up to another second to tell the others.
const maxSilence = 3 * time.Second

// Cluster is the possible owners of one table, as one core sees them.
type Cluster struct {
	Members []kv.Member
	// Replicas are those of all connected cores that have selected the table and may write it.
	Replicas []Replica
}

// Replica is a read replica with an open feed.
type Replica struct {
	caller.Claim

	// Silence is the time since its last sync.
	Silence time.Duration
}

// CheckClaim returns kv.ErrNameTaken if a connected core or a later replica has the claimed name.
func (c Cluster) CheckClaim(claim caller.Claim) error {
	isLater := func(r Replica) bool { return r.isLiveAs(claim.Name) && r.Started > claim.Started }
	if c.hasCore(claim.Name) || slices.ContainsFunc(c.Replicas, isLater) {
		return reword.As(fmt.Sprintf("a node or a later replica is also named %s, and owns its keys: give each its own --name", claim.Name), kv.ErrNameTaken)
	}
	return nil
}

func (r Replica) isLiveAs(name string) bool { return r.Name == name && r.Silence < maxSilence }

func (c Cluster) hasCore(name string) bool {
	return slices.ContainsFunc(c.Members, func(m kv.Member) bool { return m.Connected && m.Name == name })
}

func (c Cluster) isLive(name string) bool {
	return c.hasCore(name) || slices.ContainsFunc(c.Replicas, func(r Replica) bool { return r.isLiveAs(name) })
}

// mayClean reports whether this core is the first ready one and reaches a majority. Members must be
// sorted by name.
func (c Cluster) mayClean() bool {
	numConnected := 0
	for _, m := range c.Members {
		if m.Connected {
			numConnected++
		}
	}
	first := slices.IndexFunc(c.Members, func(m kv.Member) bool { return m.Connected && m.Ready })
	return first >= 0 && c.Members[first].Self && 2*numConnected > len(c.Members)
}

// ParseClaim is caller.ParseClaim for a claim with a valid name.
func ParseClaim(text string) (c caller.Claim, ok bool) {
	c, ok = caller.ParseClaim(text)
	return c, ok && tablerules.IsName(c.Name)
}
