package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/kv"
)

const (
	// unshardedTable is the strong table with which the sharded one is compared.
	unshardedTable = "unsharded"
	shardCopies    = 3
)

// shardCluster has a sharded table that splits and merges only on request. A copy of the struct with
// another table or entry is a client of the same nodes.
type shardCluster struct {
	*kvnodeCluster

	table string
	// entry is the member to which writes are sent.
	entry int
}

// startShardCluster starts the site's nodes, and creates both tables.
func startShardCluster(ctx context.Context, s *site, members int) (shardCluster, error) {
	c := shardCluster{kvnodeCluster: &kvnodeCluster{site: s, flags: []string{"--test-shard-delays", "cooldown=24h,long=2s"}}, table: table}
	s.cluster = c
	if err := s.growTo(ctx, members); err != nil {
		return c, err
	}
	if _, err := c.clients[0].CreateTable(ctx, unshardedTable, kv.TableOptions{Consistency: kv.Strong}); err != nil {
		return c, err
	}
	if _, err := c.clients[0].CreateTable(ctx, table, kv.TableOptions{Consistency: kv.Strong, Shards: kv.ShardPolicy{Max: kv.MaxShards}}); err != nil {
		return c, err
	}
	_, err := c.settle(ctx)
	return c, err
}

func (c shardCluster) grow(ctx context.Context) error { return c.add(ctx, true) }

func (c shardCluster) put(ctx context.Context, key string, value []byte, _ kv.AckLevel) error {
	return c.fill(ctx, []kv.KV{{Key: key, Value: value}})
}

func (c shardCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	return c.clients[member].Value(ctx, c.table, key)
}

func (c shardCluster) fill(ctx context.Context, batch []kv.KV) error {
	_, err := c.clients[c.entry].Put(ctx, c.table, batch)
	return err
}

// split divides one shard with so many keys into equal ones, by halving all shards repeatedly.
func (c shardCluster) split(ctx context.Context, keys, shards int) error {
	for _, level := range cutsOf(keys, shards) {
		if err := handOver(ctx, level, c.clients[c.entry].SplitShard); err != nil {
			return fmt.Errorf("split: %w", err)
		}
	}
	return c.checkCount(ctx, shards)
}

// merge undoes split.
func (c shardCluster) merge(ctx context.Context, keys, shards int) error {
	for _, level := range slices.Backward(cutsOf(keys, shards)) {
		if err := handOver(ctx, level, c.clients[c.entry].MergeShard); err != nil {
			return fmt.Errorf("merge: %w", err)
		}
	}
	return c.checkCount(ctx, 1)
}

// cutsOf returns the boundaries of equal shards. Each level halves the ranges that the earlier ones leave.
func cutsOf(keys, shards int) (levels [][]string) {
	for step := 1; step < shards; step *= 2 {
		var level []string
		for i := step; i < shards; i += 2 * step {
			level = append(level, keyOf(i*keys/shards))
		}
		levels = append(levels, level)
	}
	slices.Reverse(levels)
	return levels
}

// handOver splits or merges at each key, as many at a time as the nodes' own policy would.
func handOver(ctx context.Context, keys []string, verb func(ctx context.Context, table, key string) error) error {
	var g errgroup.Group
	g.SetLimit(4)
	for _, key := range keys {
		g.Go(func() error { return verb(ctx, table, key) })
	}
	return g.Wait()
}

func (c shardCluster) checkCount(ctx context.Context, want int) error {
	shards, err := c.clients[c.entry].Shards(ctx, table)
	if err == nil && len(shards) != want {
		return fmt.Errorf("the table has %d shards instead of %d", len(shards), want)
	}
	return err
}

// placement counts the copies and the leaders at each member.
type placement struct{ copies, leaders []int }

// settle waits until all shards are complete, and the nodes have nothing left to even out.
func (c shardCluster) settle(ctx context.Context) (p placement, err error) {
	err = c.site.await(ctx, func() error {
		shards, err := c.clients[c.entry].Shards(ctx, table)
		p = placementOf(shards, len(c.clients))
		if i := slices.IndexFunc(shards, p.willChange); i >= 0 {
			return fmt.Errorf("the shards have not settled: %+v, %+v", p, shards[i])
		}
		return err
	})
	return p, err
}

func placementOf(shards []kv.Shard, members int) placement {
	p := placement{make([]int, members), make([]int, members)}
	for _, s := range shards {
		for _, at := range s.Copies {
			if p.copies[memberOf(at.Node)]++; at.Leads {
				p.leaders[memberOf(at.Node)]++
			}
		}
	}
	return p
}

func (p placement) willChange(s kv.Shard) bool {
	leader := slices.IndexFunc(s.Copies, func(at kv.ShardCopy) bool { return at.Leads })
	if leader < 0 || s.Activity != "" || s.Problem != "" || len(s.Copies) != shardCopies {
		return true
	}
	return slices.ContainsFunc(s.Copies, func(at kv.ShardCopy) bool {
		member := memberOf(at.Node)
		return p.copies[member] > slices.Min(p.copies)+1 || p.leaders[memberOf(s.Copies[leader].Node)] > p.leaders[member]+1
	})
}

// unsharded returns a client of the unsharded table, at its leader.
func (c shardCluster) unsharded(ctx context.Context) (shardCluster, error) {
	err := c.site.await(ctx, func() error {
		voters, err := c.clients[0].Voters(ctx)
		leader := slices.IndexFunc(voters.Seats, func(s kv.Seat) bool { return s.Leads })
		if leader < 0 || voters.Changing || len(voters.Names()) != strongMembers {
			return errors.Join(err, fmt.Errorf("the seats are %+v", voters))
		}
		c.table, c.entry = unshardedTable, memberOf(voters.Seats[leader].Node)
		return nil
	})
	return c, err
}

func memberOf(node string) int {
	member, _ := strconv.Atoi(strings.TrimPrefix(node, "n")) // kvnodeCluster.add has chosen the name
	return member
}
