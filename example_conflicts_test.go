package kvnode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/plugins/examples"
)

// Two writers read the same version, and then write concurrently.
func Example_conflict() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = node.Close(ctx) }()
	if _, err := node.CreateTable(ctx, "carts", kvnode.TableOptions{Unresolved: kvnode.Keep}); err != nil {
		log.Fatal(err)
	}

	nothing, err := node.Get(ctx, "carts", "anna")
	fmt.Println("absent:", errors.Is(err, kvnode.ErrNotFound))
	for _, value := range []string{"apples", "pears"} {
		if _, err := node.Put(ctx, "carts", []kvnode.KV{{Key: "anna", Value: []byte(value)}}, kvnode.WithContext(nothing.Context)); err != nil {
			log.Fatal(err)
		}
	}
	both, err := node.Get(ctx, "carts", "anna")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(both.State)
	for _, version := range both.Siblings {
		fmt.Printf("- %s\n", version.Value)
	}

	// A write that has seen both siblings resolves the conflict.
	if _, err := node.Put(ctx, "carts", []kvnode.KV{{Key: "anna", Value: []byte("apples and pears")}}, kvnode.WithContext(both.Context)); err != nil {
		log.Fatal(err)
	}
	one, err := node.Get(ctx, "carts", "anna")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s: %s\n", one.State, one.Value)
	// Output:
	// absent: true
	// kept
	// - apples
	// - pears
	// single: apples and pears
}

// withConflict is withCarts with two siblings at one key, and no handler to merge them.
func withConflict() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx, node, done = withCarts()
	both := []kvnode.Version{{Value: []byte("apples")}, {Value: []byte("plums")}}
	must(node.Put(ctx, "carts", []kvnode.KV{{Key: "anna", Siblings: both}}))
	return ctx, node, done
}

func ExampleNode_Explain() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	for _, member := range must(node.Explain(ctx, "carts", "anna")).Members {
		fmt.Println(member.Name, "has", len(member.Has), "and lacks", len(member.Lacks))
	}
	// Output: a has 2 and lacks 0
}

func ExampleNode_Conflicts() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	for _, conflict := range must(node.Conflicts(ctx)) {
		fmt.Println(conflict.Table, conflict.Key, conflict.Open)
	}
	// Output: carts anna true
}

func ExampleNode_Conflict() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	id := must(node.Get(ctx, "carts", "anna")).Conflict
	for _, version := range must(node.Conflict(ctx, id)).Versions {
		fmt.Printf("%s\n", version.Value)
	}
	// Output:
	// apples
	// plums
}

func ExampleNode_Resolve() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	id := must(node.Get(ctx, "carts", "anna")).Conflict
	must(node.Resolve(ctx, id, kvnode.Resolution{Value: []byte("pears")}))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output: pears
}

func ExampleNode_Settle() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.Activate(ctx, "carts", "union"))
	must(node.Settle(ctx, "carts", "anna"))
	entry := must(node.Get(ctx, "carts", "anna"))
	fmt.Printf("%s: %s\n", entry.State, entry.Value)
	// Output:
	// single: apples
	// plums
}

func ExampleNode_InstallPlugin() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	module := examples.Union() // the bytes of a .wasm file
	// It becomes the handler of the table with the same name.
	must(node.InstallPlugin(ctx, "carts", module, kvnode.Limits{}))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output:
	// apples
	// plums
}

func ExampleNode_Activate() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.Activate(ctx, "carts", "union"))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output:
	// apples
	// plums
}

func ExampleNode_Rollback() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.Activate(ctx, "carts", "union"))
	must(node.Activate(ctx, "carts", "counter"))
	fmt.Println(must(node.Rollback(ctx, "carts")).Plugin)
	// Output: union
}

func ExampleNode_ForceRollback() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.Activate(ctx, "carts", "set-union"))
	must(node.Activate(ctx, "carts", "counter"))
	fmt.Println(must(node.ForceRollback(ctx, "carts")).Plugin) // even if it upgrades documents to a lower shape
	// Output: set-union
}

