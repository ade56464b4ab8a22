package shard

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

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
