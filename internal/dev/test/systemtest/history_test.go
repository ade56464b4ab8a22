package systemtest_test

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/internal/users/access"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

//nolint:gochecknoglobals // a flag of the test binary.
var writeHistory = flag.String("write-history", "", "write a data directory with a history there, for testdata/history")

const (
	lampCard  = `{"id":"c","votes":5}`
	firstLamp = `{"n":100,"price":20,"note":"old","cards":[` + lampCard + `]}`
)

func historyOptions() kv.TableOptions {
	return kv.TableOptions{Documents: true, History: "36500d", HandlerConfig: new(`{"/n":"sum","/cards/*/votes":"sum"}`)}
}

// stockItem is one key of the table stock, as one client sees it.
type stockItem struct {
	t      *testing.T
	client *rest.Client
	key    string
}

func newStockItem(t *testing.T, n httpServer, key string) stockItem {
	t.Helper()
	d := stockItem{t, clientOf(t, n), key}
	must(d.client.Put(t.Context(), "stock", oneKey(key, firstLamp)))
	return d
}

func (d stockItem) at(n httpServer) stockItem { return stockItem{d.t, clientOf(d.t, n), d.key} }

func (d stockItem) read() kv.Entry { return must(d.client.Get(d.t.Context(), "stock", d.key)) }

// save replaces a text in a form, and returns the edit's ID.
func (d stockItem) save(form kv.Entry, old, edited string) string {
	d.t.Helper()
	require.Contains(d.t, string(form.Value), old)
	must(d.client.Save(d.t.Context(), "stock", form, bytes.Replace(form.Value, []byte(old), []byte(edited), 1)))
	return d.history().Edits[0].ID
}

func (d stockItem) change(old, edited string) string { return d.save(d.read(), old, edited) }

func (d stockItem) remove() string {
	must(d.client.Delete(d.t.Context(), "stock", []string{d.key}))
	return d.history().Edits[0].ID
}

func (d stockItem) history() kv.HistoryPage {
	return must(d.client.History(d.t.Context(), "stock", d.key, kv.HistoryQuery{}))
}

func (d stockItem) kinds() (all string) {
	for _, e := range d.history().Edits {
		all = fmt.Sprint(e.Kind, strings.Join(e.Places, ""), " ", all)
	}
	return strings.TrimSpace(all)
}

func (d stockItem) trash() []kv.DeletedKey {
	return must(d.client.Trash(d.t.Context(), "stock", kv.TrashQuery{Prefix: d.key})).Keys
}

func (d stockItem) undo(id string) error {
	return errOf(d.client.Undo(d.t.Context(), "stock", d.key, id))
}

func (d stockItem) requireHas(parts ...string) {
	d.t.Helper()
	for _, part := range parts {
		require.Contains(d.t, string(d.read().Value), part, d.key)
	}
}

func (d stockItem) requireRefuses(id, reason string) {
	d.t.Helper()
	err := d.undo(id)
	require.ErrorIs(d.t, err, kv.ErrConflict)
	require.ErrorContains(d.t, err, reason)
}

// awaitStoredEdits waits until the client's node itself has that many entries of the table.
func (d stockItem) awaitStoredEdits(want int64) {
	d.t.Helper()
	retryUntil(d.t, nil, func() error {
		info, err := d.client.Table(d.t.Context(), "stock")
		if err == nil && info.History.Edits != want {
			err = fmt.Errorf("the node has %d edits, not %d", info.History.Edits, want)
		}
		return err
	})
}

func openWithHistory(t *testing.T) *kvnode.Node {
	t.Helper()
	n := open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(testContext(t), "stock", historyOptions()))
	return n
}

func labWithHistory(t *testing.T) (l *kvnode.Lab, a, b *kvnode.Node) {
	t.Helper()
	l = lab(t, func(cfg *kvnode.Config) { cfg.DataDir = t.TempDir() }, "a", "b")
	must(l.Node("a").CreateTable(testContext(t), "stock", historyOptions()))
	return l, l.Node("a"), l.Node("b")
}

func duringSplit(t *testing.T, l *kvnode.Lab, do func()) {
	t.Helper()
	l.Cut([]string{"a"}, []string{"b"})
	awaitGone(t, l.Node("a"), "b")
	awaitGone(t, l.Node("b"), "a")
	do()
	l.Heal()
	require.NoError(t, l.AwaitWhole(testContext(t)))
	awaitConverged(t, l.Node("a"), l.Node("b"))
}

