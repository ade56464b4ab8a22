package kvnode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/kvnode/kvnode"
)

func ExampleOpen() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{
		Name:  "a",
		HTTP:  "-",           // no HTTP API
		Route: "127.0.0.1:0", // any free port
	})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = node.Close(ctx) }()

	status, err := node.Status(ctx)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(status.Name, "knows of", len(status.Members), "member")
	// Output: a knows of 1 member
}

func ExampleNode_Put() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = node.Close(ctx) }()
	if _, err := node.CreateTable(ctx, "carts", kvnode.TableOptions{Type: kvnode.OrderedSet}); err != nil {
		log.Fatal(err)
	}

	if _, err := node.Put(ctx, "carts", []kvnode.KV{{Key: "anna", Value: []byte("apples")}}); err != nil {
		log.Fatal(err)
	}
	read, err := node.Get(ctx, "carts", "anna")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("anna has %s\n", read.Value)

	pears := []kvnode.KV{{Key: "anna", Value: []byte("pears")}}
	_, err = node.Put(ctx, "carts", pears, kvnode.IfUnchanged(read.Context))
	fmt.Println("first:", err)
	_, err = node.Put(ctx, "carts", pears, kvnode.IfUnchanged(read.Context))
	fmt.Println("again, changed meanwhile:", errors.Is(err, kvnode.ErrConflict))
	// Output:
	// anna has apples
	// first: <nil>
	// again, changed meanwhile: true
}

func ExampleNode_Watch() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = node.Close(ctx) }()
	if _, err := node.CreateTable(ctx, "carts", kvnode.TableOptions{}); err != nil {
		log.Fatal(err)
	}

	changes := node.Watch(ctx, "carts", kvnode.Pattern{Key: "a*"}) // sees every write from here on
	for _, key := range []string{"bert", "anna"} {
		if _, err := node.Put(ctx, "carts", []kvnode.KV{{Key: key, Value: []byte("apples")}}); err != nil {
			log.Fatal(err)
		}
	}
	for change, err := range changes {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s has %s\n", change.Entry.Key, change.Entry.Value)
		break
	}
	// Output: anna has apples
}

// Two writers read the same version, and then write concurrently.
func Example_conflict() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"})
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

// A backup of one cluster is restored into another one.
func ExampleNode_Backup() {
	ctx := context.Background()
	var nodes []*kvnode.Node
	for _, name := range []string{"old", "new"} {
		node, err := kvnode.Open(ctx, kvnode.Config{Name: name, HTTP: "-", Route: "127.0.0.1:0"})
		if err != nil {
			log.Fatal(err)
		}
		defer func() { _ = node.Close(ctx) }()
		nodes = append(nodes, node)
	}
	if _, err := nodes[0].CreateTable(ctx, "carts", kvnode.TableOptions{}); err != nil {
		log.Fatal(err)
	}
	if _, err := nodes[0].Put(ctx, "carts", []kvnode.KV{{Key: "anna", Value: []byte("2 pears")}}); err != nil {
		log.Fatal(err)
	}

	var file bytes.Buffer // an *os.File works too
	if err := nodes[0].Backup(ctx, &file); err != nil {
		log.Fatal(err)
	}
	restored, err := nodes[1].Restore(ctx, bytes.NewReader(file.Bytes()))
	if err != nil {
		log.Fatal(err)
	}
	entry, err := nodes[1].Get(ctx, "carts", "anna")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%d key: %s\n", restored.Tables[0].Written, entry.Value)
	// Output: 1 key: 2 pears
}
