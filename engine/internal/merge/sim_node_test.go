package merge_test

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/merge"
	"github.com/kvnode/kvnode/engine/internal/replica"
)

// node does for one replica what the engine does: heartbeats, views, repair and the disk.
type node struct {
	*world

	index      int
	skew       int64
	rep        *replica.Replica
	peers      [maxNodes]peer
	generation uint64
	nextRepair int64
	// disk has the state under "s", objects under "o" and records under "r".
	disk map[string][]byte
}

// peer is what a node knows of a member.
type peer struct {
	actor clock.Actor
	isUp  bool
	heard int64
	said  announcement
}

// announcement names the nodes that its sender reaches, if that is not all.
type announcement struct {
	reached    [maxNodes]clock.Actor
	generation uint64
}

// The dot log is short, so that long splits end in a full transfer.
func options() replica.Options { return replica.Options{MaxDotKeys: 200} }

func (n *node) startEmpty() {
	n.rep = replica.New(n.newActor(), options())
	if clear(n.disk); n.restarts > 0 {
		n.rep.BeginKeeping()
	}
	n.configure()
}

func (n *node) configure() {
	n.rep.SetThreeWay(true)
	n.rep.Edits().KeyBytes = n.keyBytes
	n.peers[n.index] = peer{actor: n.rep.Self(), isUp: true}
}

// restart begins another incarnation. It may lose its data if another node has all of it.
func (n *node) restart() {
	hasAll := func(m *node) bool { return m != n && m.rep.Clock().Covers(n.rep.Clock()) }
	for i := range n.peers {
		n.peers[i].isUp = false
	}
	if n.chance(0.5) && slices.ContainsFunc(n.members, hasAll) && !n.isAwaitedByUnsynced() {
		n.startEmpty()
		at := slices.IndexFunc(n.members, func(m *node) bool { return m != n && n.reaches(m, n) && n.reaches(n, m) })
		if n.rep.Edits().SetUnsynced(at < 0); at >= 0 {
			n.members[at].onHello(n.index, n.rep.Self(), announcement{})
			n.pull(n.members[at], false)
		}
		return
	}
	n.save()
	objects := func(yield func(string, []byte) bool) { yieldAll(n.disk, "o", yield) }
	var err error
	n.rep, err = replica.Restore(n.rep.Self(), options(), n.disk["s"], objects)
	n.must(err)
	yieldAll(n.disk, "r", func(_ string, record []byte) bool { return n.rep.RestoreRecord(record) == nil })
	n.rep.Adopt(n.newActor())
	n.configure()
}

// isAwaitedByUnsynced reports whether some node has not synced yet. A node that synced from it could not
// know that it still lacks the history, which is beyond the bounds.
func (w *world) isAwaitedByUnsynced() bool {
	return slices.ContainsFunc(w.members, func(m *node) bool { return m.rep.Edits().IsUnsynced() })
}

func yieldAll(disk map[string][]byte, prefix string, yield func(string, []byte) bool) {
	for _, key := range slices.Sorted(maps.Keys(disk)) {
		if rest, is := strings.CutPrefix(key, prefix); is && !yield(rest, disk[key]) {
			return
		}
	}
}

func (n *node) save() {
	batch, changed := n.rep.Keep(nil)
	if changed {
		n.disk["s"] = batch.State
	}
	for prefix, objects := range map[string][]replica.PersistedObject{"o": batch.Objects, "r": batch.Records} {
		for _, o := range objects {
			if n.disk[prefix+o.Key] = o.Object; o.Object == nil {
				delete(n.disk, prefix+o.Key)
			}
		}
	}
}

func (n *node) stamp() clock.Timestamp { return clock.Timestamp(n.now+n.skew) << 16 }

// others returns the actors of the other members, or only of the connected ones, sorted.
func (n *node) others(onlyUp bool) (out []clock.Actor) {
	for i, p := range n.peers[:n.nodes] {
		if i != n.index && (p.isUp || !onlyUp) {
			out = append(out, p.actor)
		}
	}
	slices.SortFunc(out, clock.Actor.Compare)
	return out
}

func (n *node) announcement() (a announcement) {
	if len(n.others(true)) == n.nodes-1 {
		return a
	}
	for i, p := range n.peers {
		if p.isUp {
			a.reached[i] = p.actor
		}
	}
	a.generation = n.generation + 1
	return a
}

func (n *node) view() merge.View {
	ours, id := n.announcement(), uint64(0)
	for i, p := range n.peers[:n.nodes] {
		if i == n.index {
			p.said = ours
		}
		if ours.generation == 0 || p.isUp && p.said.reached != ours.reached {
			return merge.View{Present: n.others(false)}
		}
		if p.isUp {
			id = (id+p.actor.Origin())*0x9e3779b97f4a7c15 + p.said.generation*2
		}
	}
	return merge.View{Present: n.others(true), ID: id | 1}
}

