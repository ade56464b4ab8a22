package engine_test

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/engine/enginetest"
	"github.com/kvnode/kvnode/internal/base/caller"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	journallog "github.com/kvnode/kvnode/internal/features/journal"
	"github.com/kvnode/kvnode/kv"
)

// openFields returns nodes with the three-way table carts, whose handler reports overlaps.
func openFields(t *testing.T, change func(*engine.Config), names ...string) *enginetest.Cluster {
	t.Helper()
	c := enginetest.NewCluster(t, 1)
	for _, name := range names {
		require.NoError(t, c.Start(name, change).AwaitReady(t.Context()))
	}
	c.Pass(time.Second)
	create(t, c.Node("a"), "carts", "")
	activateAs(t, c.Node("a"), "fields", "fields")
	put(t, c.Node("a"), "carts", "k", `{"x":0,"y":0}`)
	c.Pass(5 * time.Second)
	return c
}

func withDefaults(*engine.Config) {}

// withTablesOnDisk gives the nodes disks, and puts new tables there. Only their conflicts reach a journal's files.
func withTablesOnDisk(change func(*engine.Config)) func(*engine.Config) {
	disks := map[string]*enginetest.Disk{"a": {}, "b": {}}
	return func(cfg *engine.Config) {
		cfg.Storage, cfg.Disk = kv.OnDisk, disks[cfg.Name]
		change(cfg)
	}
}

// writeAs writes a value as a user, on top of a read, and returns the context for that user's next write.
func writeAs(t *testing.T, user string, at *enginetest.Node, read, value string) string {
	t.Helper()
	w, err := at.Put(caller.WithUser(t.Context(), user), "carts", []kv.KV{{Key: "k", Value: []byte(value)}}, kv.WithContext(read))
	require.NoError(t, err)
	return w.Contexts[0]
}

func withOverlaps(t *testing.T, n *enginetest.Node) []kv.Conflict {
	t.Helper()
	all, err := n.Conflicts(t.Context(), kv.OnlyOverlaps())
	require.NoError(t, err)
	return all
}

// describeDetails returns the first overlap of a conflict as one line.
func describeDetails(t *testing.T, n *enginetest.Node, id string) string {
	t.Helper()
	conflict, err := n.Conflict(t.Context(), id)
	require.NoError(t, err)
	require.NotEmpty(t, conflict.Details)
	o := conflict.Details[0]
	line := fmt.Appendf(nil, "%s was %s:", o.Place, o.Base.Value)
	for _, side := range o.Sides {
		line = fmt.Appendf(line, " %s by %s on %s,", side.Value, side.Author.User, side.Author.Node)
	}
	return string(line) + " is " + string(o.Result.Value)
}

// overlapAtX lets anna and bob change x at once, at the node a and at the given one.
func overlapAtX(t *testing.T, c *enginetest.Cluster, bobsNode string) {
	t.Helper()
	read := get(t, c.Node("a"), "k").Context
	writeAs(t, "anna", c.Node("a"), read, `{"x":1,"y":0}`)
	c.Pass(time.Millisecond)
	writeAs(t, "bob", c.Node(bobsNode), read, `{"x":2,"y":2}`)
}

func TestWhatLostIsInTheJournalHoweverTheConflictIsOverwritten(t *testing.T) {
	for name, overwrite := range map[string]func(context.Context, *enginetest.Node) error{
		"a put without a context": func(ctx context.Context, n *enginetest.Node) error { return n.Set(ctx, "carts", "k", []byte("{}")) },
		"an update": func(ctx context.Context, n *enginetest.Node) error {
			_, err := n.Update(ctx, "carts", "k", func(kv.Entry) ([]byte, error) { return []byte("{}"), nil })
			return err
		},
		"settling": func(ctx context.Context, n *enginetest.Node) error {
			_, err := n.Settle(ctx, "carts")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := openFields(t, withDefaults, "a", "b", "c")
				overlapAtX(t, c, "b")
				require.NoError(t, overwrite(t.Context(), c.Node("c")))
				require.Len(t, withOverlaps(t, c.Node("c")), 1, "at once")
				c.Pass(5 * time.Second)
				var counted uint64
				for _, name := range c.Names() {
					found := withOverlaps(t, c.Node(name))
					require.Len(t, found, 1, name)
					require.False(t, found[0].Open)
					require.Equal(t, []string{"/x"}, found[0].Overlaps)
					require.JSONEq(t, `{"x":1,"y":0}`, string(found[0].Versions[0].Value), name)
					counted += c.Node(name).JournalStats().Overlaps["carts"]
				}
				require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on b, is 2", describeDetails(t, c.Node("c"), withOverlaps(t, c.Node("c"))[0].ID))
				require.EqualValues(t, 1, counted)
				require.Equal(t, 1, c.Count(engine.EventOverlaps))
			})
		})
	}
}

