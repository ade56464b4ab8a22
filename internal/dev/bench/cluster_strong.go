package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"

	"github.com/kvnode/kvnode/kv"
)

// strongMembers is how many nodes there are when the strong table is created, which makes them its
// voters.
const strongMembers = 3

// counterPlugin is the name under which testdata/modules/functions.c is installed.
const counterPlugin = "adder"

// strongCluster has a strong table. As with etcd, member 0 is the leader: no write is forwarded.
type strongCluster struct {
	kvnodeCluster

	// usesIncr makes increment use the built-in incr instead of the function.
	usesIncr bool
}

func (c *strongCluster) grow(ctx context.Context) error {
	if err := c.add(ctx, true); err != nil || len(c.clients) != strongMembers {
		return err
	}
	if _, err := c.clients[0].CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong}); err != nil {
		return err
	}
	if err := c.seat(ctx, "n0"); err != nil { // a lone voter leads, and remains leader when the others come back
		return err
	}
	return c.seat(ctx, "n0", "n1", "n2")
}

// seat returns when these nodes vote, and the first leads.
func (c *strongCluster) seat(ctx context.Context, names ...string) error {
	if err := c.site.await(ctx, func() error { return c.clients[0].SetVoters(ctx, names) }); err != nil {
		return err
	}
	return c.site.await(ctx, func() error {
		voters, err := c.clients[0].Voters(ctx)
		if err == nil && (voters.Changing || !slices.Equal(voters.Names(), names) || !voters.Seats[0].Leads) {
			return fmt.Errorf("the seats are %+v", voters)
		}
		return err
	})
}

// put waits until a majority has the write on disk.
func (c *strongCluster) put(ctx context.Context, key string, value []byte, _ kv.AckLevel) error {
	if c.embedded != nil {
		return c.embedded.Set(ctx, table, key, value)
	}
	_, err := c.clients[0].Put(ctx, table, []kv.KV{{Key: key, Value: value}})
	return err
}

// install returns when every member has compiled the plugin.
func (c *strongCluster) install(ctx context.Context) error {
	module, err := os.ReadFile("../../../testdata/modules/functions.wasm")
	if err != nil {
		return err
	}
	if _, err := c.clients[0].InstallPlugin(ctx, counterPlugin, module, kv.Limits{}); err != nil {
		return err
	}
	return c.site.await(ctx, func() (err error) {
		for member := 0; err == nil && member < len(c.clients); member++ {
			_, err = c.call(ctx, member, keyOf(0), "keep")
		}
		return err
	})
}

func (c *strongCluster) increment(ctx context.Context, member int, key string) (int64, error) {
	switch {
	case c.usesIncr && member == 0 && c.embedded != nil:
		sum, err := c.embedded.Incr(ctx, table, key, 1)
		return sum.Number, err
	case c.usesIncr:
		sum, err := c.clients[member].Incr(ctx, table, key, 1)
		return sum.Number, err
	}
	result, err := c.call(ctx, member, key, "add 1")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(result.Reply), 10, 64)
}

func (c *strongCluster) call(ctx context.Context, member int, key, arg string) (kv.FunctionResult, error) {
	call := kv.FunctionCall{Plugin: counterPlugin, Keys: []string{key}, Arg: []byte(arg)}
	if member == 0 && c.embedded != nil {
		return c.embedded.CallCommand(ctx, table, call)
	}
	return c.clients[member].CallCommand(ctx, table, call)
}
