package kvnode_test

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/kv"
)

// withBank returns a node with the strong table bank, in which anna has 50.
func withBank() (ctx context.Context, node *kvnode.Node, done func()) {
	ctx = context.Background()
	node = must(kvnode.Open(ctx, kvnode.Config{HTTP: "-", Route: "127.0.0.1:0"}))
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
	node := must(kvnode.Open(ctx, kvnode.Config{Name: "a", HTTP: "-", Route: "127.0.0.1:0", DataDir: dir}))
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
