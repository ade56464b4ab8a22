package shard

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	// maxEntryBytes bounds the size of an entry, unless it holds a single proposal. The network and
	// the store reuse buffers of 256 KiB, and allocate for anything larger.
	maxEntryBytes = 200 << 10
	// maxInFlightBytes bounds the entries that a follower has not acknowledged.
	maxInFlightBytes = 16 << 20
	// maxUncommittedBytes bounds the entries that a leader has appended but not applied, and also
	// its queue of proposals.
	maxUncommittedBytes = 64 << 20
)

func newRaft(l *log, s *state) *raft.RawNode {
	node, err := raft.NewRawNode(&raft.Config{
		ID: l.id, Storage: storage{l, s}, Applied: s.applied, AsyncStorageWrites: true, Logger: assertions{},
		ElectionTick: ElectionTicks, HeartbeatTick: 1, CheckQuorum: true, PreVote: true, StepDownOnRemoval: true,
		ReadOnlyOption: raft.ReadOnlySafe,
		MaxSizePerMsg:  maxEntryBytes, MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs: 256, MaxInflightBytes: maxInFlightBytes,
		DisableProposalForwarding: true, // only the leader creates entries, because it assigns their time
	})
	if err != nil {
		panic(halt{err})
	}
	return node
}

// storage implements raft.Storage.
type storage struct {
	*log
	state *state
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard := &pb.HardState{Term: new(s.term), Vote: new(s.vote), Commit: new(max(s.commit, s.state.applied))}
	return hard, s.state.config.conf(), nil
}

// Snapshot returns only the metadata. The rows are sent outside of Raft, by snapshotSender.
func (s storage) Snapshot() (*pb.Snapshot, error) {
	term, err := s.Term(s.state.applied)
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.state.applied), Term: &term}}, err
}

// halt is a panic value that stops one replica; see recoverHalt. The Raft library can report an
// unusable log only by panicking.
type halt struct{ err error }

// assertions is a raft.Logger that turns failed assertions into a halt, and discards everything
// else.
type assertions struct{}

func (assertions) Debug(...any)                {}
func (assertions) Debugf(string, ...any)       {}
func (assertions) Info(...any)                 {}
func (assertions) Infof(string, ...any)        {}
func (assertions) Warning(...any)              {}
func (assertions) Warningf(string, ...any)     {}
func (assertions) Error(...any)                {}
func (assertions) Errorf(string, ...any)       {}
func (a assertions) Fatal(v ...any)            { a.Panic(v...) }
func (a assertions) Fatalf(f string, v ...any) { a.Panicf(f, v...) }
func (a assertions) Panicf(f string, v ...any) { a.Panic(fmt.Sprintf(f, v...)) }

func (assertions) Panic(v ...any) {
	panic(halt{fmt.Errorf("%w (%s)", ErrBrokenLog, fmt.Sprint(v...))})
}
