package systemtest_test

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/bus"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/kv"
)

// chunkFiles returns the files of a chunk in the data directories under root.
func chunkFiles(root string, chunk []byte) []string {
	name := contentOf(chunk).Hash
	return must(filepath.Glob(filepath.Join(root, "*", "content", name[:2], name)))
}

func TestChunksAreStoredOnceRepairedAndCollected(t *testing.T) {
	t.Parallel()
	root, ctx := t.TempDir(), t.Context()
	l := lab(t, func(c *kvnode.Config) {
		c.DataDir, c.Content = filepath.Join(root, c.Name), eagerContent()
		c.StaleAfter = time.Minute // a key's home that is slow must not count as unresponsive
	}, "a", "b", "c")
	a, b, value := l.Node("a"), l.Node("b"), noise("film", chunkBytes+300)
	awaitConverged(t, a, b, l.Node("c"))
	createContent(t, a, "media", 2)
	createContent(t, a, "single", 1)
	require.Equal(t, kv.OnDisk, must(a.Table(ctx, "media")).Options.Storage)
	for _, level := range kv.AckLevels() {
		require.Equal(t, 2, must(b.PutFrom(ctx, "media", string(level), bytes.NewReader(value), kv.WithAck(level), kv.IfAbsent())).Copies)
	}
	setKey(t, a, "single", "k", string(value))
	require.Error(t, errOf(a.PutFrom(ctx, "media", "broken", brokenValue(chunkBytes+1))))
	awaitChunks(t, a, 4)

	tail := value[chunkBytes:]
	damaged := chunkFiles(root, tail)[0]
	overwrite(t, damaged, "nobody reads this, so only the scrub can find it")
	await(t, func() bool {
		data, _ := os.ReadFile(damaged)
		return bytes.Equal(data, tail)
	})
	must(a.AlterTable(ctx, "media", kv.TableOptions{Copies: 3}))
	awaitChunks(t, a, 6)
	require.NoError(t, a.DropTable(ctx, "media"))
	awaitChunks(t, a, 2)

	var backup bytes.Buffer
	require.NoError(t, a.Backup(ctx, &backup))
	overwrite(t, chunkFiles(root, tail)[0], "the last copy")
	require.ErrorIs(t, errOf(readAll(clientOf(t, b).OpenValue(ctx, "single", "k"))), kv.ErrContentLost)
	require.ErrorIs(t, errOf(b.Persist(ctx, "single", "k")), kv.ErrContentLost)
	require.ErrorIs(t, a.Backup(ctx, io.Discard), kv.ErrContentLost)
	require.Equal(t, kv.ContentCheck{Keys: 1, NumLacking: 1, Lacking: []kv.KeyCopies{{Key: "k", Wanted: 1}}}, must(clientOf(t, a).CheckContent(ctx, "single")))
	awaitHealth(t, a, http.StatusServiceUnavailable, "lacks 1 of its chunks")
	must(b.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreMerge)))
	requireContent(t, l.Node("c"), "single", "k", value)
	awaitHealth(t, a, http.StatusOK, "the only holder of some chunks")
	require.NoError(t, a.ClearTable(ctx, "single"))
	awaitChunks(t, a, 0)
}

func TestBothSidesOfASplitWriteContent(t *testing.T) {
	t.Parallel()
	logger, log := captureLog()
	l := lab(t, func(c *kvnode.Config) {
		c.Logger, c.Content = logger, eagerContent()
		c.StaleAfter = 15 * time.Second // a has the only copies, so it must not count as down on a busy machine
		if c.Name == "a" {
			c.Content.Slots = "0-255"
		}
	}, "a", "b")
	a, b, ctx := l.Node("a"), l.Node("b"), testContext(t)
	awaitConverged(t, a, b)
	createContent(t, a, "media", 1)
	setKey(t, b, "media", "old", string(noise("old", 200)))
	l.Cut([]string{"a"}, []string{"b"})
	awaitGone(t, a, "b")
	awaitGone(t, b, "a")

	require.ErrorIs(t, errOf(clientOf(t, b).Value(ctx, "media", "old")), kv.ErrContentUnavailable)
	must(a.Delete(ctx, "media", []string{"old"}))
	s := awaitStatus(t, a, func(s kv.Status) bool { return s.Content.CollectionError != "" && s.Content.GarbageBytes == 200 })
	require.Equal(t, []string{"b"}, s.Content.BlockedBy)
	must(a.CreateTable(ctx, "clash", kv.TableOptions{Handler: "max"}))
	createContent(t, b, "clash", 1)
	for name, n := range map[string]*kvnode.Node{"a": a, "b": b} {
		setKey(t, n, "media", "k", string(noise(name, 200)))
		setKey(t, n, "clash", name, string(noise(name, 300)))
	}
	changes := a.Watch(ctx, "clash", kv.Pattern{})

	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	awaitConverged(t, a, b)
	awaitStatus(t, b, func(s kv.Status) bool { return s.Content.Chunks == 0 })
	awaitChunks(t, a, 3)
	require.Len(t, must(b.Get(ctx, "media", "k")).Siblings, 2)
	requireContent(t, a, "clash", "b", noise("b", 300))
	requireContent(t, b, "clash", "a", noise("a", 300))
	require.Nil(t, must(a.Table(ctx, "clash")).Active)
	await(t, func() bool { return strings.Contains(log(), "merged into a content table") })
	for _, err := range changes {
		require.ErrorIs(t, err, kv.ErrNotReady, "the watch would show references")
	}
}