func ExampleNode_Disable() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.Activate(ctx, "carts", "union"))
	must(node.Disable(ctx, "carts"))
	fmt.Println(must(node.Get(ctx, "carts", "anna")).State)
	// Output: disabled
}

func ExampleNode_Replay() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	for _, replayed := range must(node.Replay(ctx, kvnode.ReplayQuery{Table: "carts", Plugin: "union"})) {
		fmt.Printf("%s\n", replayed.After.Value)
	}
	// Output:
	// apples
	// plums
}

func ExampleNode_ActivateShadow() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.ActivateShadow(ctx, "carts", "union"))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value) // a shadow has no effect
	// Output: plums
}

func ExampleNode_Shadow() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.ActivateShadow(ctx, "carts", "union"))
	fmt.Println(must(node.Shadow(ctx, "carts")).Handler.Plugin)
	// Output: union
}

func ExampleNode_EndShadow() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.ActivateShadow(ctx, "carts", "union"))
	must(node.EndShadow(ctx, "carts"))
	_, err := node.Shadow(ctx, "carts")
	fmt.Println(errors.Is(err, kvnode.ErrNoShadow))
	// Output: true
}

func ExampleNode_Plugins() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	for _, plugin := range must(node.Plugins(ctx)) {
		fmt.Println(plugin.Name)
	}
	// Output: union
}

func ExampleNode_Plugin() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	fmt.Println(must(node.Plugin(ctx, "union"))[0].Number)
	// Output: 1
}

func ExampleNode_ExportPlugin() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	fmt.Println(bytes.Equal(must(node.ExportPlugin(ctx, "union")), examples.Union()))
	// Output: true
}

func ExampleNode_RemovePlugin() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	check(node.RemovePlugin(ctx, "union"))
	fmt.Println(len(must(node.Plugins(ctx))))
	// Output: 0
}

func ExampleNode_HandlerLog() {
	ctx, node, done := withConflict() // anna has both apples and plums
	defer done()

	must(node.InstallPlugin(ctx, "union", examples.Union(), kvnode.Limits{}))
	must(node.Activate(ctx, "carts", "union"))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	for line, err := range node.HandlerLog(ctx, "union", false) { // this one prints nothing
		check(err)
		fmt.Println(line.Text)
	}
	// Output:
	// apples
	// plums
}

func ExampleNode_Modify() {
	ctx, node, done := withCarts()
	defer done()

	must(node.CreateTable(ctx, "stock", kvnode.TableOptions{Handler: "json-merge"}))
	check(node.Set(ctx, "stock", "fruit", []byte(`{"apples":1,"pears":1}`)))

	type fruit struct { // this program does not know of pears
		Apples int `json:"apples"`
	}
	must(node.Modify(ctx, "stock", "fruit", kvnode.EditJSON(func(f *fruit) error {
		// Another client writes between the read and the write of this one.
		check(node.Set(ctx, "stock", "fruit", []byte(`{"apples":1,"pears":5}`)))
		f.Apples++
		return nil
	})))
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "fruit")).Value)
	// Output: {"apples":2,"pears":5}
}

func ExampleNode_Save() {
	ctx, node, done := withCarts()
	defer done()

	must(node.CreateTable(ctx, "pages", kvnode.TableOptions{Handler: "json-merge"}))
	check(node.Set(ctx, "pages", "home", []byte(`{"title":"Plan","owner":"anna"}`)))

	seen := must(node.Get(ctx, "pages", "home")) // a form opens
	check(node.Set(ctx, "pages", "home", []byte(`{"title":"Plan","owner":"bob"}`)))
	seen = must(node.Save(ctx, "pages", seen, []byte(`{"title":"Draft","owner":"anna"}`)))
	must(node.Save(ctx, "pages", seen, []byte(`{"title":"Final","owner":"anna"}`)))
	fmt.Printf("%s\n", must(node.Get(ctx, "pages", "home")).Value)
	// Output: {"title":"Final","owner":"bob"}
}

