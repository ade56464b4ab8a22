package shard

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

// ID identifies a shard.
type ID uint64

// Group identifies a Raft group.
type Group struct {
	// Origin is a random number chosen at bootstrap. Groups with different origins ignore each
	// other.
	Origin uint64
	// Generation is 0 until the group is first recovered. Different generations ignore each other's
	// messages.
	Generation Generation
	Shard      ID
}

func (g *Group) code(c *codec.Coder) {
	c.Numbers(&g.Origin)
	codec.Number(c, &g.Generation)
	codec.Number(c, &g.Shard)
}

// InitialConfig is the state from which a group starts. All bootstrapping members must be given the
// same one.
type InitialConfig struct {
	Group Group
	Keys  Span
	Seats []Seat
	Rules Rules
	// Version and Time are the shard's initial version and time.
	Version Version
	Time    Time
}

// Rules are the settings that affect the outcome of requests. They must be equal on all replicas,
// so they are part of the replicated state.
type Rules struct {
	// ChangeLogBytes bounds the change log; 0 means 64 MiB. With a smaller log, slow watchers fall
	// behind it sooner, and long transactions that read ranges conflict sooner.
	ChangeLogBytes int
	// SessionLife is how long an unused session lasts; 0 means ten minutes. A node that is
	// unreachable for longer cannot learn the outcome of its pending requests.
	SessionLife time.Duration
}

// Validate returns an error if no group could work with this configuration.
func (ch *InitialConfig) Validate() error {
	if ch.Keys.From >= ch.Keys.To || ch.Time < 0 || ch.Rules.ChangeLogBytes < 0 || ch.Rules.SessionLife < 0 {
		return fmt.Errorf("%w: an initial configuration needs a key range, and no negative time or rule", ErrBadRequest)
	}
	return checkSeats(ch.Seats)
}

// Code encodes or decodes the configuration.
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

// metadata is the part of the state that rarely changes.
type metadata struct {
	level  uint64
	keys   Span
	rules  Rules
	config Configuration
	// recoveryPoint is the end of the log from which this generation was recovered.
	recoveryPoint LogPosition
	served        servedKeys
}

func metadataOf(ch *InitialConfig) metadata {
	return metadata{level: level1, keys: ch.Keys, config: firstConfiguration(ch.Seats), rules: Rules{
		ChangeLogBytes: cmp.Or(ch.Rules.ChangeLogBytes, 64<<20),
		SessionLife:    cmp.Or(ch.Rules.SessionLife, 10*time.Minute),
	}}
}

func (k *metadata) code(c *codec.Coder) {
	c.Format(format)
	c.Numbers(&k.level) // first, so that it can be read even if the rest cannot
	k.keys.code(c)
	k.rules.code(c)
	k.config.code(c)
	k.recoveryPoint.Code(c)
	codec.Rest(c, (*[]Span)(&k.served), (*Span).code)
}

// A group's feature level is like etcd's cluster version: it says which kinds of entry
// and which fields the log and the state may contain. An unknown entry stops a replica, so new
// features are used only after the leader has raised the level, which requires every member to
// understand it.
const (
	// level1 is where a new group starts. Its leader raises the level as soon as it has
	// heard from every member.
	level1 = 1
	// level2 adds hiding keys as soon as they expire, the Series and Discard requests, and
	// previous values.
	level2 = 2
	// level3 adds hidden tables and absolute expiry times.
	level3 = 3
	// level4 adds sharded tables. Their own groups start at this level.
	level4 = 4
	// level5 adds indexes on the elements of arrays, shortened receipts, and staged restores.
	level5 = 5
	// LatestRelease is the highest level that this code understands.
	LatestRelease = level5
)

// levelRaise states that all members of the configuration with this epoch understand this
// level.
type levelRaise struct{ level, epoch uint64 }

func (h *Host) level() uint64 { return cmp.Or(h.Release, LatestRelease) }

// checkLevel returns an error if the group's level is higher than this node understands.
func checkLevel(level, understood uint64) error {
	if level > understood {
		return fmt.Errorf("%w (the strong tables are at release %d, and it understands %d)", ErrUnknownEntry, level, understood)
	}
	return nil
}

// maybeRaise proposes the highest level that all members understand, provided that all have
// reported recently.
func (ls *leaderState) maybeRaise() {
	s, common := ls.r.state, uint64(math.MaxUint64)
	// The members of a sharded table's group cannot speak for the nodes to which it may move.
	if s.level >= ls.r.host.level() || s.id >= FirstSharded {
		return
	}
	for _, m := range s.config.Members {
		n, ok := ls.r.recent(m.ID)
		if !ok {
			return
		}
		common = min(common, n.report.understood)
	}
	if common > s.level {
		p := Proposal{Verb: raise, levelRaise: levelRaise{common, s.config.Epoch}}
		ls.enqueueCoded(p.code)
	}
}

// MayRaise reports whether the group's level may still be raised: this node understands a higher one,
// and no member has reported that it does not.
func (r *Replica) MayRaise() bool {
	s := r.state
	if s.level >= r.host.level() || s.id >= FirstSharded {
		return false
	}
	for _, m := range s.config.Members {
		if understood := r.peers[m.ID].report.understood; understood != 0 && understood <= s.level {
			return false
		}
	}
	return true
}

// levelAfter returns the group's level after an entry. A raise is ignored if the seats have
// changed since it was proposed, because a new member may not understand it.
func (s *state) levelAfter(a *entryPayload) uint64 {
	level := s.level
	for i := range a.proposals {
		if p := &a.proposals[i]; p.Verb == raise && p.levelRaise.epoch == s.config.Epoch {
			level = max(level, p.levelRaise.level)
		}
	}
	return level
}
