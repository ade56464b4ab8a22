package shard

import (
	"fmt"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	// maxEntryBytes ends an entry, unless it has one proposal. Network and store have buffers for 256 KiB, and make
	// new ones for each that is larger.
	maxEntryBytes = 200 << 10
	// maxInFlightBytes bounds the entries that a follower has not confirmed.
	maxInFlightBytes = 16 << 20
	// maxUncommittedBytes bounds what a leader has appended and not applied, and what waits for that.
	maxUncommittedBytes = 64 << 20
)

func newRaft(l *log, s *state) *raft.RawNode {
	node, err := raft.NewRawNode(&raft.Config{
		ID: l.id, Storage: storage{l, s}, Applied: s.applied, AsyncStorageWrites: true, Logger: assertions{},
		ElectionTick: ElectionTicks, HeartbeatTick: 1, CheckQuorum: true, PreVote: true, StepDownOnRemoval: true,
		ReadOnlyOption: raft.ReadOnlySafe,
		MaxSizePerMsg:  maxEntryBytes, MaxUncommittedEntriesSize: maxUncommittedBytes,
		MaxInflightMsgs: 256, MaxInflightBytes: maxInFlightBytes,
		DisableProposalForwarding: true, // only the leader makes entries: it gives them their time
	})
	if err != nil {
		panic(halt{err})
	}
	return node
}

// storage is what Raft reads.
type storage struct {
	*log
	state *state
}

func (s storage) InitialState() (*pb.HardState, *pb.ConfState, error) {
	hard := &pb.HardState{Term: new(s.term), Vote: new(s.vote), Commit: new(max(s.commit, s.state.applied))}
	return hard, s.state.config.conf(), nil
}

// Snapshot only names one. Its rows travel outside Raft, see sender.
func (s storage) Snapshot() (*pb.Snapshot, error) {
	term, err := s.Term(s.state.applied)
	return &pb.Snapshot{Metadata: &pb.SnapshotMetadata{Index: new(s.state.applied), Term: &term}}, err
}

// halt is a panic that stops one replica. Raft has no other way out of a log that it cannot use.
type halt struct{ err error }

// assertions is a raft.Logger that turns failed assertions into a halt, and drops the rest.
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
