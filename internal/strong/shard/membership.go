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

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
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

// Seating is the desired membership of a group. It is accepted only if its Epoch equals that of the
// current Configuration.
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
func (cfg *Configuration) Seating() Seating {
	s := Seating{Epoch: cfg.Epoch, IsFixed: cfg.IsFixed}
	for _, m := range cfg.Members {
		if !m.IsLeaving {
			s.Seats = append(s.Seats, m.Seat)
		}
	}
	return s
}

// IsSettled reports whether the Raft configuration matches the desired membership.
func (cfg *Configuration) IsSettled() bool {
	return len(cfg.Outgoing) == 0 && !slices.ContainsFunc(cfg.Members, func(m Member) bool {
		return m.IsLeaving || !cfg.has(m.ID) || m.Votes != cfg.Votes(m.ID)
	})
}

// Votes reports whether the member is a voter in the current Raft configuration.
func (cfg *Configuration) Votes(id uint64) bool {
	return slices.Contains(cfg.Voters, id) || slices.Contains(cfg.Outgoing, id)
}

func (cfg *Configuration) has(id uint64) bool {
	return cfg.Votes(id) || slices.Contains(cfg.Learners, id)
}

func (cfg *Configuration) member(id uint64) Member {
	return first(cfg.Members, func(m Member) bool { return m.ID == id })
}

func (cfg *Configuration) memberAt(disk uint64) Member {
	return first(cfg.Members, func(m Member) bool { return m.Disc == disk })
}

func (cfg *Configuration) reseat(next Seating) Verdict {
	if next.Epoch != cfg.Epoch {
		return Stale
	}
	cfg.Epoch++
	cfg.Members, cfg.IsFixed = slices.Clone(cfg.Members), next.IsFixed
	for i := range cfg.Members {
		cfg.Members[i].Votes, cfg.Members[i].IsLeaving = false, true
	}
	for _, s := range next.Seats {
		if i := slices.IndexFunc(cfg.Members, func(m Member) bool { return m.Disc == s.Disc }); i >= 0 {
			cfg.Members[i].Seat, cfg.Members[i].IsLeaving = s, false
		} else {
			cfg.admit(s)
		}
	}
	return Done
}

func (cfg *Configuration) admit(s Seat) {
	cfg.lastID++
	cfg.Members = append(cfg.Members, Member{Seat: s, ID: cfg.lastID})
}

// adopt records a new Raft configuration, and drops the members that it has removed.
func (cfg *Configuration) adopt(conf *pb.ConfState) {
	before := *cfg
	cfg.Voters, cfg.Outgoing, cfg.Learners, cfg.demoted = conf.Voters, conf.VotersOutgoing, conf.Learners, conf.LearnersNext
	cfg.Members = nil
	for _, m := range before.Members {
		switch {
		case cfg.has(m.ID) || !before.has(m.ID):
			cfg.Members = append(cfg.Members, m)
		case !m.IsLeaving: // it regained its seat while its removal was in flight
			cfg.admit(m.Seat)
		}
	}
}

func (cfg *Configuration) conf() *pb.ConfState {
	return pb.EnsureConfState(&pb.ConfState{Voters: cfg.Voters, VotersOutgoing: cfg.Outgoing, Learners: cfg.Learners, LearnersNext: cfg.demoted})
}

func (cfg *Configuration) code(c *codec.Coder) {
	c.Numbers(&cfg.Epoch, &cfg.lastID, &cfg.changed.index, &cfg.changed.term)
	c.Bool(&cfg.IsFixed)
	codec.List(c, &cfg.Members, func(m *Member, c *codec.Coder) {
		m.code(c)
		c.Numbers(&m.ID)
		c.Bool(&m.IsLeaving)
	})
	for _, ids := range []*[]uint64{&cfg.Voters, &cfg.Outgoing, &cfg.Learners, &cfg.demoted} {
		c.NumberList(ids)
	}
}

func (s *Seat) code(c *codec.Coder) {
	codec.Bytes(c, &s.Node)
	c.Numbers(&s.Disc)
	c.Bool(&s.Votes)
}

// nextChange returns the next Raft configuration change towards the desired seats, or nil.
func (cfg *Configuration) nextChange(isCaughtUp func(id uint64) bool) *pb.ConfChangeV2 {
	if len(cfg.Outgoing) > 0 {
		return &pb.ConfChangeV2{}
	}
	for _, m := range cfg.Members {
		switch {
		case !cfg.has(m.ID):
			return &pb.ConfChangeV2{Changes: changeOf(pb.ConfChangeAddLearnerNode, m.ID)}
		case m.IsLeaving && !cfg.Votes(m.ID):
			return &pb.ConfChangeV2{Changes: changeOf(pb.ConfChangeRemoveNode, m.ID)}
		}
	}
	return cfg.jointChange(isCaughtUp)
}

// jointChange returns the change that promotes and demotes voters. It returns nil until every new
// voter, and a majority of all future voters, is caught up.
func (cfg *Configuration) jointChange(isCaughtUp func(id uint64) bool) *pb.ConfChangeV2 {
	var changes []*pb.ConfChangeSingle
	lead := 0 // future voters that are caught up, minus those that are not
	for _, m := range cfg.Members {
		switch {
		case !m.Votes && cfg.Votes(m.ID):
			changes = append(changes, changeOf(pb.ConfChangeAddLearnerNode, m.ID)...)
		case !m.Votes:
		case !isCaughtUp(m.ID) && !cfg.Votes(m.ID):
			return nil
		case !isCaughtUp(m.ID):
			lead--
		case !cfg.Votes(m.ID):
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
// reports having applied it.
//
// Without this the group could be stuck. Suppose that the change demoted that member, and that it
// has the longest log. It would then neither campaign nor vote for the others, while they believe
// that they still need its vote.
func (r *Replica) learnChanges() {
	if r.election.leader != 0 || !r.host.Disc.IsWritten(r.log.synced) {
		return
	}
	for _, m := range r.state.config.Members {
		if p := r.peers[m.ID].report.changed; p.index > max(r.log.commit, r.state.applied) && r.log.has(p) {
			r.log.commit = p.index
			r.raft = newRaft(r.host, &r.log, r.state) // a running Raft node accepts a commit index only from a leader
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
// The hard state remains as a tombstone. Without it, a delayed snapshot could revive the old Raft
// ID, which would have forgotten the votes that it had cast.
func (r *Replica) maybeDiscard() bool {
	if r.state.config.memberAt(r.host.Address.Disc).ID != 0 {
		return false
	}
	r.Close()
	r.receiver.drop()
	for _, e := range extentsOf(r.state.id, r.state.keys, 0) {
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
func (s *hardState) isRemoved() bool { return s.id != 0 && s.base.index == 0 }

// mayBecome reports whether the replica may accept a snapshot that is addressed to the Raft ID id.
func (s *hardState) mayBecome(id uint64) bool { return id > s.id || id == s.id && !s.isRemoved() }
