package kvnode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/plugins/examples"
)

// withCarts opens a node whose table carts has three keys.
func withCarts() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0"}))
	must(node.CreateTable(ctx, "carts", kvnode.TableOptions{Type: kvnode.OrderedSet, Unresolved: kvnode.Keep}))
	for _, key := range []string{"anna", "bert", "cleo"} {
		must(node.Put(ctx, "carts", []kvnode.KV{{Key: key, Value: []byte("apples")}}))
	}
	return ctx, node, func() { check(node.Close(ctx)) }
}

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func ExampleNode_Get() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	_, err := node.Get(ctx, "carts", "zoe")
	fmt.Println(errors.Is(err, kvnode.ErrNotFound))
	// Output:
	// apples
	// true
}

func ExampleNode_Value() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	value, _, err := node.Value(ctx, "carts", "anna")
	fmt.Printf("%s %v\n", value, err)
	// Output: apples <nil>
}

func ExampleNode_Put() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0"})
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

func ExampleNode_Set() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	err := node.Set(ctx, "carts", "anna", []byte("pears"))
	fmt.Printf("%s %v\n", must(node.Get(ctx, "carts", "anna")).Value, err)
	// Output: pears <nil>
}

func ExampleNode_GetMany() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for _, entry := range must(node.GetMany(ctx, "carts", []string{"zoe", "anna"})) {
		fmt.Println(entry.Key, entry.Exists())
	}
	// Output:
	// zoe false
	// anna true
}

func ExampleNode_Match() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for entry, err := range node.Match(ctx, "carts", kvnode.Pattern{Key: "*e*"}) {
		check(err)
		fmt.Println(entry.Key)
	}
	// Output:
	// bert
	// cleo
}

func ExampleNode_Scan() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	for entry, err := range node.Scan(ctx, "carts", kvnode.Query{From: "a", To: "c", Reverse: true}) {
		check(err)
		fmt.Println(entry.Key)
	}
	// Output:
	// bert
	// anna
}

func ExampleNode_ScanPage() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	query := kvnode.Query{Limit: 2}
	for {
		page := must(node.ScanPage(ctx, "carts", query))
		fmt.Println(len(page.Entries), "from", page.Entries[0].Key)
		if query.After = page.Next; query.After == "" {
			break
		}
	}
	// Output:
	// 2 from anna
	// 1 from cleo
}

func ExampleNode_Count() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Println(must(node.Count(ctx, "carts", kvnode.Query{Prefix: "b"})))
	// Output: 1
}

func ExampleNode_Watch() {
	ctx := context.Background()
	node, err := kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0"})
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

func ExampleNode_WatchSince() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	token := kvnode.SinceNow
	catchUp := func() { // at this node or any other
		for change, err := range must(node.WatchSince(ctx, "carts", kvnode.Pattern{}, token)) {
			check(err)
			switch token = change.Token; change.Mark {
			case kvnode.Restarted:
				fmt.Println("forget everything: all entries follow")
			case kvnode.Synced, kvnode.Progressed:
				return // or keep going, to see further changes
			default:
				fmt.Println(change.Entry.Key, "deleted:", change.Deleted)
			}
		}
	}
	catchUp()
	must(node.Delete(ctx, "carts", []string{"bert"}))
	catchUp()
	// Output: bert deleted: true
}

func ExampleNode_Delete() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.Delete(ctx, "carts", []string{"anna", "bert"}))
	fmt.Println(must(node.Count(ctx, "carts", kvnode.Query{})))
	// Output: 1
}

func ExampleNode_DeleteMatching() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Println(must(node.DeleteMatching(ctx, "carts", kvnode.Pattern{Key: "[ab]*"})))
	// Output: 2
}

func ExampleNode_Erase() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.Erase(ctx, "carts", []string{"anna"})) // her old carts leave the conflict journal too
	fmt.Println(must(node.Table(ctx, "carts")).Keys)
	// Output: 2
}

func ExampleNode_ErasePrefix() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Println(node.ErasePrefix(ctx, "carts", "b"))
	// Output: 1 <nil>
}

func ExampleNode_EraseTable() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	fmt.Println(node.EraseTable(ctx, "carts"))
	fmt.Println(must(node.Table(ctx, "carts")).Keys)
	// Output:
	// <nil>
	// 0
}

func ExampleNode_Update() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.Update(ctx, "carts", "anna", func(entry kvnode.Entry) ([]byte, error) {
		return fmt.Appendf(nil, "%s and pears", entry.Value), nil
	}))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output: apples and pears
}

