package follower_test

// The simulation runs a real Follower against three real publishers, in virtual time. The seed decides
// the writes, the faults and all delays. It also decides the order of goroutines that wake at the same
// instant, because each of them pauses for a different time before it acts (see world.yield).
//
// It checks that no key goes back, that an answered sync shows all that the core had, that the strong
// tables show the version that they claim, and that the replica equals the cores in the end. It has no
// siblings, and no writes that are lost with their core.

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/patch"
	"github.com/kvnode/kvnode/internal/dev/test/replaytest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

func TestReplicaStaysConsistentUnderFaults(t *testing.T) {
	var metrics publisher.Metrics
	var heldCopies, checkedSyncs, moves int
	for seed := range testsize.Pick[uint64](25, 300) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(seed, &metrics)
			require.NoError(t, w.play(t.Context()), "seed %d", seed)
			heldCopies, checkedSyncs, moves = heldCopies+w.heldCopies, checkedSyncs+w.checkedSyncs, moves+w.moves
		})
		if t.Failed() {
			return
		}
	}
	for what, count := range map[string]int{
		"resumes": int(metrics.Resumes.Load()), "full copies": int(metrics.FullCopies.Load()), "overruns": int(metrics.Overruns.Load()),
		"minority cores that were left": heldCopies, "checked syncs": checkedSyncs, "moves": moves,
	} {
		t.Log(what, count)
		require.GreaterOrEqual(t, count, 5, "too few %s", what)
	}
}

func TestSeedReplays(t *testing.T) {
	replaytest.Check(t, func(seed uint64, trace io.Writer) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(seed, new(publisher.Metrics))
			w.trace = trace
			require.NoError(t, w.play(t.Context()), "seed %d", seed)
			_, _ = fmt.Fprintln(trace, w.history[eventual][w.latestLocked(eventual)], w.heldCopies, w.checkedSyncs, w.moves)
		})
	})
}

