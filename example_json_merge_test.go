package kvnode_test

import (
	"bytes"
	"fmt"

	"github.com/kvnode/kvnode"
)

func ExampleNode_Modify() {
	ctx, node, done := withCarts()
	defer done()

	must(node.CreateTable(ctx, "stock", kvnode.TableOptions{Handler: "json-merge"}))
	check(node.Set(ctx, "stock", "fruit", []byte(`{"apples":1,"pears":1}`)))

	must(node.Modify(ctx, "stock", "fruit", func(entry kvnode.Entry) ([]byte, error) {
		// Another client writes between the read and the write of this one.
		check(node.Set(ctx, "stock", "fruit", []byte(`{"apples":1,"pears":5}`)))
		return bytes.Replace(entry.Value, []byte(`"apples":1`), []byte(`"apples":2`), 1), nil
	}))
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

	must(node.Modify(ctx, "carts", "anna", func(kvnode.Entry) ([]byte, error) {
		// Another client adds a pear at the same time.
		check(node.Set(ctx, "carts", "anna", []byte(`{"pears":2}`)))
		return []byte(`{"pears":2}`), nil
	}))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output: {"pears":3}
}
