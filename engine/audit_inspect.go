package engine

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// inspectPatience is how long members are waited for that do not say what they hold.
	inspectPatience = 2 * time.Second
	// inspectPause is the pause before they are asked again.
	inspectPause = 250 * time.Millisecond
)

// inspect asks all connected members what they hold of the keys.
func (a *audit) inspect(q *inquiry, keys []string) {
	q.keys, q.surveyed, q.deadline = keys, nil, a.now.Add(inspectPatience)
	q.p.look(func(r *replica.Replica) {
		for _, key := range keys {
			_, q.have[key] = r.Fingerprint(key)
		}
	})
	a.askOpinions(q)
	if a.isComplete(q) {
		a.conclude(q)
	}
}

// witnesses are the members that hold the partition too: none for a local table, or one that is gone.
func (a *audit) witnesses(q *inquiry) []*peer {
	if a.space.find(q.p.id) != q.p {
		return nil
	}
	return a.members.sorted
}

func (a *audit) askOpinions(q *inquiry) {
	q.asked = a.now
	for _, m := range a.witnesses(q) {
		a.askOpinion(q, m.actor)
	}
}

// askOpinion asks a member for what it has not said yet.
func (a *audit) askOpinion(q *inquiry, member clock.Actor) {
	f := inspectFrame{ID: q.p.id, Inquiry: q.id}
	for _, key := range q.keys {
		if _, known := q.opinions[member][key]; !known {
			f.Keys, f.Have = append(f.Keys, []byte(key)), append(f.Have, q.have[key])
		}
	}
	if len(f.Keys) > 0 {
		a.send(member, LaneFast, a.codec.frame(frameInspect, f))
	}
}

func (a *audit) isComplete(q *inquiry) bool {
	return !slices.ContainsFunc(a.witnesses(q), func(m *peer) bool { return len(q.opinions[m.actor]) < len(q.keys) })
}

// onInspect says what this node holds of some keys. It is silent about what is broken here.
func (a *audit) onInspect(from clock.Actor, f inspectFrame) error {
	p := a.space.find(f.ID)
	if p == nil {
		return nil
	}
	if len(f.Keys) > maxInspected || len(f.Keys) != len(f.Have) {
		return fmt.Errorf("%w: inspection of %d keys with %d fingerprints", errFrame, len(f.Keys), len(f.Have))
	}
	answer := inspectedFrame{ID: f.ID, Inquiry: f.Inquiry}
	var others, broken []string
	p.look(func(r *replica.Replica) {
		for i, key := range f.Keys {
			switch stored, actual := r.Fingerprint(string(key)); {
			case stored != actual:
				broken = append(broken, string(key))
			case actual == f.Have[i]:
				answer.Same = append(answer.Same, key)
			default:
				others = append(others, string(key))
			}
		}
		answer.Delta = r.Pack(others, chunkBytes).AppendBinary(nil)
	})
	a.send(from, LaneBulk, a.codec.frame(frameInspected, answer))
	a.foundBroken(p, broken)
	return nil
}

// onInspected takes what a member says. What is broken here is mended by the first that has what was stored.
func (a *audit) onInspected(from clock.Actor, f inspectedFrame) error {
	q := a.inquiries[a.space.find(f.ID)]
	if q == nil || q.id != f.Inquiry || q.surveyed != nil {
		return nil
	}
	delta, err := replica.ParseDelta(f.Delta)
	if err != nil {
		return err
	}
	before := len(q.opinions[from])
	for _, key := range f.Same {
		a.takeOpinion(q, from, string(key), opinion{same: true})
	}
	for _, o := range delta.Objects {
		a.takeOpinion(q, from, o.Key, opinion{versions: o.Object.Versions})
	}
	switch n := len(q.opinions[from]); {
	case a.isComplete(q):
		a.conclude(q)
	case before < n && n < len(q.keys):
		q.deadline = a.now.Add(inspectPatience)
		a.askOpinion(q, from) // one answer was not enough
	}
	return nil
}

func (a *audit) takeOpinion(q *inquiry, from clock.Actor, key string, o opinion) {
	if _, asked := q.have[key]; !asked {
		return
	}
	if q.opinions[from] == nil {
		q.opinions[from] = map[string]opinion{}
	}
	q.opinions[from][key] = o
	if !o.same && a.broken[brokenID{q.p, key}] != nil {
		a.mend(q.p, from, key, o.versions, "as it was stored")
	}
}

// mend gives a broken key back what was stored, if that is what a member holds.
func (a *audit) mend(p *partition, from clock.Actor, key string, theirs []replica.Version, how string) bool {
	var mended bool
	if p.change(func(r *replica.Replica) { mended = r.Mend(key, theirs) }); mended {
		a.mended(p, from, key, how)
	}
	return mended
}

// mended tells everyone concerned.
func (a *audit) mended(p *partition, from clock.Actor, key, how string) {
	delete(a.broken, brokenID{p, key})
	e := a.auditEvent(EventCorruptionRepaired, p, key, nil)
	e.Peer, e.Attrs = from.Short(), append(e.Attrs, slog.String("how", how))
	a.report(e)
	a.renewed(p, key)
}

// renewed makes readers see the data that a key has now, and what is derived from them.
func (a *audit) renewed(p *partition, key string) {
	if t, err := a.space.table(p.id.Table); err == nil && t.epoch == p.id.Epoch {
		t.views.drop(key)
	}
	a.outgoing.changed(p, []string{key})
}

