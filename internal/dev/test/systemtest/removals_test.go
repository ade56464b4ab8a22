package systemtest_test

import (
	"bytes"
	"flag"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
)

// whereEditsWin returns the options with which a table of version 0.4.0 merges.
func whereEditsWin(o kv.TableOptions) kv.TableOptions {
	o.Removals = kv.RemovalsLose
	return o
}

func letEditsWin(t *testing.T, n *kvnode.Node, table string) {
	t.Helper()
	must(n.AlterTable(testContext(t), table, kv.TableOptions{Removals: kv.RemovalsLose}))
}

// removalWins lets one person remove a card of a new key, while another votes for it.
func removalWins(t *testing.T, n *kvnode.Node, table string) bool {
	t.Helper()
	ctx := testContext(t)
	must(n.Put(ctx, table, oneKey("probe", `{"cards":[{"id":"c","votes":3}]}`)))
	form := must(n.Get(ctx, table, "probe"))
	must(n.Save(ctx, table, form, []byte(`{"cards":[]}`)))
	must(n.Save(ctx, table, form, []byte(`{"cards":[{"id":"c","votes":4}]}`)))
	isGone := !bytes.Contains(must(n.Get(ctx, table, "probe")).Value, []byte("votes"))
	require.Equal(t, isGone, must(n.Table(ctx, table)).Active.RemovalsWin)
	return isGone
}

func TestRemovalsWinInEachNewTableOfJSON(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, local(t, "a"))
	rules := rulesplugin.Module(`{}`)
	must(n.CreateTable(ctx, "plain", kv.TableOptions{Handler: "json-merge"}))
	must(n.CreateTable(ctx, "activated", kv.TableOptions{Handler: "lww"}))
	must(n.Activate(ctx, "activated", "json-merge"))
	must(n.CreateTable(ctx, "awaiting", kv.TableOptions{Handler: "with-rules"}))
	must(n.InstallPlugin(ctx, "with-rules", rules, kv.Limits{}))
	must(n.CreateTable(ctx, "installed", kv.TableOptions{Handler: "with-rules"}))
	for _, table := range []string{"plain", "activated", "awaiting", "installed"} {
		require.True(t, removalWins(t, n, table), table)
	}
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "text", kv.TableOptions{Handler: "text-merge", Removals: kv.RemovalsWin})), kv.ErrBadOption)
	require.ErrorIs(t, errOf(n.AlterTable(ctx, "plain", kv.TableOptions{Removals: "yes"})), kv.ErrBadOption)
	require.ErrorIs(t, errOf(n.CreateTable(ctx, "plain", whereEditsWin(kv.TableOptions{Handler: "json-merge"}))), kv.ErrTableExists)
}

func TestATableKeepsItsChoiceOfRemovals(t *testing.T) {
	t.Parallel()
	for _, choice := range []kv.Removals{kv.RemovalsWin, kv.RemovalsLose} {
		ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
		n := open(t, cfg)
		must(n.CreateTable(ctx, "docs", kv.TableOptions{Documents: true, Removals: choice}))
		must(n.InstallPlugin(ctx, "with-rules", rulesplugin.Module(`{}`), kv.Limits{}))
		var backup bytes.Buffer
		for _, step := range []struct {
			name string
			run  func()
		}{
			{"the same creation", func() { must(n.CreateTable(ctx, "docs", kv.TableOptions{Documents: true})) }},
			{"a plugin", func() { must(n.Activate(ctx, "docs", "with-rules")) }},
			{"another kind of handler", func() {
				must(n.Activate(ctx, "docs", "text-merge"))
				must(n.Activate(ctx, "docs", "json-merge"))
			}},
			{"rules", func() {
				must(n.AlterTable(ctx, "docs", kv.TableOptions{HandlerConfig: new(`{"/cards/*/votes":"sum"}`)}))
			}},
			{"a restart", func() {
				closeNode(t, n)
				n = open(t, cfg)
			}},
			{"a restore", func() {
				must(0, n.Backup(ctx, &backup))
				n = open(t, onDisk(t, "b", t.TempDir()))
				must(n.Restore(ctx, bytes.NewReader(backup.Bytes())))
			}},
		} {
			step.run()
			require.Equal(t, choice == kv.RemovalsWin, removalWins(t, n, "docs"), "%s after %s", choice, step.name)
		}
	}
}

func TestLettingRemovalsWinKeepsWhatEditsHaveBroughtBack(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "stock", whereEditsWin(historyOptions())))
	d := newStockItem(t, n, "lamp")
	form := d.read()
	d.remove()
	d.save(form, "old", "new")
	must(n.AlterTable(ctx, "stock", kv.TableOptions{Removals: kv.RemovalsWin}))
	d.requireHas(`"note":"new"`)
	require.True(t, removalWins(t, n, "stock"))
}