func numHistoryRows(n *kvnode.Node) (rows int) {
	store, _ := nodetest.DataDir(n).EngineDisk()
	must(0, store.Scan([]byte("h"), []byte("i"), func(_, _ []byte) bool {
		rows++
		return true
	}))
	return rows
}

func TestUndoTakesOneEditBackOrSaysWhyNot(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	d := newStockItem(t, n, "lamp")
	created, form := d.history().Edits[0].ID, d.read()
	sale, cheap, dear := d.change(`"n":100`, `"n":90`), d.change(`:20`, `:2`), d.change(`:2,`, `:200,`)
	late := d.save(form, `"n":100`, `"n":99`)
	must(n.Settle(ctx, "stock"))
	must(n.Expire(ctx, "stock", "lamp", time.Hour))
	require.Equal(t, "create edit/n edit/price edit/price edit/n", d.kinds())
	require.Equal(t, form.Value, must(d.client.Revision(ctx, "stock", "lamp", late[:8])).Base)

	d.requireRefuses(cheap, "/price")
	d.requireRefuses(created, "edited since")
	for _, id := range []string{dear, cheap, sale} {
		require.NoError(t, d.undo(id))
	}
	d.requireHas(`"n":99`, `"price":20,`)
	require.NotZero(t, d.read().Expires)
	undo := d.history().Edits[0]
	require.Equal(t, sale, undo.Undoes)
	require.Equal(t, undo.ID, must(d.client.Revision(ctx, "stock", "lamp", sale)).UndoneBy)
	d.requireRefuses(sale, undo.ID[:8])
	require.NoError(t, d.undo(undo.ID[:8]))
	d.requireHas(`"n":89`)

	deleted := d.remove()
	d.requireRefuses(late, "kvnode trash")
	require.NoError(t, d.undo(d.trash()[0].ID))
	require.Empty(t, d.trash())
	require.Equal(t, deleted, d.history().Edits[0].Undoes)
	require.NoError(t, d.undo(late))
	d.requireHas(`"n":90`)

	note := d.change("old", "new")
	deleted = d.remove()
	newStockItem(t, n, "lamp")
	d.requireRefuses(note, "created again")
	d.requireRefuses(deleted, "created again")
	require.NoError(t, d.undo(d.history().Edits[0].ID))
	require.Len(t, d.trash(), 1)
	require.ErrorIs(t, d.undo("00000000"), kv.ErrNotFound)
	require.ErrorIs(t, d.undo("lamp"), kv.ErrBadToken)
}

func TestUndoOfARemovalThatLostIsRefused(t *testing.T) {
	t.Parallel()
	n := openWithHistory(t)
	letEditsWin(t, n, "stock")
	d := newStockItem(t, n, "card")
	form := d.read()
	removal := d.change(lampCard, "")
	d.save(form, `"votes":5`, `"votes":6`)
	d.requireRefuses(removal, "/cards")
	d.requireHas(`"votes":6`)

	d = newStockItem(t, n, "member") // a sum that is left out counts as 0, so this removal has not lost
	form = d.read()
	removal = d.change(`"n":100,`, "")
	d.save(form, `"n":100`, `"n":99`)
	require.NoError(t, d.undo(removal))
	d.requireHas(`"n":99`)
}

func TestOldFormRevivesTheLastValue(t *testing.T) {
	t.Parallel()
	ctx, cfg := testContext(t), onDisk(t, "a", t.TempDir())
	n := open(t, cfg)
	must(n.CreateTable(ctx, "stock", whereEditsWin(historyOptions())))
	d := newStockItem(t, n, "lamp")
	form := d.read()
	d.change(`"n":100,"price":20`, `"n":60`)
	deleted := d.remove()
	must(n.Delete(ctx, "stock", []string{"lamp"}, kv.WithContext(form.Context)))
	require.Equal(t, deleted, d.trash()[0].ID)
	awaitStatus(t, n, func(s kvnode.Status) bool { return s.HistoryBytes == 0 }) // only the history has the value now
	closeNode(t, n)
	d = d.at(open(t, cfg))
	d.save(form, "old", "new")
	require.JSONEq(t, `{"n":60,"note":"new","cards":[`+lampCard+`]}`, string(d.read().Value))
	require.Equal(t, "create edit/n/price delete edit/note", d.kinds())
	d.requireRefuses(deleted, "has a value again")
}

