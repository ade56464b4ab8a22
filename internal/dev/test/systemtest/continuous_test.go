package systemtest_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/archive"
	"github.com/kvnode/kvnode/internal/model/increment"
	"github.com/kvnode/kvnode/internal/sync/continuous"
	"github.com/kvnode/kvnode/internal/sync/continuous/objects"
	"github.com/kvnode/kvnode/kv"
)

// followed is a continuous backup in a folder.
type followed struct {
	continuous.Destination

	t *testing.T
}

func newFollowed(t *testing.T) followed {
	t.Helper()
	return followed{continuous.Destination{Store: objects.Folder(t.TempDir())}, t}
}

func (b followed) round(from *kvnode.Node) error {
	f := continuous.NewFollower(continuous.Config{
		Destination: b.Destination, Node: nodetest.Parts(from), Interval: time.Second, FullEvery: time.Hour, Keep: time.Hour, Log: slog.New(slog.DiscardHandler),
	})
	defer f.Close()
	return f.Round(testContext(b.t))
}

// save makes one round with a new follower, and returns a time that selects its state.
func (b followed) save(from *kvnode.Node) time.Time {
	require.NoError(b.t, b.round(from))
	at := time.Now()
	await(b.t, func() bool { return time.Since(at) > time.Millisecond })
	return at
}

func (b followed) archive(into *kvnode.Node) *bytes.Reader {
	backup, _ := b.read(time.Time{}, into)
	return backup
}

func (b followed) read(at time.Time, into *kvnode.Node) (_ *bytes.Reader, replacesMembers bool) {
	state := must(b.Read(testContext(b.t), continuous.Selection{At: at}, nodetest.Parts(into)))
	defer state.Close()
	var backup bytes.Buffer
	require.NoError(b.t, state.WriteArchive(testContext(b.t), &backup))
	return bytes.NewReader(backup.Bytes()), state.ReplacesMembers
}

func (b followed) restore(at time.Time, into *kvnode.Node) *kvnode.Node {
	backup, replacesMembers := b.read(at, into)
	must(into.Restore(testContext(b.t), backup, kv.RestoreAs(kv.RestoreReplace), func(o *kv.RestoreOptions) { o.OldMembers = replacesMembers }))
	return into
}

