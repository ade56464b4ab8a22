package systemtest_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/engine"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/features/content/source"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
	"github.com/kvnode/kvnode/rest"
)

const chunkBytes = 1 << 20

// noise returns bytes that depend only on the arguments.
func noise(seed string, size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(seed))).Read(b)
	return b
}

func contentOf(value []byte) *kv.Content {
	return &kv.Content{Hash: fmt.Sprintf("%x", sha256.Sum256(value)), Size: int64(len(value))}
}

// eagerContent makes a node collect, repair and scrub all the time.
func eagerContent() kvnode.ContentConfig {
	return kvnode.ContentConfig{Grace: 20 * time.Millisecond, Interval: 100 * time.Millisecond, ScrubPeriod: time.Second}
}

func createContent(t *testing.T, n *kvnode.Node, table string, copies int) {
	t.Helper()
	require.NoError(t, errOf(n.CreateTable(t.Context(), table, kv.TableOptions{Copies: copies})))
}

func readAll(from io.ReadSeekCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer func() { _ = from.Close() }()
	return io.ReadAll(from)
}

func requireContent(t *testing.T, s kv.ContentStore, table, key string, want []byte) {
	t.Helper()
	got, err := readAll(s.OpenValue(t.Context(), table, key))
	require.NoError(t, err)
	require.True(t, bytes.Equal(want, got), "key %s has other bytes", key)
}

// awaitChunks waits until the reachable members have this many chunks together, and lack none.
func awaitChunks(t *testing.T, n *kvnode.Node, want int) {
	t.Helper()
	retryUntil(t, nil, func() error {
		all, err := n.ContentStatus(t.Context())
		chunks, isSettled := 0, err == nil
		for _, s := range all {
			chunks, isSettled = chunks+s.Chunks, isSettled && s.Missing == 0 && !s.Repairing
		}
		if chunks != want || !isSettled {
			return fmt.Errorf("want %d chunks: %+v", want, all)
		}
		return nil
	})
}

// requireHidden checks that a result names a value by its hash, and has no reference in it.
func requireHidden(t *testing.T, result any, value []byte) {
	t.Helper()
	text := string(must(json.Marshal(result)))
	require.Contains(t, text, contentOf(value).Hash)
	require.NotContains(t, text, "/2t2cmVm", "that is how a reference starts in base64")
}

func TestContentTableOnOneNode(t *testing.T) {
	t.Parallel()
	n := open(t, local(t, "a"))
	require.Nil(t, awaitStatus(t, n, isReady).Content, "nothing is opened before the first content table")
	for table, test := range map[string]func(*testing.T, *kvnode.Node, string){
		"sizes": contentOfAnySizeComesBack, "large": largeContentIsStreamed, "ranges": contentIsReadInRanges,
		"interrupted": interruptedUploadChangesNothing, "hidden": referencesAreHidden, "forged": referencesCannotBeForged,
		"conflicts": contentConflictsEnd,
		"replaced":  callsFailIfTheKindChanges,
		"renamed":   referencesMoveOnlyIntoAContentTable,
		"position":  putWaitsOnlyForItsOwnKey,
		"base":      baseIsNotPartOfTheContent,
	} {
		t.Run(table, func(t *testing.T) {
			createContent(t, n, table, 2)
			test(t, n, table)
		})
	}
}

