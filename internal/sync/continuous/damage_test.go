package continuous_test

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"
	"github.com/zeebo/xxh3"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/server/health"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/kv"
)

// noticeTime is what the manual promises for a small backup with the default interval.
const noticeTime = 6 * time.Minute

// monitor keeps the last report, as the cluster does.
type monitor struct {
	mu     sync.Mutex
	report kv.BackupReport
	at     time.Time
}

func (m *monitor) ReportBackup(_ context.Context, report kv.BackupReport) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.report, m.at = report, time.Now()
	return nil
}

func (m *monitor) status() kv.BackupStatus {
	m.mu.Lock()
	defer m.mu.Unlock()
	return kv.BackupStatus{Silence: time.Since(m.at), Behind: m.report.Behind + time.Since(m.at), Problem: m.report.Problem}
}

// fails is the answer of /statusz.
func (m *monitor) fails() bool {
	return len(health.FailuresOf(kv.Status{Ready: true, Backups: []kv.BackupStatus{m.status()}})) > 0
}

// run starts a follower, which runs until the end of the test or a call of stop.
func (w *world) run(to continuous.Reporter) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(w.t.Context()))
	f := continuous.NewFollower(w.cfg)
	var running sync.WaitGroup
	running.Go(func() { _ = f.Run(ctx, to, func(error) bool { return false }) })
	stop = func() {
		cancel()
		running.Wait()
	}
	w.t.Cleanup(stop)
	return stop
}

// slowDown makes each request take up to some time, so that those of two followers overlap.
func (s *store) slowDown(seed uint64, longest time.Duration) {
	s.fault = func(verb, name string) error {
		folder, _, _ := strings.Cut(name, "/")
		if holdsMutex := verb == "remove" && folder == "chunks"; holdsMutex {
			return nil // time stands still in a bubble while a goroutine waits for one
		}
		dice := xxh3.HashStringSeed(fmt.Sprint(verb, folder, time.Now().UnixNano()), seed)
		<-time.After(time.Duration(dice % uint64(longest)))
		return nil
	}
}

// numSiblings counts the entries that were written with the number of another.
func (s *store) numSiblings() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	seen := map[string]bool{}
	for _, name := range s.created {
		number, _, _ := strings.Cut(name, "-")
		if seen[number] && strings.HasPrefix(name, "log/") {
			n++
		}
		seen[number] = true
	}
	return n
}

// The store replaces whatever has a name, as GCS, B2 and Garage do. Three followers start their rounds at about the same
// time. One that has just been restarted has not seen the others. The latest state must have all that any round has confirmed.
func TestFollowersThatWriteAtOnceKeepEveryConfirmedWrite(t *testing.T) {
	numSiblings := 0
	for seed := range uint64(testsize.Pick(3, 50)) {
		inBubble(t, func(w *world) {
			w.cfg.Interval, w.cfg.FullEvery, w.cfg.Keep = 10*time.Millisecond, 5*time.Second, 10*time.Second
			w.store.slowDown(seed, 100*time.Millisecond)
			followers := []*continuous.Follower{w.follower(), w.follower(), w.follower()}
			var mu sync.Mutex
			written, confirmed := 0, 0
			round := func(f *continuous.Follower) {
				mu.Lock()
				written++
				value := written
				w.node.set("counter", strconv.Itoa(value))
				w.node.set(fmt.Sprint("key", value), "v")
				mu.Unlock()
				if f.Round(w.t.Context()) == nil {
					mu.Lock()
					confirmed = max(confirmed, value)
					mu.Unlock()
				}
			}
			for step := range 25 {
				var rounds sync.WaitGroup
				for i := range followers {
					if restarts := xxh3.HashStringSeed(fmt.Sprint("restart", step, i), seed)%2 == 0; restarts && step%12 < 4 {
						followers[i].Close()
						followers[i] = w.follower()
					}
					f := followers[i]
					rounds.Go(func() {
						<-time.After(time.Duration(xxh3.HashStringSeed(fmt.Sprint(step, i), seed) % uint64(300*time.Millisecond)))
						round(f)
						round(f)
					})
				}
				rounds.Wait()
				if confirmed > 0 {
					got := must(w.restore(time.Time{}))
					counter := must(strconv.Atoi(got["counter"]))
					require.GreaterOrEqual(w.t, counter, confirmed, "seed %d", seed)
					require.Len(w.t, got, 1+counter, "seed %d", seed)
				}
			}
			require.Greater(w.t, confirmed, written/2, "seed %d", seed)
			numSiblings += w.store.numSiblings()
			require.Empty(w.t, must(w.cfg.Destination.Verify(w.t.Context())).Problems, "seed %d", seed)
		})
	}
	require.Positive(t, numSiblings)
}