func TestChunksInMemorySurviveARestartAndALeave(t *testing.T) {
	t.Parallel()
	a := open(t, leaving(t, "a"))
	createContent(t, a, "twice", 2)
	createContent(t, a, "once", 1)
	for i := range 8 {
		setKey(t, a, "twice", strconv.Itoa(i), string(noise("twice", 200+i)))
		setKey(t, a, "once", strconv.Itoa(i), string(noise("once", 200+i)))
	}
	cfg := configWithDir(t, "b", "", a.RouteAddr())
	cfg.Content.Slots = "0-255"
	b := open(t, cfg)
	require.Equal(t, 16, awaitStatus(t, b, isReady).Content.Chunks, "it is ready only once it has its chunks")
	closeNode(t, b)

	cfg.Content.Slots = ""
	b = open(t, cfg)
	require.Less(t, awaitStatus(t, b, isReady).Content.Chunks, 16)
	awaitConverged(t, a, b)
	closeNode(t, a)
	for i := range 8 {
		requireContent(t, b, "once", strconv.Itoa(i), noise("once", 200+i))
	}
	awaitStatus(t, b, func(s kv.Status) bool { return len(s.Members) == 1 })
}

func TestStandaloneNodeBringsItsContentAlong(t *testing.T) {
	t.Parallel()
	links := bus.NewLinks()
	t.Cleanup(links.Close)
	start := func(name string, join ...string) *kvnode.Node {
		cfg := configWithDir(t, name, "", join...)
		cfg.Content, cfg.ReadyWait = eagerContent(), 50*time.Millisecond
		cfg.WrapBus = func(c bus.Config) bus.Config { return links.Wrap(name, c) }
		return open(t, cfg)
	}
	links.Cut([]string{"a"}, []string{"b"})
	a := start("a")
	b := start("b", links.Addr("a"))
	must(a.CreateTable(t.Context(), "media", kv.TableOptions{}))
	setKey(t, a, "media", "inline", "so that b has no more keys, and joins a")
	createContent(t, b, "media", 2)
	setKey(t, b, "media", "k", string(noise("k", 200)))
	links.Heal()
	awaitChunks(t, a, 2)
	requireContent(t, a, "media", "k", noise("k", 200))
}

func TestContentTableThatLosesItsNameKeepsItsValues(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content = eagerContent()
	n, ctx := open(t, cfg), t.Context()
	createContent(t, n, "media", 1)
	setKey(t, n, "media", "k", string(noise("k", 200)))
	require.NoError(t, nodetest.Engine(n).Displace(ctx, "media", func() bool { return true }))
	awaitStatus(t, n, func(s kv.Status) bool { return strings.Contains(s.Content.CollectionError, "renamed") })
	require.NoError(t, nodetest.Engine(n).MoveDisplaced(ctx))
	awaitStatus(t, n, func(s kv.Status) bool { return s.Content.CollectionError == "" })
	requireContent(t, n, "media.a", "k", noise("k", 200))
}

func TestNodeThatLostItsStoreKeepsItsContent(t *testing.T) {
	t.Parallel()
	dir, value := t.TempDir(), noise("k", 200)
	store, keepFile := filepath.Join(dir, "store"), filepath.Join(dir, "content.keep")
	cfg := configWithDir(t, "a", dir)
	cfg.Content, cfg.PlainTable, cfg.ReadyWait = eagerContent(), "media", 50*time.Millisecond
	a := open(t, cfg)
	awaitStatus(t, a, isReady)
	setKey(t, a, "media", "k", string(value))
	closeNode(t, a)

	require.NoError(t, os.Rename(store, store+".moved"))
	require.ErrorIs(t, errOf(kvnode.Open(t.Context(), cfg)), kvnode.ErrStore)
	require.NoError(t, os.Remove(store+".used"))
	a = open(t, cfg)
	awaitStatus(t, a, func(s kv.Status) bool {
		return s.Content != nil && strings.Contains(s.Content.CollectionError, "lost keys")
	})
	closeNode(t, a)
	require.NoError(t, os.RemoveAll(store))
	require.NoError(t, os.Rename(store+".moved", store))
	a = open(t, cfg)
	requireContent(t, a, "media", "k", value)
	require.Contains(t, awaitStatus(t, a, isReady).Disc, keepFile)
	require.NoError(t, os.Remove(keepFile))
	require.NotContains(t, awaitStatus(t, a, isReady).Disc, keepFile)

	other := t.TempDir()
	require.NoError(t, os.CopyFS(filepath.Join(other, "content"), os.DirFS(filepath.Join(dir, "content"))))
	b := open(t, configWithDir(t, "b", other, a.RouteAddr()))
	awaitStatus(t, b, func(s kv.Status) bool { return s.Ready && !strings.Contains(s.Disc, "content.keep") })
}

func TestRefusalOfAContentKeyFileNamesItsFlaw(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content.KeyFile = filepath.Join(t.TempDir(), "key")
	for text, want := range map[string]string{"\n": "is empty", "a\nb": "several lines", "a ": "has spaces", "a\tb": "invisible"} {
		require.NoError(t, os.WriteFile(cfg.Content.KeyFile, []byte(text), 0o600))
		require.ErrorContains(t, errOf(kvnode.Open(t.Context(), cfg)), want)
	}
}
