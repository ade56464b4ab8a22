package engine

import (
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/replica"
)

const (
	// canvassPatience bounds how long a home waits for what the members have of a key.
	canvassPatience = time.Second
	// maxCanvassed bounds the keys of which a home remembers that it has asked for them, and
	// canvassMemory for how long it does.
	maxCanvassed  = 1 << 16
	canvassMemory = time.Minute
)

// canvassing asks the members for a key before its home decides for the first time since the view
// has changed. Who answers knows of the new home by then: what it has decided is in the answer, and
// it decides nothing later.
type canvassing struct {
	courier

	home  *home
	beats *beats

	// round counts the views; known are the hashes of the keys that were asked for in this one.
	round, view uint64
	known       map[uint64]struct{}
	until       time.Time
	// open are the questions under way, by number.
	open map[uint64]*canvass
	last uint64
}

// canvass is one question.
type canvass struct {
	request         *request
	frame           canvassFrame
	left            []clock.Actor
	again, deadline time.Time
	// received has the keys that each member has sent so far.
	received map[clock.Actor]map[string]bool
}

// frameFor is the question without the keys that a member has sent already.
func (q *canvass) frameFor(member clock.Actor) canvassFrame {
	f, received := q.frame, q.received[member]
	if len(received) == 0 {
		return f
	}
	f.Keys, f.Has = nil, nil
	for i, key := range q.frame.Keys {
		if !received[string(key)] {
			f.Keys, f.Has = append(f.Keys, key), append(f.Has, q.frame.Has[i])
		}
	}
	return f
}

// noteReceived records the keys of an answer, and reports whether any of them is new.
func (q *canvass) noteReceived(from clock.Actor, objects []mutationGroup) (isNew bool) {
	if q.received[from] == nil {
		q.received[from] = map[string]bool{}
	}
	for _, g := range objects {
		delta, _ := replica.ParseDelta(g.Delta) // it has been parsed and joined already
		for _, o := range delta.Objects {
			isNew = isNew || !q.received[from][o.Key]
			q.received[from][o.Key] = true
		}
	}
	return isNew
}

// knows says whether this node has what the members had of the keys of a request.
func (c *canvassing) knows(t *table, r *request, isHome bool) bool {
	if view := c.members.homesView(); view != c.view {
		c.view = view
		c.forget()
	}
	if t.options.Local || c.members.boot.loner {
		return true
	}
	if r.canvassed == c.round {
		if isHome {
			c.remember(t, r)
		}
		return true
	}
	return isHome && !c.hasStoodStill() && !slices.ContainsFunc(r.ws, func(w replica.Write) bool {
		_, known := c.known[canvassKey(t, w.Key)]
		return !known
	})
}

// hasStoodStill says whether the others may have given this node up without its noticing.
func (c *canvassing) hasStoodStill() bool { return c.now.Sub(c.lastTick) >= c.cfg.SuspectAfter/2 }

// forget begins another round.
func (c *canvassing) forget() { c.round, c.known = c.round+1, nil }

// doubt has each key asked for once more: mutations of it may have been lost on their way here.
func (c *canvassing) doubt() { c.known = nil }

func (c *canvassing) remember(t *table, r *request) {
	if c.known == nil || len(c.known) >= maxCanvassed {
		c.known, c.until = map[uint64]struct{}{}, c.now.Add(canvassMemory)
	}
	for _, w := range r.ws {
		c.known[canvassKey(t, w.Key)] = struct{}{}
	}
}

// canvassKey names a key, and what its home depends on besides the members.
func canvassKey(t *table, key string) uint64 {
	return xxh3.HashStringSeed(string(t.options.Storage), tokenBinding(t, key))
}

// begin asks for the keys of a request, which is due again when all have answered.
func (c *canvassing) begin(t *table, r *request) {
	c.last++
	r.canvassed = c.round
	q := &canvass{request: r, frame: canvassFrame{Number: c.last, Table: t.name, Epoch: t.epoch}, deadline: c.now.Add(canvassPatience)}
	q.received = map[clock.Actor]map[string]bool{}
	for _, w := range r.ws {
		has := replica.VersionTagOf(t.partition(w.Key).versions(w.Key))
		q.frame.Keys, q.frame.Has = append(q.frame.Keys, []byte(w.Key)), append(q.frame.Has, []byte(has))
	}
	if !t.options.Local && !c.members.boot.loner {
		q.left = clock.SortedActors(c.members.liveActors())
	}
	c.open[c.last] = q
	c.advance(q)
}

// isAwaited says whether somebody may answer. A node that has just started may not have met all
// members yet.
func (c *canvassing) isAwaited(a clock.Actor) bool {
	if p := c.members.peers[a]; p != nil {
		return p.knowsHomes() && !p.hearing.isDeaf
	}
	return a != c.cfg.Actor && c.now.Sub(c.started) < c.cfg.SuspectAfter
}

// advance ends a question, or sends it to those who have not answered.
func (c *canvassing) advance(q *canvass) {
	q.left = slices.DeleteFunc(q.left, func(a clock.Actor) bool { return !c.isAwaited(a) })
	switch {
	case len(q.left) == 0 || !c.now.Before(q.deadline):
		delete(c.open, q.frame.Number)
		c.home.due = append(c.home.due, q.request)
	case !c.now.Before(q.again):
		for _, a := range q.left {
			q.again = c.now.Add(resendAfter + c.carry(a, frameCanvass, q.frameFor(a)))
		}
	}
}

func (c *canvassing) pursue() {
	c.checkHearing()
	if c.hasStoodStill() {
		c.forget()
	}
	if c.now.After(c.until) {
		c.doubt()
	}
	for _, q := range inOrder(c.open) {
		c.advance(q)
	}
}

// onCanvass answers a home, once this node counts it as ready.
func (c *canvassing) onCanvass(from clock.Actor, f canvassFrame) error {
	if len(f.Keys) != len(f.Has) {
		return fmt.Errorf("%w: %d keys with %d names of versions", errFrame, len(f.Keys), len(f.Has))
	}
	if !c.members.peers[from].hello.Ready {
		c.beats.askHello(from)
		return nil
	}
	var keys []string
	if t, err := c.space.tableAt(f.Table, f.Epoch); err == nil {
		for i, b := range f.Keys {
			key := string(b)
			delete(c.known, canvassKey(t, key)) // somebody else decides
			if replica.VersionTagOf(t.partition(key).versions(key)) != replica.VersionTag(f.Has[i]) {
				keys = append(keys, key)
			}
		}
	}
	c.carry(from, frameCanvassed, canvassedFrame{Number: f.Number, Seals: c.closing.digest, Objects: c.pack(f.Table, f.Epoch, keys, from)})
	return nil
}

// onCanvassed joins an answer. An answer is cut at maxHomeBytes and does not say so. Therefore the
// member is asked again for the other keys, until it has sent them all or answers with none.
func (c *canvassing) onCanvassed(from clock.Actor, f canvassedFrame) error {
	q := c.open[f.Number]
	if q == nil {
		return nil
	}
	if joined, err := c.join(from, f.Seals, f.Objects); !joined {
		return err
	}
	switch isNew := q.noteReceived(from, f.Objects); {
	case len(f.Objects) == 0 || len(q.frameFor(from).Keys) == 0:
		q.left = slices.DeleteFunc(q.left, func(a clock.Actor) bool { return a == from })
	case isNew:
		q.again, q.deadline = c.now, c.now.Add(canvassPatience)
	}
	c.advance(q)
	return nil
}
