package node

import (
	"context"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/lost"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// Push applies the pending writes of a device; see engine.Engine.Push. It needs no router, because only
// tables of the engine can be written offline, and the engine blocks the writes to any other.
func (n *Node) Push(ctx context.Context, user string, writes []push.Write) ([]push.Answer, error) {
	e := n.Engine()
	if e == nil {
		return nil, kv.ErrNotReady
	}
	return e.Push(ctx, user, writes)
}

// KnowsDevice reports whether the table of a write has a receipt of its device ID under this user.
func (n *Node) KnowsDevice(user string, w *push.Write) bool {
	e := n.Engine()
	return e != nil && e.KnowsDevice(user, w)
}

// CheckLost says what has become of an entry that a device has set aside.
func (n *Node) CheckLost(ctx context.Context, entry *lost.Entry) (lost.Answer, error) {
	e := n.Engine()
	if e == nil {
		return lost.Answer{}, kv.ErrNotReady
	}
	return e.CheckLost(ctx, entry)
}

// HasTableID reports whether a table is still the one that a feed has announced with an ID.
func (n *Node) HasTableID(table string, id uint64) bool {
	e := n.Engine()
	return e != nil && engine.EpochOf(e, table, id) != 0
}

// PlanRecovery returns the write that brings a lost entry back.
func (n *Node) PlanRecovery(ctx context.Context, entry *lost.Entry) (lost.Recovery, error) {
	e := n.Engine()
	if e == nil {
		return lost.Recovery{}, kv.ErrNotReady
	}
	i, err := n.incarnation(ctx)
	if err != nil {
		return lost.Recovery{}, err
	}
	return e.PlanRecovery(ctx, entry, i.history.service)
}