func contentOfAnySizeComesBack(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	c := clientOf(t, n)
	for _, size := range []int{0, 128, 129, chunkBytes, chunkBytes + 1} {
		value := noise(table, size)
		written := must(c.PutFrom(t.Context(), table, "k", bytes.NewReader(value)))
		require.Equal(t, size > 128, written.Copies == 1)
		requireContent(t, n, table, "k", value)
		e := must(c.Get(t.Context(), table, "k"))
		require.Equal(t, contentOf(value), e.Content)
		require.Equal(t, e.Content, contentOf(e.Value))
		require.Equal(t, 1, must(c.Count(t.Context(), table, kv.Query{Content: e.Content.Hash})))
	}
	must(n.Update(t.Context(), table, "k", func(e kv.Entry) ([]byte, error) { return e.Value[:200], nil }))
	require.Equal(t, 1, must(n.Expire(t.Context(), table, "k", time.Hour)).Copies)
	require.Equal(t, noise(table, 200), must(c.GetMany(t.Context(), table, []string{"k"}))[0].Value)
	require.Len(t, must(n.Put(t.Context(), table, []kv.KV{{Key: "l"}, {Key: "l", Value: noise(table, 200)}})).Contexts, 2)
	require.EqualValues(t, 200+2*(1+96), must(n.Table(t.Context(), table)).Bytes, "one chunk, and two keys with references")
}

func largeContentIsStreamed(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	value, ctx := noise(table, kv.MaxValueBytes+1), t.Context()
	r := serveReplica(t, kvnode.ReplicaConfig{Name: "r", Follow: []string{n.HTTPAddr()}})
	require.NoError(t, r.AwaitTables(ctx, table))
	require.False(t, must(r.client.PutFrom(ctx, table, "k", bytes.NewReader(value))).Late)
	require.True(t, bytes.Equal(value, must(readAll(r.client.OpenValue(ctx, table, "k")))))
	must(r.PutFrom(ctx, table, "l", bytes.NewReader(value)))
	requireContent(t, r, table, "l", value)
	require.Equal(t, "no", sendRaw(t, n, "HEAD /v1/tables/"+table+"/keys/k").header.Get("X-Accel-Buffering"))
	require.Zero(t, must(r.client.Status(ctx)).Keys, "the replica has no copy")
	for _, s := range []kv.Store{n, r} {
		e, err := s.Get(ctx, table, "k")
		require.ErrorIs(t, err, kv.ErrValueTooLarge)
		requireHidden(t, e, value)
	}
	require.ErrorIs(t, errOf(r.Value(ctx, table, "k")), kv.ErrValueTooLarge)
	require.Contains(t, sendRaw(t, n, "PUT /v1/tables/"+table+"/keys/k?expires=2100-01-01T00:00:00Z "+string(value)).body, "use ?ttl=")

	require.NoError(t, r.DropTable(ctx, table))
	for _, s := range []kv.ContentStore{n, r} {
		require.ErrorIs(t, errOf(s.PutFrom(ctx, table, "k", bytes.NewReader(value))), kv.ErrNoTable)
	}
	must(r.CreateTable(ctx, table, kv.TableOptions{}))
	require.ErrorIs(t, errOf(r.PutFrom(ctx, table, "k", bytes.NewReader(value))), kv.ErrValueTooLarge)
	setKey(t, n, table, "k", "copied")
	r.observed.awaitValue(t, table, "k", "copied")
}

func contentIsReadInRanges(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	value, get := noise(table, chunkBytes+10), "GET /v1/tables/"+table+"/keys/k"
	setKey(t, n, table, "k", string(value))
	for header, want := range map[string][]byte{"0-0": value[:1], "1048570-": value[1048570:], "-3": value[len(value)-3:], "1048580-9999999": value[1048580:]} {
		got := sendRaw(t, n, get, "Range: bytes="+header)
		require.Equal(t, http.StatusPartialContent, got.status)
		require.Equal(t, string(want), got.body)
		require.Equal(t, contentOf(value).Hash, got.header.Get("Kvnode-Content"))
	}
	require.Equal(t, "bytes 5-9/1048586", sendRaw(t, n, get, "Range: bytes=5-9").header.Get("Content-Range"))
	require.Equal(t, http.StatusRequestedRangeNotSatisfiable, sendRaw(t, n, get, "Range: bytes=1048586-").status)
	require.Len(t, sendRaw(t, n, get, "Range: bytes=0-1,5-6").body, len(value))
	require.Len(t, sendRaw(t, n, get, "Range: bytes=0-1", `If-Range: "other"`).body, len(value))

	setKey(t, n, table, "k", string(value[:300]))
	local, remote := must(n.OpenValue(t.Context(), table, "k")), must(clientOf(t, n).OpenValue(t.Context(), table, "k"))
	require.NoError(t, iotest.TestReader(remote, value[:300]))
	setKey(t, n, table, "k", string(value[1:]))
	require.Equal(t, value[:300], must(readAll(local, nil)))
	require.ErrorIs(t, errOf(readAll(remote, errOf(remote.Seek(7, io.SeekStart)))), kv.ErrConflict)
}

