package shard

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// nextChange returns the change of Raft's configuration that brings it closer to the seats, or nil.
// Everybody comes and goes as a learner, and voters are exchanged in one joint change.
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

// jointChange is nil until every new voter keeps up, and a majority of all future voters does.
func (r *Configuration) jointChange(isCaughtUp func(id uint64) bool) *pb.ConfChangeV2 {
	var changes []*pb.ConfChangeSingle
	lead := 0 // of the future voters that keep up over those that do not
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

// learnChanges commits, while there is no leader, a change of members that another has applied. That
// one may have lost its vote by it and have the longest log: it would neither stand, nor vote for those
// who think that they still need it.
func (r *Replica) learnChanges() {
	if r.election.leader != 0 || !r.host.Disc.IsWritten(r.log.synced) {
		return
	}
	for _, m := range r.state.config.Members {
		if p := r.peers[m.ID].report.changed; p.index > max(r.log.commit, r.state.applied) && r.log.has(p) {
			r.log.commit = p.index
			r.raft = newRaft(&r.log, r.state) // at work it takes a commit index from a leader alone
		}
	}
}

func changeOf(kind pb.ConfChangeType, id uint64) []*pb.ConfChangeSingle {
	return []*pb.ConfChangeSingle{{Type: &kind, NodeId: &id}}
}

// decodeChange reads the one kind of entry whose bytes are Raft's own, as strictly as the others.
func decodeChange(data []byte) (*pb.ConfChangeV2, error) {
	change := &pb.ConfChangeV2{}
	if proto.Unmarshal(data, change) != nil || len(change.Context) > 0 || len(change.ProtoReflect().GetUnknown()) > 0 ||
		slices.ContainsFunc(change.Changes, func(c *pb.ConfChangeSingle) bool { return len(c.ProtoReflect().GetUnknown()) > 0 }) {
		return nil, ErrUnknownEntry
	}
	return change, nil
}
