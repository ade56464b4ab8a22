package kvnode_test

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// withAccounts is withBank with the plugin accounts. Its command "move N" moves N from the first key
// to the second, "add N" adds N, and its query "sum" adds up the keys.
func withAccounts() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx, node, done = withBank()
	must(node.InstallPlugin(ctx, "accounts", must(os.ReadFile("testdata/modules/functions.wasm")), kvnode.Limits{}))
	check(node.Set(ctx, "bank", "bob", []byte("5")))
	return ctx, node, done
}

func ExampleNode_CallCommand() {
	ctx, node, done := withAccounts()
	defer done()

	transfer := kvnode.FunctionCall{Plugin: "accounts", Keys: []string{"anna", "bob"}, Arg: []byte("move 30")}
	result := must(node.CallCommand(ctx, "bank", transfer))
	fmt.Printf("anna has %s left\n", result.Reply)

	_, err := node.CallCommand(ctx, "bank", transfer)
	fmt.Println("refused the second time:", errors.Is(err, kvnode.ErrRefused))
	// Output:
	// anna has 20 left
	// refused the second time: true
}

func ExampleNode_CallCommand_allKeys() {
	ctx, node, done := withAccounts()
	defer done()

	counts := must(kv.CallAll(ctx, node, "bank", kv.RangeCall{Plugin: "accounts", Arg: []byte("add 10")}))
	fmt.Println(counts.Succeeded, "accounts were credited")
	// Output: 2 accounts were credited
}

func ExampleNode_CallQuery() {
	ctx, node, done := withAccounts()
	defer done()

	result := must(node.CallQuery(ctx, "bank", kvnode.FunctionCall{Plugin: "accounts", Keys: []string{"anna", "bob"}, Arg: []byte("sum")}))
	fmt.Printf("together they have %s\n", result.Reply)
	// Output: together they have 55
}

// The plugin's command sets or unsets a key, and its query gets it. Its source is in
// plugins/examples/register.
func ExampleNode_CallCommand_setUnsetGet() {
	ctx := context.Background()
	node := must(kvnode.Open(ctx, kvnode.Config{HTTP: "-", Route: "127.0.0.1:0"}))
	defer func() { check(node.Close(ctx)) }()
	must(node.CreateTable(ctx, "settings", kvnode.TableOptions{Consistency: kvnode.Strong}))
	must(node.InstallPlugin(ctx, "register", examples.Register(), kvnode.Limits{}))

	foo := func(arg string) kvnode.FunctionCall {
		return kvnode.FunctionCall{Plugin: "register", Keys: []string{"foo"}, Arg: []byte(arg)}
	}
	fmt.Printf("set: %s\n", must(node.CallCommand(ctx, "settings", foo("set bar"))).Reply)
	fmt.Printf("get: %s\n", must(node.CallQuery(ctx, "settings", foo(""))).Reply)
	fmt.Printf("unset: %s\n", must(node.CallCommand(ctx, "settings", foo("unset"))).Reply)
	_, err := node.CallQuery(ctx, "settings", foo(""))
	fmt.Println("not found:", errors.Is(err, kvnode.ErrNotFound))
	// Output:
	// set: ok
	// get: bar
	// unset: ok
	// not found: true
}