// brokenValue fails as a truncated request body does.
func brokenValue(size int) io.Reader {
	return io.MultiReader(bytes.NewReader(noise("broken", size)), iotest.ErrReader(io.ErrUnexpectedEOF))
}

func interruptedUploadChangesNothing(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	setKey(t, n, table, "k", "before")
	for _, size := range []int{chunkBytes + 9000, chunkBytes, 500, 5} {
		require.ErrorIs(t, errOf(clientOf(t, n).PutFrom(t.Context(), table, "k", brokenValue(size))), io.ErrUnexpectedEOF)
		require.ErrorIs(t, errOf(n.PutFrom(t.Context(), table, "k", brokenValue(size))), io.ErrUnexpectedEOF)
	}
	require.ErrorIs(t, errOf(n.PutFrom(t.Context(), table, "k", brokenValue(0), kv.IfAbsent())), kv.ErrConflict, "before it reads")
	require.ErrorIs(t, errOf(n.PutFrom(t.Context(), table, "k", brokenValue(0), kv.IfUnchanged("x"))), kv.ErrBadContext)
	requireContent(t, n, table, "k", []byte("before"))
}

func baseIsNotPartOfTheContent(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	setKey(t, n, table, "k", "old")
	value, seen := noise(table, 200), must(n.Get(t.Context(), table, "k")).Context
	must(clientOf(t, n).Put(t.Context(), table, oneKey("k", string(value)), rest.WithContext(seen), rest.WithBase([]byte("old"))))
	requireContent(t, n, table, "k", value)
}

func referencesAreHidden(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	value, ctx, c := noise(table, 200), t.Context(), clientOf(t, n)
	changes := n.Watch(ctx, table, kv.Pattern{})
	setKey(t, n, table, "k", string(value))
	requireHidden(t, nextChanges(t, changes, 1), value)
	stored := must(nodetest.Engine(n).Get(source.WithReferences(ctx), table, "k")).Siblings
	call := kv.MergeCall{Versions: stored, Base: &stored[0], Value: stored[0].Value} // of a three-way table that has merged with this one
	requireHidden(t, nodetest.Content(n).HideConflict(kv.Conflict{Calls: []kv.MergeCall{call}}), value)
	listed := must(c.ScanPage(ctx, table, kv.Query{})).Entries[0]
	require.ErrorContains(t, errOf(n.Put(ctx, table, []kv.KV{listed.KV()})), "but not the value")
	require.ErrorContains(t, errOf(c.Put(ctx, table, []kv.KV{listed.KV()})), "but not the value")

	must(n.AlterTable(ctx, table, kv.TableOptions{Unresolved: kv.LWW}))
	for _, seed := range []string{"left", "right"} {
		setKey(t, n, table, "k", string(noise(seed, 200)), kv.WithContext(listed.Context))
	}
	id := must(n.Get(ctx, table, "k")).Conflict
	results := []any{
		must(c.Get(ctx, table, "k")), must(n.GetMany(ctx, table, []string{"k"})), must(n.ScanPage(ctx, table, kv.Query{})),
		nextChanges(t, must(c.WatchSince(ctx, table, kv.Pattern{}, kv.SinceStart)), 1),
		must(c.Explain(ctx, table, "k")), must(c.Conflicts(ctx)), must(n.Delete(ctx, table, []string{"k"})),
	}
	require.ErrorIs(t, errOf(n.Count(ctx, table, kv.Query{Value: "*kvref*"})), kv.ErrUnsupported)
	require.NoError(t, n.DropTable(ctx, table))
	for _, result := range append(results, must(n.Conflict(ctx, id))) {
		requireHidden(t, result, noise("left", 200))
	}
	require.ErrorIs(t, errOf(n.Replay(ctx, kv.ReplayQuery{ID: id, Plugin: "max"})), kv.ErrUnsupported)
}

