package engine

// The clock, the network and the faults of the simulation in redis_sim_internal_test.go.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/kv"
)

const simTable = "0"

type simWorld struct {
	simProfile
	simLedger

	t      *testing.T
	out    io.Writer // receives the trace, unless it is nil
	rand   *rand.Rand
	counts map[string]int
	now    time.Duration
	queue  []simAction // the next one is last
	// current is the coroutine that is running, and violation the first broken promise.
	current   *simTask
	violation string

	nodes []*simNode // those that are running
	// names holds the unused names. A later one is preferred as the home node.
	names []string
	// toForget has the nodes whose Resign has told the operator to forget them.
	toForget []string
	hasDisks bool
	// Clients and the network's own faults are active while isBusy is set.
	isBusy       bool
	loss         float64
	latency      time.Duration
	cutUntil     map[simLink]time.Duration
	slowUntil    map[simLink]time.Duration
	lastArrivals map[simLane]time.Duration
	// sentBytes counts a broadcast once.
	sentBytes int
	// dropped is a kind of frame that a scenario does not let through.
	dropped frameKind
	// configure, unless it is nil, changes the configuration of each node that starts.
	configure func(*Config)
	// handler is what all modules run.
	handler simHandlerFunc
}

type simAction struct {
	at time.Duration
	do func()
}

type simLink struct{ from, to string }

type simLane struct {
	simLink
	lane int
}

func newSimWorld(t *testing.T, seed int, p simProfile, counts map[string]int) *simWorld {
	t.Helper()
	w := &simWorld{
		simProfile: p, simLedger: newSimLedger(), t: t, rand: rand.New(rand.NewPCG(uint64(seed), 0)), counts: counts, hasDisks: seed%3 == 0,
		cutUntil: map[simLink]time.Duration{}, slowUntil: map[simLink]time.Duration{}, lastArrivals: map[simLane]time.Duration{},
	}
	if w.handler = mergeExactly; *seedTrace {
		w.out = t.Output()
	}
	if w.latency = time.Millisecond + w.upTo(15*time.Millisecond); !p.isLossless {
		w.loss = []float64{0.002, 0.01, 0.002, 0.04}[seed%4]
	}
	for i := range 60 {
		w.names = append(w.names, fmt.Sprint("n", i))
	}
	weight := func(name string) uint64 {
		return xxh3.HashStringSeed(name, xxh3.HashStringSeed("", xxh3.HashString(simTable)))
	}
	slices.SortFunc(w.names, func(a, b string) int { return cmp.Compare(weight(a), weight(b)) })
	return w
}

func (w *simWorld) close() {
	for len(w.nodes) > 0 {
		w.nodes[0].kill()
	}
}

func (w *simWorld) chance(p float64) bool { return w.rand.Float64() < p }

func (w *simWorld) upTo(d time.Duration) time.Duration { return time.Duration(w.rand.Int64N(int64(d))) }

func (w *simWorld) trace(words ...any) {
	if w.out != nil {
		_, _ = fmt.Fprintln(w.out, w.now, words)
	}
}

func (w *simWorld) count(what string, details ...any) {
	w.counts[what]++
	w.trace(what, details)
}

// check records a violation if the history makes the promise.
func (w *simWorld) check(p simPromise, isKept bool, format string, args ...any) {
	if !isKept && w.promise >= p && w.violation == "" {
		w.violation = fmt.Sprintf("at %v: %s", w.now, fmt.Sprintf(format, args...))
	}
}

func (w *simWorld) after(d time.Duration, do func()) {
	i := sort.Search(len(w.queue), func(i int) bool { return w.queue[i].at <= w.now+d })
	w.queue = slices.Insert(w.queue, i, simAction{w.now + d, do})
}

func (w *simWorld) run(d time.Duration) {
	isOver := false
	for w.after(d, func() { isOver = true }); !isOver && w.violation == ""; {
		next := w.queue[len(w.queue)-1]
		w.now, w.queue = next.at, w.queue[:len(w.queue)-1]
		next.do()
	}
	require.Empty(w.t, w.violation)
}

