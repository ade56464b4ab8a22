package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/kvnode/kvnode/kv"
)

// incrementScript reads, adds and writes, as kvnode's function does.
const incrementScript = `
local sum = (redis.call('GET', KEYS[1]) or 0) + ARGV[1]
redis.call('SET', KEYS[1], sum)
return sum`

// redisCluster is a primary and its replicas, without snapshots or a log on disk.
type redisCluster struct {
	site    *site
	clients []*redis.Client
	script  string // the SHA-1 of incrementScript, once it is loaded
}

func (c *redisCluster) grow(ctx context.Context) error {
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	args := []string{
		"--bind", loopback, "--port", portOf(addr), "--dir", c.site.dir, "--save", "", "--appendonly", "no",
		// The primary starts syncing a new replica without delay, the replica loads the data
		// without a temporary file, and a slow replica is never disconnected.
		"--repl-diskless-sync-delay", "0", "--repl-diskless-load", "on-empty-db", "--client-output-buffer-limit", "replica 0 0 0",
	}
	if len(c.clients) > 0 {
		args = append(args, "--replicaof", loopback, portOf(c.clients[0].Options().Addr))
	}
	if err := c.site.serve(ctx, addr, c.site.Programs.Redis, args...); err != nil {
		return err
	}
	// A connection for each writer, and no retries, which would hide errors. With RESP2 the client
	// does not have to check for push messages before each command.
	client := redis.NewClient(&redis.Options{Addr: addr, PoolSize: 256, MaxRetries: -1, Protocol: 2, ReadTimeout: c.site.Timeout})
	c.clients = append(c.clients, client)
	return c.site.await(ctx, func() error {
		info := client.InfoMap(ctx, "replication")
		if link := info.Item("Replication", "master_link_status"); link == "down" {
			return fmt.Errorf("the link to the primary is %s", link)
		}
		return info.Err()
	})
}

func portOf(addr string) string { return strings.TrimPrefix(addr, loopback+":") }

// put sends SET and WAIT together, so that they take one round trip. It waits for no more copies
// than kvnode does with read replicas.
func (c *redisCluster) put(ctx context.Context, key string, value []byte, level kv.AckLevel) error {
	want := copiesAt(level, min(len(c.clients), numCores)) - 1
	if want == 0 {
		return c.clients[0].Set(ctx, key, value, 0).Err()
	}
	pipe := c.clients[0].Pipeline()
	pipe.Set(ctx, key, value, 0)
	return execAndWait(ctx, pipe, want)
}

func (c *redisCluster) install(ctx context.Context) (err error) {
	c.script, err = c.clients[0].ScriptLoad(ctx, incrementScript).Result()
	return err
}

func (c *redisCluster) increment(ctx context.Context, member int, key string) (int64, error) {
	pipe := c.clients[member].Pipeline()
	sum := pipe.EvalSha(ctx, c.script, []string{key}, 1)
	if err := execAndWait(ctx, pipe, copiesAt(kv.AckQuorum, len(c.clients))-1); err != nil {
		return 0, err
	}
	return sum.Int64()
}

// execAndWait sends a pipeline with a final WAIT for so many replicas.
func execAndWait(ctx context.Context, pipe redis.Pipeliner, want int) error {
	wait := pipe.Do(ctx, "wait", want, 0)
	if _, err := pipe.Exec(ctx); err != nil {
		return err
	}
	got, err := wait.Int()
	if err == nil && got < want {
		return fmt.Errorf("%d of %d replicas confirmed", got, want)
	}
	return err
}

func (c *redisCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	return c.clients[member].Get(ctx, key).Bytes()
}

func (c *redisCluster) fill(ctx context.Context, batch []kv.KV) error {
	pairs := make([]any, 0, 2*len(batch))
	for _, e := range batch {
		pairs = append(pairs, e.Key, e.Value)
	}
	return c.clients[0].MSet(ctx, pairs...).Err()
}

func (c *redisCluster) count(ctx context.Context, member int) (int, error) {
	n, err := c.clients[member].DBSize(ctx).Result()
	return int(n), err
}

func (c *redisCluster) liveBytes(ctx context.Context) (float64, error) {
	info := c.clients[0].InfoMap(ctx, "memory")
	if err := info.Err(); err != nil {
		return 0, err
	}
	return strconv.ParseFloat(info.Item("Memory", "used_memory"), 64)
}