func referencesCannotBeForged(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	setKey(t, n, table, "secret", string(noise(table, 200)))
	reference := bytes.Clone(must(nodetest.Engine(n).Get(source.WithReferences(t.Context()), table, "secret")).Value)
	setKey(t, n, table, "k", string(reference))
	requireContent(t, n, table, "k", reference)

	reference[10]++ // as written to an ordinary table that then merges, without knowing the marker
	require.NoError(t, nodetest.Engine(n).Set(source.WithReferences(t.Context()), table, "k", reference))
	require.ErrorIs(t, errOf(n.Get(t.Context(), table, "k")), kv.ErrContentUnavailable)
}

func contentConflictsEnd(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	left, right, ctx := noise("left", 200), noise("right", 200), t.Context()
	must(n.InstallPlugin(ctx, table, examples.Max(), kv.Limits{})) // it would be the handler of another table
	conflict := func(values ...[]byte) kv.Entry {
		must(n.Put(ctx, table, []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: values[0]}, {Value: values[1]}}}}))
		return must(n.Get(ctx, table, "k"))
	}
	require.Equal(t, kv.Single, conflict(left, left).State)
	require.Equal(t, kv.Kept, conflict(left, right).State)
	require.Equal(t, 1, must(n.Resolve(ctx, conflict(left, right).Conflict, kv.Resolution{Pick: 1})).Copies)
	requireContent(t, n, table, "k", left)
	requireHidden(t, must(n.Resolve(ctx, conflict(left, right).Conflict, kv.Resolution{Value: right[1:]})), left)
	requireContent(t, n, table, "k", right[1:])
	conflict(left, right)
	must(n.AlterTable(ctx, table, kv.TableOptions{Unresolved: kv.LWW}))
	require.Equal(t, kv.Settlement{Settled: 1}, must(n.Settle(ctx, table)))
	requireContent(t, n, table, "k", right)
}

func callsFailIfTheKindChanges(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	ctx := t.Context()
	ofContent := n.Scan(ctx, table, kv.Query{})
	require.NoError(t, n.DropTable(ctx, table))
	must(n.CreateTable(ctx, table, kv.TableOptions{}))
	setKey(t, n, table, "k", "ordinary")
	for _, err := range ofContent {
		require.ErrorIs(t, err, kv.ErrNoTable)
	}
	require.ErrorIs(t, nodetest.Engine(n).Set(source.WithReferences(ctx), table, "k", nil), kv.ErrNoTable)

	ofOrdinary := n.Scan(ctx, table, kv.Query{})
	require.NoError(t, n.DropTable(ctx, table))
	createContent(t, n, table, 1)
	setKey(t, n, table, "k", string(noise(table, 200)))
	for _, err := range ofOrdinary {
		require.ErrorIs(t, err, kv.ErrNotReady)
	}
	require.ErrorIs(t, nodetest.Engine(n).Set(ctx, table, "k", nil), kv.ErrNotReady)
}

func referencesMoveOnlyIntoAContentTable(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	ctx, e := t.Context(), nodetest.Engine(n)
	for name, o := range map[string]kv.TableOptions{table + "1": {}, table + "2": {Owned: "1m"}} {
		createContent(t, n, name, 1)
		setKey(t, n, name, "k", string(noise(name, 200)))
		require.NoError(t, e.Displace(ctx, name, func() bool { return true }))
		must(n.CreateTable(ctx, name+".a", o))
		require.NoError(t, e.MoveDisplaced(ctx))
		requireContent(t, n, name+".a", "k", noise(name, 200))
	}
}

