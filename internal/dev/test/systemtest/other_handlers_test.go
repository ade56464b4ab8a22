package systemtest_test

// Undo, recovery and rebasing, with handlers that report no overlaps, ignore the base, or take no JSON.

import (
	"bytes"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/dev/test/testsize"
	"github.com/kvnode/kvnode/internal/model/pluginlimits"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

const rulesWithoutOverlaps = `{"/price":"newest","/at":"newest","/cards/*/at":"newest","/best":"max","/n":"sum","/text":"prose"}`

// handlerCase has three values, which each test explains, and a result. That is a part of an error if it begins with "!".
type handlerCase [4]string

// withEachHandler runs each handler's cases at a node of its own, whose table stock has that handler.
func withEachHandler(t *testing.T, cases map[string][]handlerCase, run func(*testing.T, *kvnode.Node, map[string]handlerCase)) {
	t.Helper()
	for handler, list := range cases {
		t.Run(handler, func(t *testing.T) {
			t.Parallel()
			if handler == "profile" {
				testsize.SkipUnlessFull(t) // it compiles a JavaScript engine
			}
			n := open(t, onDisk(t, "a", t.TempDir()))
			o := kv.TableOptions{Handler: handler, Merge: kv.MergeThreeWay, Storage: kv.OnDisk, Deletes: kv.VisibleDeletes, History: "30d", AcceptOldWrites: true}
			switch handler {
			case "json-merge":
				o.HandlerConfig = new(rulesWithoutOverlaps)
			case "profile":
				must(n.InstallPlugin(t.Context(), handler, must(examples.Read(os.DirFS(inRepo("plugins/examples")), handler)), kvnode.Limits{}))
			}
			must(n.CreateTable(t.Context(), "stock", o))
			byKey := map[string]handlerCase{}
			for i, c := range list {
				byKey[string(rune('a'+i))] = c
			}
			run(t, n, byKey)
		})
	}
}

// requireOutcome expects the case's result, or else its error and the key's value from before.
func (c handlerCase) requireOutcome(t *testing.T, n *kvnode.Node, key, before, failure string) {
	t.Helper()
	want, isRefused := strings.CutPrefix(c[3], "!")
	if isRefused {
		require.Contains(t, failure, want, c)
		want = before
	} else {
		require.Empty(t, failure, c)
	}
	require.Equal(t, want, string(must(n.Get(t.Context(), "stock", key)).Value), c)
}

func textOfConflict(t *testing.T, err error) string {
	t.Helper()
	if err == nil {
		return ""
	}
	require.ErrorIs(t, err, kv.ErrConflict)
	return err.Error()
}

// The key gets the three values in turn, and the second is undone.
func TestUndoDiscardsNoLaterEditUnderAnyHandler(t *testing.T) {
	t.Parallel()
	withEachHandler(t, map[string][]handlerCase{
		"json-merge": {
			{`{"price":20}`, `{"price":2}`, `{"price":25}`, `!"/price"`},
			{`{"price":20}`, `{"price":2}`, `{ "price": 20 }`, "!change nothing"},
			{`{"price":20}`, `{"price":2}`, `{"price":2,"a":1}`, `{"price":20,"a":1}`},
			{`{"price":20,"a":0}`, `{"price":2,"a":1}`, `{"price":20,"a":1}`, `{"price":20,"a":0}`},
			{`{"at":[1,2]}`, `{"at":[3,4]}`, `{"at":[4,3]}`, `!"/at/0"`},
			{`{"best":20}`, `{"best":2}`, `{"best":10}`, `!"/best"`},
			{`{"best":1,"a":0}`, `{"best":2,"a":1}`, `{"best":3,"a":1}`, `{"best":3,"a":0}`},
			{`{"n":10}`, `{"n":9}`, `{"n":10}`, `{"n":11}`},
			{`["a"]`, `["a","b"]`, `["a","b","c"]`, `["a","c"]`},
			{`[{"id":1,"m":1,"p":1}]`, `[{"id":1,"m":2,"p":2}]`, `[{"id":1,"m":1,"p":2},{"id":3}]`, `[{"id":1,"m":1,"p":1},{"id":3}]`},
			{`{"text":"a cat sat"}`, `{"text":"a fat cat sat"}`, `{"text":"a fat cat sat down"}`, `{"text":"a cat sat down"}`},
		},
		"lww": {
			{"20", "2", "25", "!changed the value"},
			{`{"price":20}`, `{"price":2}`, `{"price":2,"a":1}`, `!"/a"`},
			{"20", "2", "20", "!change nothing"},
			{"20", "2", "2", "20"},
		},
		"max":        {{"20", "2", "25", "!change nothing"}, {"20", "2", "10", "!changed the value"}, {"2", "20", "20", "2"}},
		"set-union":  {{"a", "a\nb", "c\na\nb", "!change nothing"}, {"a\nb", "a\nb\nc", "c", "!changed the value"}},
		"text-merge": {{"a\nb\nc\n", "A\nb\nc\n", "A\nb\nC\n", "a\nb\nC\n"}},
		"profile": {
			{`{"price":20}`, `{"price":2}`, `{"price":25}`, `!"/price"`},
			{`{"price":20,"visits":1}`, `{"price":2,"visits":2}`, `{"visits":5, "price":2, "a":1}`, `{"a":1,"price":20,"visits":4}`},
			{`{"tags":["z"]}`, `{"tags":["z","b"]}`, `{"tags":["z","b","a"]}`, `{"tags":["a","z"]}`},
		},
	}, func(t *testing.T, n *kvnode.Node, cases map[string]handlerCase) {
		t.Helper()
		for key, c := range cases {
			d := stockItem{t, clientOf(t, n), key}
			var ids []string
			for _, value := range c[:3] {
				must(n.Put(t.Context(), "stock", oneKey(key, value)))
				ids = append(ids, d.history().Edits[0].ID)
			}
			if c[0] != strings.ReplaceAll(c[2], " ", "") {
				d.requireRefuses(ids[0], "edited since")
			}
			c.requireOutcome(t, n, key, c[2], textOfConflict(t, d.undo(ids[1])))
		}
	})
}

// The values are that of the backup, the lost one, and the one that the key gets after the restore.
func TestRecoveryDiscardsNoEditBecauseOfItsTime(t *testing.T) {
	t.Parallel()
	const refused = "!could discard an edit"
	prices := []handlerCase{
		{`{"a":0,"price":20}`, `{"a":1,"price":2}`, `{"a":0,"price":25}`, refused},
		{`{"a":0,"price":20}`, `{"a":0,"price":2}`, `{"a":1,"price":25}`, refused},
		{`{"a":0,"price":20}`, `{"a":0,"price":2}`, `{"a":1,"price":20}`, `{"a":1,"price":2}`},
	}
	withEachHandler(t, map[string][]handlerCase{
		"json-merge": append([]handlerCase{
			{`["a"]`, `["a","b"]`, `["a","c"]`, `["a","b","c"]`},
			{`{"at":[1,2,3]}`, `{"at":[2,1,3],"a":1}`, `{"at":[1,3,2]}`, refused},
		}, prices...),
		"profile": prices,
		"lww":     {{"20", "2", "25", refused}},
		"max":     {{"20", "30", "25", "30"}},
	}, func(t *testing.T, n *kvnode.Node, cases map[string]handlerCase) {
		t.Helper()
		ctx := testContext(t)
		putAll := func(i int) {
			for key, c := range cases {
				must(n.Put(ctx, "stock", oneKey(key, c[i])))
			}
		}
		putAll(0)
		var backup bytes.Buffer
		require.NoError(t, n.Backup(ctx, &backup))
		d := openDevice(t, n, kvnode.ReplicaConfig{})
		putAll(1)
		require.NoError(t, d.deliverTo(n))
		d.disconnect()
		must(n.Restore(ctx, bytes.NewReader(backup.Bytes()), kv.RestoreAs(kv.RestoreReplace)))
		require.NoError(t, d.deliverTo(n))
		require.Len(t, d.lostKeys(), len(cases))
		putAll(2)
		for key, c := range cases {
			_, err := d.client.RecoverLost(ctx, kv.PendingKeys{Table: "stock", Key: key})
			c.requireOutcome(t, n, key, c[2], textOfConflict(t, err))
		}
	})
}

// The values are the key's, that of a discarded write, and that of the device's next write.
func TestRebaseDoesNotBringADiscardedEditBack(t *testing.T) {
	t.Parallel()
	const refused = "!takes more from the write than its change"
	withEachHandler(t, map[string][]handlerCase{
		"json-merge": {
			{`{"price":20}`, `{"price":2}`, `{"price":25}`, `{"price":25}`},
			{`["a"]`, `["a","b"]`, `["a","b","c"]`, `["a","c"]`},
			{`[{"id":1,"m":1,"p":1}]`, `[{"id":1,"m":2,"p":2}]`, `[{"id":1,"m":1,"p":2},{"id":3}]`, `[{"id":1,"m":1,"p":1},{"id":3}]`},
			{`{"at":{"x":0,"y":0}}`, `{"at":{"x":1,"y":0}}`, `{"at":{"x":1,"y":1}}`, refused},
			{`{"at":["a"]}`, `{"at":[]}`, `{"at":["b"]}`, refused},
			{`{"cards":[{"id":1,"at":[1,2]}]}`, `{"cards":[{"id":1,"at":[3,2]}]}`, `{"cards":[{"id":1,"at":[3,4]}]}`, refused},
		},
		"lww": {
			{`{"n":10}`, `{"n":9}`, `{"n":9,"a":1}`, refused},
			{`{}`, `{"at":{"x":1}}`, `{"at":{"x":1,"y":1}}`, refused},
			{"n=10", "n=9", "n=9 a=1", refused},
			{"20", "2", "25", "25"},
		},
		"max":        {{"10", "50", "60", "60"}},
		"set-union":  {{"a", "a\nb", "a\nb\nc", refused}},
		"text-merge": {{"a\nb\nc\n", "A\nb\nc\n", "A\nb\nC\n", "a\nb\nC\n"}},
		"profile":    {{`{"visits": 10}`, `{"visits":9}`, `{"visits":9,"a":1}`, `{"a":1,"visits":10}`}},
	}, func(t *testing.T, n *kvnode.Node, cases map[string]handlerCase) {
		t.Helper()
		for key, c := range cases {
			k := newPushedKey(t, n, push.Via(clientOf(t, n)), key, offlineHistory{first: []byte(c[0])})
			w := k.writeOf('d', timedEdit{at: time.Hour, value: []byte(c[2])}, []byte(c[1]), k.copied)
			w.Context = push.RebaseContext
			c.requireOutcome(t, n, key, c[0], k.answerTo(w).Message)
		}
	})
}

// The json-merge of 0.2.0 stands for a user's handler that adds sums, and does not export list_changes.
func TestUndoThatMeetsARevivalDoublesNothingUnderAUsersHandler(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	l, a, b := labWithHistory(t)
	module := must(os.ReadFile(inRepo("testdata/handlers/json-merge-0.2.0.wasm")))
	must(a.InstallPlugin(ctx, "own", module, kvnode.Limits{}))
	config := must(a.Table(ctx, "stock")).Active.Config
	must(a.AlterTable(ctx, "stock", kv.TableOptions{Handler: "own", Merge: kv.MergeThreeWay, HandlerConfig: &config}))
	voted := newStockItem(t, a, "voted")
	form := voted.read()
	removal := voted.change(lampCard, "")
	duringSplit(t, l, func() {
		require.NoError(t, voted.undo(removal))
		voted.at(b).save(form, `"votes":5`, `"votes":6`)
		voted.at(b).change("old", "new")
	})
	for _, n := range []*kvnode.Node{a, b} {
		voted.at(n).requireHas(`"votes":6`, "new")
		require.NotEmpty(t, voted.at(n).read().Overlaps)
	}
}

func TestKeyAboveTheHandlersLargestValueCanBeShortenedAndBroughtBack(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	n := open(t, onDisk(t, "a", t.TempDir()))
	module := must(os.ReadFile(inRepo("testdata/handlers/json-merge-0.3.0.wasm")))
	must(n.InstallPlugin(ctx, "own", pluginlimits.Declared{MaxValueBytes: 1000}.Embed(module), kvnode.Limits{}))
	must(n.CreateTable(ctx, "stock", kv.TableOptions{Documents: true, Handler: "own", History: "30d"}))
	document := func(a, b int) []byte {
		return []byte(`{"a":"` + strings.Repeat("a", a) + `","b":"` + strings.Repeat("b", b) + `"}`)
	}
	require.NoError(t, n.Set(ctx, "stock", "k", document(0, 0)))
	for _, concurrent := range [][][]byte{{document(900, 0), document(0, 900)}, {document(800, 900), document(900, 890)}} {
		read := must(n.Get(ctx, "stock", "k"))
		for _, value := range concurrent {
			must(n.Put(ctx, "stock", []kv.KV{{Key: "k", Value: value}}, kv.WithContext(read.Context), kv.WithBase(read.Value)))
		}
	}
	require.ErrorIs(t, n.Set(ctx, "stock", "k", document(900, 900)), kv.ErrValueTooLarge)
	must(n.Delete(ctx, "stock", []string{"k"}))
	must(n.Undo(ctx, "stock", "k", must(n.History(ctx, "stock", "k", kv.HistoryQuery{})).Edits[0].ID))
	require.Equal(t, document(800, 890), must(n.Get(ctx, "stock", "k")).Value)
}
