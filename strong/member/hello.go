package member

import (
	"cmp"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/seats"
	"github.com/kvnode/kvnode/strong/shard"
)

const helloFormat = 1

// noLeader is among the adopted labels in the hello of a node that knows no leader. It is no group's label,
// so nodes of release 6 pass over it, whereas they would drop a hello with another field. They never send it.
const noLeader = "no leader"

// hello says who has an ID, and of which groups it has a replica: origin is 0 for none.
type hello struct {
	shard.Address
	origin uint64
	// reach is how far the log of its copy of the data goes, and in which generation.
	reach shard.LogPosition
	// version is that of this copy, and wanted the last that it has waited for all copies to have.
	version, wanted shard.Version
	isVolatile      bool
	// weight is the number of its group's voters, and 0 while that is not on disc, and once it has ceded its tables.
	weight int
	// isStranded says that a recovery has left it behind with more than the others have.
	isStranded bool
	// heir is who is asked to recover the groups from this generation.
	heir string
	// tables are its group's, while it hears a group of another origin, and adopted as in tables.Lineage.
	tables, adopted []string
}

func (h *hello) code(c *codec.Coder) {
	c.Format(helloFormat)
	codec.Bytes(c, &h.Node)
	c.Numbers(&h.Disc, &h.origin)
	h.reach.Code(c)
	codec.Number(c, &h.version)
	codec.Number(c, &h.wanted)
	c.Bool(&h.isVolatile)
	codec.Number(c, &h.weight)
	c.Bool(&h.isStranded)
	codec.Bytes(c, &h.heir)
	for _, names := range []*[]string{&h.tables, &h.adopted} {
		codec.List(c, names, func(name *string, c *codec.Coder) { codec.Bytes(c, name) })
	}
	c.Require(h.Node != "" && h.Disc != 0)
}

func (h *hello) node() seats.Node { return seats.Node{Address: h.Address, IsVolatile: h.isVolatile} }

// isRivalOf reports whether two nodes have replicas of groups that were founded apart.
func (h *hello) isRivalOf(other *hello) bool {
	return h.origin != 0 && other.origin != 0 && h.origin != other.origin
}

// isStrangerTo also holds between generations.
func (h *hello) isStrangerTo(other *hello) bool {
	return h.isRivalOf(other) || h.origin != 0 && other.origin != 0 && h.reach.Generation != other.reach.Generation
}

// outweighs reports whether it is a rival to which the other gives way.
func (h *hello) outweighs(other *hello) bool {
	return h.isRivalOf(other) && h.weight > 0 && cmp.Or(cmp.Compare(h.weight, other.weight), cmp.Compare(other.origin, h.origin)) > 0
}
