// Package multiraft has the types through which package sharding talks to a strong.Core that hosts
// the Raft groups of sharded tables. They are here so that package strong need not export them.
package multiraft

import (
	"errors"

	"github.com/kvnode/kvnode/internal/base/reword"
	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/kv"
)

var (
	// ErrRetired means that a group no longer exists, and never will again.
	ErrRetired = reword.As("the shard has retired", kv.ErrNotReady)
	// ErrViewLost means that the node behind a remote view has stopped answering, or has closed it.
	ErrViewLost = reword.As("the node that served this read has become unreachable", kv.ErrNotReady)
	// ErrOtherOrigin means that a store belongs to another main shard than the configured one.
	ErrOtherOrigin = errors.New("the shards belong to another group of voters")
)

// Config makes a core host any number of groups, instead of the meta and data groups.
type Config struct {
	// Origin is that of the main shard. All groups share it.
	Origin uint64
	// Lost lists the disks that a recovery has excluded. Their frames are refused.
	Lost []uint64
	// Summarize describes a replica for the node's inventory. It runs on the event loop.
	Summarize func(*shard.View) []byte
	// Prefetch is a key that is sent along with every remote view.
	Prefetch shard.Key
}

// Op is the kind of a command.
type Op uint8

// The kinds of command. Their numbers are part of the wire format.
const (
	// Look only returns the survey.
	Look Op = iota
	// Refresh asks all nodes for a new inventory; see [Inventory.Round].
	Refresh
	// Update sets the node's Note and the Lost disks, and greets the Peers.
	Update
	// Create starts a group on this disk, with Rules and an Initial state. The reply has its ID.
	Create
	// Retire permanently deletes a group, here and on every node that hears of it.
	Retire
	// Recover asks the disk At to continue alone from its replica of a Generation.
	Recover
	// TransferLeadership asks the leader At to hand over to the voter To.
	TransferLeadership
)

// Command is a call that manages the groups. It is answered at once, with a [Survey]. A command for
// another disk may be lost.
type Command struct {
	Op         Op
	At, To     shard.Address
	Generation shard.Generation
	Rules      shard.Rules
	Initial    *shard.Adjustment
	Note       []byte
	Lost       []uint64
	Peers      []string
}

// Survey is what a node knows of all replicas. It must not be modified.
type Survey struct {
	// Inventories has this node's inventory, followed by those of the connected nodes.
	Inventories []*Inventory
	// Created is the ID of the group that the command has created.
	Created shard.ID
	// Wall is the node's wall clock.
	Wall shard.Time

	number uint64
}

// NewSurvey returns a node's survey with a number that is above those of its earlier ones.
func NewSurvey(number uint64, wall shard.Time) *Survey { return &Survey{Wall: wall, number: number} }

// NumberOf is not a method, because programs can reach a Survey, and could then call it.
func NumberOf(s *Survey) uint64 { return s.number }

// Inventory lists the serving replicas of one disk.
type Inventory struct {
	shard.Address

	// Round says that the inventory was made after the local node's Refresh with this number. In the
	// local node's inventory it is the number of the latest Refresh.
	Round uint64
	// Replicas is sorted by shard.
	Replicas []Replica
	// IsIncomplete says that a replica is missing from the list, and will be back in a moment.
	IsIncomplete bool
	// Note is whatever the node has set with Update.
	Note []byte
}

// Replica is one element of an inventory.
type Replica struct {
	shard.Status

	// Summary is the result of Config.Summarize.
	Summary []byte
}

// Code encodes or decodes the replicas and the note.
func (v *Inventory) Code(c *codec.Coder) {
	codec.List(c, &v.Replicas, func(r *Replica, c *codec.Coder) {
		r.Code(c)
		codec.Bytes(c, &r.Summary)
	})
	codec.Bytes(c, &v.Note)
	c.Bool(&v.IsIncomplete)
}