// world is one simulated history.
type world struct {
	seed uint64
	// The seed chooses these. The times are upper bounds of random delays.
	ringBytes, chunkBytes, hotKeys           int
	latency, readTime, catchUpTime, idleTime time.Duration
	// hasSplits excludes drops and late selections, because a first copy is accepted from any core.
	hasSplits bool
	// hasLarge makes some entries so large that a device fetches them.
	hasLarge bool
	// patches is nil unless the values are documents. sourceBytes is as in publisher.Config.
	patches     *patchFaults
	sourceBytes int
	// writers are the cores that take writes. The others only replicate, and so lag for longer.
	writers []*core
	// disaster strikes at the end, unless it is nil.
	disaster *disaster

	metrics    *publisher.Metrics
	cores      []*core
	goroutines sync.WaitGroup

	mu            sync.Mutex // guards the fields below, and those of the cores
	random        *rand.Rand
	trace         io.Writer // nil if there is none
	replica       *follower.Follower
	history       [2][]*state
	stalledUntil  time.Time
	onlyReachable *core
	// numSelected counts the selected tables of each kind, and oldest is the first state that a reader
	// may still be shown of each key.
	numSelected int
	oldest      [2][numTables][numKeys]int
	checked     *follower.Snapshot
	violation   error
	// unreadable has the keys of the table e0 that a device's user may not read.
	unreadable [numKeys]bool

	heldCopies, checkedSyncs, moves, continuedFetches int
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func newWorld(seed uint64, metrics *publisher.Metrics) *world {
	const ms = time.Millisecond
	r := rand.New(rand.NewPCG(seed, 0))
	w := &world{
		ringBytes: oneOf(r, 2<<10, 1<<20), chunkBytes: oneOf(r, 1, 60, 1<<20), hotKeys: oneOf(r, 2, numKeys),
		latency: oneOf(r, 2*ms, 30*ms), readTime: oneOf(r, ms, 30*ms), catchUpTime: oneOf(r, ms, 80*ms), idleTime: oneOf(r, 100*ms, 600*ms),
		seed: seed, hasSplits: seed%3 == 0, metrics: metrics, random: r, numSelected: numTables,
	}
	if !w.hasSplits {
		w.numSelected = oneOf(r, 1, numTables)
	}
	for kind := range w.history {
		w.history[kind] = []*state{{{id: 1}, {id: 2}}}
	}
	for _, name := range []string{"a", "b", "c"} {
		c := &core{world: w, name: name, member: name, lineage: feed.Lineage{Origins: []uint64{1}}}
		c.restartLocked()
		w.cores = append(w.cores, c)
	}
	w.writers = w.cores[:oneOf(r, 1, 3)]
	return w
}

func (w *world) play(ctx context.Context) error {
	defer w.goroutines.Wait()
	w.mu.Lock()
	tables := feed.Selection{"[es]0", "[es]1"}[:w.numSelected]
	w.replica = follower.Start(follower.Config{Cores: []string{"a"}, Tables: tables, MaxBytes: 1 << 20}, w, rand.New(rand.NewPCG(w.random.Uint64(), 0)), w.onEvent)
	w.mu.Unlock()
	defer w.replica.Close()

	busy, cancel := context.WithTimeout(ctx, 8*time.Second)
	defer cancel()
	var actors sync.WaitGroup
	for _, act := range []func(context.Context){w.writeBurst, w.replicate, w.injectFault, w.askToMove, w.writeThroughReplica} {
		actors.Go(func() {
			for busy.Err() == nil {
				act(busy)
			}
		})
	}
	actors.Wait()
	if w.checkEnd(ctx); w.disaster != nil {
		w.survive(ctx, w.disaster)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.violation
}

func wait(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// pause waits for a random time up to the limit, or until ctx is done.
func (w *world) pause(ctx context.Context, limit time.Duration) { w.pauseAs(ctx, "", limit) }

// pauseAs is pause for goroutines that may run the same code at the same instant, and so need names.
func (w *world) pauseAs(ctx context.Context, name string, limit time.Duration) {
	if wait(ctx, w.delay(name, limit)); ctx.Err() != nil {
		w.yield(name)
	}
}

// yield lets goroutines that have woken at the same instant continue one at a time.
func (w *world) yield(name string) { <-time.After(w.delay(name, 200*time.Microsecond)) }

// delay derives a random time from the seed, the clock, the name and the calling functions. Drawing it
// from w.random would make it depend on which goroutine comes first.
func (w *world) delay(name string, limit time.Duration) time.Duration {
	var callers [12]uintptr
	hash := fnv.New64a()
	for _, pc := range callers[:runtime.Callers(2, callers[:])] {
		_, _ = io.WriteString(hash, runtime.FuncForPC(pc-1).Name())
	}
	_, _ = fmt.Fprint(hash, name, time.Now().UnixNano())
	return 1 + time.Duration(rand.NewPCG(w.seed, hash.Sum64()).Uint64()%uint64(limit))
}

func (w *world) noteLocked(words ...any) {
	if w.trace != nil {
		_, _ = fmt.Fprintln(w.trace, time.Now().Format("04:05.000000000"), words)
	}
}

func (w *world) onEvent(e follower.Event) {
	switch {
	case errors.Is(e.Err, feed.ErrMalformed), errors.Is(e.Err, publisher.ErrSyncPending):
		w.violate("the protocol is broken: %v", e.Err)
	case e.Err != nil && strings.Contains(e.Err.Error(), "keeps its copy"):
		w.mu.Lock()
		defer w.mu.Unlock()
		w.heldCopies++
	case errors.Is(e.Err, patch.ErrMismatch):
		w.mu.Lock()
		defer w.mu.Unlock()
		w.countPatchesLocked("connections that a patch ends", 1)
	case e.Kind == follower.Moving:
		w.mu.Lock()
		defer w.mu.Unlock()
		w.moves++
	}
}

func (w *world) latestLocked(kind int) int { return len(w.history[kind]) - 1 }

func (w *world) writeBurst(ctx context.Context) {
	for range 6 {
		w.pause(ctx, 20*time.Millisecond)
		w.mu.Lock()
		w.writeLocked(oneOf(w.random, w.writers...), oneOf(w.random, eventual, eventual, strong))
		w.mu.Unlock()
	}
	w.pause(ctx, w.idleTime)
}

// writeLocked writes one eventual key, or one key in each strong table. Rarely it drops a table, or
// replaces one as a transform does.
func (w *world) writeLocked(c *core, kind int) {
	if c.isIsolated || !slices.Contains(w.writers, c) {
		return
	}
	version, next, chosen := len(w.history[kind]), *w.history[kind][w.latestLocked(kind)], w.random.IntN(numTables)
	if t := &next[chosen]; t.id == 0 || w.random.IntN(60) == 0 {
		isDrop := t.id != 0 && !w.hasSplits && w.random.IntN(2) == 0
		if t.id = uint64(numTables + version); isDrop {
			t.id = 0
		}
		for key := range t.keys {
			t.keys[key] = cell{version, !isDrop && w.random.IntN(2) == 0}
		}
	} else {
		for i := range next {
			if i == chosen || kind == strong && next[i].id != 0 {
				next[i].keys[w.random.IntN(w.hotKeys)] = cell{version, w.random.IntN(4) > 0}
			}
		}
	}
	w.noteLocked(c.name, "writes", kind, next)
	w.history[kind], c.applied[kind] = append(w.history[kind], &next), version
}

func (w *world) replicate(ctx context.Context) {
	w.pause(ctx, 300*time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	if c := oneOf(w.random, w.cores...); !c.isIsolated {
		for kind := range c.applied {
			c.applied[kind] += w.random.IntN(w.latestLocked(kind) - c.applied[kind] + 1)
		}
	}
}

func (w *world) injectFault(ctx context.Context) {
	w.pause(ctx, time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c, fault := oneOf(w.random, w.cores...), w.random.IntN(12); {
	case fault < 4:
		w.cutLocked()
	case fault < 6:
		c.restartLocked()
	case fault < 8:
		c.floor = c.applied
	case fault < 9:
		w.stalledUntil = time.Now().Add(oneOf(w.random, time.Second, time.Second, 4*time.Second))
	case w.hasSplits:
		w.toggleSplitLocked(c)
	case w.numSelected < numTables:
		// The call selects the tables at once, and cannot wait because its context is done.
		done, cancel := context.WithCancel(ctx)
		cancel()
		if err := w.replica.AwaitTables(done, []string{"e1", "s1"}); errors.Is(err, context.Canceled) || err == nil {
			w.numSelected = numTables
		}
	}
}

// askToMove makes the replica's core ask it to move. See link.Write for the numbers of replicas.
func (w *world) askToMove(ctx context.Context) {
	w.pause(ctx, time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.cores {
		c.publisher.AskToMove()
	}
}

func (w *world) cutLocked() {
	for _, c := range w.cores {
		c.cutLocked()
	}
}

// toggleSplitLocked heals a split, or else leaves a replica that has its copies with one isolated core,
// which may have restarted empty.
func (w *world) toggleSplitLocked(c *core) {
	if tables := len(w.replica.Snapshot().Copies()); w.onlyReachable != nil || tables < 2*numTables {
		w.healLocked()
		return
	}
	w.cutLocked()
	w.onlyReachable, c.isIsolated, c.isEmpty = c, true, w.random.IntN(2) == 0
	c.restartLocked()
}

func (w *world) healLocked() {
	c := w.onlyReachable
	if c == nil {
		return
	}
	if c.isEmpty {
		c.applied = [2]int{w.latestLocked(eventual), w.latestLocked(strong)}
		c.restartLocked()
	}
	w.onlyReachable, c.isIsolated, c.isEmpty = nil, false, false
}

// writeThroughReplica writes at the replica's core, and expects a sync to show all that the core had.
func (w *world) writeThroughReplica(ctx context.Context) {
	w.pause(ctx, 200*time.Millisecond)
	at, err := w.replica.AwaitCore(ctx)
	if w.yield(""); err != nil {
		return
	}
	w.mu.Lock()
	c, kind, table, numSelected := w.coreAt(at.Addr), w.random.IntN(2), w.random.IntN(numTables), w.numSelected
	w.writeLocked(c, kind)
	had := c.stateLocked(kind)[table]
	w.mu.Unlock()
	if table >= numSelected || !w.replica.SyncWrite(ctx, at, tableName(kind, table)) {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checkedSyncs++
	w.noteLocked("a sync is answered")
	w.expectLocked(kind, table, had, "a sync misses a write")
}

// checkEnd stops the faults, and expects the replica to reach the last state.
func (w *world) checkEnd(ctx context.Context) {
	w.mu.Lock()
	w.healLocked()
	for _, c := range w.cores {
		c.applied = [2]int{w.latestLocked(eventual), w.latestLocked(strong)}
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err := w.replica.Sync(ctx)
	for kind := range w.history {
		for table := range w.numSelected {
			_, unread := w.replica.Read(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), tableName(kind, table))
			for errors.Is(unread, kv.ErrNotReady) && ctx.Err() == nil {
				_, unread = w.replica.Read(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}), tableName(kind, table))
			}
			if err = errors.Join(err, ctx.Err()); err != nil {
				w.violate("the replica does not recover: %v, %v", err, unread)
			}
			w.mu.Lock()
			w.expectLocked(kind, table, w.history[kind][w.latestLocked(kind)][table], "the replica differs in the end")
			w.mu.Unlock()
		}
	}
}

// expectLocked checks that readers are shown a state of a table, or a later one.
func (w *world) expectLocked(kind, table int, atLeast tableState, violation string) {
	for key, c := range atLeast.keys {
		w.oldest[kind][table][key] = max(w.oldest[kind][table][key], c.version)
	}
	w.observeLocked(w.replica.Snapshot(), kind, table, violation)
}

// check reads all keys of the current snapshot.
func (w *world) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.replica.Snapshot()
	if s == w.checked {
		return
	}
	w.checked = s
	for table := range w.numSelected {
		w.observeLocked(s, eventual, table, "a key goes back")
		w.observeLocked(s, strong, table, "a key goes back")
		r, err := s.Strong(w.replica.Now(), tableName(strong, table))
		if err != nil {
			continue
		}
		if got, want := readAll(r), w.history[strong][s.Version()][table].shown(); got != want {
			w.violateLocked("strong table %d shows %v, but version %d has %v", table, got, s.Version(), want)
		}
	}
}

// shown has the version of each key of a table, or 0 if the key is absent.
type shown [numKeys]int

func (t *tableState) shown() (s shown) {
	for key, c := range t.keys {
		if c.exists {
			s[key] = c.version
		}
	}
	return s
}

func readAll(r follower.Reader) (s shown) {
	for key := range s {
		if value, err := r.Value(strconv.Itoa(key)); err == nil {
			s[key] = versionOf(value)
		}
	}
	return s
}

// observeLocked reads a table as a client does, and checks that no key is older than it has been.
func (w *world) observeLocked(s *follower.Snapshot, kind, table int, violation string) {
	var got shown
	switch r, waits, err := s.Route(w.replica.Now(), tableName(kind, table), kv.CallOptions{Local: true}, 0); {
	case r.HasCopy():
		got = readAll(r)
	case err == nil && s.Core.Addr != "":
		got = w.coreAt(s.Core.Addr).stateLocked(kind)[table].shown()
	case waits || !errors.Is(err, kv.ErrNoTable):
		return
	}
	for key := range got {
		w.observeKeyLocked(kind, table, key, got[key], violation)
	}
}

func (w *world) observeKeyLocked(kind, table, key, got int, violation string) {
	oldest := &w.oldest[kind][table][key]
	fitting := *oldest
	for fitting < len(w.history[kind]) && w.history[kind][fitting][table].shown()[key] != got {
		fitting++
	}
	if fitting == len(w.history[kind]) {
		w.violateLocked("%s: key %d of %s shows %d after write %d", violation, key, tableName(kind, table), got, *oldest)
		return
	}
	*oldest = fitting
}

func (w *world) violate(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.violateLocked(format, args...)
}

func (w *world) violateLocked(format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf("at %s: %s", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
	}
}
