package kvnode_test

import (
	"context"
	"fmt"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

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
