package follower_test

// The simulation of sim_test.go with a device in the replica's place. Besides the faults there, the device
// is stopped and killed, also before and after any commit, its disk fails, and its rights change. In some
// histories many entries are large.
//
// Every snapshot is checked: no key goes back, across restarts too; a write is shown until it is confirmed,
// and the copy then has it; the disk has the copy that is shown; only readable keys are shown; expired
// keys are hidden; and the changes name every key that differs from the snapshot before. In the end the
// device equals the cores, and its disk has nothing else.

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/internal/sync/feed/follower"
	"github.com/kvnode/kvnode/internal/sync/feed/publisher"
	"github.com/kvnode/kvnode/kv"
)

func TestDeviceStaysConsistentUnderFaults(t *testing.T) {
	var metrics publisher.Metrics
	counts := map[string]int{}
	for seed := range testsize.Pick[uint64](8, 80) {
		synctest.Test(t, func(t *testing.T) {
			w := &deviceWorld{world: newWorld(seed, &metrics), counts: counts, disk: newDisk()}
			w.hasLarge = seed >= 5 && seed%4 != 0
			require.NoError(t, w.play(t.Context()), "seed %d", seed)
			counts["continued fetches"] += w.continuedFetches
		})
		if t.Failed() {
			return
		}
	}
	counts["resumes"], counts["comparisons and full copies"] = int(metrics.Resumes.Load()), int(metrics.FullCopies.Load())
	t.Log(counts)
	for _, what := range []string{
		"resumes", "comparisons and full copies", "confirmations", "restarts", "restarts with a draft", "repaired disks", "ignored cores", "checked syncs",
		"continued fetches",
	} {
		require.GreaterOrEqual(t, counts[what], 3, "too few %s", what)
	}
}

func TestDeviceStaysConsistentWhileItsPrefixesChange(t *testing.T) {
	for seed := range testsize.Pick[uint64](3, 60) {
		synctest.Test(t, func(t *testing.T) {
			w := &deviceWorld{world: newWorld(seed, new(publisher.Metrics)), counts: map[string]int{}, disk: newDisk(), prefixes: []string{expiringKey}}
			w.hasLarge = seed%2 == 1
			require.NoError(t, w.play(t.Context()), "seed %d", seed)
		})
	}
}

// deviceWorld is one simulated history of a device. Never call the follower with world.mu held, because
// it calls onPublish with its own lock.
type deviceWorld struct {
	*world

	// prefixes are the configured ones. If there are any, the device also follows and unfollows single keys.
	prefixes []string

	// world.mu guards these.
	counts    map[string]int
	disk      *disk
	startedAt time.Time
	// queue has the writes that have not been confirmed.
	queue [numTables][numKeys]*queuedWrite
	// last is what the snapshot before showed of the eventual tables.
	last [numTables][numKeys]kv.Entry
	// mayGoBack is set once the device could follow a core that lacks writes and cannot catch up.
	mayGoBack bool
	// rightsChangedAt is the number of the last write before the last change of the rights.
	rightsChangedAt int
}

type queuedWrite struct {
	follower.Pending

	version int
	isShown bool
}

func (w *deviceWorld) play(ctx context.Context) error {
	defer w.goroutines.Wait()
	w.numSelected, w.rightsChangedAt = numTables, -1
	w.start()
	defer func() { w.replica.Close() }()
	busy, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	var actors sync.WaitGroup
	for _, act := range []func(context.Context){w.writeBurst, w.replicate, w.injectFault, w.operate, w.sync} {
		actors.Go(func() {
			for busy.Err() == nil {
				act(busy)
			}
		})
	}
	actors.Wait()
	w.checkEnd(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.violation
}

func (w *deviceWorld) config() follower.Config {
	return follower.Config{
		Started: time.Now(), Cores: []string{"a", "b", "c"}, Tables: feed.Selection{"[es][01]"}, MaxBytes: 1 << 30,
		Device: &follower.DeviceConfig{Storage: w.disk, OnPublish: w.onPublish, Prefixes: w.prefixes},
	}
}

func (w *deviceWorld) start() {
	w.mu.Lock()
	cfg, random := w.config(), rand.New(rand.NewPCG(w.random.Uint64(), 0))
	var queued []*queuedWrite
	for table := range w.queue {
		for _, q := range w.queue[table] {
			if q != nil {
				q.isShown, queued = false, append(queued, q)
			}
		}
	}
	w.startedAt = time.Now()
	w.mu.Unlock()
	replica := follower.Start(cfg, w.world, random, w.onEvent)
	w.mu.Lock()
	w.replica = replica
	w.mu.Unlock()
	w.show(queued...)
}

func (w *deviceWorld) onEvent(e follower.Event) {
	w.world.onEvent(e)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case e.Kind == follower.StorageFailed && !errors.Is(e.Err, errDisk):
		w.violateLocked("%v", e.Err)
	case e.Err != nil && strings.Contains(e.Err.Error(), "may have restarted empty"):
		w.counts["ignored cores"]++
	}
}