func TestASaveOfADeletedDocumentSaysSo(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	d := newStockItem(t, n, "lamp")
	form := d.read()
	d.change(`"n":100`, `"n":60`)
	deleted := d.remove()
	for _, note := range []string{"first", "second"} {
		form = must(d.client.Save(ctx, "stock", form, []byte(`{"n":100,"note":"`+note+`"}`)))
		require.True(t, form.KeyDeleted, note)
		require.ErrorIs(t, errOf(d.client.Get(ctx, "stock", "lamp")), kv.ErrNotFound)
	}
	require.Empty(t, pairsOf(n.Match(ctx, "stock", kv.Pattern{})))
	require.Equal(t, deleted, d.trash()[0].ID)
	require.NoError(t, d.undo(deleted))
	d.requireHas(`"n":60`)
	require.False(t, must(d.client.Save(ctx, "stock", d.read(), []byte(`{"n":59}`))).KeyDeleted)
}

func TestAnEditOfADeletedDocumentIsNoCreationToACheck(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	createChecked(t, n, withHistory(), "lamp", `{"n":100,"max":100}`)
	form := must(n.Get(ctx, "stock", "lamp"))
	must(n.Delete(ctx, "stock", []string{"lamp"}))
	requireRefused(t, errOf(n.Save(ctx, "stock", form, []byte(`{"n":101,"max":100}`))), "too many")
	for _, value := range []string{`{"n":99,"max":100}`, `{"n":98,"max":100}`} {
		form = must(n.Save(ctx, "stock", form, []byte(value)))
		require.True(t, form.KeyDeleted, value)
		require.ErrorIs(t, errOf(n.Get(ctx, "stock", "lamp")), kv.ErrNotFound)
	}
	must(n.Undo(ctx, "stock", "lamp", must(n.Trash(ctx, "stock", kv.TrashQuery{})).Keys[0].ID))
	require.JSONEq(t, `{"n":100,"max":100}`, stockValue(t, n, "lamp"))
}

func TestALosingDeleteDoesNotMakeTheLastValueNewer(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	must(n.CreateTable(ctx, "photos", whereEditsWin(historyOptions())))
	d := app.shareDocs(n, n)
	for name, price := range map[string]string{"before": "20", "after": "10"} {
		key := d.create(name, `{"price":1,"note":""}`)
		readOffline, sunday := d.get(key), d.pastMoment()
		d.putAll(d.anna, key, `{"price":20,"note":"a"}`)
		times := map[string]time.Time{"before": sunday, "after": d.pastMoment()}
		must(d.anna.Delete(ctx, "photos", []string{key}))
		d.push(readOffline, push.Write{Value: []byte(`{"price":10,"note":""}`), EditTime: times[name]})
		d.requireValue(key, `{"price":`+price+`,"note":"a"}`)
	}
}

//nolint:gochecknoglobals // a flag of the test binary.
var writeRemovals = flag.String("write-removals", "", "write a data directory whose removals win there, for testdata/removals/5")

// fillWithRemovals leaves an open conflict between a removal and a vote, in a table of each choice.
func fillWithRemovals(t *testing.T, dir string) {
	t.Helper()
	n := open(t, asSample(onDisk(t, "a", dir)))
	for _, choice := range []kv.Removals{kv.RemovalsWin, kv.RemovalsLose} {
		must(n.CreateTable(testContext(t), string(choice), kv.TableOptions{Documents: true, Removals: choice}))
		removalWins(t, n, string(choice))
	}
	closeNode(t, n)
	for _, name := range []string{"cache", "members.json", "journal", "clock.json", "node.name", "store.used"} {
		require.NoError(t, os.RemoveAll(filepath.Join(dir, name)))
	}
}

func TestTablesOnDiskKeepTheirChoiceOfRemovals(t *testing.T) {
	t.Parallel()
	if *writeRemovals != "" {
		fillWithRemovals(t, *writeRemovals)
	}
	ctx, dir := testContext(t), t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/removals/5"))))
	n := open(t, asSample(onDisk(t, "a", dir)))
	for table, want := range map[string]string{"win": `{"cards":[]}`, "lose": `{"cards":[{"id":"c","votes":4}]}`} {
		require.JSONEq(t, want, string(must(n.Get(ctx, table, "probe")).Value))
		require.Equal(t, table == "win", removalWins(t, n, table))
	}
}
