package strong

import (
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
)

// multiMessage is a message between two hosts of sharded tables. Like any other, it may be lost,
// duplicated, delayed or reordered.
type multiMessage struct {
	origin uint64
	shard  shard.ID // 0 if it concerns no single group
	body   multiBody
}

type multiBody interface {
	kind() multiKind
	code(c *codec.Coder)
	handle(m *multi, from sender, id shard.ID)
}

// sender is the incarnation from which a message has come.
type sender struct {
	shard.Address

	start uint64
}

type multiKind uint8

// The kinds of multiBody. Their numbers are part of the wire format.
const (
	inventoryKind multiKind = iota
	orderKind
	viewRequestKind
	viewReplyKind
	fetchRequestKind
	fetchReplyKind
	leaseKind
	relayRequestKind
	relayReplyKind
)

func (k multiKind) newBody() multiBody {
	switch k {
	case inventoryKind:
		return new(inventoryMessage)
	case orderKind:
		return new(order)
	case viewRequestKind:
		return new(viewRequest)
	case viewReplyKind:
		return new(viewReply)
	case fetchRequestKind:
		return new(fetchRequest)
	case fetchReplyKind:
		return new(fetchReply)
	case leaseKind:
		return new(lease)
	case relayRequestKind:
		return new(relayRequest)
	case relayReplyKind:
		return new(relayReply)
	}
	return nil
}

func (m *multiMessage) code(c *codec.Coder) {
	var kind multiKind
	if m.body != nil {
		kind = m.body.kind()
	}
	c.Numbers(&m.origin)
	codec.Number(c, &m.shard)
	if codec.Number(c, &kind); c.Reads() {
		m.body = kind.newBody()
	}
	if c.Require(m.body != nil); m.body != nil {
		m.body.code(c)
	}
}

func (m *multi) send(to shard.Address, lane int, id shard.ID, body multiBody) {
	m.core.outbox.add(to, lane, &part{kind: multiPart, multi: &multiMessage{m.Origin, id, body}})
}

// laneFor returns the lane for a reply that carries rows.
func laneFor(rows []byte) int {
	if len(rows) > 4<<10 {
		return LaneBulk
	}
	return LaneQuick
}