func TestUndosAcrossANetworkSplitDoubleNothing(t *testing.T) {
	t.Parallel()
	l, a, b := labWithHistory(t)
	letEditsWin(t, a, "stock")
	sold, restored, revived, voted := newStockItem(t, a, "sold"), newStockItem(t, a, "restored"), newStockItem(t, a, "revived"), newStockItem(t, a, "voted")
	twice, stockForm, cardForm := newStockItem(t, a, "twice"), revived.read(), voted.read()
	sale, removal := sold.change(`"n":100`, `"n":90`), voted.change(lampCard, "")
	busy := newStockItem(t, a, "busy")
	busyForm, busyRemoval := busy.read(), busy.change(lampCard, "")
	sold.change(`"n":90`, `"n":89`)
	restored.remove()
	revived.remove()
	var newestDelete string
	duringSplit(t, l, func() {
		require.Equal(t, []string{"b"}, sold.history().Missing)
		sold.at(b).change(`"n":89`, `"n":88`)
		for _, n := range []*kvnode.Node{a, b} {
			require.NoError(t, sold.at(n).undo(sale))
			require.NoError(t, restored.at(n).undo(restored.at(n).trash()[0].ID))
		}
		require.NoError(t, revived.undo(revived.trash()[0].ID))
		revived.at(b).save(stockForm, `"n":100`, `"n":99`)
		revived.at(b).change("old", "new")
		require.NoError(t, voted.undo(removal))
		voted.at(b).save(cardForm, `"votes":5`, `"votes":6`)
		voted.at(b).change("old", "new")
		twice.change(`"n":100`, `"n":60`)
		newestDelete = twice.remove()
		twice.at(b).remove()
		busy.at(b).change(`"n":100`, `"n":99`) // the vote is in the middle of a run
		busy.at(b).change(`"n":99`, `"n":98`)
		busy.at(b).save(busyForm, `"votes":5`, `"votes":6`)
		busy.at(b).change(`"n":98`, `"n":97`)
		require.NoError(t, busy.undo(busyRemoval))
		busy.change("old", "new")
	})
	for _, n := range []*kvnode.Node{a, b} {
		sold.at(n).requireHas(`"n":98`)
		require.Equal(t, "create edit/n edit/n edit/n edit/n", sold.at(n).kinds())
		require.Equal(t, newestDelete, twice.at(n).trash()[0].ID)
		restored.at(n).requireHas(`"n":100`)
		revived.at(n).requireHas(`"n":99`)
		voted.at(n).requireHas(`"votes":6`, "new")
		busy.at(n).requireHas(`"votes":6`, `"n":97`, "new")
	}
}

func TestEveryWayToWriteLeavesAnEntry(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	_, a, b := labWithHistory(t)
	for _, o := range []kv.TableOptions{{Sync: kv.SyncNever}, {Order: kv.HomeOrder}} {
		must(a.AlterTable(ctx, "stock", o))
		d := newStockItem(t, a, "lamp"+string(o.Order))
		for _, n := range []*kvnode.Node{a, b} { // one of them is the key's home
			for i, write := range []func() error{
				func() error { return n.Set(ctx, "stock", d.key, []byte(`{}`)) },
				func() error { return errOf(n.Modify(ctx, "stock", d.key, addStock(1))) },
				func() error { return errOf(n.Update(ctx, "stock", d.key, addStock(1))) },
				func() error { return errOf(n.Delete(ctx, "stock", []string{d.key}, kv.IfPresent())) },
				func() error { return errOf(n.DeleteMatching(ctx, "stock", kv.Pattern{Key: "*"})) },
				func() error { return n.ClearTable(ctx, "stock") },
			} {
				require.NoError(t, write(), i)
				id := d.history().Edits[0].ID
				require.NoError(t, d.at(n).undo(id), i)
				require.Equal(t, id, d.history().Edits[0].Undoes, i)
				require.JSONEq(t, firstLamp, string(d.read().Value), i)
			}
		}
	}
}

