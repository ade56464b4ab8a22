package shard

// Membership changes.
//
// Membership is declarative. A Reseat request stores the desired members and voters in the
// replicated state. It is a compare-and-swap on the configuration's epoch, so concurrent changes
// cannot overwrite each other. Package seats decides what to ask for.
//
// Whichever replica leads then moves the Raft configuration towards that goal, one change at a
// time:
//
//  1. Every new member is added as a learner, and catches up from a snapshot.
//  2. Once the new voters, and a majority of all future voters, are caught up, one joint-consensus
//     change promotes and demotes all voters together (Ongaro, section 4.3). A second entry leaves
//     the joint configuration.
//  3. Members without a seat are removed, once they are learners.
//
// Because the goal is replicated, a new leader continues where the previous one stopped. A leader
// that is being demoted transfers its leadership first.
//
// Invariants: only learners are added or removed, and a Raft ID is never reused. A disk that
// returns after its removal starts empty, under a new ID.

import (
	"fmt"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// Address identifies a disk (a data directory), and names the node that runs on it.
type Address struct {
	Node string
	Disc uint64
}

// Seat is a disk's desired place in a group, as a voter or a learner.
type Seat struct {
	Address
	Votes bool
}

// Seating is the desired membership of a group. It replaces that of the configuration with the same
// Epoch.
type Seating struct {
	Epoch uint64
	Seats []Seat
	// IsFixed says that an operator has chosen the number of voters. The group only stores this
	// flag.
	IsFixed bool
}

// IsLike reports whether two seatings are equal, ignoring their epochs and the order of their
// seats.
func (s Seating) IsLike(other Seating) bool {
	return s.IsFixed == other.IsFixed && len(s.Seats) == len(other.Seats) &&
		!slices.ContainsFunc(s.Seats, func(seat Seat) bool { return !slices.Contains(other.Seats, seat) })
}

// Member is a replica of a group.
type Member struct {
	Seat
	// ID is the Raft ID. It is never reused within a group: a disk that is removed and added again
	// gets a new one.
	ID uint64
	// IsLeaving says that the member has lost its seat, but Raft has not removed it yet.
	IsLeaving bool
}

// Configuration holds a group's desired membership (Members) and its current Raft configuration.
// The leader changes the latter until they match. The slices are replaced, never modified in place,
// so copies may be retained.
type Configuration struct {
	// Epoch counts the accepted Reseat requests.
	Epoch   uint64
	Members []Member
	IsFixed bool // as in the last Seating
	// These are Raft IDs. During a joint change, decisions need a majority of Outgoing as well as
	// of Voters.
	Voters, Outgoing, Learners []uint64

	demoted []uint64 // the members of Outgoing that will become learners
	lastID  uint64
	// changed is the log position of the latest Raft configuration change.
	changed position
}

func checkSeats(seats []Seat) error {
	for i, s := range seats {
		if s.Node == "" || s.Disc == 0 || slices.ContainsFunc(seats[:i], func(t Seat) bool { return t.Disc == s.Disc }) {
			return fmt.Errorf("%w: seat %d needs a node, and a disk of its own", ErrBadRequest, i+1)
		}
	}
	if !slices.ContainsFunc(seats, func(s Seat) bool { return s.Votes }) {
		return fmt.Errorf("%w: a group needs a voter", ErrBadRequest)
	}
	return nil
}

func firstConfiguration(seats []Seat) Configuration {
	var r Configuration
	r.reseat(Seating{Seats: seats})
	for _, m := range r.Members {
		if m.Votes {
			r.Voters = append(r.Voters, m.ID)
		} else {
			r.Learners = append(r.Learners, m.ID)
		}
	}
	return r
}

// Seating returns the desired membership.
func (r *Configuration) Seating() Seating {
	s := Seating{Epoch: r.Epoch, IsFixed: r.IsFixed}
	for _, m := range r.Members {
		if !m.IsLeaving {
			s.Seats = append(s.Seats, m.Seat)
		}
	}
	return s
}

// IsSettled reports whether the Raft configuration matches the desired membership.
func (r *Configuration) IsSettled() bool {
	return len(r.Outgoing) == 0 && !slices.ContainsFunc(r.Members, func(m Member) bool {
		return m.IsLeaving || !r.has(m.ID) || m.Votes != r.Votes(m.ID)
	})
}

// Votes reports whether the member is a voter in the current Raft configuration.
func (r *Configuration) Votes(id uint64) bool {
	return slices.Contains(r.Voters, id) || slices.Contains(r.Outgoing, id)
}

func (r *Configuration) has(id uint64) bool { return r.Votes(id) || slices.Contains(r.Learners, id) }

func (r *Configuration) member(id uint64) Member {
	return first(r.Members, func(m Member) bool { return m.ID == id })
}

func (r *Configuration) memberAt(disk uint64) Member {
	return first(r.Members, func(m Member) bool { return m.Disc == disk })
}

func (r *Configuration) reseat(next Seating) Verdict {
	if next.Epoch != r.Epoch {
		return Stale
	}
	r.Epoch++
	r.Members, r.IsFixed = slices.Clone(r.Members), next.IsFixed
	for i := range r.Members {
		r.Members[i].Votes, r.Members[i].IsLeaving = false, true
	}
	for _, s := range next.Seats {
		if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Disc == s.Disc }); i >= 0 {
			r.Members[i].Seat, r.Members[i].IsLeaving = s, false
		} else {
			r.admit(s)
		}
	}
	return Done
}

