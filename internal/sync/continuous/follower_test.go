package continuous_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/kv"
)

// Two followers take turns and are killed, while the store is slow, fails, and loses answers. Every state that a round has
// confirmed must be restored exactly, for as long as it is kept.
func TestEveryConfirmedStateIsRestoredThroughFaults(t *testing.T) {
	for seed := range uint64(testsize.Pick(3, 300)) {
		inBubble(t, func(w *world) {
			random := rand.New(rand.NewPCG(seed, 0))
			w.cfg.Interval, w.cfg.FullEvery, w.cfg.Keep = time.Second, 40*time.Second, 100*time.Second
			w.store.injectFaults(seed)
			followers := []*continuous.Follower{w.follower(), w.follower()}
			states := map[time.Time]map[string]string{}
			for range 300 {
				w.node.set(fmt.Sprint("key", random.IntN(6)), []string{"", "a", "b", strconv.Itoa(random.IntN(40))}[random.IntN(4)])
				i := max(random.IntN(80)-78, 0)
				if random.IntN(100) == 0 {
					followers[i].Close()
					followers[i] = w.follower()
				}
				if followers[i].Round(w.t.Context()) == nil {
					states[time.Now()] = w.node.snapshot()
				}
				w.sleep(time.Second)
			}
			followers[0].Close()
			followers[1].Close()
			w.store.fault = nil
			numChecked := 0
			for at, want := range states {
				if time.Since(at) <= w.cfg.Keep {
					require.Equal(w.t, want, must(w.restore(at)), "seed %d", seed)
					numChecked++
				}
			}
			require.Greater(w.t, numChecked, 10, "seed %d", seed)
		})
	}
}

func TestIncrementsContinueDuringAFullBackup(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "old", "1")
		w.store.fault = func(verb, name string) error {
			if verb == "create" && strings.HasPrefix(name, "data/") {
				<-time.After(time.Hour)
			}
			return nil
		}
		w.sleep(day)
		w.edit(f, "deleted", "2")
		w.edit(f, "deleted", "")
		w.edit(f, "new", "3")
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
		require.Len(w.t, w.periods(), 1)
		w.idle(f, 2*time.Hour)
		require.Len(w.t, w.periods(), 2)
		require.Equal(w.t, map[string]string{"old": "1", "new": "3"}, must(w.restore(time.Time{})))
	})
}

func TestAnIdleClusterCausesNoUploadsAndAChunkOne(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "photo")
		before := w.store.numCreated("")
		w.idle(f, 3*day)
		w.idle(w.follower(), time.Hour)
		require.Equal(w.t, before, w.store.numCreated(""))
		w.edit(f, "b", "photo")
		w.idle(f, day)
		require.Len(w.t, w.periods(), 2)
		require.Equal(w.t, 1, w.store.numCreated("chunks/"))
	})
}

func TestOnlyWhatIsNoLongerNeededIsRemoved(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "kept", "forever")
		for i := range 6 {
			w.edit(f, "daily", fmt.Sprint("photo", i))
			w.idle(f, day)
		}
		require.Equal(w.t, map[string]string{"kept": "forever", "daily": "photo4"}, must(w.restore(time.Now().Add(-w.cfg.Keep))))
		_, err := w.restore(time.Now().Add(-4 * day))
		require.ErrorContains(w.t, err, "its oldest state is of")
		require.False(w.t, w.store.contains("photo0"))
		require.Zero(w.t, must(w.cfg.Destination.Verify(w.t.Context())).NumProblems)

		w.idle(f, 4*day)
		require.Len(w.t, w.periods(), 1)
		require.False(w.t, w.store.contains("photo4"))
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAFullDestinationStillLosesItsOldBackups(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "large")
		w.edit(f, "a", "small")
		w.idle(f, 2*day)
		w.store.fault = func(verb, _ string) error {
			if verb == "create" && w.store.contains("large") {
				return errors.New("full")
			}
			return nil
		}
		w.node.set("b", "new")
		for began := time.Now(); f.Round(w.t.Context()) != nil; w.sleep(time.Hour) {
			require.Less(w.t, time.Since(began), 2*day)
		}
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAClockThatJumpsRemovesNothing(t *testing.T) {
	for i, skew := range []time.Duration{365 * day, -365 * day, 365 * day, -365 * day} {
		inBubble(t, func(w *world) {
			f := w.follower()
			w.edit(f, "a", "first")
			first := time.Now().Add(-time.Second)
			w.edit(f, "a", "second")
			w.idle(f, day+2*time.Hour)
			w.node.skew.Store(int64(skew))
			if restarts := i >= 2; restarts {
				f = w.follower()
			}
			w.sleep(time.Hour)
			for i := range 5 {
				w.edit(f, "a", strconv.Itoa(i))
			}
			w.idle(f, 5*time.Hour)
			w.node.skew.Store(0)
			w.edit(f, "a", "last")
			w.idle(f, 3*time.Hour)
			require.Equal(w.t, "first", must(w.restore(first))["a"])
			require.Equal(w.t, "last", must(w.restore(time.Now()))["a"])
			w.idle(f, 4*day)
			require.False(w.t, w.store.contains("second"))
		})
	}
}

