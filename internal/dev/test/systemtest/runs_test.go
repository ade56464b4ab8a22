package systemtest_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/rulesplugin"
	"github.com/kvnode/kvnode/internal/model/difference"
	"github.com/kvnode/kvnode/kv"
)

const (
	strictSchema = `{"additionalProperties":false,"properties":{"n":{},"note":{},"title":{}}}`
	// These are runs as a page writes them.
	runOfBu, runOfBuy, runOfCall = "5f0c91d2.0.2.0a999e9c", "5f0c91d2.0.3.6984ca5d", "07be44a1.0.4.8742e021"
)

func typedNote(n int, text, runs string) string {
	return fmt.Sprintf(`{"n":%d,"note":%q,"note~":%q}`, n, text, runs)
}

func TestASchemaSeesEverythingButRuns(t *testing.T) {
	t.Parallel()
	for name, create := range map[string]func(*testing.T, *kvnode.Node){
		"json-merge": func(t *testing.T, n *kvnode.Node) {
			t.Helper()
			o := kv.TableOptions{Documents: true, Schema: strictSchema, HandlerConfig: new(`{"/note":"prose"}`)}
			must(n.CreateTable(testContext(t), "stock", o))
		},
		"a plugin with rules": func(t *testing.T, n *kvnode.Node) {
			t.Helper()
			createChecked(t, n, kv.TableOptions{Documents: true, Schema: strictSchema})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
			create(t, n)
			must(n.Put(ctx, "stock", oneKey("a", typedNote(1, "Bu", runOfBu))))
			d := openDevice(t, n, kvnode.ReplicaConfig{})
			must(d.Put(ctx, "stock", oneKey("b", typedNote(1, "Bu", runOfBu))))
			require.NoError(t, d.deliverTo(n))
			for _, hidden := range []string{
				typedNote(1, "Bu", "secret"), `{"note~":"` + runOfBuy + `"}`, `{"title":"Bu","title~":"` + runOfBu + `"}`,
			} {
				_, err := n.Put(ctx, "stock", oneKey("a", hidden))
				requireRefused(t, err, "~", hidden)
				_, err = d.Put(ctx, "stock", oneKey("b", hidden))
				requireRefused(t, err, "~", hidden)
			}
			must(n.Put(ctx, "stock", oneKey("a", `{"note":null,"note~":"`+runOfBu+`"}`)))
		})
	}
}

// The plugin refuses any change of n in a value with the member shipped.
func TestACheckSeesEverythingButRuns(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.InstallPlugin(ctx, "shop", rulesplugin.Checking(`{"/n/note":"prose","/own":"own"}`), kv.Limits{}))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, Handler: "shop"}))
	shipped := func(n string) []kv.KV { return oneKey("k", `{"shipped":true,"n":`+n+`}`) }
	must(n.Put(ctx, "stock", shipped(`{"n":1,"note":"Bu"}`)))
	must(n.Put(ctx, "stock", shipped(typedNote(1, "Bu", runOfBu))))
	for _, changed := range []string{typedNote(1, "Bu", "secret"), typedNote(1, "Buy", runOfBuy)} {
		_, err := n.Put(ctx, "stock", shipped(changed))
		requireRefused(t, err, "shipped", changed)
	}
}

func TestTheHistoryShowsAndUndoesTypingWithoutItsRuns(t *testing.T) {
	t.Parallel()
	ctx, app, n := openSharing(t, "")
	options := historyOptions()
	options.HandlerConfig, options.Schema = new(`{"/note":"prose"}`), strictSchema
	must(n.CreateTable(ctx, "photos", options))
	d := app.shareDocs(n, n)
	key := d.create("k", `{"n":0,"note":""}`)
	d.putAll(d.anna, key, typedNote(0, "Bu", runOfBu))
	d.putAll(d.ben, key, typedNote(0, "BuCall", runOfBu+" "+runOfCall))
	d.putAll(d.anna, key, typedNote(0, "BuyCall", runOfBuy+" "+runOfCall))
	for _, edit := range d.edits(key, false)[:3] {
		require.Equal(t, []string{"/note"}, edit.Places)
	}
	changes := difference.Between([]byte(typedNote(0, "Bu", runOfBu)), []byte(typedNote(0, "Buy", runOfBuy)))
	require.Equal(t, []difference.Change{{Place: "/note", Before: `"Bu"`, After: `"Buy"`}}, changes)
	d.undoUser(d.anna, "ben", key)
	d.requireValue(key, typedNote(0, "Buy", runOfBuy))
}

func TestAReportHasNoRuns(t *testing.T) {
	t.Parallel()
	m := newColleagues(t)
	n := m.open(configWithDir(t, "a", t.TempDir()))
	m.createBoard(n, "card", "document")
	const lookalike = `"due":"Mon","due~":"` + runOfCall + `"`
	typing := []string{`"due":"Mon"`, lookalike, `"milk"`, `"Bu","text~":"` + runOfBu + `"`}
	card := `{"id":"a",` + lookalike + `,"votes":3,"text":"Bu"}`

	ben := m.form(n, "ben", "card")
	m.form(n, "anna", "card")(typing...)
	ben(cardA, "")
	require.Equal(t, []string{`lost ["todo",{"id":"a"}]: anna ` + card + ` < ben removed`}, m.told(n, "anna", "card"))

	ben = m.form(n, "ben", "document")
	m.form(n, "anna", "document")(typing...)
	ben()
	board := strings.Replace(twoLanes, cardA, card+",", 1)
	require.Equal(t, []string{`lost []: anna ` + board + ` < ben removed`}, m.told(n, "anna", "document"))
}

func TestAnIndexHasNoRuns(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "notes", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/note":"prose"}`)}))
	must(n.Put(ctx, "notes", oneKey("runs", typedNote(1, "Bu", runOfBu))))
	must(n.Put(ctx, "notes", oneKey("data", typedNote(1, "Bu", "mine"))))
	require.NoError(t, buildIndex(ctx, n, "notes", kv.Index{Field: "note~"}))
	require.Equal(t, "data="+typedNote(1, "Bu", "mine"), listing(n.Scan(ctx, "notes", indexQuery("note~", nil))))
	require.Equal(t, typedNote(1, "Bu", runOfBu), string(must(n.Get(ctx, "notes", "runs")).Value), "a read has them")
}

func TestADeviceMergesByRuns(t *testing.T) {
	t.Parallel()
	ctx, n := testContext(t), open(t, onDisk(t, "a", t.TempDir()))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, HandlerConfig: new(`{"/note":"prose"}`)}))
	must(n.Put(ctx, "stock", oneKey("a", typedNote(1, "Bu", runOfBu))))
	d := openDevice(t, n, kvnode.ReplicaConfig{})
	require.NoError(t, d.deliverTo(n))
	d.disconnect()
	want := typedNote(1, "BuyCall", runOfBuy+" "+runOfCall)
	require.Equal(t, want, d.saveTwice("a", typedNote(1, "BuCall", runOfBu+" "+runOfCall), typedNote(1, "Buy", runOfBuy)))
	require.NoError(t, d.deliverTo(n))
	require.Equal(t, want, stockValue(t, n, "a"))
}