func (r *Configuration) admit(s Seat) {
	r.lastID++
	r.Members = append(r.Members, Member{Seat: s, ID: r.lastID})
}

// adopt records a new Raft configuration, and drops the members that it has removed.
func (r *Configuration) adopt(conf *pb.ConfState) {
	before := *r
	r.Voters, r.Outgoing, r.Learners, r.demoted = conf.Voters, conf.VotersOutgoing, conf.Learners, conf.LearnersNext
	r.Members = nil
	for _, m := range before.Members {
		switch {
		case r.has(m.ID) || !before.has(m.ID):
			r.Members = append(r.Members, m)
		case !m.IsLeaving: // it regained its seat while its removal was in flight
			r.admit(m.Seat)
		}
	}
}

func (r *Configuration) conf() *pb.ConfState {
	return pb.EnsureConfState(&pb.ConfState{Voters: r.Voters, VotersOutgoing: r.Outgoing, Learners: r.Learners, LearnersNext: r.demoted})
}

func (r *Configuration) code(c *codec.Coder) {
	c.Numbers(&r.Epoch, &r.lastID, &r.changed.index, &r.changed.term)
	c.Bool(&r.IsFixed)
	codec.List(c, &r.Members, func(m *Member, c *codec.Coder) {
		m.code(c)
		c.Numbers(&m.ID)
		c.Bool(&m.IsLeaving)
	})
	for _, ids := range []*[]uint64{&r.Voters, &r.Outgoing, &r.Learners, &r.demoted} {
		c.NumberList(ids)
	}
}

func (s *Seat) code(c *codec.Coder) {
	codec.Bytes(c, &s.Node)
	c.Numbers(&s.Disc)
	c.Bool(&s.Votes)
}

// nextChange returns the next Raft configuration change towards the desired seats, or nil.
func (r *Configuration) nextChange(isCaughtUp func(id uint64) bool) *pb.ConfChangeV2 {
	if len(r.Outgoing) > 0 {
		return &pb.ConfChangeV2{}
	}
	for _, m := range r.Members {
		switch {
		case !r.has(m.ID):
			return &pb.ConfChangeV2{Changes: changeOf(pb.ConfChangeAddLearnerNode, m.ID)}
		case m.IsLeaving && !r.Votes(m.ID):
			return &pb.ConfChangeV2{Changes: changeOf(pb.ConfChangeRemoveNode, m.ID)}
		}
	}
	return r.jointChange(isCaughtUp)
}

