package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device/queue"
	"github.com/kvnode/kvnode/kv"
)

// deviceUser is the login of all devices, which their IDs must tell apart.
const deviceUser = "shop"

// sentPush is a request of a device, with the changes that each of its writes stands for.
type sentPush struct {
	from string
	// core serves the feed that the request names.
	core    *node
	encoded []byte
	// whole has its writes without patches.
	whole []push.Write
	// keepExpiry is the value of that header.
	keepExpiry string
	changes    [][]*change
	// checks follow the contexts of its writes. It may be nil.
	checks []push.Checks
}

// pushedWrite is a write of a request at a node.
type pushedWrite struct {
	push.Write

	changes []*change
	// index is its place in the request, and before the node's state of its key.
	index  int
	before engine.Held
	// sentAs is the encoding in which it has arrived.
	sentAs push.Encoding
	// isResent is set if it was delivered and lost. It then needs a quorum.
	isResent bool
}

func (p *pushedWrite) key() queue.Key { return queue.Key{Table: p.Table, Key: p.Key} }

// identity is equal for the attempts that must count once.
func (p *pushedWrite) identity() identity {
	return identity{p.Device, p.Number, xxh3.HashString(fmt.Sprintf("%q %q %q", p.Value, p.Base, p.Context))}
}

// transmit delivers a message between a device and a core, unless it is lost. One that is under way while
// days pass is lost too.
func (s *devices) transmit(deliver func()) {
	if !s.w.faultsStopped && s.w.chance(s.loss) {
		return
	}
	begin := s.w.begin
	s.w.after(s.w.net.delay(), func() {
		if s.w.begin.Equal(begin) {
			deliver()
		}
	})
}

// send sends a push to a node, and its answers back.
func (s *devices) send(p *sentPush, n *node, hear func([]push.Answer)) {
	p.core = n
	s.pushes = append(s.pushes, p)
	s.transmit(func() {
		isIsolated := s.mayIsolate(n)
		s.submit(p, n, func(answers []push.Answer) {
			if !isIsolated {
				s.transmit(func() { hear(answers) })
			}
		})
	})
}

// mayIsolate may cut a node off for a while, and reports whether it has.
func (s *devices) mayIsolate(n *node) bool {
	if s.w.faultsStopped || s.w.now.Sub(s.w.begin) < formationTime || len(s.w.net.cut) > 0 || !s.w.chance(s.isolations) {
		return false
	}
	s.w.counts[CountCut]++
	s.w.note("%s is cut off", n.name)
	s.w.net.split(map[string]int{n.name: 1})
	s.w.after(s.w.about(4*time.Second), func() {
		s.w.note("heal")
		s.w.net.heal()
	})
	return true
}

// repeatOldPush makes a recent or an ancient request arrive at any node. Nobody reads its answers.
func (s *devices) repeatOldPush() {
	if len(s.pushes) > 0 {
		s.w.counts[countOldPush]++
		recent := s.pushes[max(len(s.pushes)-pick(s.w, []int{2, 10, len(s.pushes)}), 0):]
		p, n := pick(s.w, recent), pick(s.w, s.w.nodes)
		// A real node forwards every push to the one that serves its feed. Here it does so only if the push relies on that.
		if n.isServing() && s.lacksConfirmedEdit(n, p) {
			n = p.core
		}
		s.submit(p, n, func([]push.Answer) {})
	}
}

// lacksConfirmedEdit reports whether a node lacks an edit in the base of a write that names no version. A device sends
// such a write only once its feed has confirmed those edits.
func (s *devices) lacksConfirmedEdit(n *node, p *sentPush) bool {
	return slices.ContainsFunc(p.whole, func(w push.Write) bool {
		if w.Table != editTable || push.NamesVersions(w.Context) {
			return false
		}
		k, base := s.documents[queue.Key{Table: w.Table, Key: w.Key}], decodeDocument(w.Base)
		coverage := s.x.coverage(n, k)
		return slices.ContainsFunc(k.edits, func(e *edit) bool {
			return base.contribution(e.index).times > 0 && len(e.attempts) > 0 && coverage[e.index] == absent
		})
	})
}

