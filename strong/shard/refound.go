package shard

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/strong/internal/codec"
)

// versionGap is by how much versions leap in a recovery. Nobody knows how far the lost have got; at
// 100,000 transactions a second they would need four months for so many.
const versionGap = 1 << 40

// Generation counts the recoveries of a group in its upper half. The lower half is drawn, so that of
// two recoveries from the same generation one is the later.
type Generation uint64

// Next returns a generation for a recovery from this one.
func (g Generation) Next(r *rand.Rand) Generation { return (g>>32+1)<<32 | Generation(r.Uint32()) }

// LogPosition is how far a log goes.
type LogPosition struct {
	Generation  Generation
	Term, Index uint64
}

// Compare orders logs as Raft's elections do: the greater has all that is known to be committed.
func (a LogPosition) Compare(b LogPosition) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// Code writes or reads the reach.
func (a *LogPosition) Code(c *codec.Coder) {
	codec.Number(c, &a.Generation)
	c.Numbers(&a.Term, &a.Index)
}

func (l *log) lastPosition() LogPosition {
	term, _ := l.Term(l.last()) // it has its last entry
	return LogPosition{l.group.Generation, term, l.last()}
}

// Conclude takes the whole log of a replica that is serving for committed: a leader may have answered
// for entries that only the two of them had. It is for one that never takes part in its group again,
// and serves again when that is on disc.
func (r *Replica) Conclude() {
	defer r.recoverHalt()
	r.drain()
	r.Close()
	r.receiver.drop()
	r.applyUncommitted()
	r.state.save()
	end := r.log.lastPosition()
	r.state.inlineValues(&r.log, end.Index, math.MaxInt)
	r.finalized = r.log.beginAfter(position{end.Index, end.Term})
}

// DropRest leaves out of a Refound that follows at once what is not applied yet.
func (r *Replica) DropRest() {
	defer r.recoverHalt()
	r.drain()
	r.Close()
	r.log.cutFrom(r.state.applied + 1)
	r.log.commit = r.state.applied
}

// Refound is Conclude, and makes the replica the only member of a later generation of its group.
func (r *Replica) Refound(g Generation) {
	if r.Conclude(); r.err != nil {
		return
	}
	s := r.state
	s.skipVersions(g)
	s.config, s.recoveryPoint = firstConfiguration([]Seat{{r.host.Address, true}}), r.log.lastPosition()
	s.saveMetadata()
	s.save()
	clear(r.peers)
	clear(r.routes)
	r.log.group.Generation, r.log.id, r.log.vote = g, s.config.Voters[0], 0
	r.log.save()
	r.emit(Recovered, nil)
}

// applyUncommitted applies what is not known to be committed, but for changes of the members.
func (r *Replica) applyUncommitted() {
	for s := r.state; s.applied < r.log.last(); {
		entries, _ := r.log.Entries(s.applied+1, r.log.last()+1, maxEntryBytes) // they are behind the base
		for _, e := range entries {
			if s.applied = e.GetIndex(); e.GetType() == pb.EntryConfChangeV2 {
				continue
			}
			if err := r.applyEntry(e); err != nil {
				panic(halt{fmt.Errorf("entry %d: %w", e.GetIndex(), err)})
			}
		}
	}
}

// skipVersions goes on above all versions that the lost may have given out. The change log begins there: who
// has watched the lost must not take this for the sequel.
//
// The random half of the generation adds up to another versionGap. Otherwise two recoveries from equal
// copies would give the same versions to different writes.
func (s *state) skipVersions(g Generation) {
	s.version += versionGap + Version(g&math.MaxUint32)*(versionGap>>32)
	s.compacted, s.changeBytes = s.version, 0
	s.disk.Queue(clearing(s.prefix + changeRows))
}

func (r *Replica) maybeResume() {
	if r.finalized != 0 && r.host.Disc.IsWritten(r.finalized) {
		r.finalized = 0
		r.start()
	}
}

// Succeeds reports whether the report is of a replica that serves a later generation of a group. If so,
// it says up to where that has taken over the log of the one before.
func (r *Report) Succeeds(g Group) (recoveryPoint LogPosition, ok bool) {
	return r.recoveryPoint, r.applied > 0 && r.Group.Origin == g.Origin && r.Group.Generation > g.Generation
}
