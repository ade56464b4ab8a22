package content_test

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/features/content"
	"github.com/kvnode/kvnode/internal/features/content/chunkstore"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/ref"
	"github.com/kvnode/kvnode/kv"
)

// The simulation runs real nodes with real chunk stores on a model of the engine, in which each
// table has one key. Puts, collections and repairs are coroutines that stop at random calls, while
// nodes crash, are cut off, forget each other, disagree about placement, and lose chunks. After each
// event an oracle looks for a value that is owed to a client and has no good copy. At the end the
// faults stop, and every chunk must come to lie on exactly its holders. sim_disk_test.go adds the
// faults of disks that pass, which have histories of their own so that the races stay frequent.

var seeds = flag.Int("seeds", testsize.Pick(600, 12_000), "the number of simulated histories")

func TestSimulationLosesNoValueAndLeavesNoGarbage(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	counters, numHandoffs := new(content.Counters), 0
	for seed := range *seeds {
		w := newWorld(seed, counters)
		if err := w.play(t.Context()); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.trace, "\n"))
		}
		numHandoffs += w.numHandoffs
	}
	require.Greater(t, numHandoffs, *seeds/10)
	require.Greater(t, counters.CollectedBytes.Load(), int64(*seeds/2))
}

func TestSimulationSurvivesDisksThatFailForAWhile(t *testing.T) {
	testsize.SkipUnderRace(t)
	t.Parallel()
	for seed := range *seeds {
		w := newWorld(seed, new(content.Counters))
		w.hasDiskFaults = true
		if err := w.play(t.Context()); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, strings.Join(w.trace, "\n"))
		}
	}
}

func TestSeedReplays(t *testing.T) {
	t.Parallel()
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		w := newWorld(int(seed), new(content.Counters))
		w.calls, w.hasDiskFaults = trace, seed%2 == 1
		require.NoError(t, w.play(t.Context()), "seed %d", seed)
		_, _ = io.WriteString(trace, strings.Join(w.trace, "\n"))
	})
}

// numEvents is the length of a history. Each event makes at most one write.
const numEvents = 60

// writeSet has one bit for each write of a history.
type writeSet uint64

// write is a put or, if its reference is empty, a delete.
type write struct {
	table    source.Table
	ref      ref.Reference
	replaces writeSet
	// damagesBefore counts the copies that were destroyed before the put began.
	damagesBefore int
	// copies is what the client was told, or 0 if the put was not acknowledged.
	copies int
	// isRemote is set once the put has been acknowledged at that level.
	isRemote bool
}

type world struct {
	*rand.Rand

	orderMu sync.Mutex // guards Rand in Each, which the chunks of one upload call concurrently

	machines     []*machine
	tables       []source.Table
	chunks       [][]byte
	levels       []kv.AckLevel
	replaceAfter time.Duration
	counters     *content.Counters

	writes    []*write
	suspended []*task
	running   *task
	trace     []string
	calls     io.Writer // if not nil, receives every call between nodes

	hasDiskFaults, hasCorrupted        bool
	hasSites, hasFixedSites            bool
	hasFaults, hasForgotten            bool
	numStarts, numDamages, numHandoffs int
}

// newWorld keeps most worlds tiny, because the dangerous races need several events on one chunk.
func newWorld(seed int, counters *content.Counters) *world {
	w := &world{Rand: rand.New(rand.NewPCG(uint64(seed), 0)), counters: counters}
	w.replaceAfter, w.levels = pick(w, 0, time.Hour), []kv.AckLevel{kv.AckLocal, kv.AckOne, kv.AckQuorum, kv.AckAll}
	for i := range pick(w, 1, 1, 1, 2) {
		w.tables = append(w.tables, source.Table{Name: string(rune('s' + i)), Copies: pick(w, 1, 1, 1, 2)})
	}
	for i := range pick(w, 1, 1, 1, 2) {
		w.chunks = append(w.chunks, []byte{byte(seed + i), 0})
	}
	size := pick(w, 2, 2, 2, 3, 3, 4)
	for i := range size {
		w.machines = append(w.machines, newMachine(i, size))
		w.start(w.machines[i])
	}
	if w.IntN(3) == 0 { // each believes that the next one comes first, so chunks move in a circle
		for i, m := range w.machines {
			m.placements[(i+1)%size].Slots = "0-255"
		}
	}
	return w
}

func pick[T any](w *world, choices ...T) T { return choices[w.IntN(len(choices))] }

func (w *world) note(m *machine, what string) { w.trace = append(w.trace, m.name+" "+what) }

func (w *world) play(ctx context.Context) error {
	defer w.finishTasks()
	w.hasFaults = true
	events := w.chooseEvents()
	for range numEvents {
		pick(w, events...)(ctx, pick(w, w.machines...))
		if err := errors.Join(w.checkValues(), w.checkRemoteValues()); err != nil {
			return err
		}
	}
	if w.hasDiskFaults {
		if err := w.settleDisks(ctx); err != nil {
			return err
		}
	}
	w.settle(ctx)
	if err := w.checkValues(); err != nil {
		return err
	}
	return errors.Join(w.checkPlacement(), w.checkSpread())
}

