package kvnode_test

import (
	"context"
	"errors"
	"fmt"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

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
