package engine

// The nodes and coroutines of the simulation in redis_sim_internal_test.go.

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/base/format/resp"
)

// simNode is one incarnation.
type simNode struct {
	*Driver

	w             *simWorld
	name, address string
	disk          Records
	saving        *Save
	checkedGrant  *grant
	tasks         []*simTask
	// outOfStep has the requests whose batches have been handed to a coroutine, until that ends.
	outOfStep map[*request]bool
	// overdue holds what became due during a pause.
	overdue              []func()
	startedAt, resumedAt time.Duration

	isDown, isPaused, isLeaving, isAwake bool
	// isInScript means that a suspended coroutine holds the table's mutex.
	isInScript bool
}

func (w *simWorld) start(name string, disk Records, carried *CarriedState) *simNode {
	var actor [clock.ActorSize]byte
	binary.BigEndian.PutUint64(actor[:], w.rand.Uint64())
	binary.BigEndian.PutUint64(actor[8:], w.rand.Uint64())
	n, cfg := &simNode{w: w, name: name, disk: disk, startedAt: w.now, outOfStep: map[*request]bool{}}, DefaultConfig()
	cfg.Name, cfg.Actor, cfg.Legacy, cfg.ExpectPeers = name, clock.ActorFrom(actor), carried, true
	zero := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC).Add(w.upTo(20 * time.Millisecond))
	cfg.Now = func() time.Time { return zero.Add(w.now) }
	cfg.Random, cfg.Events, cfg.Scripts = rand.New(rand.NewPCG(w.rand.Uint64(), 0)), n.onEvent, n
	if w.configure != nil {
		w.configure(&cfg)
	}
	var damage, err error
	if disk != nil {
		if cfg.Disk = disk; carried == nil {
			cfg.Legacy, damage, err = Reopen(disk)
			require.NoError(w.t, errors.Join(damage, err))
		}
	}
	n.Driver, err = NewDriver(cfg, simMerger{w: w})
	require.NoError(w.t, err)
	n.engine.largeBytes = cmp.Or(w.largeBytes, n.engine.largeBytes)
	n.address, w.nodes = cfg.Actor.String(), append(w.nodes, n)
	n.tick()
	for i := range 3 {
		n.spawn(func(task *simTask) { (&simClient{simTask: task}).work(i == 0) })
	}
	return n
}

func (n *simNode) onEvent(e Event) {
	n.w.trace(n.name, e.Kind, e.Peer, e.Key, e.Err)
	if errors.Is(e.Err, errForcedGrant) {
		n.w.count("forced grant")
		n.w.check(promiseOrdered, false, "%s has not completed its handoff in time", n.name)
		return
	}
	n.w.check(promiseMerged, e.Kind != EventError, "%s reports: %v", n.name, e.Err)
}

// after schedules something that the node's process does.
func (n *simNode) after(d time.Duration, do func()) {
	n.w.after(d, func() {
		switch {
		case n.isDown:
		case n.isPaused:
			n.overdue = append(n.overdue, do)
		default:
			do()
			n.continueTasks()
		}
	})
}

// resume ends a pause. The step, the clients and the scripts continue in any order.
func (n *simNode) resume() {
	for _, do := range n.overdue {
		n.after(n.w.upTo(time.Millisecond), do)
	}
	n.isPaused, n.overdue, n.resumedAt = false, nil, n.w.now
}

func (n *simNode) tick() {
	n.after(TickInterval, n.tick)
	n.stepWith(Tick{})
}

func (n *simNode) receive(in Input) {
	if n.pending = append(n.pending, in); !n.isAwake {
		n.isAwake = true
		n.after(n.w.upTo(4*time.Millisecond), func() {
			n.isAwake = false
			n.stepWith(Flush{})
		})
	}
}

func (n *simNode) stepWith(in Input) {
	for _, effect := range n.Step(n.core.shared.cfg.Now(), in) {
		switch e := effect.(type) {
		case Transmit:
			n.w.transmit(n, e)
		case *runBatches:
			for _, job := range e.jobs {
				n.outOfStep[job.request] = true
			}
			n.spawn(func(task *simTask) { task.runJobs(e.jobs) })
		case RunHandler:
			n.after(n.w.upTo(time.Millisecond), func() { n.receive(n.Judge(e.Job)) })
		case Save:
			n.saving = &e
			n.after(n.w.upTo(10*time.Millisecond), n.finishSave)
		case Restart:
			n.after(0, func() { n.w.start(n.name, n.disk, n.stop()) })
		case Stop, StartEmpty:
			n.w.check(promiseMerged, false, "%s stops: %v", n.name, e)
		}
	}
	n.w.checkGrants(n)
}

func (n *simNode) finishSave() {
	if n.saving != nil {
		n.w.counts["disk write"]++
		n.receive(Saved{Number: n.saving.Number, Err: n.saving.Write()})
		n.saving = nil
	}
}

// stop is Engine.Close. Scripts that are running end after the last step.
func (n *simNode) stop() *CarriedState {
	n.finishSave()
	n.stepWith(Leave{})
	n.core.ackTracker.abandon()
	n.kill()
	carried, err := n.engine.Close()
	require.NoError(n.w.t, err)
	return carried
}

// kill lets the coroutines run to their ends, but nothing reaches the network or the disk any more.
func (n *simNode) kill() {
	n.isDown = true
	n.w.nodes = slices.DeleteFunc(n.w.nodes, func(other *simNode) bool { return other == n })
	n.continueTasks()
}

// servesTable is false for a new node that a network split has cut off before it had the catalogue.
func (n *simNode) servesTable() bool { return n.Ready() && n.core.shared.store.tables[simTable] != nil }