func TestALateSiblingDoesNotHideAConfirmedEntry(t *testing.T) {
	inBubble(t, func(w *world) {
		slow, fast := w.follower(), w.follower()
		w.edit(slow, "a", "1")
		isSlow := true
		w.store.fault = func(verb, name string) error {
			if verb == "create" && strings.HasPrefix(name, "log/") && isSlow {
				isSlow = false
				<-time.After(time.Minute)
			}
			return nil
		}
		// The slow one gets its older state from a node whose clock is ahead.
		w.node.skew.Store(int64(time.Minute))
		w.node.set("a", "2")
		late := make(chan error)
		go func() { late <- slow.Round(w.t.Context()) }()
		w.sleep(time.Second)
		w.node.skew.Store(0)
		w.edit(fast, "a", "3")
		require.ErrorIs(w.t, <-late, continuous.ErrStandby)
		require.Equal(w.t, 1, w.store.numSiblings())
		require.Equal(w.t, "3", must(w.restore(time.Time{}))["a"])
	})
}

// Files are removed, truncated, flipped and archived under two followers, which are restarted now and then. In some seeds,
// the cluster refuses full backups for a while, so that the damage lasts.
func TestAfterDamageARestoreHasEverythingOrStatuszFails(t *testing.T) {
	numNoticed := 0
	for seed := range uint64(testsize.Pick(3, 50)) {
		inBubble(t, func(w *world) {
			random, cluster := rand.New(rand.NewPCG(seed, 0)), new(monitor)
			w.cfg.FullEvery, w.cfg.Keep = 30*time.Minute, time.Hour
			w.store.slowDown(seed, 300*time.Millisecond)
			stops := []func(){w.run(cluster), w.run(cluster)}
			for range 8 {
				for range 1 + random.IntN(5) {
					w.node.set(fmt.Sprint("key", random.IntN(24)), fmt.Sprint("photo", random.IntN(100)))
					w.sleep(time.Duration(random.IntN(30)) * time.Second)
				}
				w.sleep(time.Minute)
				if i := random.IntN(6); i < len(stops) {
					stops[i]()
					stops[i] = w.run(cluster)
				}
				w.node.refusesFull.Store(random.IntN(3) == 0)
				w.damageSome(random)
				w.sleep(noticeTime)
				if !cluster.fails() {
					got, err := w.restore(time.Time{})
					require.NoError(w.t, err, "seed %d", seed)
					require.Equal(w.t, w.node.snapshot(), got, "seed %d", seed)
					continue
				}
				numNoticed++
				w.node.refusesFull.Store(false)
				w.sleep(2 * noticeTime)
				require.False(w.t, cluster.fails(), "seed %d: %+v", seed, cluster.status())
				require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})), "seed %d", seed)
			}
		})
	}
	require.Positive(t, numNoticed)
}

// damageSome prefers the newest files, which the latest state is likely to need.
func (w *world) damageSome(random *rand.Rand) {
	folders := []string{"log/", "log/", "log/", "chunks/", "chunks/", "data/", "uses/", "confirmed/", "kvnode-backup"}
	for range 1 + random.IntN(3) {
		folder := folders[random.IntN(len(folders))]
		names := w.store.names(folder)
		if folder != "chunks/" {
			names = names[max(len(names)-4, 0):]
		}
		if len(names) > 0 {
			w.store.damage(names[random.IntN(len(names))], []string{removal, truncation, flip, archiving}[random.IntN(4)])
		}
	}
}