func (w *simWorld) await(what string, isReached func() bool) {
	for deadline := w.now + time.Minute; !isReached(); w.run(200 * time.Millisecond) {
		w.check(promiseMerged, w.now < deadline, "waited in vain until %s", what)
	}
}

func (w *simWorld) startCluster() {
	for range 3 {
		w.startNew(20)
	}
	w.await("all are ready", func() bool { return len(w.serving()) == 3 })
	options := kv.TableOptions{Type: kv.Redis}
	if w.hasDisks {
		options.Storage = kv.OnDisk
	}
	if w.promise == promiseExclusive && w.chance(0.3) {
		options.Ack = kv.AckLocal // then only the handoff brings the writes to the next home node
	}
	w.createTable(options)
}

func (w *simWorld) createTable(options kv.TableOptions) {
	w.await("the table is created", func() bool {
		_, err := w.nodes[0].Call(func(ctx context.Context, e *Engine) error {
			_, err := e.CreateTable(ctx, simTable, options)
			return err
		}, func(int, error) {})
		return err == nil
	})
	if w.await("all have the table", w.isConverged); w.isWhole {
		w.activateWhole()
	}
}

func (w *simWorld) startNew(rank int) *simNode {
	name, disk := w.names[rank], Records(nil)
	if w.names = slices.Delete(w.names, rank, rank+1); w.hasDisks {
		disk = Records{}
	}
	return w.start(name, disk, nil)
}

func (w *simWorld) serving() []*simNode {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *simNode) bool { return !n.Ready() || n.isLeaving || n.isPaused })
}

func (w *simWorld) transmit(from *simNode, f Transmit) {
	w.sentBytes += len(f.Payload)
	for _, to := range w.nodes {
		if to == from || f.To != "" && f.To != to.address {
			continue
		}
		if w.send(from, to, f); w.isBusy && w.chance(0.02) {
			w.count("duplicated frame")
			w.send(from, to, f)
		}
	}
}

// send keeps the frames of one lane in order, as the real network does.
func (w *simWorld) send(from, to *simNode, f Transmit) {
	lane, delay := simLane{simLink{from.name, to.name}, f.Lane}, w.upTo(w.latency)
	switch {
	case w.now < w.cutUntil[lane.simLink], frameKind(f.Payload[1]) == w.dropped:
		return
	case w.isBusy && w.chance(w.loss):
		w.count("lost frame", lane, FrameName(f.Payload))
		return
	case w.now < w.slowUntil[lane.simLink]:
		delay += 100 * time.Millisecond
	case w.isBusy && w.chance(0.004):
		w.count("delayed frame", lane)
		delay += w.upTo(300 * time.Millisecond)
	}
	w.lastArrivals[lane] = max(w.lastArrivals[lane], w.now+delay)
	w.after(w.lastArrivals[lane]-w.now, func() {
		w.trace(lane, FrameName(f.Payload), xxh3.Hash(f.Payload))
		to.receive(Arrived{From: from.address, Payload: slices.Clone(f.Payload)})
	})
}

// injectFaults runs the clients, and each of the profile's faults twice.
func (w *simWorld) injectFaults() {
	w.isBusy = true
	for _, i := range w.rand.Perm(2 * len(w.faults)) {
		w.run(w.upTo(time.Second))
		w.await("two nodes serve", func() bool { return len(w.serving()) >= 2 })
		w.faults[i/2](w)
	}
	w.run(2 * time.Second)
	w.isBusy = false
	clear(w.cutUntil)
}

// victim prefers the home node.
func (w *simWorld) victim() *simNode {
	nodes := w.serving()
	i := slices.IndexFunc(nodes, func(n *simNode) bool { return n.Home(simTable, "") == n.core.shared.cfg.Actor })
	if i < 0 || w.chance(0.3) {
		i = w.rand.IntN(len(nodes))
	}
	return nodes[i]
}

