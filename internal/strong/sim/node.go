package sim

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/kvnode/kvnode/internal/strong"
	"github.com/kvnode/kvnode/internal/strong/shard"
	"github.com/kvnode/kvnode/internal/strong/store"
	"github.com/kvnode/kvnode/kv"
)

// startTime is what a correct clock shows when a simulation starts.
const startTime shard.Time = 1_800_000_000e9

// node is a simulated machine.
type node struct {
	w      *world
	index  int
	name   string
	config strong.Config
	disk   *disk
	// skew is the error of its wall clock, and speed the clock rate of its next process.
	skew  time.Duration
	speed float64
	// boots counts how often the machine has been rebooted.
	boots int
	// process is the running process, or the most recent one.
	*process
	// shards runs the machine's second core, in a cluster with sharded tables. Its main points back.
	shards, main *node
	// isGone keeps the node from starting.
	isGone bool
}

// stores returns the parts of a machine that have a core and a disk.
func (n *node) stores() []*node {
	if n.shards == nil {
		return []*node{n}
	}
	return []*node{n, n.shards}
}

// machine returns the node whose clock, pauses and disk faults apply.
func (n *node) machine() *node { return cmp.Or(n.main, n) }

// uptime reads the machine's clocks.
func (n *node) uptime() strong.Uptime {
	return strong.Uptime{Boot: strconv.Itoa(n.boots), Elapsed: n.w.now, Wall: startTime + shard.Time(n.w.now+n.skew)}
}

// process is one incarnation of a node. It implements strong.Caller.
type process struct {
	n     *node
	core  *strong.Core
	isUp  bool
	began time.Duration
	rate  float64
	// inbox holds the inputs for the next step. paused is the time before which that step does not
	// run.
	inbox      []strong.Input
	paused     time.Duration
	writing    *store.Batch
	hasWritten bool
	// wakeAt is the earliest wake-up that is scheduled, or 0.
	wakeAt time.Duration
	calls  map[uint64]func(strong.Reply)
	// shown is the highest version of each shard that this process has returned to a client.
	shown [2]shard.Version
}

func (w *world) addNode(config strong.Config) *node {
	n := &node{w: w, index: len(w.nodes), name: string(rune('a' + len(w.nodes))), config: config, speed: 1}
	n.disk, n.process = &disk{Memory: store.NewMemory(), latency: ms}, &process{n: n}
	n.config.Name, n.config.Rand = n.name, w.rand
	w.nodes = append(w.nodes, n)
	return n
}

func (w *world) named(name string) *node { return w.nodes[name[0]-'a'] }

// leader returns the node that leads the data shard in the latest term, or nil.
func (w *world) leader() (found *node) {
	var term uint64
	for _, n := range w.nodes {
		if s := n.status(strong.Data); n.isUp && s.Leads() && s.Reign.Term > term {
			found, term = n, s.Reign.Term
		}
	}
	return found
}

// String implements fmt.Stringer.
func (n *node) String() string {
	if n.main != nil {
		return n.name + "/shards"
	}
	return n.name
}

func (n *node) start() {
	if n.isUp || n.isGone {
		return
	}
	n.config.Uptime = new(n.machine().uptime)
	core, err := strong.NewCore(n.config, n.disk)
	if err != nil {
		n.failed(err)
		return
	}
	n.w.tracef("%s starts", n)
	n.process = &process{n: n, core: core, isUp: true, began: n.w.now, rate: n.machine().speed, calls: map[uint64]func(strong.Reply){}}
	n.w.after(n.w.upTo(shard.TickInterval), n.tick)
}

func (n *node) crash() {
	if !n.isUp {
		return
	}
	if n.shards != nil {
		n.shards.crash()
	}
	n.w.tracef("%s stops", n)
	n.isUp = false
	n.reply(n.core.Close())
	n.reply(n.core.Step(shard.Now{}, n.inbox...).Replies)
	n.disk.crash(n.w, n.writing)
}

// swapDisk restarts the node with different disk contents.
func (n *node) swapDisk(contents *store.Memory, isCopy bool) {
	n.crash()
	n.disk.Memory, n.disk.isCopy = contents, isCopy
	n.start()
}

// wipe stops the node and empties its disks.
func (n *node) wipe() {
	for _, s := range n.stores() {
		s.crash()
		s.disk.Memory, s.disk.isCopy = store.NewMemory(), false
	}
}

