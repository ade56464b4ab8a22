package shard

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/internal/strong/internal/codec"
	"github.com/kvnode/kvnode/internal/strong/store"
)

// Proposal is a request with a sequence number in a session. However often it is proposed, it is
// applied at most once, and never after its session has expired.
type Proposal struct {
	Session, Number uint64
	// Floor is the lowest number that the client is still waiting for. Lower numbers are no longer
	// applied, and their answers are forgotten.
	Floor uint64
	Request
}

// Code encodes or decodes the proposal.
func (p *Proposal) Code(c *codec.Coder) { p.code(c) }

// code hides the method of the embedded Request, which would omit the numbers.
func (p *Proposal) code(c *codec.Coder) {
	c.Numbers(&p.Session, &p.Number, &p.Floor)
	p.Request.code(c)
}

// session stores the answers given to one incarnation of a node, in order to deduplicate its
// proposals (Ongaro, section 6.3). The shard chooses the ID, so a delayed open request cannot
// revive an expired session.
type session struct {
	id, start, floor uint64
	expires          Time
	answers          []numberedAnswer // sorted by number, none below floor
	isDirty          bool
}

type numberedAnswer struct {
	number uint64
	answer Answer
}

func (s *session) code(c *codec.Coder) {
	c.Numbers(&s.id, &s.start, &s.floor)
	codec.Number(c, &s.expires)
	codec.List(c, &s.answers, func(n *numberedAnswer, c *codec.Coder) {
		c.Numbers(&n.number)
		n.answer.Code(c)
	})
}

func (s *session) search(number uint64) (int, bool) {
	return slices.BinarySearchFunc(s.answers, number, func(n numberedAnswer, m uint64) int { return cmp.Compare(n.number, m) })
}

func (s *session) isNew(number uint64) bool {
	_, isAnswered := s.search(number)
	return number >= s.floor && !isAnswered
}

func (s *session) remember(p *Proposal, a Answer) {
	i, _ := s.search(p.Number)
	s.answers = slices.Insert(s.answers, i, numberedAnswer{p.Number, a})
	s.floor = max(s.floor, p.Floor)
	i, _ = s.search(s.floor)
	s.answers = slices.Delete(s.answers, 0, i)
}

func (s *session) touch(expires Time) { s.expires, s.isDirty = expires, true }

// sessions is a shard's session table. It has about one session per node.
type sessions struct {
	disk   *store.Buffer
	prefix string
	all    []*session
}

func (ss *sessions) load() (err error) {
	ss.all, err = readRows(ss.disk, ss.prefix, (*session).code)
	return err
}

func (ss *sessions) find(id uint64) *session {
	return first(ss.all, func(s *session) bool { return s.id == id })
}

func (ss *sessions) of(start uint64) *session {
	return first(ss.all, func(s *session) bool { return s.start == start })
}

func (ss *sessions) open(start uint64, lastID *uint64) *session {
	s := ss.of(start)
	if s == nil {
		*lastID++
		s = &session{id: *lastID, start: start}
		ss.all = append(ss.all, s)
	}
	return s
}

// expire removes the sessions that have expired, and returns their IDs.
func (ss *sessions) expire(now Time) (expired []uint64) {
	ss.all = slices.DeleteFunc(ss.all, func(s *session) bool {
		if s.expires > now {
			return false
		}
		expired = append(expired, s.id)
		ss.disk.Set(ss.prefix+ordered(s.id), nil)
		return true
	})
	return expired
}

func (ss *sessions) save() {
	for _, s := range ss.all {
		if s.isDirty {
			s.isDirty = false
			ss.disk.Set(ss.prefix+ordered(s.id), codec.Encode(s.code))
		}
	}
}

func (ss *sessions) due() Time {
	due := never
	for _, s := range ss.all {
		due = min(due, s.expires)
	}
	return due
}

// first returns the first element that satisfies the predicate, or the zero value.
func first[T any](all []T, fits func(T) bool) (found T) {
	if i := slices.IndexFunc(all, fits); i >= 0 {
		return all[i]
	}
	return found
}
