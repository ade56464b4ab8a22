package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/kvnode/kvnode/kv"
)

// strongMembers is how many nodes there are when the strong table is created, which makes them its voters.
const strongMembers = 3

// strongCluster has a strong table. As with etcd, member 0 is the leader: no write is forwarded.
type strongCluster struct{ kvnodeCluster }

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
