package shard

// A shard has a time of its own, which the leader writes into each entry. It follows the median of the voters'
// wall clocks, but never goes back, and never advances by more than the monotonic time that has passed since
// the previous entry was made. So no jump of a clock expires a key early.
//
// Time that a leader does not know to have passed is lost, and lengthens every time to live. Therefore a
// replica counts from the arrival of an entry rather than from applying it, and replicas tell each other how
// old their last entry is: one that has restarted or caught up learns that before it can win an election.

import (
	"math"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// Time is a moment, in nanoseconds since 1970.
type Time int64

const never Time = math.MaxInt64

func (t Time) add(d time.Duration) Time { return t + Time(d) }

// Now is what a node's two clocks show.
type Now struct {
	// Wall may be wrong, and may jump.
	Wall Time
	// Mono is how long the node has been running.
	Mono time.Duration
}

// timeAnchor is the time of an entry, and a monotonic time of this node at which that entry had been made.
type timeAnchor struct {
	time Time
	at   time.Duration
}

func (p timeAnchor) timeAt(now time.Duration) Time { return p.time.add(now - p.at) }

// next returns the time of an entry that is made now: the median of the clocks, but never less than
// the last entry's, and no further from that than the monotonic clock has gone.
func (p timeAnchor) next(clocks []Time, now time.Duration) Time {
	if len(clocks) == 0 {
		return p.time
	}
	slices.Sort(clocks)
	return max(p.time, min(clocks[(len(clocks)-1)/2], p.timeAt(now)))
}

// creationBound says that all committed entries with a time, up to an index, had been made at a monotonic time of
// this node. That is negative if they were made before the node started.
type creationBound struct {
	index uint64
	at    time.Duration
}

// logAge is creationBound as it travels: the entries up to index are at least so old.
type logAge struct {
	index uint64
	age   time.Duration
}

func (a *logAge) code(c *codec.Coder) {
	c.Numbers(&a.index)
	codec.Number(c, &a.age)
	c.Require(a.age >= 0)
}

// hasTime is false for a change of members, and for a leader's first entry.
func hasTime(e *pb.Entry) bool { return e.GetType() == pb.EntryNormal && len(e.Data) > 0 }

// Time estimates the shard's time now, by the monotonic clock alone.
func (r *Replica) Time() Time { return r.anchor().timeAt(r.host.Now.Mono) }

// anchor returns that of the applied state, with the earliest time that any member vouches for.
func (r *Replica) anchor() timeAnchor {
	p := timeAnchor{r.state.time, r.created.at}
	for _, m := range r.state.config.Members {
		if told := r.peers[m.ID].created; told.index >= max(r.created.index, 1) {
			p.at = min(p.at, told.at)
		}
	}
	return p
}

// sendAge answers a member's greeting while keys wait for their expiry. A replica of the first release could
// not read the message, and learners have nothing to tell each other that a voter does not.
func (r *Replica) sendAge(to uint64, its *Report) {
	s := r.state
	understands := its.id == to && min(its.understood, r.host.release()) >= secondRelease
	if understands && r.IsServing() && s.nextExpiry != never && to != r.log.id && (s.config.Votes(to) || s.config.Votes(r.log.id)) {
		r.send(Message{to: to, kind: ageMessage, age: &logAge{s.applied, r.host.Now.Mono - r.anchor().at}})
	}
}

func (r *Replica) receiveAge(from uint64, a *logAge) {
	if n, ok := r.peers[from]; ok {
		r.created.at = r.anchor().at // the sender may have restarted, and know less than it told before
		n.created = creationBound{a.index, r.host.Now.Mono - a.age}
		r.peers[from] = n
	}
}