func (n *node) tick() {
	n.after(heartbeat, n.tick)
	for i := range n.peers[:n.nodes] {
		if p := &n.peers[i]; i != n.index && p.isUp && n.now-p.heard > suspectAfter {
			p.isUp, n.generation = false, n.generation+1
		}
	}
	if !n.isForCosts && n.now < n.duration { // another key makes counters and clocks advance
		_, err := n.rep.Write(replica.Write{Key: "other" + n.rep.Self().Short(), Value: []byte{byte(n.now)}, IsForced: true, Now: n.stamp()})
		n.must(err)
	}
	n.notePeak()
	n.collect()
	n.flush()
	actor, said, isRepairDue := n.rep.Self(), n.announcement(), n.rep.Edits().TakeUrgent() || n.now >= n.nextRepair
	if isRepairDue {
		n.nextRepair = n.now + second/2 + n.random.Int64N(second)
	}
	for _, m := range n.members {
		if m == n {
			continue
		}
		if n.send(n, m, func() { m.onHello(n.index, actor, said) }); isRepairDue {
			n.report(m)
		}
	}
}

func (n *node) notePeak() {
	size := n.rep.Edits().Bytes()
	for _, v := range n.rep.Get(theKey) {
		size -= int64(len(v.Value))
	}
	n.peakBytes = max(n.peakBytes, size)
}

func (n *node) collect() {
	known := n.others(false)
	n.rep.ForgetTrails(clock.Timestamp(n.now), clock.Timestamp(max(n.now-10*minute, 0)), 64<<20)
	n.rep.Edits().ForgetIDs(n.now, n.now-10*minute, 64<<20)
	n.rep.Collect(known)
	n.rep.CollectEdits(n.view())
	n.rep.Reap(known, n.others(true))
	n.save()
}

func (n *node) onHello(from int, actor clock.Actor, said announcement) {
	p := &n.peers[from]
	if slices.Index(n.actors, actor) < slices.Index(n.actors, p.actor) {
		return
	}
	if !p.isUp || p.actor != actor {
		n.generation++
	}
	*p = peer{actor: actor, isUp: true, heard: n.now, said: said}
}

func (n *node) hears(from *node, actor clock.Actor) bool {
	return n.peers[from.index].isUp && n.peers[from.index].actor == actor
}

// flush sends the outbox to the connected members.
func (n *node) flush() {
	if n.rep.Pending() == 0 {
		return
	}
	delta, _ := n.rep.Drain(1 << 30)
	frame, actor := delta.AppendBinary(nil), n.rep.Self()
	for _, m := range n.members {
		if m != n && (n.peers[m.index].isUp || n.isOneWay) {
			n.send(n, m, func() {
				if m.hears(n, actor) {
					m.receive(frame)
				}
			})
		}
	}
}

func (n *node) receive(frame []byte) {
	delta, err := replica.ParseDelta(frame)
	n.must(err)
	_, err = n.rep.Receive(delta.Without(func(a clock.Actor) bool { return n.isRetired[a] }))
	n.must(err)
}

// report sends this node's clock to a member, which then fetches what it lacks.
func (n *node) report(to *node) {
	if !n.peers[to.index].isUp || !n.reaches(to, n) {
		return
	}
	actor, theirs := n.rep.Self(), n.rep.Clock()
	n.send(n, to, func() {
		if !to.hears(n, actor) {
			return
		}
		for a := range n.isRetired {
			theirs.Drop(a)
		}
		if to.rep.Witness(actor, theirs); !to.rep.Clock().Covers(theirs) && n.reaches(n, to) && n.hears(to, to.rep.Self()) {
			to.pull(n, true)
		}
	})
}

// pull runs a transfer, which may break off.
func (n *node) pull(from *node, mayBreak bool) {
	for i, p := range from.peers[:n.nodes] { // the catalogue comes first
		if slices.Index(n.actors, p.actor) > slices.Index(n.actors, n.peers[i].actor) {
			n.peers[i], n.generation = peer{actor: p.actor}, n.generation+1
		}
	}
	plan, in := from.rep.Plan(n.rep.Self(), n.rep.Clock(), false), n.rep.Begin()
	defer n.rep.Abandon(in)
	for done := plan == nil; !done && !(mayBreak && n.now < n.duration && n.chance(n.loss)); {
		question := n.rep.Ask(in, 1<<20)
		answer := replica.NewAnswer(question)
		var err error
		for more := true; more && err == nil; {
			more, err = from.rep.Answer(plan, question, answer, 1<<20)
		}
		if err == nil {
			answer, err = replica.ParseAnswer(answer.AppendBinary(nil))
		}
		if err == nil {
			_, done, err = n.rep.Take(in, answer)
		}
		if err != nil {
			if !errors.Is(err, replica.ErrStale) {
				n.must(err)
			}
			return
		}
	}
	n.rep.Tidy()
}

// fetch asks the connected members for the key's records that are not in a clock, and reports whether
// that was all members.
func (n *node) fetch(except clock.Clock) (fromAll bool) {
	fromAll = true
	for _, m := range n.members {
		switch {
		case m == n:
		case n.reaches(n, m) && n.reaches(m, n) && n.hears(m, m.rep.Self()) && m.hears(n, n.rep.Self()):
			n.receive(m.rep.PackHistory(theKey, except).AppendBinary(nil))
		default:
			fromAll = false
		}
	}
	return fromAll
}
