package kvnode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

func ExampleOpen() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{
		Name:  "a",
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

func ExampleNode_CreateTable() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	table := must(node.CreateTable(ctx, "sessions", kvnode.TableOptions{TTL: "30m"}))
	fmt.Println(table.Name, table.Options.Type, table.Options.TTL)
	// Output: sessions set 30m
}

func ExampleNode_AlterTable() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	table := must(node.AlterTable(ctx, "carts", kvnode.TableOptions{Ack: kvnode.AckQuorum}))
	fmt.Println(table.Options.Type, table.Options.Ack)
	// Output: ordered_set quorum
}

func ExampleNode_Tables() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for _, table := range must(node.Tables(ctx)) {
		fmt.Println(table.Name)
	}
	// Output: carts
}

func ExampleNode_Table() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Println(must(node.Table(ctx, "carts")).Keys)
	// Output: 3
}

func ExampleNode_ClearTable() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	check(node.ClearTable(ctx, "carts"))
	fmt.Println(must(node.Count(ctx, "carts", kvnode.Query{})))
	// Output: 0
}

func ExampleNode_DropTable() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	check(node.DropTable(ctx, "carts"))
	_, err := node.Table(ctx, "carts")
	fmt.Println(errors.Is(err, kvnode.ErrNoTable))
	// Output: true
}

func ExampleNode_AwaitReady() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	other := must(kvnode.Open(ctx, kvnode.Config{Name: "b", Route: "127.0.0.1:0", Join: []string{node.RouteAddr()}, ReadyWait: time.Minute}))
	defer func() { check(other.Close(ctx)) }()
	check(other.AwaitReady(ctx))
	fmt.Printf("%s\n", must(other.Get(ctx, "carts", "anna")).Value)
	// Output: apples
}

func ExampleNode_Members() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for _, member := range must(node.Members(ctx)) {
		fmt.Println(member.Name, member.Connected)
	}
	// Output: a true
}

func ExampleNode_Sites() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for _, site := range must(node.Sites(ctx)) {
		fmt.Println(site.Name, site.Members, "may be lost:", site.MayBeLost)
	}
	// Output: default [a] may be lost: false
}

func ExampleNode_Forget() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	err := node.Forget(ctx, "b") // a member that is permanently gone
	fmt.Println("it never was one:", errors.Is(err, kvnode.ErrNoMember))
	// Output: it never was one: true
}

func ExampleNode_ForceForget() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	err := node.ForceForget(ctx, "b") // even if it has the last copy of a value of a content table
	fmt.Println("it never was one:", errors.Is(err, kvnode.ErrNoMember))
	// Output: it never was one: true
}

func ExampleNode_Status() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	status := must(node.Status(ctx))
	fmt.Println(status.Ready, status.Tables, status.Keys)
	// Output: true 1 3
}

// A backup of one cluster is restored into another one.
func ExampleNode_Backup() {
	ctx := context.Background()
	var nodes []*kvnode.Node
	for _, name := range []string{"old", "new"} {
		node, err := kvnode.Open(ctx, kvnode.Config{Name: name, Route: "127.0.0.1:0"})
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

func ExampleNode_Restore() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	var file bytes.Buffer
	check(node.Backup(ctx, &file))
	check(node.DropTable(ctx, "carts"))
	must(node.Restore(ctx, bytes.NewReader(file.Bytes())))
	fmt.Println(must(node.Count(ctx, "carts", kvnode.Query{})))
	// Output: 3
}

func ExampleNode_Close() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	check(node.Close(ctx))
	_, err := node.Get(ctx, "carts", "anna")
	fmt.Println(errors.Is(err, kvnode.ErrClosed))
	// Output: true
}

func ExampleNode_Reload() {
	ctx := context.Background()
	config := kvnode.Config{Name: "a", Route: "127.0.0.1:0"}
	node := must(kvnode.Open(ctx, config))
	defer func() { check(node.Close(ctx)) }()

	config.ForgetAfter = time.Hour
	fmt.Println("needs a restart:", must(node.Reload(ctx, config))) // users, certificates and secrets are read again
	// Output: needs a restart: [ForgetAfter]
}

// A read replica usually runs in another program, which then imports only readreplica and kv.
func Example_readReplica() {
	ctx := context.Background()
	node := must(kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	defer func() { check(node.Close(ctx)) }()
	must(node.CreateTable(ctx, "prices", kv.TableOptions{}))
	check(node.Set(ctx, "prices", "apple", []byte("30")))

	replica := must(readreplica.Open(readreplica.Config{Cores: []string{node.HTTPAddr()}}))
	defer replica.Close()
	check(replica.AwaitTables(ctx, "prices"))
	fmt.Printf("before: %s\n", must(replica.Value(ctx, "prices", "apple"))) // from memory

	if must(replica.Incr(ctx, "prices", "apple", 5)).Late { // at the node
		check(replica.Sync(ctx))
	}
	fmt.Printf("after: %s\n", must(replica.Value(ctx, "prices", "apple")))
	// Output:
	// before: 30
	// after: 35
}

func ExampleNode_ReadReplicas() {
	ctx := context.Background()
	node := must(kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	defer func() { check(node.Close(ctx)) }()
	must(node.CreateTable(ctx, "prices", kv.TableOptions{}))

	replica := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Name: "r1", HTTP: "127.0.0.1:0", Follow: []string{node.HTTPAddr()}}))
	defer func() { check(replica.Close(ctx)) }()
	check(replica.AwaitReady(ctx))

	for _, r := range must(node.ReadReplicas(ctx)) {
		fmt.Println(r.Name, "copies", r.Tables, "from", r.Core)
	}
	// Output: r1 copies [prices] from a
}