func ExampleNode_ActivateAs() {
	ctx, node, done := withCarts()
	defer done()

	fmt.Println(must(node.ActivateAs(ctx, "carts", "json-merge", kvnode.MergeSiblings)).Merge)
	// Output: siblings
}

func ExampleNode_ActivateWith() {
	ctx, node, done := withCarts()
	defer done()

	rules := `{"/pears":"sum"}`
	must(node.ActivateWith(ctx, "carts", "json-merge", kvnode.Activation{Config: &rules}))
	check(node.Set(ctx, "carts", "anna", []byte(`{"pears":1}`)))

	must(node.Modify(ctx, "carts", "anna", kvnode.EditJSON(func(cart *struct{ Pears int }) error {
		// Another client adds a pear at the same time.
		check(node.Set(ctx, "carts", "anna", []byte(`{"pears":2}`)))
		cart.Pears++
		return nil
	})))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output: {"pears":3}
}

// nextNumber returns a number that is unique as long as the nodes are connected.
func nextNumber(ctx context.Context, node *kvnode.Node) (next int64, err error) {
	_, err = node.Update(ctx, "sequences", "invoice", func(e kvnode.Entry) ([]byte, error) {
		last, err := e.Number() // 0 while the key is absent
		next = last + 1
		return strconv.AppendInt(nil, next, 10), err
	})
	return next, err
}

// Two nodes hand out sequence numbers at the same time. During a split both sides would hand out
// the same ones; afterwards the handler max continues the sequence from the higher one.
func Example_sequenceNumber() {
	ctx := context.Background()
	lab, err := kvnode.OpenLab(ctx, []string{"a", "b"}, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = lab.Close(ctx) }()
	if _, err := lab.Node("a").CreateTable(ctx, "sequences", kvnode.TableOptions{Handler: "max"}); err != nil {
		log.Fatal(err)
	}

	numbers := make([]int64, 400)
	var clients sync.WaitGroup
	for name, own := range map[string][]int64{"a": numbers[:200], "b": numbers[200:]} {
		clients.Go(func() {
			for i := range own {
				n, err := nextNumber(ctx, lab.Node(name))
				if err != nil {
					log.Fatal(err)
				}
				own[i] = n
			}
		})
	}
	clients.Wait()

	slices.Sort(numbers)
	numbers = slices.Compact(numbers)
	fmt.Println(len(numbers), "different numbers, from", numbers[0], "to", numbers[len(numbers)-1])
	// Output: 400 different numbers, from 1 to 400
}

func withLamp() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx, dir := context.Background(), must(os.MkdirTemp("", "kvnode-example-"))
	node = must(kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0", DataDir: dir}))
	must(node.CreateTable(ctx, "stock", kvnode.TableOptions{Documents: true, History: "30d"}))
	for _, value := range []string{`{"price":20,"note":""}`, `{"price":2,"note":""}`, `{"price":2,"note":"red"}`} {
		must(node.Put(ctx, "stock", []kvnode.KV{{Key: "lamp", Value: []byte(value)}}))
	}
	return ctx, node, func() {
		check(node.Close(ctx))
		check(os.RemoveAll(dir))
	}
}

func ExampleNode_History() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	for _, edit := range must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{})).Edits {
		fmt.Println(edit.Kind, edit.Places)
	}
	// Output:
	// edit [/note]
	// edit [/price]
	// create []
}

func ExampleNode_Revision() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	edits := must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{})).Edits
	revision := must(node.Revision(ctx, "stock", "lamp", edits[1].ID))
	fmt.Printf("%s became %s\n", revision.Base, revision.Value)
	// Output: {"price":20,"note":""} became {"price":2,"note":""}
}