// operate does one thing at the device. Only its goroutine replaces the follower.
func (w *deviceWorld) operate(ctx context.Context) {
	w.pause(ctx, 300*time.Millisecond)
	w.mu.Lock()
	choice, d, coin, commits := w.random.IntN(20), w.disk, w.random.IntN(2) == 0, 1+w.random.IntN(6)
	w.mu.Unlock()
	var isFailing bool
	d.change(func() { isFailing = d.fails })
	switch {
	case isFailing && choice < 8, choice == 0:
		w.restart(coin)
	case isFailing && choice < 12:
		d.change(func() { d.fails = false })
		w.mu.Lock()
		defer w.mu.Unlock()
		w.counts["repaired disks"]++
	case choice < 3:
		d.change(func() { d.failsIn, d.storesAnyway = commits, coin })
	case choice < 14:
		w.write(ctx)
	case choice < 19 && w.prefixes != nil:
		w.changePrefixes(ctx)
	default:
		w.replica.Release(w.replica.Snapshot().Confirmed())
	}
}

// changePrefixes ignores errors, because the disk may be failing, and the next change may interrupt this one.
func (w *deviceWorld) changePrefixes(ctx context.Context) {
	w.mu.Lock()
	key, follows := strconv.Itoa(w.random.IntN(numKeys)), w.random.IntN(3) > 0
	w.noteLocked("the device follows", key, follows)
	w.mu.Unlock()
	if !follows {
		_ = w.replica.Unfollow(key)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	_ = w.replica.Follow(ctx, key)
}

func (w *deviceWorld) restart(isKilled bool) {
	if isKilled { // Close must not store anything
		w.disk.change(func() { w.disk.fails, w.disk.storesAnyway = true, false })
	}
	w.replica.Close()
	image := w.disk.image()
	w.mu.Lock()
	w.disk = image
	w.noteLocked("the device restarts; killed:", isKilled)
	w.counts["restarts"]++
	w.counts["restarts with a draft"] += min(1, image.count("d"))
	w.mu.Unlock()
	w.start()
}

// write makes a pending write, and delivers it at any core.
func (w *deviceWorld) write(ctx context.Context) {
	w.mu.Lock()
	c, table, key := oneOf(w.random, w.writers...), w.random.IntN(numTables), w.random.IntN(w.hotKeys)
	name, version, next := tableName(eventual, table), len(w.history[eventual]), *w.history[eventual][w.latestLocked(eventual)]
	if t, _ := w.replica.Snapshot().Table(name); c.isIsolated || t.ID == 0 || t.ID != next[table].id {
		w.mu.Unlock()
		return
	}
	next[table].keys[key] = cell{version, w.random.IntN(4) > 0}
	w.history[eventual], c.applied[eventual] = append(w.history[eventual], &next), version
	q := &queuedWrite{Table: name, Key: strconv.Itoa(key), Entry: w.asDocument(next[table].entry(key)), version: version}
	w.queue[table][key] = q
	w.noteLocked("the device writes", name, key, version, "at", c.name)
	w.mu.Unlock()
	w.show(q)
	w.pause(ctx, w.latency)
	w.mu.Lock()
	q.Delivery = &push.Delivery{Table: name, TableID: next[table].id, Key: q.Key, Context: strconv.Itoa(version)}
	w.mu.Unlock()
	w.show(q)
}

func (w *deviceWorld) show(all ...*queuedWrite) {
	var pending []follower.Pending
	for _, q := range all {
		pending = append(pending, q.Pending)
	}
	w.replica.ShowPending(pending)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range all {
		q.isShown = true
	}
}

func (w *deviceWorld) injectFault(ctx context.Context) {
	w.pause(ctx, time.Second)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch c, fault := oneOf(w.random, w.cores...), w.random.IntN(12); {
	case fault < 4:
		w.cutLocked()
	case fault < 6:
		c.restartLocked()
	case fault < 8:
		for _, c := range w.cores {
			c.floor = c.applied
		}
	case w.hasSplits:
		w.toggleSplitLocked(c)
		w.mayGoBack = w.mayGoBack || c.isIsolated && !c.isEmpty
	case w.seed%3 == 1:
		key := w.random.IntN(numKeys)
		w.unreadable[key], w.rightsChangedAt = !w.unreadable[key], w.latestLocked(eventual)
		w.noteLocked("unreadable:", w.unreadable)
	}
}

// sync expects a sync to show all that the device's core had.
func (w *deviceWorld) sync(ctx context.Context) {
	w.pause(ctx, time.Second)
	w.mu.Lock()
	replica := w.replica
	w.mu.Unlock()
	defer replica.AddWaiter()()
	at, err := replica.AwaitCore(ctx)
	if w.yield(""); err != nil {
		return
	}
	w.mu.Lock()
	had := *w.coreAt(at.Addr).stateLocked(eventual)
	w.mu.Unlock()
	isShown := replica.SyncWrite(ctx, at, "")
	w.yield("")
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := replica.Snapshot(); isShown && !s.IsClosed() {
		w.counts["checked syncs"]++
		w.expectAllLocked(s, &had, "a sync misses a write")
	}
}

func (w *deviceWorld) expectAllLocked(s *follower.Snapshot, atLeast *state, violation string) {
	for table, t := range atLeast {
		for key, c := range t.keys {
			w.oldest[eventual][table][key] = max(w.oldest[eventual][table][key], c.version)
			w.checkKeyLocked(s, table, key, violation)
		}
	}
}

func (w *deviceWorld) onPublish(s *follower.Snapshot, changes []follower.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.IsClosed() {
		return
	}
	for _, d := range s.Confirmed() {
		w.confirmLocked(d)
	}
	for table := range numTables {
		for key := range numKeys {
			w.checkKeyLocked(s, table, key, "a key goes back")
			w.checkChangeLocked(s, changes, table, key)
		}
		w.checkTableLocked(s, table)
	}
	if len(changes) > 0 && s.StorageError() == nil {
		w.checkDiskLocked(s)
	}
}

func (w *deviceWorld) now() time.Duration { return time.Since(w.startedAt) }

// confirmLocked drops a write from the queue, and expects the copy to have it from now on. A core also
// confirms a write that its user may not read.
func (w *deviceWorld) confirmLocked(d push.Delivery) {
	table := tableIndex(feed.Table{Name: d.Table})
	key, _ := strconv.Atoi(d.Key)
	q := w.queue[table][key]
	if q == nil || q.Delivery == nil || *q.Delivery != d {
		return
	}
	w.queue[table][key] = nil
	w.counts["confirmations"]++
	if table != 0 || !w.unreadable[key] && w.rightsChangedAt < q.version {
		w.oldest[eventual][table][key] = max(w.oldest[eventual][table][key], q.version)
	}
}

func (w *deviceWorld) checkKeyLocked(s *follower.Snapshot, table, key int, violation string) {
	name, q := tableName(eventual, table), w.queue[table][key]
	e, hasCopy := s.Shown(name, strconv.Itoa(key), w.now())
	t, isKnown := s.Table(name)
	got := versionOf(e.Value)
	switch {
	case q != nil && !q.isShown:
	case q != nil && hasCopy:
		if !e.Pending || string(e.Value) != string(q.Entry.Value) || e.Exists() != q.Entry.Exists() {
			w.violateLocked("write %d is not confirmed, but key %d of %s shows %+v", q.version, key, name, e)
		}
	case e.Pending:
		w.violateLocked("key %d of %s shows a write that is not in the queue", key, name)
	case hasCopy && !t.Access.Read.Has(e.Key):
		if e.Exists() {
			w.violateLocked("key %d of %s is shown without the right to read it", key, name)
		}
		if isAlwaysReadable := table != 0; isAlwaysReadable && s.CheckFollowed(name, e.Key) == nil {
			w.violateLocked("key %d of %s is not copied, and reads as absent", key, name)
		}
	case w.mayGoBack:
	case hasCopy, !isKnown && s.Staleness(w.now()) != kv.Forever:
		w.observeKeyLocked(eventual, table, key, got, violation)
	}
}

func isSame(a, b kv.Entry) bool {
	return string(a.Value) == string(b.Value) && a.Exists() == b.Exists() && a.Pending == b.Pending
}

func (w *deviceWorld) checkChangeLocked(s *follower.Snapshot, changes []follower.Change, table, key int) {
	name := tableName(eventual, table)
	e, _ := s.Shown(name, strconv.Itoa(key), w.now())
	isNamed := slices.ContainsFunc(changes, func(c follower.Change) bool {
		return c.Table == name && (c.IsReplaced || slices.Contains(c.Keys, strconv.Itoa(key)))
	})
	if isFirst := w.replica == nil || w.replica.Snapshot().IsClosed(); !isFirst && !isNamed && !isSame(e, w.last[table][key]) {
		w.violateLocked("the change of key %d of %s is not reported", key, name)
	}
	w.last[table][key] = e
}

// checkTableLocked checks the expiring key of an eventual table, and the version of a strong one.
func (w *deviceWorld) checkTableLocked(s *follower.Snapshot, table int) {
	const maxDelay = 2 * time.Second
	e, hasCopy := s.Shown(tableName(eventual, table), expiringKey, w.now())
	if left := time.Until(expiryTime()); hasCopy && (e.Exists() && left < -maxDelay || !e.Exists() && left > 0) {
		w.violateLocked("%s before it expires, a key reads as %+v", left, e)
	}
	r, err := s.Strong(w.now(), tableName(strong, table))
	if err != nil {
		return
	}
	got := readAll(r)
	if want := w.history[strong][s.Version()][table].shown(); got != want {
		w.violateLocked("strong table %d shows %v, but version %d has %v", table, got, s.Version(), want)
	}
	for key := range got {
		w.observeKeyLocked(strong, table, key, got[key], "a key goes back")
	}
}

// checkDiskLocked expects a device that starts from the disk to show the same copies.
func (w *deviceWorld) checkDiskLocked(s *follower.Snapshot) {
	m := follower.NewMachine(w.config(), rand.New(rand.NewPCG(1, 2)))
	m.Load(w.disk)
	loaded := m.Drain().Snapshot
	for i := range 2 * numTables * numKeys {
		name, key := tableName(i%2, i/2%numTables), strconv.Itoa(i/2/numTables)
		shown, _ := s.Shown(name, key, w.now())
		if stored, _ := loaded.Shown(name, key, 0); !shown.Pending && !isSame(shown, stored) {
			w.violateLocked("key %s of %s shows %q, but the disk has %q", key, name, shown.Value, stored.Value)
		}
	}
}

// checkEnd stops the faults, and expects the device to reach the last state.
func (w *deviceWorld) checkEnd(ctx context.Context) {
	w.disk.change(func() { w.disk.fails, w.disk.failsIn = false, 0 })
	w.mu.Lock()
	w.healLocked()
	for _, c := range w.cores {
		c.applied = [2]int{w.latestLocked(eventual), w.latestLocked(strong)}
	}
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for isDone := false; !isDone; wait(ctx, 500*time.Millisecond) {
		if err := errors.Join(w.replica.Sync(ctx), ctx.Err()); err != nil {
			w.violate("the device does not recover: %v", err)
			return
		}
		w.mu.Lock()
		isDone = w.queue == [numTables][numKeys]*queuedWrite{}
		w.mu.Unlock()
	}
	if err := w.replica.Sync(ctx); err != nil {
		w.violate("the device does not recover: %v", err)
	}
	w.replica.Release(w.replica.Snapshot().Confirmed())
	s := w.replica.Snapshot()
	w.replica.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mayGoBack = false
	w.expectAllLocked(s, w.history[eventual][w.latestLocked(eventual)], "the device differs in the end")
	records := 1 // the head
	for _, t := range s.Copies() {
		records += 1 + t.Keys
	}
	if got := w.disk.count(""); got != records {
		w.violateLocked("the disk has %d records instead of %d", got, records)
	}
}