func ExampleNode_UpdateAll() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	upper := func(entry kvnode.Entry) ([]byte, error) { return bytes.ToUpper(entry.Value), nil }
	fmt.Println(must(node.UpdateAll(ctx, "carts", upper)))
	fmt.Printf("%s\n", must(node.Get(ctx, "carts", "anna")).Value)
	// Output:
	// 3
	// APPLES
}

func ExampleNode_Incr() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.CreateTable(ctx, "visits", kvnode.TableOptions{Handler: "counter"}))
	must(node.Incr(ctx, "visits", "shop", 5))
	fmt.Println(must(node.Incr(ctx, "visits", "shop", -2)).Number)
	// Output: 3
}

func ExampleNode_Expire() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.Expire(ctx, "carts", "anna", time.Hour))
	fmt.Println(must(node.Get(ctx, "carts", "anna")).TTL.Round(time.Hour))
	// Output: 1h0m0s
}

func ExampleNode_Persist() {
	ctx, node, done := withCarts() // anna, bert and cleo have apples
	defer done()

	must(node.Expire(ctx, "carts", "anna", time.Hour))
	must(node.Persist(ctx, "carts", "anna"))
	fmt.Println(must(node.Get(ctx, "carts", "anna")).Expires.IsZero())
	// Output: true
}

// withMedia opens a node whose content table media has one value of three chunks.
func withMedia() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx, node, done = withCarts()
	must(node.CreateTable(ctx, "media", kvnode.TableOptions{Copies: 1}))
	check(node.Set(ctx, "media", "film", bytes.Repeat([]byte("frame"), 500_000)))
	return ctx, node, done
}

func ExampleNode_PutFrom() {
	ctx, node, done := withMedia()
	defer done()

	upload := bytes.NewReader(make([]byte, 9_000_000))
	fmt.Println("copies:", must(node.PutFrom(ctx, "media", "silence", upload)).Copies)
	// Output: copies: 1
}

func ExampleNode_OpenValue() {
	ctx, node, done := withMedia()
	defer done()

	film := must(node.OpenValue(ctx, "media", "film"))
	must(film.Seek(-5, io.SeekEnd))
	fmt.Printf("%s\n", must(io.ReadAll(film)))
	check(film.Close())
	// Output: frame
}

func ExampleNode_OpenSibling() {
	ctx, node, done := withMedia()
	defer done()

	read := must(node.Get(ctx, "media", "film"))
	for _, cut := range []string{"video/mp4", "video/webm"} {
		must(node.PutFrom(ctx, "media", "film", bytes.NewReader([]byte("a cut")), kvnode.WithContentType(cut), kvnode.WithContext(read.Context)))
	}
	for _, sibling := range must(node.Get(ctx, "media", "film")).Siblings {
		film := must(node.OpenSibling(ctx, "media", "film", sibling.Dot))
		fmt.Printf("%s: %s\n", sibling.Content.Type, must(io.ReadAll(film)))
		check(film.Close())
	}
	// Output:
	// video/mp4: a cut
	// video/webm: a cut
}

func ExampleNode_ContentStatus() {
	ctx, node, done := withMedia()
	defer done()

	for _, store := range must(node.ContentStatus(ctx)) {
		fmt.Println(store.Name, "has", store.Chunks, "chunks")
	}
	// Output: a has 3 chunks
}

func ExampleNode_VerifyContent() {
	ctx, node, done := withMedia()
	defer done()

	result := must(node.VerifyContent(ctx, "media")) // reads every copy
	fmt.Println(result.NumLacking, "of", result.Keys, "keys lack good copies")
	// Output: 0 of 1 keys lack good copies
}

func ExampleNode_CheckContent() {
	ctx, node, done := withMedia()
	defer done()

	result := must(node.CheckContent(ctx, "media"))
	fmt.Println(result.NumLacking, "of", result.Keys, "keys lack copies")
	// Output: 0 of 1 keys lack copies
}

// withBank returns a node with the strong table bank, in which anna has 50.
func withBank() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{Route: "127.0.0.1:0"}))
	must(node.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))
	check(node.Set(ctx, "bank", "anna", []byte("50")))
	return ctx, node, func() { check(node.Close(ctx)) }
}

func ExampleNode_Transact() {
	ctx, node, done := withBank()
	defer done()

	transfer := func(tx *kvnode.Tx) error {
		left, err := tx.Incr("bank", "anna", -30)
		if err != nil {
			return err
		}
		if left < 0 {
			return errors.New("anna has too little")
		}
		_, err = tx.Incr("bank", "bob", 30)
		return err
	}
	fmt.Println(node.Transact(ctx, transfer))
	fmt.Println(node.Transact(ctx, transfer))
	fmt.Printf("anna has %s\n", must(node.Get(ctx, "bank", "anna")).Value)
	// Output:
	// <nil>
	// anna has too little
	// anna has 20
}

