package strong

import (
	"errors"
	"math"
	"slices"

	"github.com/kvnode/kvnode/strong/shard"
)

// MaxVoters is the largest number of voters in a group.
const MaxVoters = 5

// ErrNoDisk means that several nodes tried to bootstrap, but none has a data directory, so none can
// vote.
var ErrNoDisk = errors.New("no member has --data, which one of several needs to vote: start them with --data, each with a directory of its own")

// VotersOf returns the number of voters for a given number of nodes: one, three or five.
func VotersOf(nodes int) int { return min(MaxVoters, (nodes-1)/2*2+1) }

// bootstrapRound is one attempt by a coordinator to collect promises.
type bootstrapRound struct {
	origin  uint64
	rules   shard.Rules
	missing []string
	// durable and volatile are the nodes that have promised, with and without a data directory.
	durable, volatile []shard.Address
}

func newBootstrapRound(h *shard.Host, request Bootstrap, isVolatile bool) *bootstrapRound {
	c := &bootstrapRound{origin: randomID(h.Rand), rules: request.Rules, missing: append(slices.Clone(request.Nodes), h.Address.Node)}
	c.addPromise(h.Address, isVolatile)
	return c
}

func (c *bootstrapRound) addPromise(from shard.Address, isVolatile bool) {
	if !slices.Contains(c.missing, from.Node) {
		return
	}
	c.missing = slices.DeleteFunc(c.missing, func(node string) bool { return node == from.Node })
	if isVolatile {
		c.volatile = append(c.volatile, from)
	} else {
		c.durable = append(c.durable, from)
	}
}

// initialConfigs returns the configurations of the meta and data groups. Every node that has
// promised gets a seat, and one, three or five of them vote.
func (c *bootstrapRound) initialConfigs(now shard.Time) ([]shard.InitialConfig, error) {
	if len(c.durable) == 0 && len(c.volatile) > 1 {
		return nil, ErrNoDisk
	}
	voters := VotersOf(len(c.durable))
	var seats []shard.Seat
	for i, a := range slices.Concat(c.durable, c.volatile) {
		seats = append(seats, shard.Seat{Address: a, Votes: i < voters})
	}
	meta := shard.InitialConfig{
		Group: shard.Group{Origin: c.origin, Shard: Meta}, Keys: shard.Table(0).Span(), Seats: seats, Rules: c.rules,
		Version: firstVersion(now), Time: now,
	}
	data := meta
	data.Group.Shard, data.Keys = Data, shard.Span{From: meta.Keys.To, To: shard.Table(math.MaxInt64).Key("")}
	return []shard.InitialConfig{meta, data}, meta.Validate()
}

// firstVersion returns the version at which a new group starts: the Unix time in microseconds. No
// group commits a million transactions a second, so a new group starts above the versions of its
// predecessors, and their ETags match none of its keys. The cap keeps versions below 2^53, which
// JSON represents exactly, even if the clock is centuries ahead.
func firstVersion(now shard.Time) shard.Version { return min(shard.Version(now/1000), 7<<50) }