func TestEditThatLostAndWasReplacedIsInEveryJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b", "c")
		a := c.Node("a")
		read := get(t, a, "k").Context
		writeAs(t, "bob", c.Node("b"), read, `{"x":2,"y":0}`)
		c.Pass(time.Millisecond)
		read = writeAs(t, "anna", a, read, `{"x":1,"y":0}`)
		writeAs(t, "anna", a, read, `{"x":0,"y":1}`)
		c.Pass(5 * time.Second)
		for _, name := range c.Names() {
			conflict, err := c.Node(name).Conflict(t.Context(), get(t, a, "k").Conflict)
			require.NoError(t, err)
			require.Len(t, conflict.Edits, 1, name)
			require.JSONEq(t, `{"x":1,"y":0}`, string(conflict.Edits[0].Value))
			require.Equal(t, &kv.Author{Node: "a", User: "anna"}, conflict.Edits[0].Author)
		}
	})
}

func TestOverlapsOfCallsThatAreNotListedAreDescribed(t *testing.T) {
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a")
		a, padding := c.Node("a"), strings.Repeat("p", 1<<20)
		put(t, a, "carts", "k", `{"p":"`+padding+`","x":0}`)
		read := get(t, a, "k").Context
		for i, user := range []string{"anna", "bob", "carl"} {
			writeAs(t, user, a, read, fmt.Sprintf(`{"p":"%s","x":%d}`, padding, i+1))
		}
		entry := get(t, a, "k")
		require.Equal(t, []string{"/x"}, entry.Overlaps, "both calls have it")
		require.Equal(t, 1, entry.NumOverlaps)
		conflict, err := a.Conflict(t.Context(), entry.Conflict)
		require.NoError(t, err)
		require.Len(t, conflict.Calls, 1)
		require.Len(t, conflict.Details, 2)
		require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on a, is 2", describeDetails(t, a, entry.Conflict))
	})
}

func TestOverlapsStayWhenAnotherHandlerResolvesTheConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a")
		a := c.Node("a")
		overlapAtX(t, c, "a")
		id := get(t, a, "k").Conflict
		activateAs(t, a, "sum", "sum")
		require.Zero(t, get(t, a, "k").NumOverlaps)
		found := withOverlaps(t, a)
		require.Len(t, found, 1)
		require.True(t, found[0].EarlierOverlaps)
		require.Equal(t, "sum", found[0].Plugin)
		require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on a, is 2", describeDetails(t, a, id))
	})
}

func TestJournalOutlivesItsProcessUntilTheTableIsDropped(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		onDisk := func(cfg *engine.Config) {
			if cfg.CloseAfter = time.Second; cfg.Name == "a" {
				cfg.Journal = journallog.Open(journallog.Config{Dir: dir})
			}
		}
		c := openFields(t, withTablesOnDisk(onDisk), "a", "b")
		forkIn(t, c.Node("a"), "carts", "plain")
		c.Pass(2 * time.Second)
		put(t, c.Node("a"), "carts", "plain", "{}")
		overlapAtX(t, c, "b")
		id := get(t, c.Node("a"), "k").Conflict
		require.Equal(t, journallog.Merged, rankOnDisk(dir, id), "before anything can overwrite it")
		put(t, c.Node("a"), "carts", "k", "{}")
		c.Restart("b")
		c.Pass(time.Minute)
		require.Positive(t, c.Count(engine.EventRetired))
		c.Crash("a")
		a := c.Start("a", onDisk)
		c.Pass(5 * time.Second)

		require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on b, is 2", describeDetails(t, a, id))
		all := journal(t, a)
		require.Equal(t, []string{"k", "plain"}, []string{all[0].Key, all[1].Key})
		require.Equal(t, "1", string(all[1].Versions[0].Value))
		older, err := a.Conflicts(t.Context(), kv.OlderThan(id[:6]), kv.Briefly())
		require.NoError(t, err)
		require.Equal(t, []kv.Conflict{all[1].WithoutValues()}, older)

		require.NoError(t, a.DropTable(t.Context(), "carts"))
		c.Pass(2 * time.Second)
		require.Empty(t, journal(t, a))
		files, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Empty(t, files)
	})
}

// rankOnDisk returns what a process that started now would find of a conflict.
func rankOnDisk(dir, id string) journallog.Rank {
	h, _ := journallog.Open(journallog.Config{Dir: dir}).Find(id)
	return h.Rank
}

func TestConflictsWithoutOverlapsEvictNoneWith(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a")
		a := c.Node("a")
		overlapAtX(t, c, "a")
		put(t, a, "carts", "k", "{}")
		create(t, a, "others", "")
		for i := range 4100 {
			forkIn(t, a, "others", fmt.Sprint("k", i))
		}
		all := journal(t, a)
		require.Len(t, all, 4096+1)
		require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on a, is 2", describeDetails(t, a, all[4096].ID))
	})
}

