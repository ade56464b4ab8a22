package kvnode_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"time"

	"github.com/kvnode/kvnode"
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
