package engine

import (
	"context"
	"maps"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// questionPatience bounds how long a reader waits for one member.
const questionPatience = time.Second

// stepKeys is how many changed keys one step gathers for another member: acknowledgements wait for it.
const stepKeys = 1024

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
	// due are other members' questions about changes, in their turn; retelling is of the first.
	due       []question
	retelling *retelling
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
	if len(f.Key) == 0 {
		qs.due = append(qs.due, question{to: from, frame: f, deadline: qs.now.Add(questionPatience)})
		return nil
	}
	var reply replyFrame
	if t, err := qs.space.tableAt(f.Table, f.Epoch); err == nil {
		reply = t.holding(string(f.Key))
	}
	reply.Number = f.Number
	qs.send(from, LaneFast, qs.codec.frame(frameReply, reply))
	return nil
}

// serveDue works on the first question about changes, unless its reader has given up, and reports
// whether there is more to do.
func (qs *questions) serveDue() (more bool) {
	if len(qs.due) == 0 {
		return false
	}
	q, reply := qs.due[0], replyFrame{}
	if qs.retelling == nil && qs.now.Before(q.deadline) {
		qs.retelling = qs.space.retell(q.frame)
	}
	if r := qs.retelling; r != nil {
		if !r.gather(stepKeys) {
			return true
		}
		r.reader.Close()
		reply = r.reply
	}
	reply.Number, qs.due, qs.retelling = q.frame.Number, qs.due[1:], nil
	qs.send(q.to, LaneBulk, qs.codec.frame(frameReply, reply))
	return len(qs.due) > 0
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
