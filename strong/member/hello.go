package member

import (
	"cmp"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

const helloFormat = 1

// noLeader is added to the adopted labels in the hello of a node that knows no leader. It is not a
// valid label, so nodes of release 6 ignore it, whereas they would drop a hello with a new field.
// Those nodes never send it.
const noLeader = "no leader"

// hello is the status that every node broadcasts on each taskInterval. It maps the sender's bus ID
// to its name and disk, and says which groups it has replicas of. origin is 0 if it has none.
type hello struct {
	shard.Address
	origin uint64
	// logEnd is the generation and the end of the log of the sender's data replica.
	logEnd shard.LogPosition
	// version is the version of that replica, and wanted the latest version that the sender has
	// asked all replicas to confirm.
	version, wanted shard.Version
	isVolatile      bool
	// weight is the number of voters in the sender's group. It is 0 while a recovery is not on disk
	// yet, and once the group is superseded or has ceded its tables.
	weight int
	// isOrphaned says that a recovery has superseded the sender, which may hold writes that the
	// others lack.
	isOrphaned bool
	// recoverer names the node that is asked to recover the groups from this generation.
	recoverer string
	// tables lists the group's tables, but only while the sender hears a group of another origin.
	// adopted is as in tables.AdoptionState.
	tables, adopted []string
}

func (h *hello) code(c *codec.Coder) {
	c.Format(helloFormat)
	codec.Bytes(c, &h.Node)
	c.Numbers(&h.Disc, &h.origin)
	h.logEnd.Code(c)
	codec.Number(c, &h.version)
	codec.Number(c, &h.wanted)
	c.Bool(&h.isVolatile)
	codec.Number(c, &h.weight)
	c.Bool(&h.isOrphaned)
	codec.Bytes(c, &h.recoverer)
	for _, names := range []*[]string{&h.tables, &h.adopted} {
		codec.List(c, names, func(name *string, c *codec.Coder) { codec.Bytes(c, name) })
	}
	c.Require(h.Node != "" && h.Disc != 0)
}

func (h *hello) node() seats.Node { return seats.Node{Address: h.Address, IsVolatile: h.isVolatile} }

// isForeignTo reports whether two nodes have replicas of independently bootstrapped groups.
func (h *hello) isForeignTo(other *hello) bool {
	return h.origin != 0 && other.origin != 0 && h.origin != other.origin
}

// isIncompatibleWith is like isForeignTo, but is also true for different generations of one origin.
func (h *hello) isIncompatibleWith(other *hello) bool {
	return h.isForeignTo(other) || h.origin != 0 && other.origin != 0 && h.logEnd.Generation != other.logEnd.Generation
}

// outweighs reports whether h belongs to a foreign group that wins against other's: the one with
// more voters or, on a tie, the lower origin.
func (h *hello) outweighs(other *hello) bool {
	return h.isForeignTo(other) && h.weight > 0 && cmp.Or(cmp.Compare(h.weight, other.weight), cmp.Compare(other.origin, h.origin)) > 0
}