func TestOnlyARestoredClusterContinuesTheBackupOfAnother(t *testing.T) {
	inBubble(t, func(w *world) {
		ctx, f := w.t.Context(), w.follower()
		w.edit(f, "a", "1")
		rehearsed := time.Now()
		must(w.restore(rehearsed))
		w.sleep(time.Second)
		w.edit(f, "a", "2")
		before := w.store.numCreated("")

		w.node.isEmpty = true
		require.ErrorIs(w.t, f.Round(ctx), continuous.ErrNoTables)
		w.node.isEmpty, w.node.lineage.Origins = false, []uint64{3}
		require.ErrorIs(w.t, f.Round(ctx), continuous.ErrOtherCluster)
		w.node.lineage.Ancestors = w.restored.Lineage.Ancestors
		require.ErrorIs(w.t, w.follower().Round(ctx), continuous.ErrOtherCluster)
		require.Equal(w.t, before, w.store.numCreated(""))

		must(w.restore(time.Time{}))
		w.node.lineage.Ancestors = w.restored.Lineage.Ancestors
		w.edit(f, "a", "3")
		require.Equal(w.t, "3", must(w.restore(time.Time{}))["a"])
		require.Equal(w.t, "1", must(w.restore(rehearsed))["a"])
	})
}

func TestAClusterThatHasGoneBackNeedsItsOperator(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "1")
		w.edit(f, "b", "2")
		w.node.changed = w.node.changed[:1]
		delete(w.node.values, "b")
		for range 3 {
			require.ErrorIs(w.t, f.Round(w.t.Context()), continuous.ErrWentBack)
			w.node.set("a", "3")
		}
		require.Equal(w.t, map[string]string{"a": "1", "b": "2"}, must(w.restore(time.Time{})))
		w.cfg.StartsWithFull = true
		w.idle(w.follower(), 2*time.Hour)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAGapInTheLogCausesAFullBackup(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		for _, key := range []string{"a", "b", "c"} {
			w.edit(f, key, "1")
		}
		w.store.damage(w.store.entry(2), removal)
		w.idle(f, 4*time.Hour)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestALostValueDoesNotStopTheBackupOfOthers(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.node.set("a", "lost")
		require.ErrorIs(w.t, f.Round(w.t.Context()), kv.ErrContentLost)
		w.edit(f, "b", "1")
		w.edit(f, "a", "")
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestASecondFollowerStandsByAndTakesOver(t *testing.T) {
	inBubble(t, func(w *world) {
		first, second := w.follower(), w.follower()
		w.edit(first, "a", "1")
		w.edit(second, "a", "2")
		require.ErrorIs(w.t, first.Round(w.t.Context()), continuous.ErrStandby)
		w.sleep(time.Minute)
		w.edit(first, "b", "3")
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestVerifyFindsEachBadFileAndNoRestoreUsesIt(t *testing.T) {
	inBubble(t, func(w *world) {
		ctx, f := w.t.Context(), w.follower()
		w.edit(f, "a", "1")
		w.edit(f, "b", "2")
		w.idle(f, day+2*time.Hour)
		w.edit(f, "c", "3")
		w.edit(f, "c", "4")
		f.Close()
		isConfirmation := func(name string) bool { return strings.HasPrefix(name, "confirmed/") } // which no state needs
		for _, name := range slices.DeleteFunc(w.store.names(""), isConfirmation) {
			intact := w.store.files[name]
			for problem, kind := range map[string]string{"damaged": flip, "missing": removal, "archived": archiving} {
				w.store.files[name] = intact
				w.store.damage(name, kind)
				found := must(w.cfg.Destination.Verify(ctx))
				require.Equal(w.t, []continuous.FileError{{File: name, Problem: problem}}, found.Problems)
				if got, err := w.restore(time.Time{}); err == nil {
					require.Equal(w.t, w.node.snapshot(), got, name)
				} else if require.ErrorContains(w.t, err, name); !found.LatestIntact.IsZero() {
					must(w.restore(found.LatestIntact))
				}
			}
			w.store.files[name] = intact
		}

		w.store.damage(w.store.entry(5), truncation)
		w.edit(w.follower(), "d", "5")
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestALongLogIsFoundAndRead(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		for i := range 1005 {
			w.edit(f, strconv.Itoa(i%50), strconv.Itoa(i%7))
		}
		w.edit(w.follower(), "last", "1")
		require.EqualValues(w.t, 1006, w.periods()[0].NumStates)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}

func TestAnEncryptedBackupNeedsItsKey(t *testing.T) {
	inBubble(t, func(w *world) {
		newKey := func() continuous.Key {
			identity := must(age.GenerateX25519Identity()) //nolint:staticcheck // users have such keys
			return must(continuous.ParseKey([]byte("\ufeff# created today\r\n" + identity.String() + " \r\n")))
		}
		w.cfg.Destination.Key = newKey()
		w.edit(w.follower(), "a", "secret")
		require.False(w.t, w.store.contains("secret") || w.store.contains("photos"))
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
		for _, w.cfg.Destination.Key = range []continuous.Key{{}, newKey()} {
			_, err := w.restore(time.Time{})
			require.ErrorContains(w.t, err, "--key-file")
			require.ErrorIs(w.t, w.follower().Round(w.t.Context()), continuous.ErrUnusable)
		}
	})
}

func TestAFollowerLeavesOtherFilesAndVanishedBackupsAlone(t *testing.T) {
	inBubble(t, func(w *world) {
		f := w.follower()
		w.edit(f, "a", "1")
		clear(w.store.files)
		require.ErrorContains(w.t, f.Round(w.t.Context()), "has disappeared")
		w.store.files["data/1-holiday"] = file{data: []byte("x")}
		require.ErrorIs(w.t, w.follower().Round(w.t.Context()), continuous.ErrUnusable)
		require.Len(w.t, w.store.files, 1)
	})
}

type reporter chan kv.BackupReport

func (r reporter) ReportBackup(_ context.Context, report kv.BackupReport) error {
	r <- report
	return nil
}

func TestRunReportsAnOutageAndSavesTheLastChanges(t *testing.T) {
	inBubble(t, func(w *world) {
		began, reports := time.Now(), make(reporter, 100)
		w.store.fault = func(string, string) error {
			if since := time.Since(began); since > 5*time.Second && since < 5*time.Minute {
				return errors.New("down")
			}
			return nil
		}
		latestAfter := func(d time.Duration) (r kv.BackupReport) {
			for w.sleep(d); len(reports) > 0; {
				r = <-reports
			}
			return r
		}
		ctx, stop := context.WithCancel(w.t.Context())
		done, f := make(chan error), w.follower()
		go func() { done <- f.Run(ctx, reports, func(error) bool { return true }) }()
		require.Equal(w.t, kv.BackupReport{Destination: "memory", Behind: 3 * time.Minute, Problem: "down"}, latestAfter(3*time.Minute))
		healed := latestAfter(3 * time.Minute)
		require.Empty(w.t, healed.Problem)
		require.LessOrEqual(w.t, healed.Behind, w.cfg.Interval)
		w.node.set("a", "1")
		stop()
		require.NoError(w.t, <-done)
		require.Equal(w.t, w.node.snapshot(), must(w.restore(time.Time{})))
	})
}
