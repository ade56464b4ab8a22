// Package kvnode runs a node of a distributed key-value store inside your program:
//
//	package main
//
//	import (
//		"context"
//		"fmt"
//		"log"
//
//		"github.com/kvnode/kvnode"
//	)
//
//	func main() {
//		ctx := context.Background()
//		config := kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0"}
//		node, err := kvnode.Open(ctx, config)
//		if err != nil {
//			log.Fatal(err)
//		}
//		defer func() { _ = node.Close(ctx) }()
//
//		_, err = node.CreateTable(ctx, "carts", kvnode.TableOptions{})
//		if err != nil {
//			log.Fatal(err)
//		}
//		apples := []kvnode.KV{{Key: "anna", Value: []byte("apples")}}
//		if _, err := node.Put(ctx, "carts", apples); err != nil {
//			log.Fatal(err)
//		}
//		entry, err := node.Get(ctx, "carts", "anna")
//		if err != nil {
//			log.Fatal(err)
//		}
//		fmt.Printf("anna has %s\n", entry.Value)
//	}
//
// A second node joins by [Config].Join, with the first one's [Node.RouteAddr]. Every node holds all
// tables. An eventual table, the default, accepts writes also during a network split: versions of a key
// that have not seen each other all stay, and the table's handler, a WebAssembly module, decides what
// readers see of them. A strong table needs a majority, and has transactions: see [Node.Transact].
//
// # Verbs
//
// Each has an example.
//
//   - Tables: [Node.CreateTable], [Node.AlterTable], [Node.Tables], [Node.ClearTable], [Node.DropTable]
//   - Writing: [Node.Put], [Node.Delete], [Node.DeleteMatching]
//   - Changing what is there: [Node.Update], [Node.Incr], [Node.Expire], [Node.Persist]
//   - Reading: [Node.Get], [Node.GetMany], [Node.Match], [Node.Scan], [Node.ScanPage], [Node.Count]
//   - Watching: [Node.Watch], [Node.WatchSince]
//   - Conflicts: [Node.Explain], [Node.Conflicts], [Node.Resolve], [Node.Settle]
//   - Handlers: [Node.InstallPlugin], [Node.Activate], [Node.Rollback], [Node.Replay]
//   - The cluster: [Node.Members], [Node.Status], [Node.Backup], [Node.Restore]
//
// To ask a node in another process, use [github.com/kvnode/kvnode/rest.Client].
package kvnode
