package engine

import (
	"context"
	"maps"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// questionPatience bounds how long a reader waits for one member.
const questionPatience = time.Second

// questionFrame asks on behalf of a reader what a member has of a Key, or else which keys have changed
// Since a position. Neither it nor the reply changes anything.
type questionFrame struct {
	_      struct{} `cbor:",toarray"`
	Number uint64
	Table  string
	Epoch  uint64
	Key    []byte
	Since  []byte
}

// replyFrame has Versions and Seen of a key, or Keys and a Position; nothing unless the member Knows.
type replyFrame struct {
	_        struct{} `cbor:",toarray"`
	Number   uint64
	Knows    bool
	Versions []clock.Dot
	Seen     []clock.Dot
	Keys     [][]byte
	Position []byte
}

// question is a reader who waits for a member.
type question struct {
	to       clock.Actor
	frame    questionFrame
	deadline time.Time
	reply    chan replyFrame
}

// questions is the part of the step that asks for readers, and replies to other members.
type questions struct {
	*ground

	last uint64
	open map[uint64]*question
}

// question asks a member. Who does not understand that, or is silent, knows nothing.
func (e *Engine) question(ctx context.Context, p peerView, f questionFrame) (reply replyFrame) {
	if p.release < releaseFive {
		return reply
	}
	q := &question{to: p.actor, frame: f, reply: make(chan replyFrame, 1)}
	e.post(q)
	select {
	case reply = <-q.reply:
	case <-time.After(questionPatience):
	case <-ctx.Done():
	}
	return reply
}

// apply implements Input.
func (q *question) apply(c *Core) { c.questions.ask(q) }

func (qs *questions) ask(q *question) {
	qs.last++
	q.frame.Number, q.deadline = qs.last, qs.now.Add(questionPatience)
	qs.open[qs.last] = q
	qs.send(q.to, LaneFast, qs.codec.frame(frameQuestion, q.frame))
}

func (qs *questions) onQuestion(from clock.Actor, f questionFrame) error {
	reply, lane := qs.space.replyTo(f), LaneFast
	if reply.Number = f.Number; len(reply.Keys) > 0 {
		lane = LaneBulk
	}
	qs.send(from, lane, qs.codec.frame(frameReply, reply))
	return nil
}

func (qs *questions) onReply(from clock.Actor, f replyFrame) error {
	if q, ok := qs.open[f.Number]; ok && q.to == from {
		delete(qs.open, f.Number)
		q.reply <- f
	}
	return nil
}

// expire forgets the readers who have given up.
func (qs *questions) expire() {
	maps.DeleteFunc(qs.open, func(_ uint64, q *question) bool { return qs.now.After(q.deadline) })
}

func (s *space) replyTo(f questionFrame) replyFrame {
	t, err := s.tableAt(f.Table, f.Epoch)
	switch {
	case err != nil:
		return replyFrame{}
	case len(f.Key) > 0:
		return t.holding(string(f.Key))
	}
	return t.changedSince(f.Since)
}