// jointChange returns the change that promotes and demotes voters. It returns nil until every new
// voter, and a majority of all future voters, is caught up.
func (r *Configuration) jointChange(isCaughtUp func(id uint64) bool) *pb.ConfChangeV2 {
	var changes []*pb.ConfChangeSingle
	lead := 0 // future voters that are caught up, minus those that are not
	for _, m := range r.Members {
		switch {
		case !m.Votes && r.Votes(m.ID):
			changes = append(changes, changeOf(pb.ConfChangeAddLearnerNode, m.ID)...)
		case !m.Votes:
		case !isCaughtUp(m.ID) && !r.Votes(m.ID):
			return nil
		case !isCaughtUp(m.ID):
			lead--
		case !r.Votes(m.ID):
			changes = append(changes, changeOf(pb.ConfChangeAddNode, m.ID)...)
			lead++
		default:
			lead++
		}
	}
	if len(changes) == 0 || lead <= 0 {
		return nil
	}
	return &pb.ConfChangeV2{Transition: pb.ConfChangeTransitionJointExplicit.Enum(), Changes: changes}
}

// learnChanges marks a configuration change as committed if there is no leader and another member
// reports having applied it. Without this the group could be stuck: that member may have been
// demoted by the change and have the longest log, so it would neither campaign nor vote for the
// others, who believe that they still need its vote.
func (r *Replica) learnChanges() {
	if r.election.leader != 0 || !r.host.Disc.IsWritten(r.log.synced) {
		return
	}
	for _, m := range r.state.config.Members {
		if p := r.peers[m.ID].report.changed; p.index > max(r.log.commit, r.state.applied) && r.log.has(p) {
			r.log.commit = p.index
			r.raft = newRaft(&r.log, r.state) // a running Raft node accepts a commit index only from a leader
		}
	}
}

func changeOf(kind pb.ConfChangeType, id uint64) []*pb.ConfChangeSingle {
	return []*pb.ConfChangeSingle{{Type: &kind, NodeId: &id}}
}

// decodeChange decodes a configuration change, the only kind of entry in the Raft library's own
// encoding. Like our codec, it rejects unknown fields.
func decodeChange(data []byte) (*pb.ConfChangeV2, error) {
	change := &pb.ConfChangeV2{}
	if proto.Unmarshal(data, change) != nil || len(change.Context) > 0 || len(change.ProtoReflect().GetUnknown()) > 0 ||
		slices.ContainsFunc(change.Changes, func(c *pb.ConfChangeSingle) bool { return len(c.ProtoReflect().GetUnknown()) > 0 }) {
		return nil, ErrUnknownEntry
	}
	return change, nil
}

// maybeDiscard deletes the state and the log of a replica that has applied its own removal, and
// reports whether it did. Nobody needs them: only learners are removed, and a majority that has
// stored the removal knows that the preceding demotion is committed.
//
// The hard state remains as a tombstone. Otherwise a delayed snapshot could revive the old Raft ID
// without the votes that it had cast.
func (r *Replica) maybeDiscard() bool {
	if r.state.config.memberAt(r.host.Address.Disc).ID != 0 {
		return false
	}
	r.Close()
	r.receiver.drop()
	for _, e := range extentsOf(r.state.prefix, r.state.keys, 0) {
		r.host.Disc.Queue(store.Op{Kind: store.Clear, Key: e.from, To: e.to})
	}
	r.log.discard()
	r.state = newState(r.host, r.log.group.Shard)
	clear(r.peers)
	r.emit(discarded, nil)
	return true
}

const discarded EventKind = "replica removed and its data deleted"

// discard deletes all entries and writes the tombstone, in one batch with everything else that is
// queued.
func (l *log) discard() {
	l.cutFrom(l.base.index + 1)
	l.base, l.commit, l.uncached = position{}, 0, 0
	l.sync()
}

// isRemoved reports whether the hard state is a tombstone. The base of a live log is at least 1.
func (b *hardState) isRemoved() bool { return b.id != 0 && b.base.index == 0 }

// mayBecome reports whether the replica may accept a snapshot that is addressed to the Raft ID id.
func (b *hardState) mayBecome(id uint64) bool { return id > b.id || id == b.id && !b.isRemoved() }