func TestEachKindOfDamageToEachFileIsRepairedWhileTheClusterIsIdle(t *testing.T) {
	for _, kind := range []string{removal, truncation, flip, archiving} {
		for _, prefix := range []string{"log/000000/000000004", "log/000000/000000005", "data/", "uses/000000004", "chunks/", "kvnode-backup"} {
			inBubble(t, func(w *world) {
				w.cfg.Destination.Key = must(continuous.ParseKey([]byte(must(age.GenerateX25519Identity()).String()))) //nolint:staticcheck // users have such keys
				f := w.follower()
				w.edit(f, "a", "1")
				w.edit(f, "b", "2")
				w.idle(f, day+2*time.Hour)
				w.edit(f, "c", "3")
				w.edit(f, "d", "4")
				f.Close()
				cluster := new(monitor)
				w.run(cluster)
				w.sleep(time.Minute)
				for _, name := range w.store.names(prefix) {
					w.store.damage(name, kind)
				}
				w.sleep(noticeTime)
				require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})), "%s of %s", kind, prefix)
				require.True(w.t, must(w.cfg.Destination.Verify(w.t.Context())).IsLatestIntact, "%s of %s", kind, prefix)
				require.Empty(w.t, cluster.status().Problem, "%s of %s", kind, prefix)
			})
		}
	}
}

func TestARestartedFollowerNeverCallsADamagedBackupCurrent(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		for _, key := range []string{"a", "b", "c"} {
			w.edit(f, key, "1")
		}
		f.Close()
		w.store.damage(w.store.entry(2), archiving)
		w.node.refusesFull.Store(true)
		reports := make(reporter, 1000)
		w.run(reports)
		w.sleep(time.Hour)
		require.NotEmpty(w.t, reports)
		for len(reports) > 0 {
			report := <-reports
			require.GreaterOrEqual(w.t, report.Behind, 2*time.Minute)
			require.Contains(w.t, report.Problem, w.store.entry(2)+" is archived: remove the bucket's rule")
		}
	})
}

func TestAStandbyIsQuietAndTakesOverInTime(t *testing.T) {
	inBubble(t, func(w *world) {
		var log strings.Builder
		active, cluster := w.follower(), new(monitor)
		w.edit(active, "a", "0")
		w.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		stop := w.run(cluster)
		w.sleep(time.Second)
		for i := range 100 {
			w.edit(active, "a", strconv.Itoa(i))
		}
		w.node.set("a", "last")
		w.sleep(70 * time.Second)
		require.Equal(w.t, "last", must(w.restore(time.Time{}))["a"])
		require.False(w.t, cluster.fails())
		stop()
		require.Equal(w.t, 1, strings.Count(log.String(), "stands by"))
		require.NotContains(w.t, log.String(), "WARN")
	})
}

func TestAFileThatNoReadGetsIsReplaced(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		for _, key := range []string{"a", "b", "c"} {
			w.edit(f, key, "1")
		}
		f.Close()
		unreadable := w.store.entry(2)
		w.store.fault = func(verb, name string) error {
			if verb == "read" && name == unreadable {
				return errors.New("internal error")
			}
			return nil
		}
		cluster := new(monitor)
		w.run(cluster)
		w.sleep(time.Minute)
		require.Contains(w.t, cluster.status().Problem, "read the backup back: internal error")
		w.sleep(noticeTime)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
		require.Empty(w.t, cluster.status().Problem)
	})
}

func TestAValueThatIsLostEverywhereCausesFewFullBackups(t *testing.T) {
	inBubble(t, func(w *world) {
		w.cfg.Interval = time.Minute
		w.node.set("a", "lost")
		cluster := new(monitor)
		w.run(cluster)
		w.sleep(day)
		require.True(w.t, cluster.fails())
		require.Less(w.t, len(w.periods()), 10)
	})
}

