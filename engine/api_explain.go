package engine

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/tablerules"
	"github.com/kvnode/kvnode/kv"
)

var _ kv.Explainer = (*Engine)(nil)

// Explain reports which versions of a key each member has; see [kv.Explainer].
func (e *Engine) Explain(ctx context.Context, table, key string) (kv.Explanation, error) {
	if err := tablerules.CheckKey(key); err != nil {
		return kv.Explanation{}, err
	}
	t, err := e.routedTable(ctx, table)
	if err != nil {
		return kv.Explanation{}, err
	}
	members, err := e.Members(ctx)
	if err != nil {
		return kv.Explanation{}, err
	}
	members = slices.DeleteFunc(members, func(m kv.Member) bool { return !t.isReplicated() && !m.Self })
	out := kv.Explanation{Entry: e.read(ctx, t, key), Options: t.options, Handler: e.shared.info(t).Active}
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

// queryMembers asks the connected members for their versions of a key. The result has one reply for
// each element of members, which is empty if that member did not answer.
func (e *Engine) queryMembers(ctx context.Context, t *table, key string, members []kv.Member) []replyFrame {
	replies := make([]replyFrame, len(members))
	var asking sync.WaitGroup
	for i, m := range members {
		if m.Self {
			replies[i] = t.describeKey(key)
		} else if m.Connected {
			asking.Go(func() {
				replies[i] = e.queryPeer(ctx, m.Incarnation, queryFrame{Table: t.name, Epoch: t.epoch, Key: []byte(key)}, everyKey())
			})
		}
	}
	asking.Wait()
	return replies
}

// newestOf returns the versions that some member has and no member has superseded.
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

// dotsBut formats the dots that are not in others.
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

// stepKeys bounds the changed keys that one step lists for a peer, so that acks are not delayed.
const stepKeys = 1024

// queryFrame is a read-only request on behalf of a client. If Key is set, it asks for a member's
// versions of that key, for Explain. If Key is empty, it asks for the keys that changed after the
// position in Since, to resume a watch.
type queryFrame struct {
	_      struct{} `cbor:",toarray"`
	Number uint64
	Table  string
	Epoch  uint64
	Key    []byte
	Since  []byte
}

// prefixQueryFrame is a query for only those changed keys that have one of the prefixes.
type prefixQueryFrame struct {
	_        struct{} `cbor:",toarray"`
	Query    queryFrame
	Prefixes keyPrefixes
}

// replyFrame answers a queryFrame with Versions and Seen, or with Keys and Position. These are
// empty unless Knows is set.
type replyFrame struct {
	_        struct{} `cbor:",toarray"`
	Number   uint64
	Knows    bool
	Versions []clock.Dot
	Seen     []clock.Dot
	Keys     [][]byte
	Position []byte
}

// peerQuery is a query that awaits its reply.
type peerQuery struct {
	to       clock.Actor
	frame    queryFrame
	wanted   keyPrefixes
	deadline time.Time
	reply    chan replyFrame
}

// peerQueries sends queries to peers, and answers theirs.
type peerQueries struct {
	*env

	last uint64
	open map[uint64]*peerQuery
	// due queues the peers' queries for changed keys. changeListing is the progress of the first.
	due           []peerQuery
	changeListing *changeListing
}

// queryPeer sends a query and waits for the reply. The reply is empty if the member does not answer.
// During an upgrade, it may list more than the wanted keys.
func (e *Engine) queryPeer(ctx context.Context, to clock.Actor, f queryFrame, wanted keyPrefixes) (reply replyFrame) {
	q := &peerQuery{to: to, frame: f, wanted: wanted, reply: make(chan replyFrame, 1)}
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
	if q.wanted.hasEveryKey() {
		qs.send(q.to, LaneFast, qs.shared.codec.frame(frameQuery, q.frame))
		return
	}
	qs.send(q.to, LaneFast, qs.shared.codec.frame(framePrefixQuery, prefixQueryFrame{Query: q.frame, Prefixes: q.wanted}))
}

func (qs *peerQueries) onPrefixQuery(from clock.Actor, f prefixQueryFrame) error {
	qs.due = append(qs.due, peerQuery{to: from, frame: f.Query, wanted: f.Prefixes, deadline: qs.now.Add(queryTimeout)})
	return nil
}

func (qs *peerQueries) onQuery(from clock.Actor, f queryFrame) error {
	if len(f.Key) == 0 {
		return qs.onPrefixQuery(from, prefixQueryFrame{Query: f, Prefixes: everyKey()})
	}
	var reply replyFrame
	if t, err := qs.shared.store.tableAt(f.Table, f.Epoch); err == nil {
		reply = t.describeKey(string(f.Key))
	}
	reply.Number = f.Number
	qs.send(from, LaneFast, qs.shared.codec.frame(frameReply, reply))
	return nil
}

// serveDue works on the first queued query, unless its deadline has passed, and reports whether
// more work remains.
func (qs *peerQueries) serveDue() (more bool) {
	if len(qs.due) == 0 {
		return false
	}
	q, reply := qs.due[0], replyFrame{}
	if qs.changeListing == nil && qs.now.Before(q.deadline) {
		qs.changeListing = qs.shared.store.listChanges(q.frame, q.wanted)
	}
	if r := qs.changeListing; r != nil {
		if !r.gather(stepKeys) {
			return true
		}
		r.reader.Close()
		reply = r.reply
	}
	reply.Number, qs.due, qs.changeListing = q.frame.Number, qs.due[1:], nil
	qs.send(q.to, LaneBulk, qs.shared.codec.frame(frameReply, reply))
	return len(qs.due) > 0
}

func (qs *peerQueries) onReply(from clock.Actor, f replyFrame) error {
	if q, ok := qs.open[f.Number]; ok && q.to == from {
		delete(qs.open, f.Number)
		q.reply <- f
	}
	return nil
}

// expire drops queries whose deadline has passed.
func (qs *peerQueries) expire() {
	maps.DeleteFunc(qs.open, func(_ uint64, q *peerQuery) bool { return qs.now.After(q.deadline) })
}
