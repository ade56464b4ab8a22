package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/sim/ghost"
)

// world is one simulated cluster with its network, clock and oracle. It runs in one goroutine and
// is determined by the seed and the calls made on it.
type world struct {
	options Options
	rand    *rand.Rand
	now     time.Time
	begin   time.Time
	queue   eventQueue
	entries uint64
	actors  uint64

	// profile has the history's faults. Once faultsStopped is set, no new ones occur.
	profile         faultProfile
	faultsStopped   bool
	faultsStoppedAt time.Time
	bug             bug
	// lowUntil is when the last disk that was down to its reserve gets space again, or zero if none
	// ever was.
	lowUntil time.Time
	// creations says for each table name how it was created.
	creations map[string]creations
	net       network
	nodes     []*node // sorted by name, including those that are down
	stories   ghost.Histories[storyID]
	// holders has the nodes that had each write when it was acknowledged.
	holders map[*ghost.Event][]holder
	// replayed maps the writes of a standalone node to their replays.
	replayed map[*ghost.Event]written
	// unfollowed holds the dots of reissued mutations that the oracle could not record. It reads a
	// mutation's value from the node after the step, which is impossible if the same step removed
	// the table.
	unfollowed map[storyID][]clock.Dot
	// snapshots holds what stopped incarnations knew.
	snapshots map[clock.Actor]snapshot
	// homeCalls holds the calls that were forwarded to home nodes.
	homeCalls       map[engine.Ticket]*homeCall
	roamingWatchers []*roamingWatcher
	editors         *editors // nil unless this is a history of edits
	devices         *devices // nil unless it also has devices
	trace           *trace
	ledger          ledger
	counts          Counts
	bases           map[string]clock.Dot // the base first seen for each set of siblings
	origins         map[string]origin
	contexts        issuedContexts
	// For scenarios, told collects the engines' events and answer is the outcome of the last call
	// that waited.
	told   []string
	answer string
	// booted is when a node last started.
	booted time.Time
	// interrupted returns an error if the history must end early.
	interrupted func() error
	err         error // the first violation, or why the history was interrupted
	// sites is nil unless this is a history with sites.
	sites *sites
	// restores lists all attempts to restore a backup.
	restores []*restore
}

// bug makes nodes break a rule, to prove that the oracle would detect it. The zero value breaks
// none.
type bug struct {
	reuseActor bool // a node that has lost its memory keeps its actor
	forget     bool // a restart in place loses the memory
	biased     bool // a handler's result depends on the node
	siblings   bool // the table of edits is created in the mode "siblings"
	dropsID    bool // a client repeats an edit without its ID
	keepsField bool // once a member is forgotten, a merge keeps a field that one side has removed
}

func newWorld(o Options) *world {
	begin := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	w := &world{
		options: o, rand: rand.New(rand.NewPCG(o.Seed, 0x73696d)), now: begin, begin: begin, stories: ghost.Histories[storyID]{},
		holders: map[*ghost.Event][]holder{}, replayed: map[*ghost.Event]written{}, unfollowed: map[storyID][]clock.Dot{},
		snapshots: map[clock.Actor]snapshot{}, trace: newTrace(o.Trace),
		ledger: newLedger(), counts: Counts{}, bases: map[string]clock.Dot{}, origins: map[string]origin{},
		homeCalls: map[engine.Ticket]*homeCall{}, interrupted: func() error { return nil },
	}
	w.net = newNetwork(w)
	return w
}

// fail records the first violation.
func (w *world) fail(format string, args ...any) {
	if w.err == nil {
		o := w.options
		o.Trace = nil
		w.err = &Violation{Options: o, At: w.now.Sub(w.begin), Err: fmt.Errorf(format, args...)}
		w.note("VIOLATION %v", w.err)
	}
}

// note writes a line of the trace.
func (w *world) note(format string, args ...any) {
	w.trace.line(w.now.Sub(w.begin), format, args...)
}

// after schedules do to run after d.
func (w *world) after(d time.Duration, do func()) {
	w.entries++
	w.queue.push(scheduled{at: w.now.Sub(w.begin) + d, order: w.entries, do: do})
}