func TestAFullBackupReplacesChunksThatAreArchivedOrTruncated(t *testing.T) {
	inBubble(t, func(w *world) {
		w.cfg.Destination.Key = must(continuous.ParseKey([]byte(must(age.GenerateHybridIdentity()).String())))
		sizes := []int{1, 65536 - 33, 65536 - 32, 65536 - 31, 1 << 20}
		for _, size := range sizes {
			w.node.set(strconv.Itoa(size), strings.Repeat("x", size))
		}
		require.NoError(w.t, w.follower().Round(w.t.Context()))
		chunks := w.store.names("chunks/")
		w.store.damage(chunks[0], archiving)
		w.store.damage(chunks[1], truncation)
		w.store.damage(w.store.entry(1), removal)
		require.NoError(w.t, w.follower().Round(w.t.Context()))
		require.Equal(w.t, len(sizes)+2, w.store.numCreated("chunks/"))
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAnIdleFollowerReadsABoundedShareAndGetsToEveryFile(t *testing.T) {
	inBubble(t, func(w *world) {
		const numPhotos, perCheck = 480, 160
		for i := range numPhotos {
			w.node.set(strconv.Itoa(i), fmt.Sprintf("%01000d", i))
		}
		w.run(new(monitor))
		w.sleep(time.Minute)
		chunks := w.store.names("chunks/")
		w.store.mu.Lock()
		w.store.bytesRead = 0
		w.store.mu.Unlock()
		w.sleep(time.Hour)
		w.store.mu.Lock()
		require.Less(w.t, w.store.bytesRead, 12*perCheck*1500)
		w.store.mu.Unlock()

		for _, name := range slices.Concat(chunks[:3], chunks[numPhotos-3:]) {
			w.store.damage(name, flip)
		}
		w.sleep(4 * noticeTime)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

// manyPhotos stores ten times as many as a check reads again, and returns the names of their chunks.
func (w *world) manyPhotos() []string {
	for i := range 1600 {
		w.node.set(strconv.Itoa(i), fmt.Sprint("photo", i))
	}
	require.NoError(w.t, w.follower().Round(w.t.Context()))
	w.sleep(time.Minute)
	return w.store.names("chunks/")
}

func TestAChunkThatHasShrunkWithoutANewTimeIsFoundAtOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		for _, name := range w.manyPhotos()[:5] {
			w.store.files[name] = file{modified: w.store.files[name].modified.Add(-time.Hour)}
		}
		w.run(new(monitor))
		w.sleep(2 * time.Minute)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAFullBackupAndARestartDoNotHideAnOverwrittenChunk(t *testing.T) {
	inBubble(t, func(w *world) {
		chunks := w.manyPhotos()
		stop := w.run(new(monitor))
		w.sleep(time.Minute)
		w.node.set("later", "photo0")
		w.sleep(time.Minute)
		stop()
		for _, name := range chunks[:5] {
			w.store.files[name] = file{data: make([]byte, len(w.store.files[name].data)), modified: time.Now()}
		}
		w.sleep(time.Minute)
		w.store.damage(w.store.entry(2), truncation) // so that the next round is a full backup
		f := w.follower()
		require.NoError(w.t, f.Round(w.t.Context()))
		f.Close()
		w.run(new(monitor))
		w.sleep(2 * time.Minute)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestARestartDoesNotForgetAFlippedBit(t *testing.T) {
	inBubble(t, func(w *world) {
		chunks, cluster := w.manyPhotos(), new(monitor)
		w.node.refusesFull.Store(true)
		w.store.damage(chunks[0], flip)
		w.store.files[chunks[0]] = file{data: w.store.files[chunks[0]].data, modified: time.Now().Add(-time.Hour)}
		stop := w.run(cluster)
		w.sleep(12 * noticeTime)
		require.True(w.t, cluster.fails())
		stop()
		w.run(cluster)
		w.sleep(time.Minute)
		require.True(w.t, cluster.fails())
	})
}

func TestAMissingKeyIsNotBlamedOnTheFiles(t *testing.T) {
	inBubble(t, func(w *world) {
		w.cfg.Destination.Key = must(continuous.ParseKey([]byte(must(age.GenerateHybridIdentity()).String())))
		w.edit(w.follower(), "a", "1")
		w.store.damage("kvnode-backup", removal)
		w.cfg.Destination.Key = continuous.Key{}
		_, err := w.restore(time.Time{})
		require.ErrorContains(w.t, err, "--key-file")
	})
}

func TestSkippingAnIncrementLosesOnlyItsOwnChanges(t *testing.T) {
	for _, number := range []int{1, 2, 23, 24} {
		for _, kind := range []string{removal, truncation} {
			inBubble(t, func(w *world) {
				f := w.follower()
				times := []time.Time{{}}
				for i := 1; i <= 24; i++ {
					times = append(times, time.Now())
					w.node.set("counter", strconv.Itoa(i))
					w.edit(f, strconv.Itoa(i), "v")
				}
				times = append(times, time.Time{})
				f.Close()
				name := w.store.entry(number)
				w.store.damage(name, kind)
				_, err := w.restore(time.Time{})
				require.ErrorContains(w.t, err, name)

				want := w.node.snapshot()
				delete(want, strconv.Itoa(number))
				if number == 24 {
					want["counter"] = "23"
				}
				require.Equal(w.t, want, must(w.restoreSelection(continuous.Selection{SkipsDamaged: true})))
				require.Len(w.t, w.gaps, 1)
				gap := w.gaps[0]
				require.Equal(w.t, name, gap.Files[0].File)
				require.Equal(w.t, []string{"photos"}, gap.Tables)
				require.True(w.t, gap.From.Equal(times[number-1]) && gap.To.Equal(times[number+1]), "%d: %+v", number, gap)
			})
		}
	}
}

func TestSkippingAFullBackupUsesTheOneBefore(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "1")
		w.edit(f, "b", "2")
		w.idle(f, day+2*time.Hour)
		w.edit(f, "a", "")
		w.edit(f, "c", "3")
		f.Close()
		w.store.damage(w.store.names("data/")[0], truncation)
		require.Equal(w.t, w.node.snapshot(), must(w.restoreSelection(continuous.Selection{SkipsDamaged: true})))
		require.Len(w.t, w.gaps, 1)
		require.Empty(w.t, w.gaps[0].Tables)
	})
}

func TestSkippingTheOnlyFullBackupKeepsTheIncrements(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "1")
		w.edit(f, "b", "2")
		w.idle(f, 4*day)
		w.edit(f, "c", "3")
		f.Close()
		require.Len(w.t, w.periods(), 1)
		w.store.damage(w.store.names("data/")[0], removal)
		require.Equal(w.t, map[string]string{"c": "3"}, must(w.restoreSelection(continuous.Selection{SkipsDamaged: true})))
		require.Equal(w.t, []string{"photos"}, w.gaps[0].Tables)
	})
}

func TestABadSectorCountsAsDamage(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		for _, key := range []string{"a", "b", "c"} {
			w.edit(f, key, "1")
		}
		f.Close()
		oldMarks := "erasures/000000001-old-0"
		w.store.files[oldMarks] = file{}
		unreadable := []string{oldMarks}
		w.store.fault = func(verb, name string) error {
			if verb == "read" && slices.Contains(unreadable, name) {
				return &fs.PathError{Op: "read", Path: name, Err: syscall.EIO}
			}
			return nil
		}
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
		unreadable = append(unreadable, w.store.entry(2))
		require.Equal(w.t, map[string]string{"a": "1", "c": "1"}, must(w.restoreSelection(continuous.Selection{SkipsDamaged: true})))
	})
}

func TestAGapIsMeasuredFromTheAncestorAndNotFromItsSibling(t *testing.T) {
	inBubble(t, func(w *world) {
		ctx, first, second := w.t.Context(), w.follower(), w.follower()
		w.edit(first, "a", "1")
		require.NoError(w.t, second.Round(ctx))
		w.sleep(time.Second)
		w.store.fault = func(verb, name string) error {
			if verb == "create" && name == "confirmed/000000/000000002" {
				<-time.After(time.Minute)
			}
			return nil
		}
		w.node.set("b", "1")
		done := make(chan error)
		go func() { done <- first.Round(ctx) }()
		w.sleep(time.Second)
		for i := range 10_000 { // too many to be inside the entry
			w.node.set(fmt.Sprintf("%x", sha256.Sum256(fmt.Append(nil, i))), "")
		}
		w.node.set("a", "")
		require.ErrorIs(w.t, second.Round(ctx), continuous.ErrStandby)
		require.NoError(w.t, <-done)
		require.NoError(w.t, first.Round(ctx))
		w.store.damage(w.store.names("data/000000003")[0], removal)
		require.Contains(w.t, must(w.restoreSelection(continuous.Selection{SkipsDamaged: true})), "a")
		require.Equal(w.t, []string{"photos"}, w.gaps[0].Tables)
	})
}

func TestAnIdleFollowerChecksTheUnconfirmedEntryOfOneThatHasDied(t *testing.T) {
	inBubble(t, func(w *world) {
		w.node.set("a", "1")
		w.run(new(monitor))
		w.sleep(time.Minute)
		w.cfg.StartsWithFull = true
		dying := w.follower()
		require.NoError(w.t, dying.Round(w.t.Context()))
		w.sleep(time.Second)
		require.NoError(w.t, dying.Round(w.t.Context()))
		dying.Close()
		w.store.damage("confirmed/000000/000000002", removal)
		w.store.damage(w.store.names("data/000000002")[0], truncation)
		w.sleep(noticeTime)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}
