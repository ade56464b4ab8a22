package journal_test

import (
	"bytes"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/clock"
	"github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

var rewrite = flag.Bool("rewrite", false, "write the sample of the format again")

// rig is a log with a clock, and a disk that can be full.
type rig struct {
	*journal.Log

	t        *testing.T
	cfg      journal.Config
	now      time.Time
	isLow    bool
	reports  []error
	position int64
}

func newRig(t *testing.T, cfg journal.Config) *rig {
	t.Helper()
	r := &rig{t: t, cfg: cfg, now: time.Now()}
	r.cfg.Dir, r.cfg.Now, r.cfg.IsLow = filepath.Join(t.TempDir(), "journal"), func() time.Time { return r.now }, func() bool { return r.isLow }
	r.cfg.Report = func(err error) { r.reports = append(r.reports, err) }
	r.reopen()
	return r
}

// reopen is the start of a process, after one that has had no time to clean up.
func (r *rig) reopen() {
	r.Log = journal.Open(r.cfg)
	r.t.Cleanup(r.Maintain)
}

// noise returns bytes that cannot be compressed.
func noise(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

func (r *rig) add(id, table string, rank journal.Rank, size int) {
	r.position++
	r.now = r.now.Add(time.Millisecond)
	r.Add(journal.Head{ID: id, Table: table, Key: "k", Epoch: 1, Position: r.position, Rank: rank}, &kv.Conflict{Value: noise(size)}, true)
}

// ids lists the entries that can be read, oldest first.
func (r *rig) ids() (ids []string) {
	for h := range r.Before(journal.Head{Position: math.MaxInt64}) {
		if _, ok := r.Load(h.ID, true); ok {
			ids = append(ids, h.ID)
		}
	}
	slices.Reverse(ids)
	return ids
}

func (r *rig) files() (paths []string, size int64) {
	paths, err := filepath.Glob(filepath.Join(r.cfg.Dir, "*"))
	require.NoError(r.t, err)
	for _, path := range paths {
		info, err := os.Stat(path)
		require.NoError(r.t, err)
		size += info.Size()
	}
	return paths, size
}

func sample() kv.Conflict {
	at := time.UnixMilli(1_700_000_000_000).UTC()
	v := kv.Version{
		Value: []byte(`{"x":1}`), Stamp: clock.TimestampOf(at), Time: at, Actor: clock.ActorFrom([16]byte{1}), Dot: "01000000:1",
		Expires: at.Add(time.Hour), Author: &kv.Author{Node: "a", User: "anna"},
	}
	empty, deleted := v, v
	empty.Value, deleted.Value, deleted.Deleted = []byte{}, nil, true
	return kv.Conflict{
		ID: "3f2a", Table: "carts", Key: "k\xff", Versions: []kv.Version{v, deleted}, Base: &empty, New: true, State: kv.Resolved, Verdict: "value",
		Value: v.Value, Reason: "why", Plugin: "json-merge", SHA256: "abc", Fuel: 7, Took: 8, Merger: "a", Restarted: "b", Time: at, Type: kv.StringValue,
		NumCalls: 2, ThreeWay: true, Overlaps: []string{"", "/x"}, NumOverlaps: 3, Config: "{}", MergedAt: "c", Edits: []kv.Version{v},
		Calls: []kv.MergeCall{{Versions: []kv.Version{v, v}, Base: &v, New: true, Verdict: "value", Value: v.Value, Merged: 1, Overlaps: []string{"/x"}, NumOverlaps: 1}},
		Details: []kv.Overlap{{
			Place: "/x", Call: 1, Base: kv.Excerpt{Absent: true}, Result: kv.Excerpt{Version: kv.Version{Value: []byte("1")}, At: "/x"},
			Sides: []kv.Excerpt{{Version: v, At: "/y", Cut: true, Merged: true}},
		}},
	}
}

// The folder testdata/1 must never change once a release has written that format.
func TestEntryIsReadAsItWasAddedAlsoFromTheSampleOfTheFormat(t *testing.T) {
	r, want := newRig(t, journal.Config{MaxAge: math.MaxInt64}), sample()
	head := journal.Head{ID: want.ID, Table: want.Table, Key: want.Key, Epoch: 2, Position: 5, Handler: 6, Rank: journal.Merged}
	r.Add(head, &want, true)
	r.End(want.ID, kv.Settled)
	r.Maintain()
	if *rewrite {
		require.NoError(t, os.CopyFS("testdata/1", os.DirFS(r.cfg.Dir)))
	}
	released := newRig(t, r.cfg)
	require.NoError(t, os.CopyFS(released.cfg.Dir, os.DirFS("testdata/1")))
	head.End = kv.Settled
	for _, r := range []*rig{r, released} {
		r.reopen()
		found, _ := r.Find(want.ID)
		require.Equal(t, head, found)
		got, _ := r.Load(want.ID, true)
		require.Equal(t, want, got)
		got, _ = r.Load(want.ID, false)
		require.Equal(t, want.WithoutValues(), got.WithoutValues())
	}
}

// The folder testdata/devices has format 1 with the fields that 0.2.0 has added, and must never change either.
func TestDeviceOfAnAuthorAndDiscardedSiblingsAreKept(t *testing.T) {
	r, want := newRig(t, journal.Config{MaxAge: math.MaxInt64}), sample()
	want.Versions[0].Author, want.Discarded = &kv.Author{User: "anna", Device: "0102"}, true
	r.Add(journal.Head{ID: want.ID, Table: want.Table, Key: want.Key, Rank: journal.Merged}, &want, true)
	r.Maintain()
	if _, err := os.Stat("testdata/devices"); *rewrite && err != nil {
		require.NoError(t, os.CopyFS("testdata/devices", os.DirFS(r.cfg.Dir)))
	}
	released := newRig(t, r.cfg)
	require.NoError(t, os.CopyFS(released.cfg.Dir, os.DirFS("testdata/devices")))
	for _, r := range []*rig{r, released} {
		r.reopen()
		got, _ := r.Load(want.ID, true)
		require.Equal(t, want, got)
	}
}

func TestEntryIsNotReplacedByOneThatKnowsLess(t *testing.T) {
	r := newRig(t, journal.Config{})
	for size, rank := range []journal.Rank{journal.Plain, journal.Heard, journal.Merged, journal.Heard, journal.Plain} {
		r.add("x", "t", rank, size)
	}
	r.reopen()
	got, _ := r.Load("x", true)
	require.Len(t, got.Value, 2)
	require.Equal(t, []string{"x"}, r.ids())
}

func TestFilesAreBoundedAndEntriesWithOverlapsGoLast(t *testing.T) {
	const bound = 256 << 10
	r := newRig(t, journal.Config{MaxBytes: bound})
	r.add("first", "t", journal.Merged, 1000)
	for i := range 300 {
		r.add(fmt.Sprint("plain", i), "t", journal.Plain, 1000)
	}
	_, size := r.files()
	require.Less(t, size, int64(bound/4+2000))
	require.Subset(t, r.ids(), []string{"first", "plain299"})
	for i := range 300 {
		r.add(fmt.Sprint("merged", i), "t", journal.Merged, 1000)
		_, size := r.files()
		require.LessOrEqual(t, size, int64(bound))
	}
	r.reopen()
	ids := r.ids()
	require.Greater(t, len(ids), 150)
	require.Equal(t, fmt.Sprint("merged", 300-len(ids)), ids[0])
	require.Empty(t, r.reports)

	r.add("larger than the bound", "t", journal.Merged, bound)
	require.Equal(t, append(ids, "larger than the bound"), r.ids(), "it stays in memory, and evicts nothing")
}

func TestVersionsOfALargeDocumentTakeLittleMoreThanOne(t *testing.T) {
	r, c := newRig(t, journal.Config{}), &kv.Conflict{}
	var document []byte
	for i, b := range noise(30_000) {
		document = fmt.Appendf(document, `{"id":%d,"name":"item %x"},`, i, b)
	}
	for i := range 4 {
		c.Versions = append(c.Versions, kv.Version{Value: bytes.Replace(document, fmt.Appendf(nil, ":%d,", 5000*i), []byte(":-1,"), 1)})
	}
	r.Add(journal.Head{ID: "x", Table: "t", Rank: journal.Merged}, c, true)
	require.Less(t, r.FileBytes(), int64(len(document)))
}

func TestOldEntriesGoAlsoFromAnIdleLog(t *testing.T) {
	r := newRig(t, journal.Config{MaxAge: 16 * time.Hour})
	r.add("old", "t", journal.Merged, 10)
	r.now = r.now.Add(2 * time.Hour)
	r.add("new", "t", journal.Merged, 10)
	r.now = r.now.Add(15 * time.Hour)
	r.Maintain()
	require.Equal(t, []string{"new"}, r.ids())
	r.now = r.now.Add(2 * time.Hour)
	r.Maintain()
	paths, _ := r.files()
	require.Empty(t, paths)
}

func TestAgeOfAFileIsByTheNodesEarliestClock(t *testing.T) {
	const year = 365 * 24 * time.Hour
	earliest := time.Now().Add(year) // so the system, which dates the files, is a year behind
	r := newRig(t, journal.Config{Earliest: func(time.Duration) time.Time { return earliest }})
	r.now = earliest
	r.add("x", "t", journal.Merged, 10)
	r.Maintain()
	r.now = r.now.Add(year)
	r.reopen()
	r.Maintain()
	require.Equal(t, []string{"x"}, r.ids())
	earliest = r.now
	r.Maintain()
	require.Empty(t, r.ids())
}

func TestDropRemovesATablesFilesAndAMoveDoesNot(t *testing.T) {
	r := newRig(t, journal.Config{})
	for _, table := range []string{"dropped", "moved", "kept"} {
		r.add(table, table, journal.Merged, 10)
	}
	epochs := map[string]uint64{"dropped": 2, "moved": 2, "kept": 1}
	r.Move("moved", 1, 2)
	r.SetEpochs(epochs)
	r.add("late", "dropped", journal.Merged, 10)
	r.Maintain()
	paths, _ := r.files()
	require.Len(t, paths, 2)
	r.reopen()
	r.SetEpochs(epochs)
	require.Equal(t, []string{"moved", "kept"}, r.ids())
}

func TestEntriesWaitInMemoryWhileTheDiskFails(t *testing.T) {
	for name, setFailing := range map[string]func(*rig, bool){
		"full": func(r *rig, is bool) { r.isLow = is },
		"unwritable": func(r *rig, is bool) {
			if require.NoError(t, os.RemoveAll(r.cfg.Dir)); is {
				require.NoError(t, os.WriteFile(r.cfg.Dir, nil, 0o600))
			}
		},
	} {
		r := newRig(t, journal.Config{})
		setFailing(r, true)
		for _, id := range []string{"x", "y"} {
			r.add(id, "t", journal.Merged, 10)
			r.now = r.now.Add(time.Minute)
			r.Maintain()
		}
		require.Equal(t, []string{"x", "y"}, r.ids(), name)
		require.Len(t, r.reports, 1, name)
		setFailing(r, false)
		r.now = r.now.Add(time.Minute)
		r.Maintain()
		r.reopen()
		require.Equal(t, []string{"x", "y"}, r.ids(), name)
	}
}

func TestDamageAnywhereCostsOnlyOneEntry(t *testing.T) {
	r := newRig(t, journal.Config{})
	r.add("x", "t", journal.Merged, 10)
	_, sizeOfFirst := r.files()
	r.add("y", "t", journal.Merged, 10)
	r.add("other", "u", journal.Merged, 10)
	paths, _ := r.files()
	whole, err := os.ReadFile(paths[0])
	require.NoError(t, err)
	for at := range whole {
		flipped := slices.Clone(whole)
		flipped[at] ^= 0x40
		for _, damaged := range [][]byte{flipped, whole[:at]} {
			require.NoError(t, os.WriteFile(paths[0], damaged, 0o600))
			r.reopen()
			ids := r.ids()
			require.Len(t, slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id != "other" }), 1)
			isWhole := len(damaged) == len(whole)
			require.Equal(t, int64(at) >= sizeOfFirst || isWhole && at < len("kvnode journal 1\n"), slices.Contains(ids, "x"), at)
			require.Equal(t, isWhole && int64(at) < sizeOfFirst, slices.Contains(ids, "y"), at)
		}
	}
	require.NotEmpty(t, r.reports)
}

