package kvnode_test

import (
	"context"
	"fmt"
	"log"

	"github.com/kvnode/kvnode"
)

func Example() {
	ctx := context.Background()
	config := kvnode.Config{Name: "a", Route: "127.0.0.1:0"}
	node, err := kvnode.Open(ctx, config)
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = node.Close(ctx) }()

	_, err = node.CreateTable(ctx, "carts", kvnode.TableOptions{})
	if err != nil {
		log.Fatal(err)
	}
	apples := []kvnode.KV{{Key: "anna", Value: []byte("apples")}}
	if _, err := node.Put(ctx, "carts", apples); err != nil {
		log.Fatal(err)
	}
	entry, err := node.Get(ctx, "carts", "anna")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("anna has %s\n", entry.Value)
	// Output: anna has apples
}