func TestHistoryIsWholeAfterEachDiskIsLostAndEmptyAfterAnErasure(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	start := func(name string, join ...string) childNode {
		n := startChildWith(t, map[string]any{"Name": name, "Join": join, "DataDir": t.TempDir()})
		await(t, func() bool { return must(n.Status(ctx)).Ready })
		return n
	}
	a := start("a")
	must(a.CreateTable(ctx, "stock", historyOptions()))
	b := start("b", a.Route)
	d := newStockItem(t, a, "lamp")
	for n := 100; n > 80; n-- {
		d.change(fmt.Sprint(`"n":`, n), fmt.Sprint(`"n":`, n-1))
	}
	deleted, want := d.remove(), d.history().Edits
	require.NoError(t, a.process.Kill())
	a = start("a", b.Route)
	d.at(a).awaitStoredEdits(22)
	require.NoError(t, b.process.Kill())
	b = start("b", a.Route)
	d = d.at(b)
	d.awaitStoredEdits(22)
	require.Equal(t, want, d.history().Edits)
	require.NoError(t, d.undo(deleted))
	require.NoError(t, d.undo(want[10].ID))
	d.requireHas(`"n":81`)

	must(a.Erase(ctx, "stock", []string{"lamp"}))
	for _, n := range []childNode{a, b} {
		require.Empty(t, d.at(n).kinds())
		require.Empty(t, d.at(n).trash())
		require.ErrorIs(t, d.at(n).undo(want[5].ID), kv.ErrErased)
		d.at(n).awaitStoredEdits(0)
	}
	d = newStockItem(t, a, "lamp")
	require.NoError(t, d.undo(d.remove()))
	require.Equal(t, "create delete create", d.kinds())
}

func TestReturningMemberBringsItsEditsButNothingErased(t *testing.T) {
	t.Parallel()
	for _, isForgotten := range []bool{false, true} {
		t.Run(fmt.Sprint("forgotten=", isForgotten), func(t *testing.T) {
			t.Parallel()
			ctx := testContext(t)
			l, a, b := labWithHistory(t)
			kept, edited, restored := newStockItem(t, a, "kept"), newStockItem(t, a, "anna/1"), newStockItem(t, a, "anna/2")
			deleted := restored.remove()
			duringSplit(t, l, func() {
				if isForgotten {
					require.NoError(t, a.Forget(ctx, "b"))
				}
				must(a.ErasePrefix(ctx, "stock", "anna/"))
				edited.at(b).change("old", "new")
				require.NoError(t, restored.at(b).undo(deleted))
				for n := range 10 {
					must(b.Put(ctx, "stock", oneKey("kept", fmt.Sprintf(`{"n":%d}`, n))))
				}
			})
			for _, n := range []*kvnode.Node{a, b} {
				kept.at(n).awaitStoredEdits(11)
				require.Empty(t, edited.at(n).kinds()+restored.at(n).kinds())
				retryUntil(t, kv.ErrNotFound, func() error { return errOf(n.Get(ctx, "stock", restored.key)) })
			}
			retryUntil(t, nil, func() error { return kept.undo(kept.history().Edits[4].ID) })
			kept.requireHas(`"n":8`)
		})
	}
}

func TestHistoryEndsWithItsKeyItsPeriodOrItsTable(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	for _, o := range []kv.TableOptions{{Storage: kv.InMemory}, {Deletes: kv.HiddenDeletes}, {Merge: kv.MergeSiblings}, {History: "long"}} {
		require.ErrorIs(t, errOf(n.AlterTable(ctx, "stock", o)), kv.ErrBadOption)
	}
	d := newStockItem(t, n, "lamp")
	must(n.Expire(ctx, "stock", "lamp", time.Millisecond))
	retryUntil(t, kv.ErrNotFound, func() error { return errOf(n.Get(ctx, "stock", "lamp")) })
	require.Equal(t, "create", newStockItem(t, n, "lamp").kinds())
	must(n.Expire(ctx, "stock", "lamp", time.Millisecond))
	d.awaitStoredEdits(0)

	d = newStockItem(t, n, "lamp")
	must(n.AlterTable(ctx, "stock", kv.TableOptions{History: kv.NoTTL}))
	require.ErrorContains(t, d.undo("7f3a"), "--history 30d")
	must(n.AlterTable(ctx, "stock", kv.TableOptions{History: "30d"}))
	d.change("old", "new")
	require.Equal(t, "edit/note", d.kinds())

	var backup bytes.Buffer
	require.NoError(t, n.Backup(ctx, &backup))
	must(n.AlterTable(ctx, "stock", kv.TableOptions{History: "1ms"}))
	d.awaitStoredEdits(0)
	require.NoError(t, n.DropTable(ctx, "stock"))
	await(t, func() bool { return numHistoryRows(n) == 0 })
	must(n.Restore(ctx, bytes.NewReader(backup.Bytes())))
	require.NoError(t, d.undo(d.change("new", "newer")))
	require.Equal(t, "edit/note edit/note edit/note", d.kinds(), "the first is from the backup")
}

