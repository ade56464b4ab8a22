package model_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine/internal/replica"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// node is one node of the simulated cluster.
type node struct {
	name  string
	id    clock.Actor
	rep   *replica.Replica
	known map[string]ghost.Set // what this node knows of each key, according to the oracle
	ready bool

	position int // how much of the membership log the node has applied
	members  map[clock.Actor]bool
	gone     map[clock.Actor]bool
	pull     *pull
	disk     *disk // nil until the node first persists
}

// pull is a transfer in progress at its receiver.
type pull struct {
	peer     clock.Actor
	theirs   clock.Clock // the receiver's clock when it asked
	full     bool
	plan     *replica.Plan
	known    map[string]ghost.Set // what the sender knew at the start, for keys not yet sent
	incoming *replica.IncomingTransfer
	asked    *replica.Question // as it arrived at the sender; nil when the receiver must ask
	answer   *replica.Answer   // the sender's answer so far; nil before it starts
	more     bool              // the sender may add to the answer
	packed   map[string]ghost.Set
	late     map[string]ghost.Set // what the receiver learns at the end
}

// record is one entry of the membership log, which every node applies in order, at its own pace.
type record struct {
	kind  string // join, evict, seal, narrow
	actor clock.Actor
	entry clock.Entry
}

// token is the result of a read, which a client may use on any node at any later time.
type token struct {
	key   string
	ctx   clock.Context
	known ghost.Set
	// tag identifies the versions that were read, or is nil if there was no read.
	tag *replica.VersionTag
}

// message is a frame on the network.
type message struct {
	from, to clock.Actor
	bytes    []byte
	known    map[string]ghost.Set // what the sender knew of the frame's keys
}

func newNode(name string, id clock.Actor, o replica.Options) *node {
	return &node{
		name: name, id: id, rep: replica.New(id, o), known: map[string]ghost.Set{},
		members: map[clock.Actor]bool{}, gone: map[clock.Actor]bool{},
	}
}

// read returns a token for the key.
func (n *node) read(key string) token {
	tag := replica.VersionTagOf(n.rep.Get(key))
	return token{key: key, ctx: n.rep.Context(key), known: n.known[key], tag: &tag}
}

// apply applies the membership log up to the given position. It fails if the node has mutations of
// a dead actor that the members did not accept.
func (n *node) apply(log []record, upto int) error {
	for ; n.position < upto; n.position++ {
		switch rec := log[n.position]; rec.kind {
		case "join":
			n.members[rec.actor] = true
		case "evict":
			delete(n.members, rec.actor)
			n.gone[rec.actor] = true
			n.rep.ForgetMember(rec.actor)
			if n.pull != nil && n.pull.peer == rec.actor {
				n.pull = nil
			}
		case "seal":
			if reissued, err := n.rep.Seal(rec.actor, rec.entry); err != nil || len(reissued) > 0 {
				return fmt.Errorf("finalizing %v at %s: %v were reissued, error %w", rec.actor, n.name, reissued, err)
			}
		case "narrow":
			if reissued := n.rep.Narrow(rec.actor, rec.entry); len(reissued) > 0 {
				return fmt.Errorf("narrowing %v at %s: %v were reissued", rec.actor, n.name, reissued)
			}
		}
	}
	return nil
}

// knownMembers returns the node's members, sorted.
func (n *node) knownMembers() []clock.Actor {
	return slices.SortedFunc(maps.Keys(n.members), clock.Actor.Compare)
}

// snapshot returns what the node knows of the keys in d.
func (n *node) snapshot(d replica.Delta) map[string]ghost.Set {
	out := map[string]ghost.Set{}
	for _, p := range d.Objects {
		out[p.Key] = n.known[p.Key]
	}
	return out
}

// learn adds what a peer knew of some keys.
func (n *node) learn(known map[string]ghost.Set) {
	for key, h := range known {
		n.known[key] = n.known[key].And(h)
	}
}

// check compares the node's versions of a key with the oracle.
func (n *node) check(story *ghost.Story[string], excused func(*ghost.Event) bool) error {
	if err := story.CheckExcusing(n.known[story.ID], n.rep.Get(story.ID), excused); err != nil {
		return fmt.Errorf("node %s/%s: %w", n.name, n.id.Short(), err)
	}
	return nil
}

// checkBase checks that the base of siblings is their true common ancestor, and that it is the same
// on every node at all times.
func (s *sim) checkBase(n *node, key string) {
	siblings := n.rep.Get(key)
	if len(siblings) < 2 {
		return
	}
	story := s.stories.Story(key)
	base, want := replica.Base(siblings), story.Bases(siblings)
	if err := story.CheckBase(siblings, base); err != nil {
		s.fail("base at %s: %w", n.name, err)
	}
	s.checkOrigin(n, story, siblings)
	if base != nil && base.Lacks && base.Dot.IsZero() {
		s.stats["base forgotten"]++
		return // others may know
	}
	id, is := key+" "+ghost.Name(siblings), clock.Dot{}
	if base != nil {
		is = base.Dot
	}
	was, known := s.bases[id]
	if known && was != is {
		s.fail("base of %s at %s is %v, elsewhere %v", id, n.name, is, was)
	}
	if known {
		return
	}
	s.bases[id] = is
	switch {
	case len(want) != 1:
		s.stats["conflict without base"]++
	case is.IsZero():
		s.stats["base unknown"]++
	case base.Lacks:
		s.stats["base without value"]++
	default:
		s.stats["base"]++
	}
}

// checkOrigin is like checkBase for replica.Origin.
func (s *sim) checkOrigin(n *node, story *ghost.Story[string], siblings []replica.Version) {
	base, isSure := replica.Origin(siblings)
	if err := story.CheckOrigin(siblings, base, isSure); err != nil {
		s.fail("origin at %s: %w", n.name, err)
	}
	if base != nil && base.Lacks && base.Dot.IsZero() {
		return // others may know
	}
	id, is := story.ID+" "+ghost.Name(siblings), origin{sure: isSure}
	if base != nil {
		is.dot = base.Dot
	}
	was, known := s.origins[id]
	if known && was != is {
		s.fail("origin of %s at %s is %v, elsewhere %v", id, n.name, is, was)
	}
	if known {
		return
	}
	s.origins[id] = is
	switch {
	case base != nil:
		s.stats["origin"]++
	case isSure:
		s.stats["origin is none"]++
	case len(story.Bases(siblings)) == 1:
		s.stats["origin unknown"]++
	default:
		s.stats["origin unclear"]++
	}
}

// origin is a result of replica.Origin.
type origin struct {
	dot  clock.Dot
	sure bool
}
