package kvnode_test

import (
	"context"
	"fmt"
	"os"

	"github.com/kvnode/kvnode"
)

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