// grant returns the grant that a client would try, even if it has expired.
func (n *simNode) grant() *grant {
	if t := n.core.shared.store.tables[simTable]; t != nil {
		return t.batches.grant.Load()
	}
	return nil
}

// Run implements redis.Scripts. The script "slow" only takes time. Any other deletes a key if it has a value.
func (n *simNode) Run(out *resp.Writer, source []byte, keys, argv [][]byte, _ time.Time, call func([][]byte) ([]byte, error)) error {
	if out.OK(); string(source) == "slow" {
		n.w.count("slow script", n.name)
		n.isInScript = true
		n.w.current.sleep(n.w.upTo(1 + n.w.upTo(250*time.Millisecond)))
		n.isInScript = false
		return nil
	}
	reply, err := call([][]byte{[]byte("GET"), keys[0]})
	if err == nil && scalarsOf(reply)[0] == string(argv[0]) {
		_, err = call([][]byte{[]byte("DEL"), keys[0]})
	}
	return err
}

// simTask is a coroutine that stands for a goroutine of a node.
type simTask struct {
	w          *simWorld
	n          *simNode
	isRunnable func() bool
	next       func() (struct{}, bool)
	yield      func(struct{}) bool
}

func (n *simNode) spawn(do func(*simTask)) {
	task := &simTask{w: n.w, n: n, isRunnable: func() bool { return true }}
	task.next, _ = iter.Pull(func(yield func(struct{}) bool) {
		task.yield = yield
		do(task)
	})
	n.tasks = append(n.tasks, task)
}

func (n *simNode) continueTasks() {
	for {
		i := slices.IndexFunc(n.tasks, func(task *simTask) bool { return task.isRunnable() })
		if i < 0 {
			return
		}
		task := n.tasks[i]
		n.w.current, n.tasks = task, slices.Delete(n.tasks, i, i+1)
		before := n.Mark(simTable, "counter")
		if _, isSuspended := task.next(); isSuspended {
			n.tasks = append(n.tasks, task)
		}
		if n.Mark(simTable, "counter") != before {
			n.w.check(promiseMerged, n.hasValidGrant(), "%s commits without a grant", n.name)
		}
		if n.collect(nil); len(n.engine.wake) > 0 {
			<-n.engine.wake
			n.receive(Flush{})
		}
	}
}

func (task *simTask) await(isRunnable func() bool) {
	if task.isRunnable = isRunnable; !isRunnable() {
		task.yield(struct{}{})
	}
}

// awaitFor also returns after a timeout, and once the node is down.
func (task *simTask) awaitFor(timeout time.Duration, isRunnable func() bool) {
	isOver := false
	task.n.after(max(timeout, 0), func() { isOver = true })
	task.await(func() bool { return isOver || task.n.isDown || isRunnable() })
}

func (task *simTask) sleep(d time.Duration) { task.awaitFor(d, func() bool { return false }) }

func (task *simTask) runJobs(jobs []*batchJob) {
	task.sleep(task.w.upTo(time.Millisecond))
	task.await(func() bool { return !task.n.isInScript })
	task.n.engine.runJobs(jobs)
	for _, job := range jobs {
		delete(task.n.outOfStep, job.request)
	}
	if len(jobs) > 1 && jobs[1].group != nil && jobs[0].err == nil && jobs[1].err == nil {
		task.w.count("shared commit", task.n.name)
	}
	if errors.Is(jobs[0].err, errStaleBatch) {
		task.w.count("stale batch", task.n.name)
	}
}

// simCall is the context of one call. It suspends the coroutine where a goroutine would block.
type simCall struct {
	*simTask

	deadline    time.Duration
	isForwarded bool
	err         error
	// wasBehindScript is set if, at the deadline, its own batch was in a slow script or waiting for one.
	wasBehindScript bool
	// fetch is the question for records that the call has asked last, unless it has waited for something else since.
	fetch *keyFetch
}

func (c *simCall) Deadline() (time.Time, bool) { return time.Now().Add(c.deadline - c.w.now), true }

func (c *simCall) Value(any) any { return nil }

func (c *simCall) Err() error { return c.err }

// awaitFetch waits for news of the call's fetch, and reports whether it has one.
func (c *simCall) awaitFetch(posted []Input) bool {
	for _, in := range posted {
		switch in := in.(type) {
		case *keyFetch:
			c.fetch = in
		case *forwardedCall, await:
			c.fetch = nil
		}
	}
	if c.fetch == nil {
		return false
	}
	hasNews := func() bool {
		if len(c.fetch.news) > 0 {
			return true
		}
		select {
		case <-c.fetch.news: // it is closed
			return true
		default:
			return false
		}
	}
	if c.awaitFor(c.deadline-c.w.now, hasNews); !hasNews() {
		c.err = context.DeadlineExceeded
	}
	return true
}

func (c *simCall) Done() <-chan struct{} {
	isAnswered, before := false, len(c.n.pending)
	if waits := c.n.collect(func(int, error) { isAnswered = true }); !c.awaitFetch(c.n.pending[before:]) && waits {
		isFinished, isOutOfStep := func() bool { return isAnswered }, func() bool { return false }
		for _, in := range c.n.pending[before:] {
			if call, ok := in.(*forwardedCall); ok {
				call.acked, c.isForwarded = nil, true // with that hook it could not be canceled
				isFinished = func() bool { return call.open == 0 }
				isOutOfStep = func() bool {
					return slices.ContainsFunc(call.requests, func(r *forwardedRequest) bool { return c.n.outOfStep[r.local] })
				}
			}
		}
		if c.awaitFor(c.deadline-c.w.now, isFinished); !isFinished() {
			c.err, c.wasBehindScript = context.DeadlineExceeded, c.n.isInScript && isOutOfStep()
		}
	}
	done := make(chan struct{})
	if c.err != nil {
		close(done)
	}
	return done
}