func putWaitsOnlyForItsOwnKey(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	s := engine.ContentSource(nodetest.Engine(n))
	setKey(t, n, table, "k", "v")
	before := s.Position(table, []string{"k"})
	others := make([]kv.KV, 500)
	for i := range others {
		others[i].Key = strconv.Itoa(i)
	}
	must(n.Put(t.Context(), table, others))
	require.Equal(t, before, s.Position(table, []string{"k"}))
}

func TestFullChunkStoreRefusesOnlyNewChunks(t *testing.T) {
	t.Parallel()
	cfg := local(t, "a")
	cfg.Content = eagerContent()
	cfg.Content.MaxBytes = 10_000
	n, ctx := open(t, cfg), t.Context()
	createContent(t, n, "media", 1)
	setKey(t, n, "media", "a", string(noise("a", 9000)))
	put := func() error { return errOf(clientOf(t, n).Put(ctx, "media", oneKey("b", string(noise("b", 9000))))) }
	require.ErrorIs(t, put(), kv.ErrDiskFull)
	require.ErrorContains(t, put(), "--content-max-bytes")
	require.ErrorIs(t, errOf(n.Get(ctx, "media", "b")), kv.ErrNotFound)
	awaitHealth(t, n, http.StatusServiceUnavailable, "its chunk store is full")
	require.Contains(t, sendRaw(t, n, "GET /metrics").body, "\nkvnode_content_full 1\n")
	requireContent(t, n, "media", "a", noise("a", 9000))
	must(n.CreateTable(ctx, "other", kv.TableOptions{}))
	setKey(t, n, "other", "b", string(noise("b", 9000)))
	must(n.Expire(ctx, "media", "a", time.Millisecond))
	retryUntil(t, nil, put)
}

func TestBackupHasEachChunkOnceAndRestoresContent(t *testing.T) {
	t.Parallel()
	from, to, ctx := open(t, local(t, "a")), open(t, local(t, "b")), t.Context()
	large, small := noise("large", chunkBytes+1), noise("small", 200)
	createContent(t, from, "media", 2)
	createContent(t, from, "empty", 1)
	must(from.CreateTable(ctx, "other", kv.TableOptions{}))
	must(from.Put(ctx, "media", []kv.KV{
		{Key: "a", Value: large},
		{Key: "b", Value: large, Expires: time.Now().Add(time.Hour)},
		{Key: "c", Siblings: []kv.Version{{Value: []byte("inline")}, {Value: small}}},
	}))
	var backup bytes.Buffer
	require.NoError(t, from.Backup(ctx, &backup))
	require.True(t, strings.HasPrefix(backup.String(), "kvnode backup 1.8\n"))
	chunks := 0
	for r, err := range archive.Read(bytes.NewReader(backup.Bytes())) {
		if require.NoError(t, err); r.Chunk != nil {
			chunks++
		} else if r.ContentEntry != nil {
			require.NotContains(t, string(must(json.Marshal(r))), "/2t2cmVm")
		}
	}
	require.Equal(t, 3, chunks)

	restore := func(opts ...kv.RestoreOption) (kv.Restored, error) {
		return to.Restore(ctx, bytes.NewReader(backup.Bytes()), opts...)
	}
	require.Equal(t, []kv.RestoredTable{{Name: "other"}, {Name: "empty"}, {Name: "media", Written: 3, Conflicts: 1}}, must(restore()).Tables)
	require.ErrorIs(t, errOf(restore()), kv.ErrNotEmpty)
	require.Equal(t, []kv.RestoredTable{{Name: "media", Equal: 3}}, must(restore(kv.RestoreTables("media"), kv.RestoreAs(kv.RestoreMerge))).Tables)
	require.Equal(t, 3, must(restore(kv.RestoreTables("media"), kv.RestoreAs(kv.RestoreReplace))).Tables[0].Written)
	requireContent(t, to, "media", "a", large)
	requireContent(t, to, "media", "c", small)
	require.Positive(t, must(to.Get(ctx, "media", "b")).TTL)
	require.Len(t, must(to.Get(ctx, "media", "c")).Siblings, 2)
}

