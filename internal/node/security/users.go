package security

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/kv"
)

const (
	// usersPort is the port of the bus on which nodes compare their users. A message is usersVersion,
	// then usersRequest or usersReply, then the fingerprint of the sender's users, which is empty if it
	// has none.
	usersPort    = "users"
	usersVersion = 1
	usersRequest = '?'
	usersReply   = '='
	// maxUsersPayload bounds the memory that is kept for each member.
	maxUsersPayload = 128

	// usersInterval is the time between two requests.
	usersInterval = time.Second
	// usersGrace is the number of intervals that a mismatch must last before it is logged. Replies take
	// time, and operators reload nodes one after another.
	usersGrace = 3
)

// UserCheck finds the members whose users differ from this node's, by exchanging fingerprints. Only
// nodes with users send requests, and all nodes reply, so a cluster without users sends nothing.
//
// It is safe for concurrent use. A nil *UserCheck is valid and finds no mismatches.
type UserCheck struct {
	port *bus.Port
	own  func() string // returns this node's current fingerprint
	log  *slog.Logger
	due  chan struct{} // signalled to send the next request at once

	mu           sync.Mutex
	fingerprints map[string]string // of the other nodes, by incarnation

	intervals map[mismatch]int // how long each mismatch has lasted; used only by Run
}

type mismatch struct {
	member string
	how    kv.UsersMismatch
}

// NewUserCheck opens its port on a bus, and starts to reply to other nodes.
func NewUserCheck(b *bus.NATS, c *Credentials, log *slog.Logger) (*UserCheck, error) {
	port, err := b.Port(usersPort)
	if err != nil {
		return nil, err
	}
	u := &UserCheck{port: port, own: c.Users.Fingerprint, log: log, due: make(chan struct{}, 1), fingerprints: map[string]string{}}
	port.Listen(u.receive)
	return u, nil
}

// Run sends requests and logs lasting mismatches until the engine stops.
func (u *UserCheck) Run(e *engine.Engine) {
	if u == nil {
		return
	}
	tick := time.NewTicker(usersInterval)
	defer tick.Stop()
	for {
		u.request()
		select {
		case <-tick.C:
		case <-u.due:
			continue
		case <-e.Done():
			return
		}
		if members, err := e.Members(context.Background()); err == nil {
			u.keepOnly(members)
			u.report(u.Mismatches(members))
		}
	}
}

// Trigger makes Run send its next request now. It does not block.
func (u *UserCheck) Trigger() {
	if u == nil {
		return
	}
	select {
	case u.due <- struct{}{}:
	default:
	}
}

// Mismatches returns the connected members whose users differ, by name, or nil if there are none.
func (u *UserCheck) Mismatches(members []kv.Member) map[string]kv.UsersMismatch {
	if u == nil {
		return nil
	}
	own, found := u.own(), map[string]kv.UsersMismatch{}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, m := range members {
		switch theirs, hasReplied := u.fingerprints[m.Incarnation.String()]; {
		case m.Self || !m.Connected || theirs == own:
		case !hasReplied:
			found[m.Name] = kv.UsersUnknown
		case theirs == "":
			found[m.Name] = kv.UsersNone
		default:
			found[m.Name] = kv.UsersDifferent
		}
	}
	if len(found) == 0 {
		return nil
	}
	return found
}

// ReadyPeer returns the HTTP address of a ready member to which requests can be forwarded. If this node
// has users, the member must have the same ones, so that it enforces the same rights.
func (u *UserCheck) ReadyPeer(e *engine.Engine) (string, bool) {
	preferred, ok := e.ReadyPeer()
	if !ok || u == nil || u.own() == "" {
		return preferred, ok
	}
	members, err := e.Members(context.Background())
	if err != nil {
		return "", false
	}
	mismatches, addr := u.Mismatches(members), ""
	for _, m := range members {
		isEligible := !m.Self && m.Connected && m.Ready && mismatches[m.Name] == ""
		if isEligible && (addr == "" || m.HTTP == preferred) {
			addr = m.HTTP
		}
	}
	return addr, addr != ""
}

// request broadcasts this node's fingerprint and asks for those of the others.
func (u *UserCheck) request() {
	if u.own() != "" {
		_ = u.port.Broadcast(bus.LaneControl, u.message(usersRequest)) // it is repeated, and the bus reports its own errors
	}
}

func (u *UserCheck) receive(from string, _ int, payload []byte) {
	if len(payload) < 2 || len(payload) > maxUsersPayload || payload[0] != usersVersion {
		return
	}
	u.mu.Lock()
	u.fingerprints[from] = string(payload[2:])
	u.mu.Unlock()
	if payload[1] == usersRequest {
		_ = u.port.Send(from, bus.LaneControl, u.message(usersReply)) // the sender asks again
	}
}

func (u *UserCheck) message(kind byte) []byte {
	return append([]byte{usersVersion, kind}, u.own()...)
}

// keepOnly drops the fingerprints of incarnations that are no longer members.
func (u *UserCheck) keepOnly(members []kv.Member) {
	u.mu.Lock()
	defer u.mu.Unlock()
	maps.DeleteFunc(u.fingerprints, func(id, _ string) bool {
		return !slices.ContainsFunc(members, func(m kv.Member) bool { return m.Incarnation.String() == id })
	})
}

// report logs each mismatch once, when it has lasted for usersGrace intervals.
func (u *UserCheck) report(found map[string]kv.UsersMismatch) {
	intervals := make(map[mismatch]int, len(found))
	for member, how := range found {
		m := mismatch{member, how}
		if intervals[m] = u.intervals[m] + 1; intervals[m] == usersGrace {
			u.log.Warn("a member holds the same data but has different users than this node: give all members the same --users",
				"peer", member, "users", string(how))
		}
	}
	u.intervals = intervals
}