func TestOverlapsAreAllCountedAndLoggedAtALimitedRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a")
		for range 25 {
			overlapAtX(t, c, "a")
			put(t, c.Node("a"), "carts", "k", `{"x":0,"y":0}`)
		}
		c.Pass(time.Second)
		require.EqualValues(t, 25, c.Node("a").JournalStats().Overlaps["carts"])
		require.Equal(t, 10, c.Count(engine.EventOverlaps))
	})
}

func TestWriteThatIsForwardedToItsHomeKeepsItsUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withDefaults, "a", "b")
		for _, name := range c.Names() { // one of them is not the home
			n := c.Node(name)
			read := get(t, n, "k").Context
			_, err := n.Put(caller.WithUser(t.Context(), "anna"), "carts", []kv.KV{{Key: "k", Value: []byte(`{"x":1}`)}}, kv.IfUnchanged(read))
			require.NoError(t, err)
			writeAs(t, "", n, read, `{"x":2}`)
			conflict, err := n.Conflict(t.Context(), get(t, n, "k").Conflict)
			require.NoError(t, err)
			require.ElementsMatch(t, []string{"anna", ""}, []string{conflict.Versions[0].Author.User, conflict.Versions[1].Author.User}, name)
			put(t, n, "carts", "k", `{"x":0}`)
		}
	})
}

func TestPlanThatUsesTooMuchFuelFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openFields(t, withDefaults, "a").Node("a")
		put(t, a, "carts", "expensive", "{}")
		read := get(t, a, "expensive").Context
		for calls, want := range []kv.State{kv.Single, kv.Resolved, kv.Resolved, kv.Failed} {
			put(t, a, "carts", "expensive", fmt.Sprintf(`{"%d":1}`, calls), kv.WithContext(read))
			require.Equal(t, want, get(t, a, "expensive").State, calls)
		}
		require.Contains(t, get(t, a, "expensive").Reason, "50 billion")
	})
}

func TestKeyIsSettledBeforeItsSiblingsReachTheLimitInBytes(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		a, padding := openFields(t, withDefaults, "a").Node("a"), strings.Repeat("p", 6<<20)
		read := get(t, a, "k").Context
		for i := range 4 {
			writeAs(t, "", a, read, fmt.Sprintf(`{"%d":1,"p":"%s","x":0,"y":0}`, i, padding))
		}
		require.JSONEq(t, `{"0":1,"1":1,"2":1,"3":1,"p":"","x":0,"y":0}`, strings.Replace(string(get(t, a, "k").Value), padding, "", 1))
	})
}

func TestListingIsBoundedByWhatItReturnsAndReplayIsNot(t *testing.T) {
	testsize.SkipUnlessFull(t)
	testsize.SkipUnderRace(t)
	synctest.Test(t, func(t *testing.T) {
		a, padding := openFields(t, withDefaults, "a").Node("a"), strings.Repeat("p", 1<<20)
		for range 5 {
			put(t, a, "carts", "k", `{"p":"`+padding+`","x":0}`)
			read := get(t, a, "k").Context
			writeAs(t, "", a, read, `{"p":"`+padding+`","x":1}`)
			writeAs(t, "", a, read, `{"p":"`+padding+`","x":2}`)
			get(t, a, "k")
		}
		all, size := withOverlaps(t, a), 0
		for i := range all {
			size += journallog.Size(&all[i])
		}
		require.LessOrEqual(t, size, journallog.MaxLoadedBytes)
		require.False(t, all[0].Brief)
		require.True(t, all[4].Brief)
		replayed, err := a.Replay(t.Context(), kv.ReplayQuery{Table: "carts"})
		require.NoError(t, err)
		require.Len(t, replayed, 5)
	})
}

func TestEvictedOverlapsAreStillListedAndNotCountedAgain(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := openFields(t, withTablesOnDisk(func(cfg *engine.Config) {
			cfg.Journal = journallog.Open(journallog.Config{Dir: dir, MaxBytes: 1 << 14})
		}), "a")
		a := c.Node("a")
		overlapAtX(t, c, "a")
		id := get(t, a, "k").Conflict
		for i := 0; a.JournalStats().Evicted == 0; i++ {
			require.Less(t, i, 100)
			put(t, a, "carts", "other", `{"x":0}`)
			read := get(t, a, "other").Context
			put(t, a, "carts", "other", `{"x":1}`, kv.WithContext(read))
			put(t, a, "carts", "other", `{"x":2}`, kv.WithContext(read))
			get(t, a, "other")
			c.Pass(time.Second)
		}
		before, all := a.JournalStats(), withOverlaps(t, a)
		require.Equal(t, id, all[len(all)-1].ID)
		require.Equal(t, []string{"/x"}, all[len(all)-1].Overlaps)
		require.Equal(t, "/x was 0: 1 by anna on a, 2 by bob on a, is 2", describeDetails(t, a, id))
		c.Pass(time.Second)
		require.Equal(t, before, a.JournalStats())
		require.Equal(t, id, withOverlaps(t, a)[len(all)-1].ID)
	})
}
