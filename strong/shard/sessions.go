package shard

import (
	"cmp"
	"slices"

	"github.com/kvnode/kvnode/strong/internal/codec"
	"github.com/kvnode/kvnode/strong/store"
)

// Proposal is a request with a number in a session. However often it is proposed, it is applied once
// at most, and never after its session has ended.
type Proposal struct {
	Session, Number uint64
	// Floor is the lowest number that the client still waits for. Lower ones are not applied any
	// more, and their answers are forgotten.
	Floor uint64
	Request
}

func (p *Proposal) code(c *codec.Coder) {
	c.Numbers(&p.Session, &p.Number, &p.Floor)
	p.Request.code(c)
}

// session is what one start of a node was answered. Its ID is the shard's choice, so an opening that
// arrives late cannot bring back one that has ended.
type session struct {
	id, start, floor uint64
	until            Time
	answers          []numbered // by number, none below floor
	isDirty          bool
}

type numbered struct {
	number uint64
	answer Answer
}

func (s *session) code(c *codec.Coder) {
	c.Numbers(&s.id, &s.start, &s.floor)
	codec.Number(c, &s.until)
	codec.List(c, &s.answers, func(n *numbered, c *codec.Coder) {
		c.Numbers(&n.number)
		n.answer.code(c)
	})
}

func (s *session) place(number uint64) (int, bool) {
	return slices.BinarySearchFunc(s.answers, number, func(n numbered, m uint64) int { return cmp.Compare(n.number, m) })
}

func (s *session) isNew(number uint64) bool {
	_, isAnswered := s.place(number)
	return number >= s.floor && !isAnswered
}

func (s *session) remember(p *Proposal, a Answer) {
	i, _ := s.place(p.Number)
	s.answers = slices.Insert(s.answers, i, numbered{p.Number, a})
	s.floor = max(s.floor, p.Floor)
	i, _ = s.place(s.floor)
	s.answers = slices.Delete(s.answers, 0, i)
}

func (s *session) touch(until Time) { s.until, s.isDirty = until, true }

// sessions are those of a shard, about one for each node.
type sessions struct {
	disc   *store.Buffer
	prefix string
	all    []*session
}

func (ss *sessions) load() (err error) {
	ss.all, err = readRows(ss.disc, ss.prefix, (*session).code)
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

// end ends the sessions whose time has come, and returns their IDs.
func (ss *sessions) end(now Time) (ended []uint64) {
	ss.all = slices.DeleteFunc(ss.all, func(s *session) bool {
		if s.until > now {
			return false
		}
		ended = append(ended, s.id)
		ss.disc.Set(ss.prefix+ordered(s.id), nil)
		return true
	})
	return ended
}

func (ss *sessions) save() {
	for _, s := range ss.all {
		if s.isDirty {
			s.isDirty = false
			ss.disc.Set(ss.prefix+ordered(s.id), codec.Encode(s.code))
		}
	}
}

func (ss *sessions) due() Time {
	due := never
	for _, s := range ss.all {
		due = min(due, s.until)
	}
	return due
}

// first returns the first element that fits, or the zero value.
func first[T any](all []T, fits func(T) bool) (found T) {
	if i := slices.IndexFunc(all, fits); i >= 0 {
		return all[i]
	}
	return found
}
