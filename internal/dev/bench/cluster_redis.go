package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/kvnode/kvnode/kv"
)

// incrementScript reads, adds and writes, as kvnode's function does.
const incrementScript = `
local sum = (redis.call('GET', KEYS[1]) or 0) + ARGV[1]
redis.call('SET', KEYS[1], sum)
return sum`

// redisCluster is a primary and its replicas, without snapshots. Each has a log on disk only in syncedRedisSystem.
type redisCluster struct {
	site    *site
	clients []redisClient
	script  string // the SHA-1 of incrementScript, once it is loaded
}

func (c *redisCluster) grow(ctx context.Context) error {
	addr, err := c.site.ports.reserve()
	if err != nil {
		return err
	}
	args := []string{
		"--bind", loopback, "--port", portOf(addr), "--dir", c.site.dir, "--save", "",
		// The primary starts syncing a new replica without delay, the replica loads the data
		// without a temporary file, and a slow replica is never disconnected.
		"--repl-diskless-sync-delay", "0", "--repl-diskless-load", "on-empty-db", "--client-output-buffer-limit", "replica 0 0 0",
	}
	if c.site.System == syncedRedisSystem {
		args = append(args, "--appendonly", "yes", "--appendfsync", "always", "--appenddirname", fmt.Sprint("log-", len(c.clients)))
	}
	if len(c.clients) > 0 {
		args = append(args, "--replicaof", loopback, portOf(c.clients[0].addr))
	}
	if err := c.site.serve(ctx, addr, c.site.Programs.Redis, args...); err != nil {
		return err
	}
	c.clients = append(c.clients, newRedisClient(addr))
	return c.site.await(ctx, func() error {
		link, err := c.info(ctx, len(c.clients)-1, "replication", "master_link_status")
		if link == "down" {
			return errors.New("the link to the primary is down")
		}
		return err
	})
}

// info returns a field of a member's INFO, or "" if there is none.
func (c *redisCluster) info(ctx context.Context, member int, section, field string) (string, error) {
	text, err := c.clients[member].do(ctx, "INFO", section)
	_, value, _ := strings.Cut(string(text), "\n"+field+":")
	value, _, _ = strings.Cut(value, "\r")
	return value, err
}

func portOf(addr string) string { return strings.TrimPrefix(addr, loopback+":") }

// put sends SET and WAIT together, so that they take one round trip. It waits for no more copies
// than kvnode does with read replicas.
func (c *redisCluster) put(ctx context.Context, key string, value []byte, level kv.AckLevel) error {
	return c.clients[0].set(ctx, copiesAt(level, min(len(c.clients), numCores))-1, key, value)
}

func (c *redisCluster) install(ctx context.Context) error {
	sha, err := c.clients[0].do(ctx, "SCRIPT", "LOAD", incrementScript)
	c.script = string(sha)
	return err
}

func (c *redisCluster) increment(ctx context.Context, member int, key string) (int64, error) {
	replicas := copiesAt(kv.AckQuorum, len(c.clients)) - 1
	sum, err := c.clients[member].doAndWait(ctx, replicas, "EVALSHA", c.script, "1", key, "1")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(sum), 10, 64)
}

func (c *redisCluster) get(ctx context.Context, member int, key string) ([]byte, error) {
	return c.clients[member].do(ctx, "GET", key)
}

func (c *redisCluster) fill(ctx context.Context, batch []kv.KV) error {
	args := []string{"MSET"}
	for _, e := range batch {
		args = append(args, e.Key, string(e.Value))
	}
	_, err := c.clients[0].do(ctx, args...)
	return err
}

func (c *redisCluster) count(ctx context.Context, member int) (int, error) {
	n, err := c.clients[member].do(ctx, "DBSIZE")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(n))
}

func (c *redisCluster) liveBytes(ctx context.Context) (float64, error) {
	used, err := c.info(ctx, 0, "memory", "used_memory")
	if err != nil {
		return 0, err
	}
	return strconv.ParseFloat(used, 64)
}