// conclude decides about the keys of an inquiry with what the members have said.
func (a *audit) conclude(q *inquiry) {
	delete(a.inquiries, q.p)
	for _, key := range q.keys {
		var stored, actual replica.Fingerprint
		var mine []replica.Version
		q.p.look(func(r *replica.Replica) {
			stored, actual = r.Fingerprint(key)
			mine = slices.Clone(r.Get(key))
		})
		switch {
		case stored != actual:
			a.giveUp(q, key)
			continue
		case actual == q.have[key]:
			a.vote(q, key, mine)
		}
		delete(a.broken, brokenID{q.p, key})
	}
	a.inquireBroken(q.p)
}

// giveUp ends the inquiry about a key that is broken still. If a member holds just what is here, there is nothing better, and it stands. Otherwise
// nobody can help: that is said once, and the next pass asks again.
func (a *audit) giveUp(q *inquiry, key string) {
	for _, m := range a.witnesses(q) {
		if q.opinions[m.actor][key].same && a.acceptAsIs(q.p, m.actor, key) {
			return
		}
	}
	b := a.broken[brokenID{q.p, key}]
	if b != nil && !b.given {
		b.given = true
		a.report(a.auditEvent(EventCorruptionUnrepaired, q.p, key, errUnmended))
	}
}

func (a *audit) acceptAsIs(p *partition, from clock.Actor, key string) bool {
	return a.mend(p, from, key, p.versions(key), "as a member holds it too")
}

// stand is one of the things that members hold under one dot, and who holds it.
type stand struct {
	version replica.Version
	holders []clock.Actor
}

// vote decides what the dots of the key's versions stand for. A dot names one value, whatever else members know: where they differ, the strict majority of
// the members that have the dot is right, and the others correct themselves. Without one, the smallest of them writes all values anew as siblings,
// so that nothing is lost and everyone comes to the same.
func (a *audit) vote(q *inquiry, key string, mine []replica.Version) {
	var right, rivals []replica.Version
	var from clock.Actor
	decider := true
	for _, v := range mine {
		stands := a.stands(q, key, v)
		best := slices.MaxFunc(stands, func(v, w stand) int { return len(v.holders) - len(w.holders) })
		holders := slices.Concat(holdersOf(stands)...)
		switch {
		case 2*len(best.holders) <= len(holders):
			decider = decider && slices.MinFunc(holders, clock.Actor.Compare) == a.cfg.Actor
			for _, s := range stands {
				rivals = append(rivals, s.version)
			}
		case best.holders[0] != a.cfg.Actor:
			right, from = append(right, best.version), best.holders[0]
		}
	}
	if len(right) > 0 {
		a.correct(q.p, from, key, right)
	}
	if len(rivals) > 0 && decider {
		a.keepAll(q.p, key, rivals)
	}
}

// stands lists what the members hold under the dot of a version of this node, which comes first.
func (a *audit) stands(q *inquiry, key string, mine replica.Version) []stand {
	out := []stand{{version: mine, holders: []clock.Actor{a.cfg.Actor}}}
	for _, m := range a.witnesses(q) {
		o, said := q.opinions[m.actor][key]
		at := slices.IndexFunc(o.versions, func(v replica.Version) bool { return v.Dot == mine.Dot })
		switch {
		case !said || at < 0 && !o.same:
			continue
		case o.same:
			out[0].holders = append(out[0].holders, m.actor)
		default:
			out = support(out, o.versions[at], m.actor)
		}
	}
	return out
}

// support adds a holder of a version.
func support(stands []stand, v replica.Version, by clock.Actor) []stand {
	i := slices.IndexFunc(stands, func(s stand) bool { return s.version.Stamp == v.Stamp && s.version.Equals(v) })
	if i < 0 {
		return append(stands, stand{version: v, holders: []clock.Actor{by}})
	}
	stands[i].holders = append(stands[i].holders, by)
	return stands
}

func holdersOf(stands []stand) [][]clock.Actor {
	var out [][]clock.Actor
	for _, s := range stands {
		out = append(out, s.holders)
	}
	return out
}

// correct takes over what the majority holds.
func (a *audit) correct(p *partition, from clock.Actor, key string, right []replica.Version) {
	var corrected bool
	if p.change(func(r *replica.Replica) { corrected = r.Correct(key, right) }); corrected {
		delete(a.diverging, p)
		a.mended(p, from, key, "as the majority has it")
	}
}

// keepAll writes all values that the members hold of a key anew, as siblings, and tells the members.
func (a *audit) keepAll(p *partition, key string, rivals []replica.Version) {
	var values []replica.Version
	p.change(func(r *replica.Replica) {
		if r.Self() == a.cfg.Actor {
			values = distinct(append(rivals, r.Get(key)...))
			r.Reissue(key, values, a.stamp())
		}
	})
	if len(values) == 0 {
		return // a later incarnation has taken the replica over
	}
	delete(a.diverging, p)
	a.space.touch(p)
	a.members.broadcast(a.codec.frame(frameDisputed, disputedFrame{ID: p.id, Key: []byte(key), Values: len(values)}))
	a.disputed(p, "", key, len(values))
	a.renewed(p, key)
}

// distinct returns versions with different values, in canonical order.
func distinct(vs []replica.Version) (out []replica.Version) {
	for _, v := range replica.Canonical(vs) {
		if !slices.ContainsFunc(out, v.Equals) {
			out = append(out, v)
		}
	}
	return out
}

func (a *audit) disputed(p *partition, peer, key string, values int) {
	e := a.auditEvent(EventDisputed, p, key, nil)
	e.Peer, e.Attrs = peer, append(e.Attrs, slog.Int("values", values))
	a.report(e)
}

// onDisputed reports a dispute that another member has ended.
func (a *audit) onDisputed(from clock.Actor, f disputedFrame) error {
	p := a.space.find(f.ID)
	if p == nil {
		return nil
	}
	if err := validKey(string(f.Key)); err != nil {
		return fmt.Errorf("%w: %w", errFrame, err)
	}
	a.disputed(p, from.Short(), string(f.Key), f.Values)
	return nil
}