func ExampleNode_ReadReplicaPage() {
	ctx := context.Background()
	node := must(kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	defer func() { check(node.Close(ctx)) }()
	replica := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Name: "r1", HTTP: "127.0.0.1:0", Follow: []string{node.HTTPAddr()}}))
	defer func() { check(replica.Close(ctx)) }()
	check(replica.AwaitReady(ctx))

	query := kv.ReadReplicaQuery{Limit: 100}
	for {
		page := must(node.ReadReplicaPage(ctx, query))
		for _, r := range page.Replicas {
			fmt.Println(r.Name)
		}
		if query.After = page.Next; page.Next == "" {
			break
		}
	}
	// Output: r1
}

// Service discovery with an owned table: each instance opens a read replica and registers its
// address once. The address is removed when the instance stops, or 15 seconds after it was last
// heard from.
func Example_serviceDiscovery() {
	ctx := context.Background()
	node := must(kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	defer func() { check(node.Close(ctx)) }()
	must(node.CreateTable(ctx, "services", kv.TableOptions{Owned: "15s"}))

	start := func(name string) *readreplica.Replica {
		return must(readreplica.Open(readreplica.Config{Name: name, Cores: []string{node.HTTPAddr()}, Tables: []string{"services"}}))
	}
	web1, web2 := start("web1"), start("web2")
	defer web1.Close()
	must(web1.Put(ctx, "services", []kv.KV{{Key: "web1/http", Value: []byte("10.0.0.1:80")}}))
	must(web2.Put(ctx, "services", []kv.KV{{Key: "web2/http", Value: []byte("10.0.0.2:80")}}))

	discover := func() (addrs []string) {
		check(web1.Sync(ctx)) // only to make the output predictable
		for e, err := range web1.Match(ctx, "services", kv.Pattern{Key: "*/http"}) {
			check(err)
			addrs = append(addrs, string(e.Value))
		}
		return addrs
	}
	fmt.Println(discover())
	web2.Close()
	fmt.Println(discover())
	// Output:
	// [10.0.0.1:80 10.0.0.2:80]
	// [10.0.0.1:80]
}

// A replica with a data directory is a device, which keeps reading and writing without a network.
func ExampleOpenReplica_device() {
	ctx, dir := context.Background(), must(os.MkdirTemp("", "shop"))
	defer func() { check(os.RemoveAll(dir)) }()
	hub := must(kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	must(hub.CreateTable(ctx, "stock", kv.TableOptions{}))
	must(hub.Activate(ctx, "stock", "json-merge")) // makes it a three-way table
	check(hub.Set(ctx, "stock", "tea", []byte(`{"n":10}`)))

	shop := must(kvnode.OpenReplica(ctx, kvnode.ReplicaConfig{Follow: []string{hub.HTTPAddr()}, DataDir: dir, HTTP: "127.0.0.1:0"}))
	defer func() { check(shop.Close(ctx)) }()
	check(shop.AwaitReady(ctx)) // needs the network only for the first copy
	check(hub.Close(ctx))

	must(shop.Put(ctx, "stock", []kv.KV{{Key: "tea", Value: []byte(`{"n":7}`)}}))
	fmt.Printf("the shop reads %s\n", must(shop.Value(ctx, "stock", "tea")))
	for _, w := range must(shop.Pending(ctx)) {
		fmt.Println("pending:", w.Table, w.Key)
	}
	// Output:
	// the shop reads {"n":7}
	// pending: stock tea
}

// A hub has lost its disk, and there is no backup. Its devices keep their copies until it is accepted.
func ExampleNode_AcceptCluster() {
	ctx := context.Background()
	hub := must(kvnode.Open(ctx, kvnode.Config{HTTP: "127.0.0.1:0", Route: "127.0.0.1:0"}))
	defer func() { check(hub.Close(ctx)) }()
	must(hub.CreateTable(ctx, "stock", kv.TableOptions{Handler: "json-merge"}))
	check(hub.Set(ctx, "stock", "tea", []byte(`{"n":10}`))) // from a device's scan with kv.Query.WithoutPending

	check(hub.AcceptCluster(ctx))
	fmt.Println("takes pending writes:", must(hub.Table(ctx, "stock")).Options.AcceptOldWrites)
	// Output: takes pending writes: true
}
