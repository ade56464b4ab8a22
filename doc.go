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
//		config := kvnode.Config{Name: "a", Route: "127.0.0.1:0"}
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
// A second node joins through [Config].Join, with the first one's [Node.RouteAddr]. Nodes replicate
// over NATS: each embeds a server, unless [Config].NATSURL names yours, which may be a leaf node.
// Every node holds all tables, and any node accepts any call.
//
// # Documents that people edit
//
// [Node.Modify] reads a value, lets your function change it, and merges the change with those of
// others. [Node.Save] does the same for an entry that a person has read, however long ago. A
// device, which is a [Replica] with a data directory, accepts both while it is offline, and delivers
// them later. So does a browser with the JavaScript package.
//
// # Two kinds of table
//
// An eventual (eventually consistent) table is the default. It accepts writes at every node, even
// during a network split. Concurrent writes to a key are kept as siblings, and the table's conflict
// handler, a WebAssembly module, merges them into the value that readers see. Choose it to stay
// writable, for data that can be merged: carts, counters, sessions, documents.
//
// A strong (strongly consistent) table is created with TableOptions{Consistency: Strong}. It is
// replicated by Raft, so reads and writes are linearizable and there are no conflicts, but it is
// available only while a majority of its voters is reachable. Choose it for transactions
// ([Node.Transact]), balances and unique names.
//
// Both kinds share one namespace and one set of verbs. A verb that a kind lacks returns
// [ErrUnsupported]; docs/generated/verbs.md in the repository has the full table.
//
// # Verbs
//
// Each has an example.
//
//   - Tables: [Node.CreateTable], [Node.AlterTable], [Node.Tables], [Node.ClearTable], [Node.DropTable]
//   - Writing: [Node.Put], [Node.Set], [Node.Delete], [Node.DeleteMatching], [Node.Erase]
//   - Editing: [Node.Modify], [Node.Save], [Node.Apply]
//   - History: [Node.History], [Node.Undo], [Node.UndoAll], [Node.Trash], [Node.Edits]
//   - Updating: [Node.Update], [Node.Incr], [Node.Expire], [Node.Persist]
//   - Reading: [Node.Get], [Node.Value], [Node.GetMany], [Node.Match], [Node.Scan], [Node.Count]
//   - Watching: [Node.Watch], [Node.WatchSince]
//   - Transactions, on strong tables: [Node.Transact], [Node.Txn]
//   - Functions of plugins: [Node.CallCommand], [Node.CallQuery]
//   - Conflicts, in eventual tables: [Node.Explain], [Node.Conflicts], [Node.Resolve], [Node.Settle]
//   - Handlers, of eventual tables: [Node.InstallPlugin], [Node.Activate], [Node.Rollback]
//   - The cluster: [Node.Members], [Node.Status], [Node.Voters], [Node.Backup], [Node.Restore]
//
// # Packages for programs
//
//   - This package runs a node or a device. [Lab] runs a whole cluster in one process, for your tests.
//   - [github.com/kvnode/kvnode/rest] has the Client for a node in another process.
//   - [github.com/kvnode/kvnode/readreplica] runs a read replica.
//   - [github.com/kvnode/kvnode/kv] has the types, errors and interfaces that Node and Client
//     share. The common ones have aliases here.
//   - [github.com/kvnode/kvnode/plugins/sdk] is for writing conflict handlers in Go.
//
// The module's other packages are the implementation. They may change in any release.
package kvnode