func ExampleNode_Undo() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	edits := must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{})).Edits
	must(node.Undo(ctx, "stock", "lamp", edits[1].ID))
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":20,"note":"red"}
}

func ExampleNode_UndoAll() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	groups := must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{Group: true})).Edits
	must(node.UndoAll(ctx, "stock", kvnode.UndoQuery{Key: "lamp", Group: groups[0].ID}))
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":20,"note":""}
}

func ExampleNode_Version() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	edits := must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{})).Edits
	fmt.Printf("%s\n", must(node.Version(ctx, "stock", "lamp", kvnode.VersionQuery{ID: edits[1].ID})))
	// Output: {"price":2,"note":""}
}

func ExampleNode_GoBack() {
	ctx, node, done := withLamp() // its price was changed, and then its note
	defer done()

	page := must(node.History(ctx, "stock", "lamp", kvnode.HistoryQuery{}))
	must(node.GoBack(ctx, "stock", "lamp", kvnode.VersionQuery{ID: page.Edits[2].ID, AsOf: page.AsOf}))
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":20,"note":""}
}

func ExampleNode_OverlapReports() {
	ctx, node, done := withLamp()
	defer done()

	// A back end can tell a user of her lost edits. Anna has none.
	for _, report := range must(node.OverlapReports(ctx, kvnode.Person{User: "anna"})) {
		fmt.Printf("%s at %s: %s\n", report.Key, report.Place, report.Outcome)
	}
	// Output:
}

func ExampleNode_DismissOverlapReports() {
	ctx, node, done := withLamp()
	defer done()

	anna := kvnode.Person{User: "anna"}
	check(node.DismissOverlapReports(ctx, anna, must(node.OverlapReports(ctx, anna))...))
	fmt.Println(len(must(node.OverlapReports(ctx, anna))))
	// Output: 0
}

func ExampleNode_RestoreEdit() {
	ctx, node, done := withLamp()
	defer done()

	seen := must(node.Get(ctx, "stock", "lamp")) // a form opens
	must(node.Delete(ctx, "stock", []string{"lamp"}))
	saved := must(node.Save(ctx, "stock", seen, []byte(`{"price":3,"note":"red"}`)))
	if saved.KeyDeleted {
		// A user would get such a report from OverlapReports.
		report := kvnode.OverlapReport{Table: "stock", Key: "lamp", Place: []byte(`[]`), Base: seen.Value}
		report.Loser.Value, report.Winner.Removed = saved.Value, true
		must(node.RestoreEdit(ctx, report))
	}
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":3,"note":"red"}
}

func ExampleNode_Trash() {
	ctx, node, done := withLamp()
	defer done()

	must(node.Delete(ctx, "stock", []string{"lamp"}))
	for _, deleted := range must(node.Trash(ctx, "stock", kvnode.TrashQuery{})).Keys {
		must(node.Undo(ctx, "stock", deleted.Key, deleted.ID))
	}
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":2,"note":"red"}
}

func ExampleNode_Edits() {
	ctx, node, done := withLamp()
	defer done()

	page := must(node.Edits(ctx, "stock", kvnode.EditFeedQuery{Wait: 30 * time.Second}))
	for _, edit := range page.Edits {
		fmt.Printf("%s %s %s\n", edit.Kind, edit.Key, edit.Value)
	}
	// A back end now saves page.Next, and passes it as After.

	// Unordered output:
	// create lamp {"price":20,"note":""}
	// edit lamp {"price":2,"note":""}
	// edit lamp {"price":2,"note":"red"}
}

func ExampleNode_Apply() {
	ctx, node, done := withLamp() // its note has become "red"
	defer done()

	must(node.Apply(ctx, "stock", "lamp", []byte(`{"price":2,"note":""}`), []byte(`{"price":3,"note":""}`)))
	fmt.Printf("%s\n", must(node.Get(ctx, "stock", "lamp")).Value)
	// Output: {"price":3,"note":"red"}
}