// failed handles a node's failure. A copied disk is replaced, as an operator would do. Any other
// failure, except a full disk, is a violation.
func (n *node) failed(err error) {
	if errors.Is(err, errDiskFull) {
		return // failWrite restarts it
	}
	if !n.disk.isCopy || !errors.Is(err, strong.ErrCopiedDisk) {
		n.w.fail("%s has stopped: %w", n, err)
		return
	}
	if n.main != nil {
		n.wipe() // its shardHost starts it again
		return
	}
	n.swapDisk(store.NewMemory(), false)
}

// afterCrash returns the status that the node would have with only its synced writes.
func (n *node) afterCrash() strong.Status {
	core, err := strong.NewCore(strong.Config{Name: n.name, Release: n.config.Release, Rand: rand.New(rand.NewPCG(0, 0))}, n.disk.synced())
	if err != nil {
		return strong.Status{Err: err}
	}
	return core.Status()
}

func (p *process) status(id shard.ID) shard.Status { return p.core.Status().Shards[id] }

func (p *process) client() strong.Client { return strong.Client{Node: p, Shard: strong.Data} }

// Now implements strong.Caller.
func (p *process) Now() time.Duration { return time.Duration(float64(p.n.w.now-p.began) * p.rate) }

// submit passes a call to the core, and waits for the reply.
func (p *process) submit(call strong.Call) (reply strong.Reply) {
	if !p.isUp {
		return strong.Reply{Err: kv.ErrClosed}
	}
	w, caller := p.n.w, p.n.w.acting
	call.ID = uint64(w.nextSeq())
	w.previous.flag(call.Request)
	p.calls[call.ID] = func(r strong.Reply) {
		reply = r
		w.wake(caller, 0)
	}
	p.enqueue(call)
	w.wait()
	return reply
}

// Call implements strong.Caller.
func (p *process) Call(ctx context.Context, call strong.Call) strong.Reply {
	maybeKill(ctx, &call)
	w, shown := p.n.w, p.shown[call.Shard]
	reply := p.submit(call)
	if reply.Answer.Verdict == shard.Done && len(call.Request.Writes) > 0 {
		w.counts["write"]++
	}
	version := reply.Answer.Version
	if reply.View != nil {
		if version = reply.View.Version(); version < max(shown, call.Read.AtLeast) {
			w.fail("%s shows version %d after %d, asked for %d", p.n.name, version, shown, call.Read.AtLeast)
		}
	}
	if !call.Read.Local || !p.n.disk.mayBeAhead {
		p.shown[call.Shard] = max(p.shown[call.Shard], version)
	}
	if w.trace != nil {
		w.tracef("%s shard %d: %v %v: version %d %+v, error %v", p.n.name, call.Shard, traced(call.Request), call.Read, version, reply.Answer, reply.Err)
	}
	return reply
}

// traced returns a request without its pointers, which differ between two runs of a seed.
func traced(r *shard.Request) *shard.Request {
	if r == nil {
		return nil
	}
	plain := *r
	plain.Adjustment = nil
	return &plain
}

func (p *process) tick() {
	if w := p.n.w; p.isUp {
		p.enqueue(strong.Tick{})
		w.after(max(time.Duration(float64(shard.TickInterval)/p.rate), p.n.machine().paused-w.now), p.tick)
	}
}

func (p *process) enqueue(in strong.Input) {
	if !p.isUp {
		return
	}
	if p.inbox = append(p.inbox, in); len(p.inbox) == 1 {
		w := p.n.w
		w.after(max(w.upTo(w.net.latency), p.n.machine().paused-w.now), p.step)
	}
}

func (p *process) step() {
	if !p.isUp {
		return
	}
	n, w := p.n, p.n.w
	e := p.core.Step(shard.Now{Wall: startTime + shard.Time(p.began+p.Now()+n.machine().skew), Mono: p.Now()}, p.inbox...)
	p.inbox = p.inbox[:0]
	for _, f := range e.Frames {
		w.net.send(n, f)
	}
	if e.Write != nil {
		p.writing = e.Write
		w.after(max(w.upTo(n.disk.latency), n.machine().disk.hung-w.now), p.written)
	}
	if e.Wake != 0 && (p.wakeAt == 0 || e.Wake < p.wakeAt) {
		p.wakeAt = e.Wake
		w.after(time.Duration(float64(e.Wake-p.Now())/p.rate)+1, p.wake)
	}
	p.reply(e.Replies)
	for _, event := range e.Events {
		p.handleEvent(event)
	}
}