//nolint:gochecknoglobals // a flag of the test binary.
var writeContent = flag.String("write-content", "", "write a data directory with a content table there, for testdata/content")

func TestDataDirectoryWithAContentTableOpens(t *testing.T) {
	t.Parallel()
	value := bytes.Repeat([]byte("a chunk\n"), 20)
	if dir := *writeContent; dir != "" {
		cfg := asSample(configWithDir(t, "a", dir))
		cfg.Content.Slots = "0-255"
		n := open(t, cfg)
		createContent(t, n, "media", 2)
		setKey(t, n, "media", "k", string(value))
		closeNode(t, n)
		closeNode(t, open(t, cfg)) // a start flushes the write-ahead log into an sstable
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "cache")))
		require.NoError(t, os.RemoveAll(filepath.Join(dir, "members.json")))
	}
	cfg := asSample(configWithDir(t, "a", t.TempDir()))
	cfg.ReadyWait = 100 * time.Millisecond
	require.NoError(t, os.CopyFS(cfg.DataDir, os.DirFS(inRepo("testdata/content/1"))))
	requireContent(t, open(t, cfg), "media", "k", value)
}

func TestOwnedTableMergesIntoAContentTable(t *testing.T) {
	t.Parallel()
	l := lab(t, func(c *kvnode.Config) { c.Content = eagerContent() }, "a", "b")
	a, b, ctx := l.Node("a"), l.Node("b"), testContext(t)
	awaitConverged(t, a, b)
	l.Cut([]string{"a"}, []string{"b"})
	awaitGone(t, a, "b")
	awaitGone(t, b, "a")
	must(a.CreateTable(ctx, "clash", kv.TableOptions{Owned: "1m"}))
	setKey(t, a, "clash", "a/row", string(noise("row", 200)))
	createContent(t, b, "clash", 2)
	setKey(t, b, "clash", "garbage", string(noise("garbage", 200)))
	setKey(t, b, "clash", "film", string(noise("film", 200)))
	must(b.Delete(ctx, "clash", []string{"garbage"}))

	l.Heal()
	require.NoError(t, l.AwaitWhole(ctx))
	awaitConverged(t, a, b)
	for _, n := range []*kvnode.Node{a, b} {
		awaitStatus(t, n, func(s kv.Status) bool { return s.Content != nil && s.Content.Chunks == 1 })
		requireContent(t, n, "clash", "a/row", noise("row", 200))
		requireContent(t, n, "clash", "film", noise("film", 200))
		requireHidden(t, must(n.ScanPage(ctx, "clash", kv.Query{})), noise("film", 200))
		require.Empty(t, must(n.Table(ctx, "clash")).Options.Owned)
	}
}

func TestLostChunkIsReportedToClients(t *testing.T) {
	t.Parallel()
	root, ctx := t.TempDir(), t.Context()
	n, lost := open(t, configWithDir(t, "a", filepath.Join(root, "a"))), noise("lost", 200)
	c := clientOf(t, n)
	createContent(t, n, "media", 1)
	must(n.Put(ctx, "media", []kv.KV{{Key: "k", Siblings: []kv.Version{{Value: noise("good", chunkBytes)}, {Value: lost}}}}))
	require.NoError(t, os.Remove(chunkFiles(root, lost)[0]))

	var backup strings.Builder
	err := c.Backup(ctx, &backup)
	require.ErrorIs(t, err, kv.ErrContentLost)
	require.ErrorContains(t, err, `table media: key "k"`)
	require.Positive(t, backup.Len(), "it failed midway")
	require.NotContains(t, backup.String(), "backup failed")

	e, err := c.Get(ctx, "media", "k")
	require.ErrorIs(t, err, kv.ErrContentLost)
	require.Len(t, e.Siblings, 2, "so that the intact one can be picked")
}
