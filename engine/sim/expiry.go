package sim

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

// clockError is how far a node's view of the cluster time may lag, since heartbeats take time.
const clockError = 600 * time.Millisecond

// expiry writes keys with a time to live, in a cluster where one clock is a day off, and checks
// that they expire on time.
type expiry struct {
	w   *world
	all []session
	// sure holds the actors that have heard from enough clocks to outvote the wrong one.
	sure map[clock.Actor]bool
}

// session is a key that is written once and then expires.
type session struct {
	key     string
	expires time.Time
	author  holder
}

// call writes a new session and reads the most recent ones.
func (x *expiry) call(n *node) {
	if !x.isSure(n) {
		return
	}
	ttl := pick(x.w, []time.Duration{time.Second, 3 * time.Second, time.Hour})
	s := session{key: strconv.Itoa(len(x.all)), expires: x.w.now.Add(ttl), author: holder{name: n.name, memory: n.memory}}
	err := n.invoke("begin session "+s.key, func(ctx context.Context, e *engine.Engine) error {
		_, err := e.Put(ctx, sessions, []engine.KV{{Key: s.key}}, kv.WithTTL(ttl), engine.WithAck(engine.AckLocal))
		return err
	}, func(int, error) {})
	if err == nil {
		x.all = append(x.all, s)
	}
	for _, s := range x.all[max(0, len(x.all)-16):] {
		x.read(n, s)
	}
}

// isSure reports whether a node knows the correct cluster time, because it has heard from two other
// members without undue delay. That cannot be relied on in histories with pauses, slow nodes or
// forgotten members.
func (x *expiry) isSure(n *node) bool {
	if v := x.w.profile; v.forgetAfter+v.absences+v.pauses+v.slows > 0 || x.sure[n.actor] {
		return x.sure[n.actor]
	}
	met := n.connected()
	x.sure[n.actor] = len(slices.DeleteFunc(x.w.up(), func(m *node) bool {
		return !m.driver.Ready() || !slices.Contains(met, m.actor) || m.driver.Mark("", "") != n.driver.Mark("", "")
	})) >= 2
	return x.sure[n.actor]
}

func (x *expiry) read(n *node, s session) {
	held, _ := n.driver.Held(sessions, s.key)
	has := len(held.Versions) > 0 || n.disk == nil && s.author == holder{name: n.name, memory: n.memory}
	switch left, isSeen := s.expires.Sub(x.w.now), n.get(tableKey{sessions, s.key}).Exists(); {
	case isSeen && left < -clockError:
		x.w.fail("%s shows session %s, which expired %v ago", n.name, s.key, -left)
	case !isSeen && has && left > clockError:
		x.w.fail("%s does not show session %s, which has %v left", n.name, s.key, left)
	case !isSeen && has:
		x.w.counts[CountExpired]++
	}
}

// check checks that a node of a quiescent cluster has removed all expired keys.
func (x *expiry) check(n *node) {
	if x.w.err != nil || !x.isSure(n) {
		return
	}
	for _, s := range x.all {
		x.read(n, s)
		if held, _ := n.driver.Held(sessions, s.key); len(held.Versions) > 0 && s.expires.Before(x.w.now) {
			x.w.fail("%s still holds session %s", n.name, s.key)
		}
	}
}