// submit gives a push to a node, as its gateway does.
func (s *devices) submit(p *sentPush, n *node, tell func([]push.Answer)) {
	if !n.isServing() {
		return
	}
	pushed, writes, answers := s.admit(p, n)
	awaited := n.awaitedMembers()
	err := n.driver.Push(deviceUser, writes, func(applied []push.Answer) {
		for i, a := range applied {
			answers[pushed[i].index] = a
			s.onAnswer(n, &pushed[i], a, awaited)
		}
		tell(answers)
		s.mayCrash(n, time.Millisecond)
	})
	if n.w.note("%s: push of %s with %d writes -> %v", n.name, p.from, len(writes), err); err != nil {
		s.x.checkRefusal(s.x.keys[0], err)
		return
	}
	for i := range pushed {
		s.noteAttempt(n, &pushed[i])
	}
	n.wake(s.w.upTo(5 * time.Millisecond))
	s.mayCrash(n, pick(s.w, []time.Duration{time.Millisecond, maxDiskLatency, 4 * s.w.profile.jitter}))
}

// admit decodes a push, and answers the writes for which the devices have no right. It returns the others.
func (s *devices) admit(p *sentPush, n *node) (pushed []pushedWrite, writes []push.Write, answers []push.Answer) {
	request, err := push.DecodeRequest(p.encoded)
	if err == nil {
		err = request.DecodeKeepExpiry(p.keepExpiry)
	}
	if err != nil {
		s.w.fail("%s decodes a push of %s: %w", n.name, p.from, err)
	}
	answers = make([]push.Answer, len(request.Writes))
	for i, w := range request.Writes {
		one := pushedWrite{Write: w, changes: p.changes[i], index: i, sentAs: w.Encoding}
		if w.Encoding != push.Whole {
			one.Write = p.whole[i]
		}
		if one.key() == s.denied {
			answers[i] = push.Answer{Outcome: push.Blocked, Reason: kv.BlockedForbidden}
			continue
		}
		one.before, _ = n.driver.Held(w.Table, w.Key) // it is empty if the node lacks the table
		if p.checks != nil {
			w.Context += p.checks[i].Suffix()
			one.isResent = p.checks[i].IsResent
		}
		pushed, writes = append(pushed, one), append(writes, w)
	}
	return pushed, writes, answers
}

// mayCrash may crash a node soon. The loss of a whole cluster is left to the history's other faults.
func (s *devices) mayCrash(n *node, within time.Duration) {
	isOther := func(m *node) bool { return m != n && m.isServing() }
	if s.w.faultsStopped || !s.w.chance(s.coreCrashes) || n.disk == nil && !slices.ContainsFunc(s.w.nodes, isOther) {
		return
	}
	generation := n.generation
	s.x.later(s.w.upTo(within), func() {
		if n.generation == generation && n.isUp() {
			s.w.counts[CountCrash]++
			s.w.note("%s crashes during a push", n.name)
			n.crash()
			n.comeBack(50*time.Millisecond+s.w.about(time.Second), nil)
		}
	})
}

// awaitedMembers holds the members for which the level "all" waits at a node, and the number of times that
// any member had gone down by then.
type awaitedMembers struct {
	actors   []clock.Actor
	numDowns int
}

func (n *node) awaitedMembers() awaitedMembers {
	copying := n.driver.Copying()
	isCopying := func(a clock.Actor) bool { return slices.Contains(copying, a) }
	return awaitedMembers{slices.DeleteFunc(n.driver.Awaited(), isCopying), n.w.numDowns()}
}

func (w *world) numDowns() int { return w.counts[string(engine.EventMemberDown)] }
