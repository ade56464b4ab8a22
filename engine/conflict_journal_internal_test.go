package engine

import (
	"context"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/model/readinfo"
	"github.com/kvnode/kvnode/kv"
)

func TestJournalIsBoundedAndForgetsTheOldest(t *testing.T) {
	j := newJournal()
	for i := range maxJournal + 10 {
		require.True(t, j.note(kv.Conflict{ID: strconv.Itoa(i)}))
	}
	all := j.list()
	require.Len(t, all, maxJournal)
	require.Equal(t, strconv.Itoa(maxJournal+9), all[0].ID)
	require.Equal(t, "10", all[maxJournal-1].ID)
}

func TestJournalAddsToTheEntryThatItHas(t *testing.T) {
	j := newJournal()
	require.True(t, j.note(kv.Conflict{ID: "x", Merger: "a"}))
	require.False(t, j.note(kv.Conflict{ID: "x", State: kv.Quarantined, Verdict: "trap", Reason: "unreachable"}))
	require.False(t, j.note(kv.Conflict{ID: "x", Restarted: "a"}))
	require.Equal(t, []kv.Conflict{{ID: "x", Merger: "a", State: kv.Quarantined, Verdict: "trap", Reason: "unreachable", Restarted: "a"}}, j.list())
}

func TestJournalIsBoundedByTheBytesThatItKeepsAlive(t *testing.T) {
	half := make([]byte, maxJournalBytes/16)
	j := newJournal()
	for i := range 20 {
		j.note(kv.Conflict{ID: strconv.Itoa(i), Versions: []kv.Version{{Value: half}}})
		j.note(kv.Conflict{ID: strconv.Itoa(i), State: kv.Resolved, Value: half})
	}
	require.Equal(t, []string{"19", "18", "17", "16", "15", "14", "13", "12"}, listed(j))
}

func TestJournalKeepsTheNewestConflictHoweverLarge(t *testing.T) {
	huge := make([]byte, maxJournalBytes+1)
	j := newJournal()
	for i := range 3 {
		j.note(kv.Conflict{ID: strconv.Itoa(i), Value: huge})
	}
	require.Equal(t, []string{"2"}, listed(j))
}

// list returns the recent entries, newest first.
func (j *journal) list() (out []kv.Conflict) {
	for _, h := range j.unloggedBefore(newestHead()) {
		entry, _ := j.get(h.ID)
		out = append(out, entry)
	}
	return out
}

// listed names the entries of a journal, newest first.
func listed(j *journal) (ids []string) {
	for _, entry := range j.list() {
		ids = append(ids, entry.ID)
	}
	return ids
}

// inConflict gives a single node a handler, and two versions of each key.
func inConflict(t *testing.T, f *testCluster, keys ...string) *table {
	t.Helper()
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.InstallPlugin(ctx, "m", []byte("m"), kv.Limits{})
		return err
	})
	f.call("a", func(ctx context.Context, e *Engine) error {
		_, err := e.Activate(ctx, "t", "m")
		return err
	})
	on, err := f.core("a").shared.store.table("t")
	require.NoError(t, err)
	for _, key := range keys {
		for _, value := range []string{"x", "y"} {
			f.call("a", func(ctx context.Context, e *Engine) error {
				_, err := e.Put(ctx, "t", []kv.KV{{Key: key, Value: []byte(value)}}, kv.WithContext(e.shared.token(on, key, clock.Context{}, nil, readinfo.Info{})))
				return err
			})
		}
	}
	return on
}

func TestConflictsThatAreOnDiskAreListedAfterAStart(t *testing.T) {
	f := alone(t)
	on := inConflict(t, f, "trapped", "quiet")
	job, _ := f.core("a").shared.job(on, "trapped", on.siblings("trapped"))
	_, err := f.core("a").conflicts.quarantine(job, "unreachable", false)
	require.NoError(t, err)
	f.run(4 * time.Second)

	f.kill("a")
	f.start("a")
	f.run(8 * time.Second)
	states := map[string]kv.State{}
	for _, entry := range f.core("a").shared.listed(kv.JournalOptions{Open: true}) {
		require.Equal(t, "a", entry.Merger)
		states[entry.Key] = entry.State
	}
	require.Equal(t, map[string]kv.State{"trapped": kv.Quarantined, "quiet": kv.Pending}, states)
}

func TestVerdictOfAnotherHandlerThatComesLateHidesNothingOfTheOneInForce(t *testing.T) {
	f := alone(t)
	on, c := inConflict(t, f, "trapped", "judged"), f.core("a")
	trapped, _ := c.shared.job(on, "trapped", on.siblings("trapped"))
	_, err := c.conflicts.quarantine(trapped, "unreachable", false)
	require.NoError(t, err)
	f.run(time.Second)
	hasHandler, _ := c.shared.job(on, "judged", on.siblings("judged"))
	hasHandler.cache(view{state: kv.Resolved, verdict: string(kv.VerdictValue), value: []byte("xy")})
	for _, job := range []Job{trapped, hasHandler} {
		late := verdictFrame{ID: job.conflict(), Table: "t", Key: []byte(job.key), State: kv.Kept, Verdict: string(kv.VerdictKeep), SHA256: "earlier"}
		require.NoError(t, c.conflicts.onVerdict(clock.Actor{}, late))
	}
	states := map[string]kv.State{}
	for _, entry := range c.shared.listed(kv.JournalOptions{Open: true}) {
		require.Equal(t, kv.Kept, entry.Outcome().State, "it stays on record")
		states[entry.Key] = entry.State
	}
	require.Equal(t, map[string]kv.State{"trapped": kv.Quarantined, "judged": kv.Resolved}, states)
}

// BenchmarkJournalNote adds a conflict to a journal with room and to a full one. Eviction must take
// constant time.
func BenchmarkJournalNote(b *testing.B) {
	for name, entries := range map[string]int{"few": 0, "full": maxJournal} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			ids := make([]string, 2*maxJournal)
			for i := range ids {
				ids[i] = strconv.Itoa(i)
			}
			j := newJournal()
			for i := range entries {
				j.note(kv.Conflict{ID: ids[i]})
			}
			for i := entries; b.Loop(); i++ {
				if entries == 0 && len(j.order) == maxJournal/2 {
					j = newJournal()
				}
				j.note(kv.Conflict{ID: ids[i%len(ids)]})
			}
		})
	}
}

// BenchmarkWindowConfirm sends one frame and confirms one, while many others are in flight.
func BenchmarkWindowConfirm(b *testing.B) {
	for _, under := range []uint64{16, 16384} {
		b.Run(strconv.FormatUint(under, 10)+" under way", func(b *testing.B) {
			b.ReportAllocs()
			var w window
			for i := range under {
				w.add(i, 1, time.Time{})
			}
			for i := under; b.Loop(); i++ {
				w.add(i, 1, time.Time{})
				w.confirm(i - under)
			}
		})
	}
}