type event func(context.Context, *machine)

// chooseEvents leaves out some kinds of event entirely, so that the others meet more often.
func (w *world) chooseEvents() []event {
	if w.hasFixedSites {
		return w.eventsWithFixedSites()
	}
	events := []event{w.put, w.collect, w.collect, w.resume}
	for _, e := range []event{w.put, w.remove, w.remove, w.rewrite, w.replicate, w.repair, w.split, w.isolate, w.restart, w.damage, w.reconfigure, w.resume} {
		events = append(events, slices.Repeat([]event{e}, pick(w, 0, 0, 0, 1, 2))...)
	}
	if w.hasDiskFaults {
		events = append(events, w.changeDisk, w.changeDisk, w.repair, pick[event](w, w.truncate, w.collectNow, w.put))
	}
	if w.hasSites {
		events = append(events, w.changeSite, w.ignoreSites)
	}
	return events
}

// task is a coroutine of one process.
type task struct {
	process *process
	what    string
	next    func() (struct{}, bool)
	yield   func(struct{}) bool
	// callsLeft is the number of calls after which the task is suspended.
	callsLeft int
}

func (t *task) maybeSuspend() {
	if t.callsLeft--; t.callsLeft < 0 && t.process.w.hasFaults {
		t.yield(struct{}{})
	}
}

func (w *world) spawn(m *machine, what string, run func(p *process) error) {
	t := &task{process: m.process, what: what}
	t.next, _ = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		if run(t.process) != nil {
			w.note(m, "fails to "+what)
		} else {
			w.note(m, "has finished")
		}
	})
	w.note(m, "begins to "+what)
	w.advance(t)
}

func (w *world) advance(t *task) {
	t.callsLeft, w.running = w.IntN(pick(w, 6, 16, 100)), t
	if _, isSuspended := t.next(); isSuspended {
		w.suspended = append(w.suspended, t)
	}
	w.running = nil
}

func (w *world) resume(context.Context, *machine) {
	if len(w.suspended) > 0 {
		t := pick(w, w.suspended...)
		w.suspended = slices.DeleteFunc(w.suspended, func(other *task) bool { return other == t })
		w.note(t.process.m, "continues to "+t.what)
		w.advance(t)
	}
}

func (w *world) finishTasks() {
	w.hasFaults = false
	for _, t := range w.suspended {
		w.advance(t)
	}
	w.suspended = nil
}

// current yields the puts of one set that no write of another has replaced.
func (w *world) current(among, replacedBy writeSet) iter.Seq[*write] {
	return func(yield func(*write) bool) {
		for i, one := range slices.Backward(w.writes) {
			if replacedBy>>i&1 == 1 {
				among &^= one.replaces
			}
			if among>>i&1 == 1 && one.ref.IsValid() && !yield(one) {
				return
			}
		}
	}
}

func (w *world) apply(m *machine, next *write) {
	for i, earlier := range w.writes {
		if earlier.table == next.table {
			next.replaces |= m.seen & (1 << i)
		}
	}
	m.seen |= 1 << len(w.writes)
	w.writes = append(w.writes, next)
}

func (w *world) put(ctx context.Context, m *machine) {
	data := pick(w, w.chunks...)
	h := ref.Sum(data)
	r := ref.Reference{Hash: h, Size: int64(len(data)), Chunks: h[:]}
	w.runPut(ctx, m, pick(w, w.tables...), r, func(put *content.Put) error { return put.Add(ctx, r.Chunk(0), data) })
}

// rewrite writes a reference again, as a change of its expiry time does.
func (w *world) rewrite(ctx context.Context, m *machine) {
	if all := slices.Collect(w.current(m.seen, m.seen)); len(all) > 0 {
		old := pick(w, all...)
		w.runPut(ctx, m, old.table, old.ref, func(put *content.Put) error { return put.Reuse(ctx, old.ref) })
	}
}

func (w *world) runPut(ctx context.Context, m *machine, table source.Table, r ref.Reference, store func(*content.Put) error) {
	next := &write{table: table, ref: r, damagesBefore: w.numDamages}
	w.spawn(m, "put", func(p *process) error {
		if err := p.pause(); err != nil {
			return err
		}
		level := pick(w, w.levels...)
		put := p.Begin(table, level)
		defer put.Close()
		if store(put) != nil || p.pause() != nil {
			return errSimulated
		}
		w.note(m, "writes to "+table.Name)
		w.apply(m, next)
		if err := p.Sync(ctx); err != nil {
			return err
		}
		copies, err := put.Confirm(ctx, "key")
		if err == nil && m.process == p {
			next.copies, next.isRemote = copies, level == kv.AckRemote
		}
		return err
	})
}

func (w *world) remove(_ context.Context, m *machine) {
	table := pick(w, w.tables...)
	w.note(m, "deletes from "+table.Name)
	w.apply(m, &write{table: table})
	if w.IntN(4) > 0 {
		m.synced = m.seen
	}
}

