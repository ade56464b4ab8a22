package redis_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/features/redis"
)

var rewrite = flag.Bool("rewrite", false, "rewrite docs/generated/redis-commands.md")

const commandsPageHead = `# Redis commands

A node with ` + "`--resp`" + ` has exactly these commands, in RESP2 and RESP3. They behave as in Redis 7.0, with all their options,
except as the last column says. "Batch" says where a command can also run: after MULTI, and in a script.
See [Coming from Redis](../guides/redis.md) for an introduction, and [Limits](../reference/limits.md) for sizes and times.

| Command | Batch | With full memory | Difference |
| --- | --- | --- | --- |
`

const commandsPageFoot = `
This page is generated from the table of commands. To regenerate it, run
` + "`go test ./internal/features/redis -run CommandsPage -rewrite`.\n"

// differences says how commands differ from those of Redis.
func differences() map[string]string {
	const (
		sorted    = "The reply is in byte order."
		onePage   = "Everything comes in one reply."
		walks     = "It walks the table, and times out with millions of keys."
		rounds    = "It rounds as Redis does on x86-64, on every processor."
		notAtomic = "It is not atomic."
		drifts    = "In a strong table, it may be some milliseconds off."
	)
	return map[string]string{
		"auth":       "It also takes an access token. A connection whose login is revoked is closed.",
		"client":     "Only ID, SETNAME, GETNAME and SETINFO.",
		"command":    "Only without arguments, or with INFO or COUNT.",
		"config":     "Only GET.",
		"dbsize":     walks,
		"eval":       "Of the flags after `#!lua`, only `no-writes` has an effect. `redis.log` discards its message, and `redis.setresp` is missing.",
		"evalsha":    "Each node has its own cache of scripts, and answers NOSCRIPT for others.",
		"expiretime": drifts,
		"flushall":   notAtomic + " It clears only the numbered tables.",
		"flushdb":    notAtomic,
		"function":   "Only FLUSH, which does nothing.",
		"hgetall":    sorted,
		"hkeys":      sorted,
		"hvals":      "The reply is in the byte order of the fields.",
		"hscan":      onePage,
		"info": "It has the fields that libraries read. `used_memory` and `maxmemory` are this node's data in all eventual tables, " +
			"and their limit. Hits, misses, evictions and expiries are counted by each node. `avg_ttl` is 0, as is `expires` in a strong table.",
		"keys":        walks,
		"pexpiretime": drifts,
		"publish":     "It counts only the subscribers at your node, and returns 0 in a script. Each publisher's messages stay in order. Sentinel's channels are reserved.",
		"role":        "Every node is a master without replicas.",
		"sentinel":    "Only GET-MASTER-ADDR-BY-NAME, MASTER, MASTERS, SENTINELS, REPLICAS and SLAVES. Each node names itself, unless it is not ready or is stopping.",
		"spublish":    "As for PUBLISH. The message goes to all nodes.",
		"pubsub":      "Only NUMSUB, CHANNELS, SHARDNUMSUB and SHARDCHANNELS. They cover all nodes that answer within a second.",
		"scan": "It can continue at any node. In a strong table, a page has about 256 keys more than COUNT, " +
			"and a change of node may cause empty pages or repeat keys.",
		"script":       "Only LOAD, EXISTS and FLUSH.",
		"select":       "It also takes the name of a Redis table. After a failure, commands on keys fail until another SELECT succeeds.",
		"incrbyfloat":  rounds,
		"hincrbyfloat": rounds,
		"sdiff":        sorted,
		"sinter":       sorted,
		"sunion":       sorted,
		"smembers":     sorted,
		"sscan":        onePage,
		"watch": "It misses an absent key that is created and deleted again, unless your connection has read it in between " +
			"outside a script. If it returns an error, so does the next EXEC.",
	}
}

func TestTheCommandsPageListsEveryCommand(t *testing.T) {
	t.Parallel()
	commands, notes := redis.Commands(), differences()
	slices.SortFunc(commands, func(a, b redis.Command) int { return strings.Compare(a.Name, b.Name) })
	var rows strings.Builder
	for _, c := range commands {
		fmt.Fprintf(&rows, "| %s | %s | %s | %s |\n", strings.ToUpper(c.Name), batchesOf(c), withFullMemory(c), notes[c.Name])
		delete(notes, c.Name)
	}
	require.Empty(t, notes, "these commands do not exist")

	path, generated := filepath.Join("..", "..", "..", "docs", "generated", "redis-commands.md"), commandsPageHead+rows.String()+commandsPageFoot
	if *rewrite {
		require.NoError(t, os.WriteFile(path, []byte(generated), 0o600))
	}
	page, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, generated, string(page), "run this test with -rewrite")
}

func batchesOf(c redis.Command) string {
	switch {
	case !c.RunsInBatch() || c.Is(redis.Unqueued):
		return ""
	case c.Is(redis.NoScript):
		return "MULTI"
	}
	return "MULTI, script"
}

func withFullMemory(c redis.Command) string {
	switch {
	case !c.Is(redis.Write) || c.Is(redis.Removes) || !c.RunsInBatch():
		return "works"
	case c.Is(redis.NoScript):
		return "OOM if it adds data"
	}
	return "OOM"
}
