package kvnode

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
	// usersPort is the port of the bus on which nodes compare their users. A payload is
	// usersVersion, usersAsk or usersAnswer, and the sender's fingerprint, empty without users.
	usersPort    = "users"
	usersVersion = 1
	usersAsk     = '?'
	usersAnswer  = '='
	// maxUsersPayload bounds what is kept of a member.
	maxUsersPayload = 128

	// usersInterval is the pause between two questions.
	usersInterval = time.Second
	// usersGrace is for how many of these a mismatch lasts before it is logged: answers take their
	// time, and nodes are reloaded one after the other.
	usersGrace = 3
)

// fingerprints finds the members whose users are not those of this node. Nodes with users ask and
// all answer, so a cluster without users sends nothing. It is safe for concurrent use.
type fingerprints struct {
	port *bus.Port
	own  func() string
	log  *slog.Logger
	due  chan struct{} // has an element when the next question shall not wait

	mu    sync.Mutex        // guards heard
	heard map[string]string // by incarnation

	lasted map[mismatch]int // in intervals; run alone uses it
}

type mismatch struct {
	member string
	how    kv.UsersMismatch
}

func newFingerprints(port *bus.Port, own func() string, log *slog.Logger) *fingerprints {
	f := &fingerprints{port: port, own: own, log: log, due: make(chan struct{}, 1), heard: map[string]string{}}
	port.Listen(f.receive)
	return f
}

func (f *fingerprints) receive(from string, _ int, payload []byte) {
	if len(payload) < 2 || len(payload) > maxUsersPayload || payload[0] != usersVersion {
		return
	}
	f.mu.Lock()
	f.heard[from] = string(payload[2:])
	f.mu.Unlock()
	if payload[1] == usersAsk {
		_ = f.port.Send(from, bus.LaneControl, f.payload(usersAnswer)) // it asks again
	}
}

func (f *fingerprints) payload(kind byte) []byte {
	return append([]byte{usersVersion, kind}, f.own()...)
}

// ask tells all members this node's fingerprint, and asks for theirs.
func (f *fingerprints) ask() {
	if f.own() != "" {
		_ = f.port.Broadcast(bus.LaneControl, f.payload(usersAsk)) // repeated; the bus reports its own trouble
	}
}

// run asks and logs until the engine ends.
func (f *fingerprints) run(e *engine.Engine) {
	tick := time.NewTicker(usersInterval)
	defer tick.Stop()
	for {
		f.ask()
		select {
		case <-tick.C:
		case <-f.due:
			continue
		case <-e.Done():
			return
		}
		if members, err := e.Members(context.Background()); err == nil {
			f.keepOnly(members)
			f.report(f.mismatches(members))
		}
	}
}

// keepOnly forgets the incarnations that have ended.
func (f *fingerprints) keepOnly(members []Member) {
	f.mu.Lock()
	defer f.mu.Unlock()
	maps.DeleteFunc(f.heard, func(id, _ string) bool {
		return !slices.ContainsFunc(members, func(m Member) bool { return m.Incarnation.String() == id })
	})
}

// mismatches returns the connected members whose users differ; nil if there are none, or f is nil.
func (f *fingerprints) mismatches(members []Member) map[string]kv.UsersMismatch {
	if f == nil {
		return nil
	}
	own, found := f.own(), map[string]kv.UsersMismatch{}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range members {
		switch theirs, said := f.heard[m.Incarnation.String()]; {
		case m.Self || !m.Connected || theirs == own:
		case !said:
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

// readyPeer names the HTTP address of a ready member that would refuse and hide what this node does.
// f may be nil.
func (f *fingerprints) readyPeer(e *engine.Engine) (string, bool) {
	preferred, ok := e.ReadyPeer()
	if !ok || f == nil || f.own() == "" {
		return preferred, ok
	}
	members, err := e.Members(context.Background())
	if err != nil {
		return "", false
	}
	others, addr := f.mismatches(members), ""
	for _, m := range members {
		fits := !m.Self && m.Connected && m.Ready && others[m.Name] == ""
		if fits && (addr == "" || m.HTTP == preferred) {
			addr = m.HTTP
		}
	}
	return addr, addr != ""
}

// report logs each mismatch once, when it has outlasted the grace.
func (f *fingerprints) report(found map[string]kv.UsersMismatch) {
	lasted := make(map[mismatch]int, len(found))
	for member, how := range found {
		m := mismatch{member, how}
		if lasted[m] = f.lasted[m] + 1; lasted[m] == usersGrace {
			f.log.Warn("a member does not have the users of this node, and holds the same data: give all members the same --users",
				"peer", member, "users", string(how))
		}
	}
	f.lasted = lasted
}
