package shard

// The shard's time.
//
// Keys, locks and sessions must expire at the same point of the log on every replica, so the state
// machine cannot read a clock. Instead the leader writes a time into each entry. That time follows
// the median of the voters' wall clocks, which they report in their greetings.
//
// Invariants: the time never goes back, and never advances by more than the monotonic time that has
// passed since the previous entry was created. A clock that jumps can therefore not expire a key
// early.
//
// The price is that time which a leader cannot prove to have passed is lost, and lengthens every
// time to live. To lose as little as possible, a replica counts from the arrival of an entry rather
// than from applying it, and replicas tell each other how old their last entry is. A replica that
// has restarted or caught up learns that before it can win an election. A node that stops gracefully
// also records it on disk (LogAge), in case all others restart too.

import (
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
)

// Time is a timestamp, in nanoseconds since the Unix epoch.
type Time int64

const never Time = math.MaxInt64

func (t Time) add(d time.Duration) Time { return t + Time(d) }

// FirstVersion returns the version at which a group starts at this time: the Unix time in microseconds.
// No group commits a million transactions a second, so a new group starts above the versions of its
// predecessors, and their ETags match none of its keys. The cap keeps versions below 2^53, which JSON
// represents exactly, even if the clock is centuries ahead.
func (t Time) FirstVersion() Version { return min(Version(t/1000), 7<<50) }

// Now is a reading of a node's two clocks.
type Now struct {
	// Wall may be wrong, and may jump.
	Wall Time
	// Mono is how long the node has been running.
	Mono time.Duration
}

// timeAnchor ties the time of an entry to a local monotonic time by which that entry had been
// created.
type timeAnchor struct {
	time Time
	at   time.Duration
}

func (p timeAnchor) timeAt(now time.Duration) Time { return p.time.add(now - p.at) }

// next returns the time for an entry that is created now: the median of the clocks, but no earlier
// than the previous entry, and no further ahead of it than the monotonic clock has advanced.
func (p timeAnchor) next(clocks []Time, now time.Duration) Time {
	if len(clocks) == 0 {
		return p.time
	}
	slices.Sort(clocks)
	return max(p.time, min(clocks[(len(clocks)-1)/2], p.timeAt(now)))
}

// creationBound says that all committed entries up to an index had been created by a certain local
// monotonic time. Only entries that carry a time count (see hasTime). The field at is negative if
// they were created before the node started.
type creationBound struct {
	index uint64
	at    time.Duration
}

// logAge is the wire form of creationBound: the entries up to index are at least this old.
type logAge struct {
	index uint64
	age   time.Duration
}

func (a *logAge) code(c *codec.Coder) {
	c.Numbers(&a.index)
	codec.Number(c, &a.age)
	c.Require(a.age >= 0)
}

// hasTime is false for configuration changes, and for the empty entry that starts a term.
func hasTime(e *pb.Entry) bool { return e.GetType() == pb.EntryNormal && len(e.Data) > 0 }

// Time estimates the shard's current time, using only the monotonic clock.
func (r *Replica) Time() Time { return r.anchor().timeAt(r.host.Now.Mono) }

// anchor returns the anchor of the applied state, using the earliest creation time that is known.
func (r *Replica) anchor() timeAnchor {
	p := r.sharedAnchor()
	if r.restored.index >= max(r.created.index, 1) {
		p.at = min(p.at, r.restored.at)
	}
	return p
}

// sharedAnchor is like anchor, but leaves out what the replica knows from before its restart. That is not
// for other members: their logs may have forked from this one, and have newer entries at its indexes.
func (r *Replica) sharedAnchor() timeAnchor {
	p := timeAnchor{r.state.time, r.created.at}
	for _, m := range r.state.config.Members {
		if told := r.peers[m.ID].created; told.index >= max(r.created.index, 1) {
			p.at = min(p.at, told.at)
		}
	}
	return p
}

// sendAge responds to a member's greeting with the age of the log, as long as any key has an expiry
// time. It skips replicas of level 1, which could not decode the message. Learners do not
// tell each other, because a voter tells them as much.
func (r *Replica) sendAge(to uint64, its *Report) {
	s := r.state
	understands := its.id == to && min(its.understood, r.host.level()) >= level2
	if understands && r.IsServing() && s.nextExpiry != never && to != r.log.id && (s.config.Votes(to) || s.config.Votes(r.log.id)) {
		r.send(Message{to: to, kind: ageMessage, age: &logAge{s.applied, r.host.Now.Mono - r.sharedAnchor().at}})
	}
}

func (r *Replica) receiveAge(from uint64, a *logAge) {
	if n, ok := r.peers[from]; ok {
		r.created.at = r.sharedAnchor().at // the sender may have restarted, and now know less than it reported before
		n.created = creationBound{a.index, r.host.Now.Mono - a.age}
		r.peers[from] = n
	}
}

// LogAge says how old a replica's applied entries are at least. It is for internal use.
type LogAge struct {
	Group Group
	last  position
	age   time.Duration
}

// Code encodes or decodes the age.
func (a *LogAge) Code(c *codec.Coder) {
	a.Group.code(c)
	c.Numbers(&a.last.index, &a.last.term)
	codec.Number(c, &a.age)
}

// LogAge returns what the replica needs to keep the shard's time across a restart, and whether any key
// depends on that. It must be written in one batch with the applied state.
func (r *Replica) LogAge() (_ LogAge, matters bool) {
	s := r.state
	term, err := r.log.Term(s.applied)
	return LogAge{r.log.group, position{s.applied, term}, r.host.Now.Mono - r.anchor().at}, err == nil && r.IsServing() && s.nextExpiry != never
}

// RestoreLogAge gives a replica that has just been loaded the age that it had at least downtime ago. It
// ignores the age of entries that have been replaced since.
func (r *Replica) RestoreLogAge(a LogAge, downtime time.Duration) {
	if r.IsServing() && a.Group == r.log.group && r.log.has(a.last) {
		r.restored = creationBound{a.last.index, r.host.Now.Mono - a.age - downtime}
	}
}