func TestTablesInMemoryAreKeptOffTheDisk(t *testing.T) {
	r := newRig(t, journal.Config{})
	for i := range 70 {
		r.Add(journal.Head{ID: fmt.Sprint("x", i), Table: "t", Position: int64(i), Rank: journal.Merged}, &kv.Conflict{Value: noise(1 << 20)}, false)
	}
	r.Maintain()
	paths, _ := r.files()
	require.Empty(t, paths)
	require.Len(t, r.ids(), 63, "64 MiB")
}

func TestDamagedFileDoesNotOutliveItsTable(t *testing.T) {
	for entries := 1; entries <= 2; entries++ {
		r := newRig(t, journal.Config{})
		for i := range entries {
			r.add(fmt.Sprint("x", i), "t", journal.Merged, 300<<10)
		}
		paths, _ := r.files()
		b, err := os.ReadFile(paths[0])
		require.NoError(t, err)
		b[25] ^= 1
		require.NoError(t, os.WriteFile(paths[0], b, 0o600))
		r.reopen()
		require.Len(t, r.ids(), entries-1)
		require.ErrorContains(t, r.reports[0], fmt.Sprint((len(b)-len("kvnode journal 1\n"))/entries, " bytes"))
		r.SetEpochs(map[string]uint64{"t": 2})
		r.Maintain()
		paths, _ = r.files()
		require.Empty(t, paths)
	}
}

