package shard

// Certification and locks.
//
// A transaction runs at the client, against a snapshot. Its commit request lists the versions of
// the keys that it read, the ranges that it scanned, and its writes. Every replica certifies the
// request when it applies it, and all reach the same verdict, because that depends only on the
// replicated state:
//
//   - Each key that was read must still have the same version.
//   - No change since the snapshot may fall into a scanned range. This is checked against the
//     change log, and also fails if the change log no longer reaches back to the snapshot.
//
// A transaction that passes is applied as if it had run at that point of the log (H. T. Kung and J.
// T. Robinson, "On Optimistic Methods for Concurrency Control", 1981). Serializability rests on
// this check alone.
//
// Locks only decide whose turn it is, so that no transaction starves. They are taken explicitly by
// a Lock request, or implicitly by a Commit that fails with a nonzero Hold. Conflicts are resolved
// by age, much as in wound-wait: a request that conflicts with an older transaction's locks is
// Blocked and loses all its own, and one that conflicts with a younger transaction's locks preempts
// them. Every write respects locks, even a plain put.
//
// Locks are part of the replicated state. They are released when the owner commits or sends
// Release, when Hold has passed in the shard's time, and when the owner's session is evicted or
// expires.

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// decide executes a request that has not been applied before, and returns its answer.
func (s *state) decide(p *Proposal) Answer {
	switch {
	case p.Verb == Reseat:
		verdict := s.config.reseat(p.Seating)
		s.saveMetadata()
		return Answer{Verdict: verdict}
	case p.Verb == Release:
		s.locks.drop(p.Owner)
		return Answer{Verdict: Done, Owner: p.Owner}
	case p.Verb == Discard:
		s.discard(p.Table)
		return Answer{Verdict: Done}
	case !p.liesIn(s.keys):
		return s.refuse(p, Misplaced, 0)
	case p.Verb == Control:
		return Answer{Verdict: s.control(&p.Request)}
	case !s.served.hasAll(p.Writes):
		return s.refuse(p, Stale, 0)
	case p.HasLocks && s.locks.find(p.Owner) == nil:
		return s.refuse(p, LocksLost, 0)
	default:
		return s.certify(p)
	}
}

// certify decides a Commit, Series or Lock request.
func (s *state) certify(p *Proposal) Answer {
	var needs footprint
	if len(s.locks.sets) > 0 || p.Hold > 0 {
		needs = footprintOf(&p.Request)
	}
	if blocker := s.locks.olderConflict(p.Owner, needs); blocker != 0 {
		return s.refuse(p, Blocked, blocker)
	}
	if p.Verb == Lock {
		return s.grantLocks(p, Done, needs)
	}
	isValid, err := s.contents(s.disk).Confirms(&p.Request)
	s.disk.Fail(err)
	switch {
	case isValid:
		s.locks.preempt(p.Owner, needs)
		s.commit(&p.Request)
		return Answer{Verdict: Done, Owner: p.Owner}
	case p.Hold > 0:
		return s.grantLocks(p, Stale, needs)
	default:
		return s.refuse(p, Stale, 0)
	}
}

// refuse rejects a request and releases all of its owner's locks. A waiting transaction thus holds
// nothing, which rules out deadlock.
func (s *state) refuse(p *Proposal, v Verdict, blocker Age) Answer {
	s.locks.drop(p.Owner)
	return Answer{Verdict: v, Owner: s.ageOf(p), Blocker: blocker}
}

func (s *state) grantLocks(p *Proposal, v Verdict, needs footprint) Answer {
	owner := s.ageOf(p)
	s.locks.grant(&lockSet{owner: owner, session: p.Session, expires: s.time.add(p.Hold), footprint: needs})
	return Answer{Verdict: v, Owner: owner}
}

// ageOf returns the age of the request's transaction, and assigns one if it has none yet.
func (s *state) ageOf(p *Proposal) Age {
	if p.Owner != 0 {
		return p.Owner
	}
	s.lastAge++
	return s.lastAge
}

// footprint is the set of keys that a transaction reads and the set that it writes.
type footprint struct{ read, written spans }

func footprintOf(r *Request) footprint {
	var read, written []Span
	for _, k := range r.Reads {
		read = append(read, k.Key.Span())
	}
	for _, w := range r.Writes {
		written = append(written, w.Key.Span())
	}
	return footprint{MergeSpans(read, r.Ranges, r.Shared), MergeSpans(written, r.Exclusive)}
}

func (f footprint) conflictsWith(g footprint) bool {
	return f.written.intersects(g.written) || f.written.intersects(g.read) || f.read.intersects(g.written)
}

// lockSet is all locks of one transaction: shared locks on the keys that its footprint reads, and
// exclusive locks on those that it writes. They are released together.
type lockSet struct {
	footprint
	owner   Age
	session uint64
	expires Time
}

func (m *lockSet) code(c *codec.Coder) {
	codec.Number(c, &m.owner)
	c.Numbers(&m.session)
	codec.Number(c, &m.expires)
	codec.List(c, (*[]Span)(&m.read), (*Span).code)
	codec.List(c, (*[]Span)(&m.written), (*Span).code)
}

// lockTable holds the lock sets of a shard, oldest owner first. Invariant: no two of them conflict.
type lockTable struct {
	disk   *store.Buffer
	prefix string
	sets   []*lockSet
}

func (t *lockTable) load() (err error) {
	t.sets, err = readRows(t.disk, t.prefix, (*lockSet).code)
	return err
}

func (t *lockTable) search(owner Age) (int, bool) {
	return slices.BinarySearchFunc(t.sets, owner, func(c *lockSet, a Age) int { return cmp.Compare(c.owner, a) })
}

func (t *lockTable) find(owner Age) *lockSet {
	if i, ok := t.search(owner); ok {
		return t.sets[i]
	}
	return nil
}

// olderConflict returns the age of an older transaction whose locks conflict with the given
// footprint, or 0.
func (t *lockTable) olderConflict(owner Age, needs footprint) Age {
	for _, c := range t.sets {
		if (owner == 0 || c.owner < owner) && c.conflictsWith(needs) {
			return c.owner
		}
	}
	return 0
}

// grant adds to a transaction's locks, and preempts conflicting ones. The caller has checked that
// none of those belongs to an older transaction.
func (t *lockTable) grant(c *lockSet) {
	if had := t.find(c.owner); had != nil {
		c.footprint = footprint{MergeSpans(c.read, had.read), MergeSpans(c.written, had.written)}
	}
	t.preempt(c.owner, c.footprint)
	i, _ := t.search(c.owner)
	t.sets = slices.Insert(t.sets, i, c)
	t.disk.Set(t.prefix+ordered(c.owner), codec.Encode(c.code))
}

// preempt releases the owner's locks and all lock sets that conflict with the given footprint.
func (t *lockTable) preempt(owner Age, needs footprint) {
	t.dropIf(func(c *lockSet) bool { return c.owner == owner || c.conflictsWith(needs) })
}

func (t *lockTable) drop(owner Age) { t.dropIf(func(c *lockSet) bool { return c.owner == owner }) }

func (t *lockTable) dropSession(id uint64) {
	t.dropIf(func(c *lockSet) bool { return c.session == id })
}

func (t *lockTable) dropIf(which func(*lockSet) bool) {
	t.sets = slices.DeleteFunc(t.sets, func(c *lockSet) bool {
		if !which(c) {
			return false
		}
		t.disk.Set(t.prefix+ordered(c.owner), nil)
		return true
	})
}

func (t *lockTable) due() Time {
	due := never
	for _, c := range t.sets {
		due = min(due, c.expires)
	}
	return due
}