func ExampleNode_Txn() {
	ctx, node, done := withBank()
	defer done()

	result := must(node.Txn(ctx, kv.Txn{
		If: []kv.Condition{{Table: "bank", Key: "anna", Min: new(int64(30))}},
		Then: []kv.Step{
			{Op: kv.OpIncr, Table: "bank", Key: "anna", By: -30},
			{Op: kv.OpIncr, Table: "bank", Key: "bob", By: 30},
		},
	}))
	fmt.Printf("%t: %s and %s\n", result.Succeeded, result.Entries[0].Value, result.Entries[1].Value)
	// Output: true: 20 and 30
}

func ExampleNode_Converse() {
	ctx, node, done := withBank()
	defer done()

	must(node.Converse(ctx, func(part kv.TxnPart) error { // rest.Client has the same call
		anna := must(part(kv.Txn{Then: []kv.Step{{Op: kv.OpGet, Table: "bank", Key: "anna"}}})).Entries[0]
		_, err := part(kv.Txn{Then: []kv.Step{{Op: kv.OpPut, Table: "bank", Key: "bob", Value: anna.Value}}})
		return err
	}))
	fmt.Printf("%s\n", must(node.Get(ctx, "bank", "bob")).Value)
	// Output: 50
}

func ExampleNode_Voters() {
	ctx, node, done := withBank()
	defer done()

	for _, seat := range must(node.Voters(ctx)).Seats {
		fmt.Printf("votes: %t, leads: %t\n", seat.Votes, seat.Leads)
	}
	// Output: votes: true, leads: true
}

func ExampleNode_SetVoters() {
	ctx, dir := context.Background(), must(os.MkdirTemp("", "kvnode"))
	defer func() { check(os.RemoveAll(dir)) }()
	node := must(kvnode.Open(ctx, kvnode.Config{Name: "a", Route: "127.0.0.1:0", DataDir: dir}))
	defer func() { check(node.Close(ctx)) }()
	must(node.CreateTable(ctx, "bank", kvnode.TableOptions{Consistency: kvnode.Strong}))

	check(node.SetVoters(ctx, []string{"a"})) // nodes that join get a replica, but no vote
	voters := must(node.Voters(ctx))
	fmt.Println(voters.Names(), voters.Fixed)
	// Output: [a] true
}

func ExampleNode_Recover() {
	ctx, node, done := withBank()
	defer done()

	// Without names it only reports which voters are lost. Given their names, it continues without
	// them.
	_, err := node.Recover(ctx, nil)
	fmt.Println(err)
	// Output: not supported: a majority of the voters is reachable, so there is nothing to recover
}

func ExampleNode_Adopt() {
	ctx, node, done := withBank()
	defer done()

	// Call this at a node that answers ErrTwoGroups. It returns the new names of that node's
	// tables.
	_, err := node.Adopt(ctx)
	fmt.Println(err)
	// Output: not supported: this node hears no other group of voters, so there is nothing to adopt
}

func ExampleNode_Lock() {
	ctx, node, done := withBank()
	defer done()

	lock := must(node.Lock(ctx, "bank", "interest", kvnode.LockOptions{Wait: kvnode.Forever, Name: "worker 1"}))
	_, err := node.Lock(ctx, "bank", "interest", kvnode.LockOptions{})
	fmt.Println("held:", errors.Is(err, kvnode.ErrLockHeld))

	// Work under lock.Context(), which is done if the lock is lost. The condition also stops a write
	// that was already on its way. For writes to other systems, pass them lock.Token().
	payInterest := kv.Txn{
		If:   []kv.Condition{lock.Condition()},
		Then: []kv.Step{{Op: kv.OpIncr, Table: "bank", Key: "anna", By: 1}},
	}
	fmt.Println("paid:", must(node.Txn(lock.Context(), payInterest)).Succeeded)

	check(lock.Release())
	fmt.Println("paid without the lock:", must(node.Txn(ctx, payInterest)).Succeeded)
	// Output:
	// held: true
	// paid: true
	// paid without the lock: false
}

func ExampleNode_LockHolder() {
	ctx, node, done := withBank()
	defer done()

	lock := must(node.Lock(ctx, "bank", "leader", kvnode.LockOptions{Name: "app1:8080"}))
	defer func() { check(lock.Release()) }()

	holder := must(node.LockHolder(ctx, "bank", "leader"))
	fmt.Println(holder.Name, holder.Token == lock.Token())
	// Output: app1:8080 true
}