func (w *world) collect(ctx context.Context, m *machine) {
	w.spawnOnce(ctx, m, "collect", &m.process.isCollecting, m.process.Collect)
}

func (w *world) repair(ctx context.Context, m *machine) {
	w.spawnOnce(ctx, m, "repair", &m.process.isRepairing, m.process.Repair)
}

func (w *world) spawnOnce(ctx context.Context, m *machine, what string, isRunning *bool, run func(context.Context) error) {
	if !*isRunning {
		*isRunning = true
		w.spawn(m, what, func(*process) error {
			defer func() { *isRunning = false }()
			return run(ctx)
		})
	}
}

func (w *world) replicate(_ context.Context, m *machine) {
	if from := pick(w, w.machines...); from.side == m.side {
		w.note(m, "gets the writes of "+from.name)
		m.seen |= from.seen
	}
}

func (w *world) split(_ context.Context, m *machine) { w.moveTo(m, pick(w, 0, 0, 1)) }

func (w *world) moveTo(m *machine, side int) {
	w.note(m, "is on side "+string(rune('0'+side)))
	m.side = side
	for _, other := range w.machines {
		if other.side == side {
			m.forgot[other.index], other.forgot[m.index] = false, false
		}
	}
}

// isolate cuts a machine off for so long that it forgets the others and collects.
func (w *world) isolate(ctx context.Context, m *machine) {
	w.moveTo(m, 2+m.index)
	w.note(m, "forgets the others")
	for i := range m.forgot {
		m.forgot[i], w.hasForgotten = i != m.index, true
	}
	w.collect(ctx, m)
	if w.IntN(8) > 0 {
		w.moveTo(m, 0)
	}
}

func (w *world) restart(_ context.Context, m *machine) {
	w.note(m, "crashes")
	w.crash(m)
}

func (w *world) damage(_ context.Context, m *machine) {
	w.numDamages++
	if h := ref.Sum(pick(w, w.chunks...)); m.files.Size(h) > 0 && w.IntN(4) > 0 {
		w.note(m, "has a corrupt chunk")
		w.hasCorrupted = true
		_ = m.files.Write(h, []byte("no")) // of the right size
		return
	}
	w.note(m, "loses its disk")
	m.synced, m.files = 0, chunkstore.NewMemory()
	w.crash(m)
}

// reconfigure changes where one machine believes that chunks belong, but not how many copies
// they should have.
func (w *world) reconfigure(_ context.Context, m *machine) {
	other := pick(w, w.machines...)
	clear(m.placements)
	m.placements[other.index] = pick(w, source.Placement{Slots: "0-255"}, source.Placement{Weight: 1000})
	w.note(m, "believes that "+other.name+" comes first")
}

// settle ends all faults, and lets each node scrub, repair and collect once.
func (w *world) settle(ctx context.Context) {
	w.heal()
	w.scrubAndRepair(ctx)
	for _, m := range w.machines {
		w.collect(ctx, m)
	}
}

func (w *world) heal() {
	for _, m := range w.machines {
		w.moveTo(m, 0)
		clear(m.placements)
		m.ignoresSites = false
	}
	w.finishTasks()
}

func (w *world) scrubAndRepair(ctx context.Context) {
	for _, m := range w.machines {
		for _, data := range w.chunks {
			_, _ = m.process.store.Read(ref.Sum(data))
		}
	}
	for _, m := range w.machines {
		w.repair(ctx, m)
	}
}

func (w *world) numCopies(data []byte) (n int) {
	h := ref.Sum(data)
	for _, m := range w.machines {
		if stored, _ := m.files.Read(h); bytes.Equal(stored, data) {
			n++
		}
	}
	return n
}

// checkValues considers every put that some node has and that no synced write has replaced. Its
// value must survive fewer losses than it had confirmed copies. Unless a member was forgotten, even
// an unacknowledged put counts as having one.
func (w *world) checkValues() error {
	var seen, synced writeSet
	for _, m := range w.machines {
		seen, synced = seen|m.seen, synced|m.synced
	}
	for _, data := range w.chunks {
		if w.numCopies(data) > 0 {
			continue
		}
		for put := range w.current(seen, synced) {
			damages := w.numDamages - put.damagesBefore
			if isOwed := damages < put.copies || damages == 0 && !w.hasForgotten; isOwed && put.ref.Hash == ref.Sum(data) {
				return fmt.Errorf("a value of %s with %d confirmed copies is lost", put.table.Name, put.copies)
			}
		}
	}
	return nil
}

func (w *world) checkPlacement() error {
	seen := w.machines[0].seen
	for _, data := range w.chunks {
		wanted := 0
		for put := range w.current(seen, seen) {
			if put.ref.Hash == ref.Sum(data) {
				wanted = max(wanted, put.table.Copies)
			}
		}
		if copies := w.numCopies(data); copies != wanted && copies > 0 {
			return fmt.Errorf("a chunk has %d copies instead of %d", copies, wanted)
		}
	}
	return nil
}
