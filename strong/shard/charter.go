package shard

import (
	"cmp"
	"fmt"
	"time"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// ID is the number of a shard.
type ID uint64

// Group names a Raft group.
type Group struct {
	// Origin is drawn at random by whoever founds the group. Groups of different origins ignore each
	// other.
	Origin uint64
	// Generation is 0 until the group is recovered. Generations ignore each other's messages.
	Generation Generation
	Shard      ID
}

func (g *Group) code(c *codec.Coder) {
	c.Numbers(&g.Origin)
	codec.Number(c, &g.Generation)
	codec.Number(c, &g.Shard)
}

// InitialConfig is what a group begins with. All founders must be given the same.
type InitialConfig struct {
	Group Group
	Keys  Span
	Seats []Seat
	Rules Rules
	// Version and Time are where the shard's begin.
	Version Version
	Time    Time
}

// Rules are the settings that answers depend on. They belong to the state, not to a node.
type Rules struct {
	// ChangeLogBytes bounds the change log; 0 means 64 MiB. With less, watchers fall out of it and
	// transactions with ranges conflict sooner.
	ChangeLogBytes int
	// SessionLife is how long a session lasts unused; 0 means ten minutes. A node that is away for
	// longer does not learn what came of its requests.
	SessionLife time.Duration
}

// Validate refuses a charter by which no group can work.
func (ch *InitialConfig) Validate() error {
	if ch.Keys.From >= ch.Keys.To || ch.Time < 0 || ch.Rules.ChangeLogBytes < 0 || ch.Rules.SessionLife < 0 {
		return fmt.Errorf("%w: a charter needs keys, and no negative time or rule", ErrBadRequest)
	}
	return checkSeats(ch.Seats)
}

// Code writes or reads the charter.
func (ch *InitialConfig) Code(c *codec.Coder) {
	ch.Group.code(c)
	ch.Keys.code(c)
	codec.List(c, &ch.Seats, (*Seat).code)
	ch.Rules.code(c)
	codec.Number(c, &ch.Version)
	codec.Number(c, &ch.Time)
}

func (r *Rules) code(c *codec.Coder) {
	codec.Number(c, &r.ChangeLogBytes)
	codec.Number(c, &r.SessionLife)
}

// metadata is the part of the state that seldom changes.
type metadata struct {
	release uint64
	keys    Span
	rules   Rules
	config  Configuration
	// recoveryPoint is how far the log went from which this generation was recovered.
	recoveryPoint LogPosition
}

func metadataOf(ch *InitialConfig) metadata {
	return metadata{release: firstRelease, keys: ch.Keys, config: firstConfiguration(ch.Seats), rules: Rules{
		ChangeLogBytes: cmp.Or(ch.Rules.ChangeLogBytes, 64<<20),
		SessionLife:    cmp.Or(ch.Rules.SessionLife, 10*time.Minute),
	}}
}

func (k *metadata) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&k.release) // first, so that it is known where the rest cannot be read
	k.keys.code(c)
	k.rules.code(c)
	k.config.code(c)
	k.recoveryPoint.Code(c)
}