func TestLargeVersionsWithScatteredEditsTakeTheSpaceOfOne(t *testing.T) {
	r, base := newRig(t, journal.Config{}), noise(4<<20)
	c := kv.Conflict{Base: &kv.Version{Value: base}, Value: base[:1<<20]}
	for side := range 3 {
		value := slices.Clone(base)
		for at := side; at < len(base); at += 200_001 {
			value = slices.Insert(value, at, 'x', byte(side))
		}
		c.Versions = append(c.Versions, kv.Version{Value: value})
	}
	r.Add(journal.Head{ID: "x", Table: "t", Rank: journal.Merged}, &c, true)
	require.Less(t, r.FileBytes(), int64(len(base)*21/20))
	got, ok := r.Load("x", true)
	require.True(t, ok)
	require.True(t, bytes.Equal(base, got.Base.Value) && bytes.Equal(c.Value, got.Value))
	require.True(t, slices.EqualFunc(c.Versions, got.Versions, func(a, b kv.Version) bool { return bytes.Equal(a.Value, b.Value) }))
}

func TestEvictionsAreReportedAndTheirEntriesEvictNoOthers(t *testing.T) {
	var reported []uint64
	r := newRig(t, journal.Config{MaxBytes: 1 << 20, OnEvicted: func(n uint64) { reported = append(reported, n) }})
	for i := range 20 {
		r.add(fmt.Sprint("x", i), "t", journal.Merged, 100<<10)
	}
	kept := r.ids()
	require.EqualValues(t, 20-len(kept), r.NumEvicted())
	r.now = r.now.Add(time.Minute)
	r.Maintain()
	require.Equal(t, []uint64{1, r.NumEvicted() - 1}, reported)

	r.add("x0", "t", journal.Merged, 100<<10)
	require.Equal(t, append(slices.Clone(kept), "x0"), r.ids())
	r.SetEpochs(map[string]uint64{"t": 2})
	require.Empty(t, r.ids())
	require.EqualValues(t, 20-len(kept), r.NumEvicted())
}

func TestEntriesThatCannotBeWrittenAreAProblemUntilTheyAre(t *testing.T) {
	r := newRig(t, journal.Config{})
	r.isLow = true
	r.add("x", "t", journal.Merged, 10)
	require.ErrorContains(t, r.Problem(), "would lose 1 of")
	r.Close()
	require.ErrorContains(t, r.reports[len(r.reports)-1], "loses 1 of")
	r.isLow = false
	r.Close()
	require.NoError(t, r.Problem())
	r.reopen()
	require.Equal(t, []string{"x"}, r.ids())
}