// linesOfBackup lists the plugins, tables and values of a backup.
func linesOfBackup(from io.Reader) (lines []string) {
	var table string
	for r, err := range archive.Read(from) {
		if about := cmp.Or(must(r, err).Table, r.Consistent, r.ContentTable); about != nil {
			table = about.Name
			lines = append(lines, fmt.Sprint(table, about.Options, about.Handler, about.AllIndexes()))
		}
		if r.Plugin != nil {
			lines = append(lines, r.Plugin.SHA256)
		}
		if e := cmp.Or(r.Entry, r.Row, r.ContentEntry); e != nil {
			for _, v := range e.Versions {
				lines = append(lines, fmt.Sprintf("%s %s %q %v %t", table, e.Key, v.Value, v.Chunked, v.Expires != 0))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// repeatUntilAcknowledged allows for a member that a busy machine keeps from answering in time.
func repeatUntilAcknowledged(t *testing.T, write func() error) {
	t.Helper()
	var err error
	await(t, func() bool {
		err = write()
		return !errors.Is(err, kv.ErrNotAcknowledged)
	})
	require.NoError(t, err)
}

func TestIncrementsFromAnyNodeAddUpToABackup(t *testing.T) {
	t.Parallel()
	l := lab(t, func(cfg *kvnode.Config) { cfg.DataDir, cfg.Storage = t.TempDir(), kvnode.OnDisk }, "a", "b")
	nodes, b, random := []*kvnode.Node{l.Node("a"), l.Node("b")}, newFollowed(t), rand.New(rand.NewPCG(1, 0))
	tables := []kv.TableOptions{
		withHistory(),
		{},
		{Type: kv.Redis},
		{Copies: 1},
		{Consistency: kv.Strong},
		{Consistency: kv.Strong, Type: kv.Bag},
		{Consistency: kv.Strong, Type: kv.Redis},
	}
	n := nodes[0]
	for i, o := range tables {
		must(n.CreateTable(testContext(t), fmt.Sprint("t", i), o))
	}
	for step := range testsize.Pick(150, 5000) {
		ctx, i := testContext(t), random.IntN(len(tables))
		table, key := fmt.Sprint("t", i), fmt.Sprint("key", random.IntN(4))
		switch dice := random.IntN(30); {
		case dice == 0:
			require.NoError(t, n.DropTable(ctx, table))
			must(n.CreateTable(ctx, table, tables[i]))
		case dice == 1:
			require.NoError(t, n.ClearTable(ctx, table))
		case dice == 2:
			must(n.Activate(ctx, "t1", []string{"lww", "set-union"}[step%2]))
		case dice < 5 && tables[i].Consistency == "":
			must(n.Erase(ctx, table, []string{key}))
		case dice == 5 && tables[i].Consistency == "":
			require.NoError(t, n.EraseTable(ctx, table))
		case dice < 8:
			_, _ = n.Expire(ctx, table, key, time.Hour) // the key may be absent
		case dice < 12:
			repeatUntilAcknowledged(t, func() error { return errOf(n.Delete(ctx, table, []string{key})) })
		default:
			value := fmt.Sprintf(`{"step":%d,"text":%q}`, step, strings.Repeat("x", random.IntN(300)))
			repeatUntilAcknowledged(t, func() error { return errOf(n.Put(ctx, table, oneKey(key, value))) })
		}
		if step%10 == 9 {
			b.save(nodes[random.IntN(2)])
			var want bytes.Buffer
			require.NoError(t, n.Backup(ctx, &want))
			require.Equal(t, linesOfBackup(&want), linesOfBackup(b.archive(n)), "step %d", step)
		}
	}
}

func TestAnIncrementHasOnlyWhatHasChanged(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	client, position := clientOf(t, n), increment.Position{}
	next := func() (keys []string, hasChanges bool) {
		var out bytes.Buffer
		require.NoError(t, client.BackupIncrement(ctx, &out, increment.Request{Operation: increment.Changes, Since: position}))
		for r, err := range increment.Read(&out) {
			switch {
			case must(r, err).Entry != nil:
				keys = append(keys, string(r.Entry.Key))
			case r.History != nil:
				keys = append(keys, string(r.History.Key))
			case r.Summary != nil:
				position, hasChanges = r.Summary.Position, r.Summary.HasChanges
			}
		}
		return keys, hasChanges
	}
	tables := map[string]kv.TableOptions{"docs": withHistory(), "photos": {Copies: 1}, "bank": {Consistency: kv.Strong}}
	for name, o := range tables {
		must(n.CreateTable(ctx, name, o))
		must(n.Put(ctx, name, oneKey("old", "{}")))
	}
	next()
	for name := range tables {
		must(n.Put(ctx, name, oneKey("new", "{}")))
	}
	keys, _ := next()
	require.Equal(t, []string{"new", "new", "new", "new"}, keys)
	_, hasChanges := next()
	require.False(t, hasChanges)
}

func TestAnIncrementOmitsIdleTablesOfEachKind(t *testing.T) {
	t.Parallel()
	ctx, n, b := testContext(t), open(t, onDisk(t, "a", t.TempDir())), newFollowed(t)
	for i, o := range slices.Repeat([]kv.TableOptions{{}, withHistory(), {Copies: 1}, {Consistency: kv.Strong}}, 3) {
		must(n.CreateTable(ctx, fmt.Sprint("t", i), o))
		must(n.Put(ctx, fmt.Sprint("t", i), oneKey("old", "{}")))
	}
	client, last := clientOf(t, n), increment.Summary{}
	next := func() (tables []string, relative increment.Summary) {
		var out bytes.Buffer
		require.NoError(t, client.BackupIncrement(ctx, &out, increment.Request{Operation: increment.Changes, Since: last.Position, OmitsIdle: true}))
		for r, err := range increment.Read(&out) {
			if must(r, err).Table != nil {
				tables = append(tables, r.Table.Definition.Name)
			}
			relative = *cmp.Or(r.Summary, &relative)
		}
		last = relative.Completed(last.Position.Tables)
		return tables, relative
	}
	next()
	next() // which repeats the new definitions
	b.save(n)

	must(n.Put(ctx, "t0", oneKey("new", "{}")))
	must(n.Put(ctx, "t3", oneKey("new", "{}")))
	require.NoError(t, n.DropTable(ctx, "t4"))
	tables, relative := next()
	require.Equal(t, []string{"t0", "t3"}, tables)
	require.Equal(t, []string{"t4"}, relative.Dropped)
	require.Len(t, relative.Position.Tables, 1, "the strong tables share one version")

	must(n.Activate(ctx, "t8", "set-union"))
	b.save(n)
	var whole bytes.Buffer
	require.NoError(t, n.Backup(ctx, &whole))
	require.Equal(t, linesOfBackup(&whole), linesOfBackup(b.archive(n)))
}

func TestABackupHasTheHistoryTheTrashAndTheFieldStamps(t *testing.T) {
	t.Parallel()
	ctx, old, b := testContext(t), open(t, onDisk(t, "a", t.TempDir())), newFollowed(t)
	must(old.CreateTable(ctx, "stock", withHistory()))
	must(old.Put(ctx, "stock", oneKey("lamp", `{"price":1,"note":""}`)))
	must(old.Put(ctx, "stock", oneKey("vase", `{"price":5}`)))
	b.save(old)
	var devices []*shopDevice
	for range 2 {
		d := openDevice(t, old, kvnode.ReplicaConfig{Tables: []string{"stock"}})
		d.disconnect()
		devices = append(devices, d)
	}
	// The devices' price is newer than the node's, and older than its note.
	must(old.Put(ctx, "stock", oneKey("lamp", `{"price":2,"note":""}`)))
	awaitClockGap := func(since time.Time) { await(t, func() bool { return time.Since(since) > time.Second }) }
	awaitClockGap(b.save(old))
	for _, d := range devices {
		must(d.Put(ctx, "stock", oneKey("lamp", `{"price":3,"note":""}`)))
	}
	awaitClockGap(time.Now())
	must(old.Put(ctx, "stock", oneKey("lamp", `{"price":2,"note":"red"}`)))
	must(old.Delete(ctx, "stock", []string{"vase"}))
	b.save(old)
	var file bytes.Buffer
	require.NoError(t, old.Backup(ctx, &file))
	edits := must(old.History(ctx, "stock", "lamp", kv.HistoryQuery{})).Edits

	for i, backup := range []*bytes.Reader{bytes.NewReader(file.Bytes()), b.archive(old)} {
		n := open(t, onDisk(t, "b", t.TempDir()))
		must(n.Restore(ctx, backup))
		require.Equal(t, edits, must(n.History(ctx, "stock", "lamp", kv.HistoryQuery{})).Edits)
		require.NoError(t, devices[i].deliverTo(n))
		require.JSONEq(t, `{"price":3,"note":"red"}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
		must(n.Undo(ctx, "stock", "lamp", edits[0].ID))
		require.JSONEq(t, `{"price":3,"note":""}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
		require.Len(t, must(n.Trash(ctx, "stock", kv.TrashQuery{})).Keys, 1)
		must(n.Undo(ctx, "stock", "vase", must(n.History(ctx, "stock", "vase", kv.HistoryQuery{})).Edits[0].ID))
		require.JSONEq(t, `{"price":5}`, string(must(n.Get(ctx, "stock", "vase")).Value))
	}
}

func TestAnEarlierStateLacksWhatWasErasedAndRemovedSince(t *testing.T) {
	t.Parallel()
	ctx, app, old := openSharing(t, "")
	b, space := newFollowed(t), app.share(old, "ben", "writer", "cleo", "writer")
	must(old.CreateTable(ctx, "docs", withHistory()))
	must(old.Erase(ctx, "docs", []string{"again"}))
	for _, key := range []string{"again", "erased", "late", "user/1"} {
		must(old.Put(ctx, "docs", oneKey(key, "{}")))
	}
	before := b.save(old)
	must(old.Delete(ctx, "docs", []string{"again"}))
	must(old.Erase(ctx, "docs", []string{"erased"}))
	must(old.ErasePrefix(ctx, "docs", "user/"))
	require.NoError(t, app.as("anna", old).Spaces().Remove(ctx, space.ID, "app:ben"))
	b.save(old)
	// Only the cluster knows of these.
	must(old.Erase(ctx, "docs", []string{"late"}))
	require.NoError(t, app.as("anna", old).Spaces().Remove(ctx, space.ID, "app:cleo"))

	check := func(n *kvnode.Node, numMembers int, keys ...string) {
		for _, key := range []string{"again", "erased", "late", "user/1"} {
			edits, _ := n.History(ctx, "docs", key, kv.HistoryQuery{})
			require.Equal(t, slices.Contains(keys, key), errOf(n.Get(ctx, "docs", key)) == nil, key)
			require.Equal(t, slices.Contains(keys, key), len(edits.Edits) > 0, key)
		}
		require.Len(t, must(app.as("anna", n).Spaces().Members(ctx, space.ID)), numMembers)
	}
	replacement := b.restore(before, open(t, app.config("b")))
	check(replacement, 2, "again", "late")
	check(b.restore(before, old), 1, "again")

	b.save(replacement)
	check(b.restore(time.Time{}, open(t, app.config("c"))), 2, "again", "late")
}

func TestAStartFromADiskSnapshotBringsBackNoErasedKeyOrMember(t *testing.T) {
	t.Parallel()
	ctx, app, b := testContext(t), newSharingApp(t, ""), newFollowed(t)
	cfg, snapshot := app.config("a"), app.config("a")
	n := open(t, cfg)
	app.createTables(n)
	space := app.share(n, "ben", "writer")
	must(n.Put(ctx, "stock", oneKey("erased", "1")))
	closeNode(t, n)
	require.NoError(t, os.CopyFS(snapshot.DataDir, os.DirFS(cfg.DataDir)))
	n = open(t, cfg)
	must(n.Erase(ctx, "stock", []string{"erased"}))
	require.NoError(t, app.as("anna", n).Spaces().Remove(ctx, space.ID, "app:ben"))
	b.save(n)
	closeNode(t, n)

	n = open(t, snapshot)
	require.ErrorIs(t, b.round(n), continuous.ErrWentBack)
	b.restore(time.Time{}, n)
	b.save(n)
	require.ErrorIs(t, errOf(n.Get(ctx, "stock", "erased")), kv.ErrNotFound)
	require.Len(t, must(app.as("anna", n).Spaces().Members(ctx, space.ID)), 1)
}

func TestAnErasureThatTheClusterHasForgottenAppliesOnlyToOlderValues(t *testing.T) {
	t.Parallel()
	ctx, n, b := testContext(t), open(t, local(t, "a")), newFollowed(t)
	must(n.CreateTable(ctx, "stock", kv.TableOptions{}))
	must(n.Put(ctx, "stock", oneKey("erased", "1")))
	var file bytes.Buffer
	require.NoError(t, n.Backup(ctx, &file))
	require.NoError(t, n.EraseTable(ctx, "stock"))
	b.save(n)
	require.NoError(t, n.DropTable(ctx, "stock"))
	must(n.Restore(ctx, bytes.NewReader(file.Bytes())))
	must(n.Put(ctx, "stock", oneKey("new", "2")))
	b.save(n)
	restored := b.restore(time.Time{}, open(t, local(t, "b")))
	require.ErrorIs(t, errOf(restored.Get(ctx, "stock", "erased")), kv.ErrNotFound)
	must(restored.Get(ctx, "stock", "new"))
}

func TestTheSamplesOfAContinuousBackupAndOfASavedHistoryAreRestored(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), inRepo("testdata/continuous/1")+"/"
	key := must(continuous.ParseKey(must(os.ReadFile(dir + "sample.key"))))
	b, n := followed{continuous.Destination{Store: objects.Folder(dir + "destination"), Key: key}, t}, open(t, onDisk(t, "a", t.TempDir()))
	require.Zero(t, must(b.Verify(ctx)).NumProblems)
	for _, backup := range []*bytes.Reader{b.archive(n), bytes.NewReader(must(os.ReadFile(dir + "history.kvnode")))} {
		must(n.Restore(ctx, backup, kv.RestoreAs(kv.RestoreReplace)))
		must(n.Undo(ctx, "stock", "lamp", must(n.History(ctx, "stock", "lamp", kv.HistoryQuery{})).Edits[1].ID))
		require.JSONEq(t, `{"price":1,"note":"red"}`, string(must(n.Get(ctx, "stock", "lamp")).Value))
		require.ErrorIs(t, errOf(n.Get(ctx, "stock", "erased")), kv.ErrNotFound)
		require.Equal(t, "5", string(must(n.Get(ctx, "bank", "anna")).Value))
		require.Len(t, must(n.Get(ctx, "photos", "lamp")).Value, 200)
	}
}

func TestARestoreNamesTheStateBeforeARestartEmptiedATable(t *testing.T) {
	t.Parallel()
	ctx, cfg, b := testContext(t), onDisk(t, "a", t.TempDir()), newFollowed(t)
	n := open(t, cfg)
	must(n.CreateTable(ctx, "stored", kv.TableOptions{}))
	must(n.CreateTable(ctx, "cache", kv.TableOptions{Storage: kv.InMemory}))
	must(n.Put(ctx, "cache", oneKey("k", "1")))
	b.save(n)
	closeNode(t, n)
	n = open(t, cfg)
	b.save(n)
	state := must(b.Read(ctx, continuous.Selection{}, nodetest.Parts(n)))
	defer state.Close()
	require.Len(t, state.Emptied, 1)
	must(b.restore(time.UnixMilli(state.Emptied["cache"]), n).Get(ctx, "cache", "k"))
}