func (p *process) wake() {
	p.wakeAt = 0
	p.enqueue(strong.Woken{})
}

func (p *process) written() {
	if p.isUp && !p.failWrite() {
		p.n.disk.write(*p.writing)
		if after := p.n.w.afterWrite; after != nil {
			after(p.n)
		}
		p.writing, p.hasWritten = nil, true
		p.enqueue(strong.Written{})
	}
}

func (p *process) reply(replies []strong.Reply) {
	for _, r := range replies {
		p.calls[r.ID](r)
		delete(p.calls, r.ID)
	}
}

func (p *process) handleEvent(e shard.Event) {
	w := p.n.w
	w.tracef("%s shard %x: %s", p.n.name, e.Shard, e.Kind)
	if e.Kind == shard.Diverged && p.n.disk.mayBeAhead { // the hashes revealed the fork before a leader's message did
		e.Kind = shard.Forked
	}
	w.counts[string(e.Kind)]++
	isTooOld := p.n.config.Release != 0 && errors.Is(e.Err, shard.ErrUnknownEntry)
	// ErrLostEntries is not handled here, because the node takes it as proof of a copied disk, and
	// is about to stop as a whole.
	if e.Err != nil && !isTooOld && !errors.Is(e.Err, shard.ErrLostEntries) {
		p.n.failed(e.Err)
	}
	if s := p.status(e.Shard); e.Kind == shard.Elected && s.Leads() {
		r := leaderTerm{s.Group, s.Reign.Term}
		// A new shard has one voter. A copy of its disk elects itself before any peer can refuse it.
		if isLoneCopy := p.n.main != nil && p.n.disk.isCopy && len(s.Roster.Voters) == 1; w.ledTerms[r] && !isLoneCopy {
			w.fail("shard %d has had two leaders in term %d", e.Shard, r.term)
		}
		w.ledTerms[r] = true
	}
}

// disk is a simulated store. A crash may lose the latest batches that were not synced.
type disk struct {
	*store.Memory
	// past holds the states that a crash may revert to, starting with the last synced one.
	past []*store.Memory
	// latency is the longest that a write takes. hung is the time before which no write completes.
	latency, hung time.Duration
	// fullUntil is the time before which writes fail.
	fullUntil time.Duration
	// frozen counts the open snapshots.
	frozen int
	isCopy bool
	// mayBeAhead says that all nodes were restarted from volume snapshots, so this one may have
	// writes that the others lack.
	mayBeAhead bool
}

func (d *disk) write(b store.Batch) {
	if b.Sync {
		d.past = nil
	} else {
		d.past = append(d.past, d.Clone())
	}
	d.Write(b)
}

// synced returns the state that survives any crash.
func (d *disk) synced() *store.Memory {
	if len(d.past) > 0 {
		return d.past[0].Clone()
	}
	return d.Clone()
}

func (d *disk) crash(w *world, inFlight *store.Batch) {
	if inFlight != nil {
		d.write(store.Batch{Ops: inFlight.Ops})
	}
	if len(d.past) > 0 && w.chance(0.8) {
		d.Memory = pick(w, d.past...)
		w.counts["crash that forgot writes"]++
	}
	d.past, d.hung = nil, 0
}

func (d *disk) Freeze() store.Frozen {
	d.frozen++
	return &frozen{d.Clone(), d}
}

// frozen is a snapshot that panics if it is used after Close.
type frozen struct {
	store.Reader
	disk *disk
}

func (f *frozen) Close() {
	f.disk.frozen--
	*f = frozen{}
}

var _ strong.Scheduler = (*process)(nil)

// Go implements strong.Scheduler.
func (p *process) Go(do func()) { p.n.w.spawn(do) }

// Await implements strong.Scheduler. The simulation cannot be woken by a channel, so it polls every
// virtual millisecond.
func (p *process) Await(ctx context.Context, done <-chan struct{}, timeout time.Duration) {
	for deadline := p.Now() + timeout; p.Now() < deadline && ctx.Err() == nil; p.n.w.sleep(ms) {
		select {
		case <-done:
			return
		default:
		}
	}
}
