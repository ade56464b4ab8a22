package engine

import (
	"context"
	"maps"
	"time"

	"github.com/kvnode/kvnode/clock"
)

// queryTimeout bounds how long a reader waits for one member.
const queryTimeout = time.Second

// stepKeys is how many changed keys one step gathers for another member: acknowledgements wait for it.
const stepKeys = 1024

// queryFrame asks on behalf of a reader what a member has of a Key, or else which keys have changed
// Since a position. Neither it nor the reply changes anything.
type queryFrame struct {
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

// peerQuery is a reader who waits for a member.
type peerQuery struct {
	to       clock.Actor
	frame    queryFrame
	deadline time.Time
	reply    chan replyFrame
}

// peerQueries is the part of the step that asks for readers, and replies to other members.
type peerQueries struct {
	*env

	last uint64
	open map[uint64]*peerQuery
	// due are other members' questions about changes, in their turn; retelling is of the first.
	due           []peerQuery
	changeListing *changeListing
}

// queryPeer asks a member. Who does not understand that, or is silent, knows nothing.
func (e *Engine) queryPeer(ctx context.Context, p peerView, f queryFrame) (reply replyFrame) {
	if p.release < releaseFive {
		return reply
	}
	q := &peerQuery{to: p.actor, frame: f, reply: make(chan replyFrame, 1)}
	e.post(q)
	select {
	case reply = <-q.reply:
	case <-time.After(queryTimeout):
	case <-ctx.Done():
	}
	return reply
}

// apply implements Input.
func (q *peerQuery) apply(c *Core) { c.queries.ask(q) }

func (qs *peerQueries) ask(q *peerQuery) {
	qs.last++
	q.frame.Number, q.deadline = qs.last, qs.now.Add(queryTimeout)
	qs.open[qs.last] = q
	qs.send(q.to, LaneFast, qs.codec.frame(frameQuery, q.frame))
}

func (qs *peerQueries) onQuery(from clock.Actor, f queryFrame) error {
	if len(f.Key) == 0 {
		qs.due = append(qs.due, peerQuery{to: from, frame: f, deadline: qs.now.Add(queryTimeout)})
		return nil
	}
	var reply replyFrame
	if t, err := qs.store.tableAt(f.Table, f.Epoch); err == nil {
		reply = t.describeKey(string(f.Key))
	}
	reply.Number = f.Number
	qs.send(from, LaneFast, qs.codec.frame(frameReply, reply))
	return nil
}

// serveDue works on the first question about changes, unless its reader has given up, and reports
// whether there is more to do.
func (qs *peerQueries) serveDue() (more bool) {
	if len(qs.due) == 0 {
		return false
	}
	q, reply := qs.due[0], replyFrame{}
	if qs.changeListing == nil && qs.now.Before(q.deadline) {
		qs.changeListing = qs.store.listChanges(q.frame)
	}
	if r := qs.changeListing; r != nil {
		if !r.gather(stepKeys) {
			return true
		}
		r.reader.Close()
		reply = r.reply
	}
	reply.Number, qs.due, qs.changeListing = q.frame.Number, qs.due[1:], nil
	qs.send(q.to, LaneBulk, qs.codec.frame(frameReply, reply))
	return len(qs.due) > 0
}

func (qs *peerQueries) onReply(from clock.Actor, f replyFrame) error {
	if q, ok := qs.open[f.Number]; ok && q.to == from {
		delete(qs.open, f.Number)
		q.reply <- f
	}
	return nil
}

// expire forgets the readers who have given up.
func (qs *peerQueries) expire() {
	maps.DeleteFunc(qs.open, func(_ uint64, q *peerQuery) bool { return qs.now.After(q.deadline) })
}
