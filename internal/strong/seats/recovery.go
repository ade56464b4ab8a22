package seats

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

// Copy describes a connected node's replica of the data shard.
type Copy struct {
	Node
	Reach   shard.LogPosition
	Version shard.Version
}

// PlanRecovery determines which voters are lost and which replica to recover from: the one with the
// most advanced log. It fails if every configuration still has a majority. copies must not be
// empty.
func PlanRecovery(configs []shard.Configuration, copies []Copy) (plan kv.Recovery, err error) {
	hasMajority := true
	for _, r := range configs {
		for _, voters := range [][]uint64{r.Voters, r.Outgoing} {
			lost := absent(r, voters, copies)
			hasMajority = hasMajority && (len(voters) == 0 || 2*len(lost) < len(voters))
			plan.Lost = append(plan.Lost, lost...)
		}
	}
	best := slices.MaxFunc(copies, func(a, b Copy) int { return cmp.Or(a.Reach.Compare(b.Reach), a.durability()-b.durability()) })
	plan.Lost, plan.Node, plan.Version = slices.Compact(slices.Sorted(slices.Values(plan.Lost))), best.Address.Node, uint64(best.Version)
	switch {
	case hasMajority:
		return plan, strong.ErrHasMajority
	case best.IsVolatile:
		return plan, fmt.Errorf("%w: %s has the most advanced copy, and no --data: save that with 'kvnode backup --read local', "+
			"then stop the node and recover without it", kv.ErrUnsupported, plan.Node)
	}
	return plan, nil
}

// CheckLost verifies that the operator has named exactly the lost voters.
func CheckLost(plan kv.Recovery, named []string) error {
	if named = slices.Compact(slices.Sorted(slices.Values(named))); !slices.Equal(named, plan.Lost) {
		return fmt.Errorf("%w: the unreachable voters are %s: name exactly these, and only if they are gone permanently", kv.ErrUnsupported, strings.Join(plan.Lost, ", "))
	}
	return nil
}

func absent(r shard.Configuration, voters []uint64, copies []Copy) (names []string) {
	for _, m := range r.Members {
		if slices.Contains(voters, m.ID) && !slices.ContainsFunc(copies, func(c Copy) bool { return c.Disc == m.Disc }) {
			names = append(names, m.Node)
		}
	}
	return names
}

func (c Copy) durability() int {
	if c.IsVolatile {
		return 0
	}
	return 1
}
