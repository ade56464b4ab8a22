package shard

// Forcing a new generation.
//
// After a majority is permanently lost, one surviving replica is turned into the only member of a
// new generation of its group; see recovery.go in package strong for the whole protocol.
//
// The survivor first applies its entire log, including entries that it does not know to be
// committed. A leader acknowledges a write once a majority has stored it, and tells the followers
// only afterwards, so dropping the end of the log could lose acknowledged writes. Applying it can
// only add writes whose outcome no client was told.
//
// The versions then jump far ahead, so that no version that the lost replicas assigned is reused
// for different contents. The writes of the uncommitted entries move with them: a later leader may
// have replaced those entries, and given their versions to other writes. They cannot be applied after
// the jump instead, because one may be conditional on the version of another.

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// versionGap is how far versions jump in a recovery. Nobody knows how far the lost replicas got,
// but at 100,000 transactions a second they would need four months to use this many versions.
const versionGap = 1 << 40

// Generation counts the recoveries of a group in its upper 32 bits. The lower bits are random, so
// that two independent recoveries from the same generation are still ordered.
type Generation uint64

// Next returns a new generation for a recovery from g.
func (g Generation) Next(r *rand.Rand) Generation { return (g>>32+1)<<32 | Generation(r.Uint32()) }

// LogPosition identifies the end of a replica's log.
type LogPosition struct {
	Generation  Generation
	Term, Index uint64
}

// Compare orders logs by generation, and then as Raft elections do: the greater log has every entry
// that is known to be committed.
func (a LogPosition) Compare(b LogPosition) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// Code encodes or decodes the position.
func (a *LogPosition) Code(c *codec.Coder) {
	codec.Number(c, &a.Generation)
	c.Numbers(&a.Term, &a.Index)
}

func (l *log) lastPosition() LogPosition {
	term, _ := l.Term(l.last()) // the term of the last entry is always known
	return LogPosition{l.group.Generation, term, l.last()}
}

// Conclude applies a serving replica's entire log as if it were committed, because a leader may
// have acknowledged entries that only it and this replica had. The replica must never take part in
// its group again. It resumes serving once the result is on disk.
func (r *Replica) Conclude() { r.conclude() }

func (r *Replica) conclude() (tail uncommitted) {
	defer r.recoverHalt()
	r.drain()
	r.Close()
	r.receiver.drop()
	tail = r.state.track(r.applyUncommitted)
	r.state.save()
	end := r.log.lastPosition()
	r.state.inlineValues(&r.log, end.Index, math.MaxInt)
	r.finalized = r.log.beginAfter(position{end.Index, end.Term})
	return tail
}

// DropRest discards the entries that are not applied yet. It may only be called immediately before
// Refound.
func (r *Replica) DropRest() {
	defer r.recoverHalt()
	r.drain()
	r.Close()
	r.log.cutFrom(r.state.applied + 1)
	r.log.commit = r.state.applied
}

// Refound forces a new generation: it does what Conclude does, and makes the replica the only
// member of generation g of its group.
func (r *Replica) Refound(g Generation) {
	tail := r.conclude()
	if r.err != nil {
		return
	}
	s := r.state
	s.skipVersions(g, r.host.Now.Wall)
	s.renumber(tail)
	if s.id >= FirstSharded {
		s.served = servedKeys{{}} // suspended; see control.go
	}
	s.config, s.recoveryPoint = firstConfiguration([]Seat{{r.host.Address, true}}), r.log.lastPosition()
	s.saveMetadata()
	s.save()
	clear(r.peers)
	clear(r.routes)
	r.log.group.Generation, r.log.id, r.log.vote = g, s.config.Voters[0], 0
	r.log.save()
	r.emit(Recovered, nil)
}

// uncommitted is what the entries that were not known to be committed have done.
type uncommitted struct {
	// before and after are the shard's versions.
	before, after Version
	changes       []Read
}

func (s *state) track(apply func()) uncommitted {
	before, watched := s.version, s.changed
	s.changed = changedKeys{isWanted: true}
	apply()
	tail := uncommitted{before, s.version, s.changed.keys}
	s.changed = watched
	for _, c := range tail.changes {
		s.changed.note(c.Key, c.Version)
	}
	return tail
}

// renumber raises the versions of uncommitted rows and answers by as much as the shard's version has
// jumped since. If such a write was acknowledged, a condition on its former version now fails.
func (s *state) renumber(tail uncommitted) {
	jump := s.version - tail.after
	for _, c := range tail.changes {
		old, err := s.contents(s.disk).stored(c.Key)
		if s.disk.Fail(err); old.Version == c.Version {
			e := old
			e.Version += jump
			s.replaceRow(&old, &e)
		}
	}
	s.cache = store.NewCache(s.cacheBytes)
	for _, session := range s.sessions.all {
		for i := range session.answers {
			if a := &session.answers[i].answer; a.Version > tail.before {
				a.Version, session.isDirty = a.Version+jump, true
			}
		}
	}
}

// applyUncommitted applies the entries that are not known to be committed, except configuration
// changes.
func (r *Replica) applyUncommitted() {
	for s := r.state; s.applied < r.log.last(); {
		entries, _ := r.log.Entries(s.applied+1, r.log.last()+1, maxEntryBytes) // they are after the base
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

// skipVersions jumps past all versions that the lost replicas may have assigned. It also restarts
// the change log there, so that a watcher of the lost replicas gets ErrCompacted rather than a
// history that does not continue its own.
//
// The random half of the generation adds up to one more versionGap. Otherwise two recoveries from
// identical copies would assign the same versions to different writes. The jump starts from the wall
// clock if that is ahead, because the lost replicas may have been raised to it for a sharded table.
func (s *state) skipVersions(g Generation, now Time) {
	s.version = max(s.version, now.FirstVersion()) + versionGap + Version(g&math.MaxUint32)*(versionGap>>32)
	s.emptyChangeLog()
}

func (s *state) emptyChangeLog() {
	s.compacted, s.changeBytes, s.page = s.version, 0, page{}
	s.disk.Queue(clearing(s.prefix + changeRows))
}

func (r *Replica) maybeResume() {
	if r.finalized != 0 && r.host.Disc.IsWritten(r.finalized) {
		r.finalized = 0
		r.start()
	}
}

// Succeeds reports whether r comes from a replica that serves a later generation of g. If so, it
// returns the end of the log from which that generation was recovered.
func (r *Report) Succeeds(g Group) (recoveryPoint LogPosition, ok bool) {
	return r.recoveryPoint, r.applied > 0 && r.Group.Origin == g.Origin && r.Group.Generation > g.Generation
}
