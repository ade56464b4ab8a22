package engine

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Explainer = (*Engine)(nil)

// Explain tells how a key stands at all members; see [kv.Explainer].
func (e *Engine) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	if err := validKey(key); err != nil {
		return kv.Explanation{}, err
	}
	t, err := e.readable(ctx, table)
	if err != nil {
		return kv.Explanation{}, err
	}
	members, err := e.Members(ctx)
	if err != nil {
		return kv.Explanation{}, err
	}
	members = slices.DeleteFunc(members, func(m Member) bool { return t.options.Local && !m.Self })
	out := kv.Explanation{Entry: e.read(ctx, t, key), Options: t.options, Handler: e.core.info(t).Active}
	replies := e.queryMembers(ctx, t, key, members)
	newest := newestOf(replies)
	for i, m := range members {
		has := replies[i].Versions
		if !replies[i].Knows {
			has = slices.DeleteFunc(slices.Clone(newest), func(d clock.Dot) bool { return !t.partition(key).knows(m.Incarnation, d) })
		}
		out.Members = append(out.Members, kv.MemberVersions{
			Name: m.Name, Incarnation: m.Incarnation.Short(), Self: m.Self, Connected: m.Connected, Answered: replies[i].Knows,
			Has: dotsBut(has, nil), Lacks: dotsBut(newest, has), Outdated: dotsBut(has, newest),
		})
	}
	return out, nil
}

// queryMembers returns the reply of each member.
func (e *Engine) queryMembers(ctx context.Context, t *table, key string, members []Member) []replyFrame {
	replies := make([]replyFrame, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.Self {
			replies[i] = t.describeKey(key)
		} else if m.Connected {
			asking.Go(func() {
				replies[i] = e.queryPeer(ctx, peerView{actor: m.Incarnation, release: m.Release}, queryFrame{Table: t.name, Epoch: t.epoch, Key: []byte(key)})
			})
		}
	}
	asking.Wait()
	return replies
}

// newestOf returns the versions that some member has and none has removed.
func newestOf(replies []replyFrame) (newest []clock.Dot) {
	for _, r := range replies {
		newest = append(newest, r.Versions...)
	}
	for _, r := range replies {
		newest = slices.DeleteFunc(newest, func(d clock.Dot) bool {
			covers := func(seen clock.Dot) bool { return seen.Actor == d.Actor && seen.Counter >= d.Counter }
			return !slices.Contains(r.Versions, d) && slices.ContainsFunc(r.Seen, covers)
		})
	}
	slices.SortFunc(newest, clock.Dot.Compare)
	return slices.Compact(newest)
}

// dotsBut names the dots that are not among others.
func dotsBut(dots, others []clock.Dot) []string {
	names := []string{}
	for _, d := range dots {
		if !slices.Contains(others, d) {
			names = append(names, d.String())
		}
	}
	return names
}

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
