package engine

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

// answerMemory is how long an answer is kept of which the asking node does not say that it has it.
const answerMemory = time.Minute

// askers are the other members as a home knows them. It decides each of their requests once,
// however often that comes.
type askers struct {
	courier

	home *home

	by map[clock.Actor]*asker
}

type asker struct {
	// floor is the number below which requests are over; asked are the others, by number.
	floor uint64
	asked []*asked
	view  uint64
}

// asked is a request that has come here.
type asked struct {
	*request

	keys   []string
	answer *answerFrame // nil until there is one
	// again is when the answer must have arrived, and until when it is kept.
	again, until time.Time
}

func (s *askers) onRequest(from clock.Actor, f requestFrame) error {
	a := s.by[from]
	if a == nil {
		a = &asker{}
		s.by[from] = a
	}
	a.raise(f.Floor)
	at, known := a.find(f.Number)
	if known {
		s.maybeAnswer(a.asked[at])
	}
	if known || f.Number < a.floor {
		return nil
	}
	one, err := s.read(from, f)
	if err != nil {
		return fmt.Errorf("%w: request: %w", errFrame, err)
	}
	if joined, err := s.join(from, f.Seals, f.Objects); !joined {
		return err
	}
	if a.view != f.View { // it may have had another home meanwhile
		a.view = f.View
		s.home.canvassing.forget()
	}
	a.asked = slices.Insert(a.asked, at, one)
	s.home.admit(one.request)
	return nil
}

// read takes a request out of its frame.
func (s *askers) read(from clock.Actor, f requestFrame) (*asked, error) {
	n, what := len(f.Writes), f.Task.Verb
	if f.Number == math.MaxUint64 || n == 0 || n > MaxBatch || n > 1 && what != verbWrite || what < verbWrite || what > verbEndTurn {
		return nil, fmt.Errorf("number %d, verb %d, %d keys", f.Number, what, n)
	}
	r := &request{task: f.Task, Ticket: Ticket{from, f.Number}, isFinal: f.Final}
	has := make([]replica.VersionTag, n)
	for i, sent := range f.Writes {
		w, err := sent.write(s.space)
		if err != nil {
			return nil, err
		}
		r.ws, has[i] = append(r.ws, w), replica.VersionTag(sent.Has)
	}
	one := &asked{request: r, keys: keysOf(r.ws), until: s.now.Add(answerMemory)}
	r.tell = func(a answer) {
		one.answer, r.ws = sendAnswer(a, has), nil
		s.maybeAnswer(one)
	}
	return one, nil
}

// maybeAnswer sends the answer, a refusal too, with what is here of the keys.
func (s *askers) maybeAnswer(one *asked) {
	if one.answer == nil || s.now.Before(one.again) {
		return
	}
	f := *one.answer
	f.Number, f.Seals, f.Objects = one.Number, s.closing.digest, s.pack(one.Table, one.Epoch, one.keys, one.Asker)
	one.again = s.now.Add(s.carry(one.Asker, frameAnswer, f))
}

// farewell says what of a member's requests was decided here.
func (s *askers) farewell(to clock.Actor) (f farewellFrame) {
	a := s.by[to]
	if a == nil {
		return f
	}
	f.Floor = a.floor
	for _, one := range a.asked {
		if one.isDecided {
			f.Decided = append(f.Decided, one.Number)
		}
	}
	return f
}

// expire forgets old answers, and incarnations that are never heard again.
func (s *askers) expire() {
	for actor, a := range s.by {
		for len(a.asked) > 0 && s.now.After(a.asked[0].until) {
			a.raise(a.asked[0].Number + 1)
		}
		if s.closing.isFenced(actor) {
			delete(s.by, actor)
		}
	}
}

func (a *asker) find(number uint64) (at int, found bool) {
	return slices.BinarySearchFunc(a.asked, number, func(one *asked, n uint64) int { return cmp.Compare(one.Number, n) })
}

// raise forgets the requests below a number, and takes none of them any more.
func (a *asker) raise(floor uint64) {
	a.floor = max(a.floor, floor)
	at, _ := a.find(a.floor)
	for _, one := range a.asked[:at] {
		one.isGivenUp = true
	}
	clear(a.asked[:at])
	if a.asked = a.asked[at:]; len(a.asked) == 0 {
		a.asked = nil
	}
}
