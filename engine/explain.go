package engine

import (
	"context"
	"slices"
	"sync"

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

// describeKey tells which versions of a key are here, and which mutations of it are known.
func (t *table) describeKey(key string) replyFrame {
	versions, seen := t.partition(key).read(key)
	reply := replyFrame{Knows: true}
	for _, v := range t.visible(slices.Clone(versions)) {
		reply.Versions = append(reply.Versions, v.Dot)
	}
	for _, a := range clock.SortedActors(seen) {
		reply.Seen = append(reply.Seen, clock.Dot{Actor: a, Counter: seen[a]})
	}
	return reply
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