// Leader election: each candidate waits for the same lock, and leads while it holds it.
func ExampleNode_WatchLock() {
	ctx, node, done := withBank()
	defer done()

	campaign := func(ctx context.Context, addr string) kvnode.Lock {
		return must(node.Lock(ctx, "bank", "leader", kvnode.LockOptions{Wait: kvnode.Forever, Name: addr}))
	}
	first, second := campaign(ctx, "app1:8080"), make(chan kvnode.Lock)
	go func() { second <- campaign(ctx, "app2:8080") }()

	for leader, err := range node.WatchLock(ctx, "bank", "leader") {
		check(err)
		if leader.Token == 0 {
			continue // there is no leader at present
		}
		fmt.Println("the leader is", leader.Name)
		if leader.Token != first.Token() {
			break
		}
		check(first.Release())
	}
	check((<-second).Release())
	// Output:
	// the leader is app1:8080
	// the leader is app2:8080
}

// withUsers returns a node with the strong table users, which has the key anna.
func withUsers() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{Route: "127.0.0.1:0"}))
	must(node.CreateTable(ctx, "users", kvnode.TableOptions{Consistency: kvnode.Strong}))
	check(node.Set(ctx, "users", "anna", []byte(`{"email":"anna@example.com"}`)))
	return ctx, node, func() { check(node.Close(ctx)) }
}

func ExampleNode_AddIndex() {
	ctx, node, done := withUsers()
	defer done()

	job := must(node.AddIndex(ctx, "users", kvnode.Index{Field: "email", Unique: true}))
	must(kv.AwaitJob(ctx, node, job, nil))

	err := node.Set(ctx, "users", "ben", []byte(`{"email":"anna@example.com"}`))
	fmt.Println("taken:", errors.Is(err, kvnode.ErrDuplicate))

	byEmail := kvnode.Query{Index: kvnode.IndexQuery{Field: "email", Equal: "anna@example.com"}}
	for entry, err := range node.Scan(ctx, "users", byEmail) {
		check(err)
		fmt.Println("by:", entry.Key)
	}
	// Output:
	// taken: true
	// by: anna
}

func ExampleNode_DropIndex() {
	ctx, node, done := withUsers()
	defer done()
	must(node.AddIndex(ctx, "users", kvnode.Index{Field: "email"}))

	check(node.DropIndex(ctx, "users", "email")) // this also stops a build
	fmt.Println(len(must(node.Table(ctx, "users")).Indexes))
	// Output: 0
}

func ExampleNode_Transform() {
	ctx, node, done := withUsers()
	defer done()
	must(node.InstallPlugin(ctx, "rename", must(os.ReadFile("plugins/examples/rename/rename.wasm")), kv.Limits{}))

	job := must(node.Transform(ctx, "users", kvnode.Transform{Plugin: "rename", Arg: []byte("email contact")}))
	must(kv.AwaitJob(ctx, node, job, nil))
	fmt.Printf("%s\n", must(node.Get(ctx, "users", "anna")).Value)
	// Output: {"contact":"anna@example.com"}
}

func ExampleNode_CancelTransform() {
	ctx, node, done := withUsers()
	defer done()

	// A transform that has finished cannot be cancelled either.
	err := node.CancelTransform(ctx, "users")
	fmt.Println(errors.Is(err, kvnode.ErrNoTransform))
	// Output: true
}

func ExampleNode_Remove() {
	ctx, node, done := withUsers()
	defer done()
	must(node.CreateTable(ctx, "roles", kvnode.TableOptions{Consistency: kvnode.Strong, Type: kvnode.Bag}))
	for _, role := range []string{"editor", "guest", "admin"} {
		check(node.Set(ctx, "roles", "anna", []byte(role)))
	}

	fmt.Println(must(node.Remove(ctx, "roles", "anna", []byte("guest"))).Removed)
	fmt.Printf("%s\n", must(node.Get(ctx, "roles", "anna")).Values)
	// Output:
	// true
	// [admin editor]
}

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
	node := must(kvnode.Open(ctx, kvnode.Config{Route: "127.0.0.1:0"}))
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

// withOrders returns a node with the sharded table orders, whose key groups end in a slash.
func withOrders() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{Route: "127.0.0.1:0"}))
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

// With a limit of 100 keys, a shard that has more is split within seconds. Small neighbours are merged again.
func ExampleShardPolicy() {
	ctx, node, done := withOrders()
	defer done()

	info := must(node.AlterTable(ctx, "orders", kvnode.TableOptions{Shards: kvnode.ShardPolicy{Keys: 100}}))
	fmt.Println(info.Options.Shards.Keys, "keys in each of up to", info.Options.Shards.Max, "shards")
	// Output: 100 keys in each of up to 16 shards
}