func TestEndUsersUndoWithinTheirLimits(t *testing.T) {
	t.Parallel()
	ctx, s := testContext(t), openSignUps(t, onDisk(t, "a", t.TempDir()), "stored_bytes: 10kB")
	must(s.CreateTable(ctx, "stock", historyOptions()))
	d := stockItem{t, s.as("anna"), "anna/1"}
	large := `"` + strings.Repeat("a", 11000) + `"`
	must(s.Put(ctx, "stock", oneKey(d.key, large)))
	require.ErrorIs(t, d.undo(d.remove()), access.ErrQuotaExceeded)
	require.Contains(t, d.trash()[0].User, ":anna")

	bob := stockItem{t, s.as("bob"), "bob/1"}
	must(bob.client.Put(ctx, "stock", oneKey(bob.key, firstLamp)))
	for i := range 10 {
		must(s.Put(ctx, "stock", oneKey("anna/2", strings.ReplaceAll(large, "a", string(rune('b'+i))))))
	}
	await(t, func() bool { return must(s.Table(ctx, "stock")).History.Bytes < 42_000 })
	require.Len(t, d.trash(), 1)
	require.NoError(t, bob.undo(bob.remove()))
	require.Equal(t, "create delete create", bob.kinds())
	require.Contains(t, bob.history().Edits[0].User, ":bob")
}

func TestDeviceForwardsHistoryAndUndo(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), openWithHistory(t)
	must(n.Put(ctx, "stock", oneKey("tea", `{"n":10}`)))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	for _, s := range []kv.HistoryStore{d.client, d.Replica} {
		d.sell("tea", 1)
		require.NoError(t, d.deliverTo(n))
		sale := must(s.History(ctx, "stock", "tea", kv.HistoryQuery{})).Edits[0]
		require.NotEmpty(t, sale.Device)
		require.JSONEq(t, `{"n":9}`, string(must(s.Revision(ctx, "stock", "tea", sale.ID)).Value))
		must(s.Undo(ctx, "stock", "tea", sale.ID))
		awaitStock(t, "tea", 10, d)
	}
	must(d.Delete(ctx, "stock", []string{"tea"}))
	require.NoError(t, d.deliverTo(n))
	require.Len(t, must(d.Trash(ctx, "stock", kv.TrashQuery{})).Keys, 1)
	d.disconnect()
	require.ErrorIs(t, errOf(d.Trash(ctx, "stock", kv.TrashQuery{})), kv.ErrNotReady)
}

func TestStoredHistoryOpens(t *testing.T) {
	t.Parallel()
	if *writeHistory != "" {
		n := open(t, asSample(onDisk(t, "a", *writeHistory)))
		must(n.CreateTable(testContext(t), "stock", historyOptions()))
		d := newStockItem(t, n, "lamp")
		d.change("old", strings.Repeat("old ", 200))
		d.change(`"n":100`, `"n":90`)
		require.NoError(t, d.undo(d.change(":20", ":2")))
		d.remove()
		closeNode(t, n)
		for _, name := range []string{"cache", "members.json", "journal"} {
			require.NoError(t, os.RemoveAll(filepath.Join(*writeHistory, name)))
		}
	}
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, os.DirFS(inRepo("testdata/history/4"))))
	d := stockItem{t, clientOf(t, open(t, asSample(onDisk(t, "a", dir)))), "lamp"}
	require.Equal(t, "create edit/note edit/n edit/price edit/price delete", d.kinds())
	edits := d.history().Edits
	require.NoError(t, d.undo(d.trash()[0].ID))
	d.requireRefuses(edits[2].ID, "already undone")
	require.NoError(t, d.undo(edits[3].ID))
	require.NoError(t, d.undo(edits[4].ID))
	require.JSONEq(t, firstLamp, string(d.read().Value))
}

// BenchmarkHistory lists 100 of 1,000 edits of a document of 1 kB, from three members.
func BenchmarkHistory(b *testing.B) {
	ctx := b.Context()
	l := must(kvnode.OpenLab(ctx, []string{"a", "b", "c"}, func(cfg *kvnode.Config) { cfg.DataDir = b.TempDir() }))
	defer func() { require.NoError(b, l.Close(ctx)) }()
	n := l.Node("a")
	must(n.CreateTable(ctx, "stock", historyOptions()))
	for i := range 1000 {
		must(n.Put(ctx, "stock", oneKey("lamp", fmt.Sprintf(`{"n":%d,"note":"%01000d"}`, i, 0))))
	}
	for b.Loop() {
		page := must(n.History(ctx, "stock", "lamp", kv.HistoryQuery{}))
		require.Len(b, page.Edits, 100)
		require.Empty(b, page.Missing)
	}
	stored := must(n.Table(ctx, "stock")).History
	b.ReportMetric(float64(stored.Bytes/stored.Edits), "B/entry")
}