// join starts one or two nodes, of which about half become the home node. Each is connected to one
// member at once, and to the others a little later, and some links are slow at first. So the views differ.
func (w *simWorld) join() {
	if old := w.victim(); w.chance(0.5) {
		for range 10 { // as after gaps in the frames, so that handoffs overlap
			old.after(w.upTo(time.Second), func() { old.core.home.handoff.invalidateIn(false) })
		}
	}
	for range 1 + w.rand.IntN(2) {
		seed := w.serving()[0]
		n := w.startNew(20 * w.rand.IntN(2))
		w.count("join", n.name)
		for _, other := range w.nodes {
			if other != seed && w.chance(0.7) {
				w.cutBothWays(n, other, w.upTo(600*time.Millisecond))
			}
			if w.chance(0.3) {
				w.slowUntil[simLink{other.name, n.name}] = w.now + 1500*time.Millisecond
			}
		}
		if len(w.nodes) > 4 {
			return
		}
	}
}

func (w *simWorld) resign() {
	if len(w.serving()) < 3 {
		w.join()
	}
	n := w.victim()
	w.count("resignation", n.name)
	n.isLeaving = true
	n.receive(resign{done: func(err error) {
		if n.after(0, func() { n.stop() }); errors.Is(err, errResignUnnoticed) {
			w.count("unnoticed resignation")
			w.toForget = append(w.toForget, n.name)
		}
	}})
}

// restart stops a node gracefully. The next incarnation gets its memory, or reads its disk.
func (w *simWorld) restart() {
	n := w.victim()
	for i := 0; i < 500 && len(n.pending) == 0; i++ {
		w.run(time.Millisecond) // its last step should have something to do
	}
	w.count("restart", n.name)
	carried := n.stop()
	if w.hasDisks && w.chance(0.5) {
		carried = nil
	}
	w.run(w.upTo(time.Second))
	w.start(n.name, n.disk, carried)
}

// finishAndRestart is like restart, but the node first finishes its requests, as that of a program does.
func (w *simWorld) finishAndRestart() {
	n, isOver := w.victim(), false
	w.count("graceful stop", n.name)
	n.isLeaving = true
	n.receive(finishRequests{done: func(err error) {
		isOver = true
		w.check(promiseMerged, err == nil, "%s stops: %v", n.name, err)
	}})
	for !isOver && w.violation == "" {
		w.run(time.Millisecond)
	}
	w.run(time.Millisecond) // its clients read their answers
	carried := n.stop()
	w.run(w.upTo(time.Second))
	w.start(n.name, n.disk, carried)
}

func (w *simWorld) crash() {
	n := w.victim()
	w.count("crash", n.name)
	n.kill()
	w.run(w.upTo(2 * time.Second))
	w.start(n.name, n.disk, nil)
}

// crashWithDisk is for network splits, in which a node may have the only copy of an acknowledged write.
func (w *simWorld) crashWithDisk() {
	if w.hasDisks {
		w.crash()
	}
}

// pauseBriefly may outlast a grant, but ends before the node is suspected.
func (w *simWorld) pauseBriefly() { w.pause("short pause", w.upTo(700*time.Millisecond)) }

func (w *simWorld) pauseLong() { w.pause("long pause", time.Second+w.upTo(2*time.Second)) }

func (w *simWorld) pause(kind string, d time.Duration) {
	n := w.victim()
	w.count(kind, n.name, d)
	n.isPaused = true
	w.run(d)
	n.resume()
}

func (w *simWorld) split() {
	sides, d := w.rand.Perm(len(w.nodes)), time.Second+w.upTo(5*time.Second)
	numSides := 2 + w.rand.IntN(2)
	w.count("network split", sides, numSides, d)
	for i, a := range w.nodes {
		for j, b := range w.nodes[:i] {
			if sides[i]%numSides != sides[j]%numSides {
				w.cutBothWays(a, b, d)
			}
		}
	}
	w.run(w.upTo(d))
}

func (w *simWorld) cutOneWay() {
	n, isDeaf, d := w.victim(), w.chance(0.5), w.upTo(6*time.Second)
	for _, other := range w.nodes {
		link := simLink{n.name, other.name}
		if isDeaf {
			link = simLink{other.name, n.name}
		}
		if other != n && w.chance(0.7) {
			w.count("one-way cut", link, d)
			w.cutUntil[link] = w.now + d
		}
	}
}

func (w *simWorld) cutBothWays(a, b *simNode, d time.Duration) {
	w.cutUntil[simLink{a.name, b.name}], w.cutUntil[simLink{b.name, a.name}] = w.now+d, w.now+d
}