// run advances time by d, stopping at the first violation.
func (w *world) run(d time.Duration) {
	end := w.now.Sub(w.begin) + d
	for len(w.queue) > 0 && w.queue[0].at <= end && w.err == nil {
		if why := w.interrupted(); why != nil {
			w.err = fmt.Errorf("simulate seed %d: %w", w.options.Seed, why)
			return
		}
		e := w.queue.pop()
		w.now = w.begin.Add(e.at)
		e.do()
	}
	w.now = w.begin.Add(end)
}

func (w *world) chance(p float64) bool { return p > 0 && w.rand.Float64() < p }

// upTo returns a random duration below d.
func (w *world) upTo(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(w.rand.Int64N(int64(d)))
}

// about returns an exponentially distributed duration with mean d.
func (w *world) about(d time.Duration) time.Duration {
	return time.Duration(w.rand.ExpFloat64() * float64(d))
}

func pick[T any](w *world, from []T) T { return from[w.rand.IntN(len(from))] }

// actor returns the next actor. Its bytes are scrambled, so that actors do not sort in order of
// creation.
func (w *world) actor() clock.Actor {
	w.actors++
	var b [clock.ActorSize]byte
	binary.BigEndian.PutUint64(b[:], w.actors*0x9e3779b97f4a7c15)
	binary.BigEndian.PutUint64(b[8:], w.actors)
	return clock.ActorFrom(b)
}

// node returns the node with the given name, creating it if necessary.
func (w *world) node(name string) *node {
	i, found := slices.BinarySearchFunc(w.nodes, name, func(n *node, name string) int { return strings.Compare(n.name, name) })
	if !found {
		w.nodes = slices.Insert(w.nodes, i, &node{w: w, name: name, site: w.nextSite(), skew: w.anySkew(), disk: w.disk()})
	}
	return w.nodes[i]
}

// anySkew draws a clock error.
func (w *world) anySkew() time.Duration { return w.upTo(2*w.profile.skew) - w.profile.skew }

// up returns the running nodes, sorted by name.
func (w *world) up() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !n.isUp() })
}

// isShownInScenarios reports whether scenarios print events of this kind.
func isShownInScenarios(kind engine.EventKind) bool {
	quiet := []engine.EventKind{
		engine.EventMemberUp, engine.EventMemberDown, engine.EventReady, engine.EventRepaired, engine.EventHandlerActive, engine.EventError,
		engine.EventRelease, engine.EventLinksMissing,
	}
	return !slices.Contains(quiet, kind)
}

// staying returns the nodes that are not gone permanently, sorted by name.
func (w *world) staying() []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return n.isRemoved })
}

// recordEvent collects a node's event for scenarios.
func (w *world) recordEvent(n *node, e engine.Event) {
	if isShownInScenarios(e.Kind) {
		w.told = append(w.told, strings.TrimSpace(fmt.Sprintf("%s: %s %s %s", n.name, e.Kind, e.Table, e.Key)))
	}
}

// answered records the outcome of a call that waited.
func (w *world) answered(n *node, what string, nodes int, err error) {
	w.note("%s: %s acknowledged by %d: %v", n.name, what, nodes, err)
	w.answer = fmt.Sprintf("acknowledged by %d", nodes)
	if err != nil {
		w.answer += ": " + err.Error()
	}
	w.answer += "\n"
}

// scheduled is an action at a virtual time, measured from the start of the history. order breaks
// ties.
type scheduled struct {
	at    time.Duration
	order uint64
	do    func()
}

func (e scheduled) isBefore(other scheduled) bool {
	return e.at < other.at || e.at == other.at && e.order < other.order
}

// eventQueue is a binary min-heap of scheduled actions. Package container/heap would allocate for
// each one.
type eventQueue []scheduled

func (a *eventQueue) push(e scheduled) {
	*a = append(*a, e)
	h, i := *a, len(*a)-1
	for ; i > 0 && e.isBefore(h[(i-1)/2]); i = (i - 1) / 2 {
		h[i] = h[(i-1)/2]
	}
	h[i] = e
}

func (a *eventQueue) pop() scheduled {
	h := *a
	first, last := h[0], h[len(h)-1]
	*a = h[:len(h)-1]
	i := 0
	for child := 1; child < len(*a); i, child = child, 2*child+1 {
		if child+1 < len(*a) && h[child+1].isBefore(h[child]) {
			child++
		}
		if !h[child].isBefore(last) {
			break
		}
		h[i] = h[child]
	}
	h[i] = last
	return first
}
