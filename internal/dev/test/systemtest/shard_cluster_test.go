package systemtest_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/sharddelay"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

// shortShardDelays lets shards change within seconds. A node that is down keeps its copies for longer
// than any test runs.
func shortShardDelays() sharddelay.Delays {
	return sharddelay.Delays{Cooldown: 200 * time.Millisecond, LoadWindow: 2 * time.Second, Retire: time.Minute, Long: time.Hour, Short: time.Second}
}

// shardedTable is a sharded table at one node. Its methods retry while the cluster is unavailable.
type shardedTable struct {
	*testing.T

	client *rest.Client
	name   string
}

func sharded(p kv.ShardPolicy) kv.TableOptions {
	return kv.TableOptions{Consistency: kv.Strong, Shards: p}
}

func (s shardedTable) at(client *rest.Client) shardedTable { return shardedTable{s.T, client, s.name} }

func (s shardedTable) named(name string) shardedTable { return shardedTable{s.T, s.client, name} }

func (s shardedTable) retry(call func(ctx context.Context) error) {
	s.Helper()
	ctx := testContext(s.T)
	require.NoError(s, whileUnavailable(ctx, func() error { return call(ctx) }))
}

func (s shardedTable) create(p kv.ShardPolicy) {
	s.Helper()
	s.retry(func(ctx context.Context) error { return errOf(s.client.CreateTable(ctx, s.name, sharded(p))) })
}

func (s shardedTable) alter(p kv.ShardPolicy) {
	s.Helper()
	s.retry(func(ctx context.Context) error {
		return errOf(s.client.AlterTable(ctx, s.name, kv.TableOptions{Shards: p}))
	})
}

func (s shardedTable) drop() {
	s.Helper()
	retryUntil(s.T, kv.ErrNoTable, func() error {
		_ = s.client.DropTable(s.Context(), s.name) // an attempt with an unknown outcome may have dropped it
		return errOf(s.client.Table(s.Context(), s.name))
	})
}

func shardKey(i int) string { return fmt.Sprintf("k%03d", i) }

// fill writes the first n keys, and returns the table's contents.
func (s shardedTable) fill(n int, value string) string {
	s.Helper()
	var items []kv.KV
	for i := range n {
		items = append(items, kv.KV{Key: shardKey(i), Value: []byte(value)})
	}
	s.retry(func(ctx context.Context) error { return errOf(s.client.Put(ctx, s.name, items)) })
	return pairsOf(func(yield func(kv.Entry, error) bool) {
		for i := 0; i < n && yield(kv.Entry{Key: items[i].Key, Value: items[i].Value}, nil); {
			i++
		}
	})
}

// requireContents checks the first scan that succeeds.
func (s shardedTable) requireContents(want string) {
	s.Helper()
	var got string
	s.retry(func(ctx context.Context) (failure error) {
		got = pairsOf(func(yield func(kv.Entry, error) bool) {
			s.client.Scan(ctx, s.name, kv.Query{})(func(e kv.Entry, err error) bool {
				failure = err
				return yield(e, err)
			})
		})
		return failure
	})
	require.Equal(s, want, got)
}

func (s shardedTable) splitAt(keys ...string) {
	s.Helper()
	for _, key := range keys {
		s.retry(func(ctx context.Context) error { return s.client.SplitShard(ctx, s.name, key) })
	}
}

func (s shardedTable) shards() (all []kv.Shard) {
	s.Helper()
	s.retry(func(ctx context.Context) (err error) {
		all, err = s.client.Shards(ctx, s.name)
		return err
	})
	return all
}

// await returns the first list of shards that satisfies a condition.
func (s shardedTable) await(isMet func([]kv.Shard) bool) (all []kv.Shard) {
	s.Helper()
	retryUntil(s.T, nil, func() (err error) {
		if all, err = s.client.Shards(s.Context(), s.name); err == nil && !isMet(all) {
			err = fmt.Errorf("the shards are %+v", all)
		}
		return err
	})
	return all
}

// awaitSizes waits until there are shards with these numbers of keys, and without problems.
func (s shardedTable) awaitSizes(want ...int64) []kv.Shard {
	s.Helper()
	return s.await(func(all []kv.Shard) bool {
		return slices.EqualFunc(all, want, func(x kv.Shard, keys int64) bool { return x.Keys == keys && x.Problem == "" })
	})
}

// requireStable checks that the policy keeps the given shards, while it has time to split and merge
// another table.
func (s shardedTable) requireStable(before []kv.Shard) {
	s.Helper()
	other := s.named(s.name + "-other")
	other.create(kv.ShardPolicy{Max: 2, Keys: 1})
	other.fill(2, "v")
	other.awaitSizes(1, 1)
	other.alter(kv.ShardPolicy{Keys: kv.NoShardLimit})
	other.awaitSizes(2)
	other.drop()
	after := s.shards()
	require.True(s, slices.EqualFunc(before, after, func(a, b kv.Shard) bool { return a.ID == b.ID }), "%+v", after)
}

func leaderOf(s kv.Shard) string {
	if i := slices.IndexFunc(s.Copies, func(c kv.ShardCopy) bool { return c.Leads }); i >= 0 {
		return s.Copies[i].Node
	}
	return ""
}

// copiesByNode counts each node's copies. It is nil unless every shard is at rest with three voters.
func copiesByNode(all []kv.Shard) map[string]int {
	counts := map[string]int{}
	for _, s := range all {
		for _, c := range s.Copies {
			if counts[c.Node]++; len(s.Copies) != 3 || !c.Votes || !c.Connected || s.Problem+s.Activity != "" {
				return nil
			}
		}
	}
	return counts
}

// shardProcesses is a cluster of child processes with data directories.
type shardProcesses struct {
	*testing.T

	dir           string
	delays        sharddelay.Delays
	forgetOnLeave bool
	running       map[string]childNode
}

// startShardProcesses starts nodes, and makes them the voters.
func startShardProcesses(t *testing.T, delays sharddelay.Delays, names ...string) *shardProcesses {
	t.Helper()
	p := &shardProcesses{T: t, dir: t.TempDir(), delays: delays, running: map[string]childNode{}}
	p.start(names...)
	first := p.running[names[0]]
	retryUntil(t, nil, func() error {
		return errors.Join(errOf(first.CreateTable(t.Context(), "bank", kv.TableOptions{Consistency: kv.Strong})), first.SetVoters(t.Context(), names))
	})
	return p
}

func (p *shardProcesses) start(names ...string) {
	p.Helper()
	for _, name := range names {
		var join []string
		for _, n := range p.running {
			join = append(join, n.Route)
		}
		p.running[name] = startChildWith(p.T, map[string]any{
			"Name": name, "DataDir": filepath.Join(p.dir, name), "Join": join, "ForgetOnLeave": p.forgetOnLeave, "ShardDelays": p.delays,
		})
	}
}

func (p *shardProcesses) stop(name string) {
	p.running[name].stop()
	delete(p.running, name)
}

func (p *shardProcesses) kill(names ...string) {
	p.Helper()
	for _, name := range names {
		require.NoError(p, p.running[name].process.Kill())
		p.stop(name)
	}
}

// table returns a table at any running node but the given ones.
func (p *shardProcesses) table(name string, except ...string) shardedTable {
	for node, n := range p.running {
		if !slices.Contains(except, node) {
			return shardedTable{p.T, n.Client, name}
		}
	}
	panic("no node is left")
}
