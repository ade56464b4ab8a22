package kvnode_test

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode"
)

// withOrders returns a node with the sharded table orders, whose key groups end in a slash.
func withOrders() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{HTTP: "-", Route: "127.0.0.1:0"}))
	must(node.CreateTable(ctx, "orders", kvnode.TableOptions{Consistency: kvnode.Strong, Shards: kvnode.ShardPolicy{Max: 16, Separator: "/"}}))
	return ctx, node, func() { check(node.Close(ctx)) }
}

func ExampleNode_Shards() {
	ctx, node, done := withOrders()
	defer done()
	check(node.Set(ctx, "orders", "anna/1", []byte("apples")))

	for _, shard := range must(node.Shards(ctx, "orders")) {
		fmt.Println("keys:", shard.Keys, "copies:", len(shard.Copies))
	}
	// Output: keys: 1 copies: 1
}

func ExampleNode_SplitShard() {
	ctx, node, done := withOrders()
	defer done()

	check(node.SplitShard(ctx, "orders", "mia/7"))
	for _, shard := range must(node.Shards(ctx, "orders")) {
		fmt.Printf("from %q to %q\n", shard.From, shard.To)
	}
	// Output:
	// from "" to "mia/"
	// from "mia/" to ""
}

func ExampleNode_MergeShard() {
	ctx, node, done := withOrders()
	defer done()
	check(node.SplitShard(ctx, "orders", "mia/7"))

	check(node.MergeShard(ctx, "orders", "zoe/1"))
	fmt.Println(len(must(node.Shards(ctx, "orders"))))
	// Output: 1
}
