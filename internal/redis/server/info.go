package server

// The commands with which clients find out about the server.

import (
	"fmt"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kvnode/kvnode/internal/redis"
)

// redisVersion is the version whose commands these are.
const redisVersion = "7.0.0"

func (c *conn) info(args [][]byte) redis.Error {
	s, stats := c.server, c.server.Stats()
	var shown []string
	for _, section := range []struct{ name, fields string }{
		{"Server", fmt.Sprintf("redis_version:%s redis_mode:standalone server_name:kvnode kvnode_name:%s arch_bits:%d uptime_in_seconds:%d",
			redisVersion, s.cfg.Node, strconv.IntSize, time.Since(s.started)/time.Second)},
		{"Clients", fmt.Sprintf("connected_clients:%d blocked_clients:0", stats.Connections)},
		{"Memory", fmt.Sprintf("used_memory:%d number_of_cached_scripts:%d maxmemory:0 maxmemory_policy:noeviction",
			heapBytes(), s.cfg.Scripts.NumCached())},
		{"Persistence", "loading:0"},
		{"Stats", fmt.Sprintf("total_connections_received:%d total_commands_processed:%d evicted_keys:0", s.lastID.Load(), stats.Commands)},
		{"Replication", "role:master connected_slaves:0"},
		{"Cluster", "cluster_enabled:0"},
	} {
		if len(args) == 1 || slices.ContainsFunc(args[1:], func(arg []byte) bool {
			return redis.IsWord(arg, section.name) || redis.IsWord(arg, "all") || redis.IsWord(arg, "default") || redis.IsWord(arg, "everything")
		}) {
			shown = append(shown, "# "+section.name+"\r\n"+strings.ReplaceAll(section.fields, " ", "\r\n")+"\r\n")
		}
	}
	c.out.Text(strings.Join(shown, "\r\n"))
	return ""
}

func heapBytes() uint64 {
	samples := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

// configGet has the settings that clients and tools ask for. Redis's own persistence is always off.
func (c *conn) configGet(args [][]byte) redis.Error {
	var found []string
	for _, setting := range [][2]string{
		{"appendonly", "no"},
		{"cluster-enabled", "no"},
		{"databases", strconv.Itoa(numDatabases)},
		{"maxmemory", "0"},
		{"maxmemory-policy", "noeviction"},
		{"notify-keyspace-events", ""},
		{"save", ""},
		{"timeout", "0"},
	} {
		i := slices.IndexFunc(args[2:], func(arg []byte) bool {
			pattern, _ := redis.ParsePattern(arg)
			return redis.Pattern(strings.ToLower(string(pattern))).Matches(setting[0])
		})
		switch {
		case i < 0:
		case redis.IsWord(args[2+i], setting[0]):
			found = append(found, string(args[2+i]), setting[1]) // the client looks for its own spelling
		default:
			found = append(found, setting[:]...)
		}
	}
	c.out.Map(len(found) / 2)
	c.out.Strings(found...)
	return ""
}

func (c *conn) commandCount([][]byte) redis.Error {
	c.out.Int(int64(len(redis.Commands())))
	return ""
}

func (c *conn) commandInfo(args [][]byte) redis.Error {
	if len(args) <= 2 {
		c.out.Array(len(redis.Commands()))
		for _, command := range redis.Commands() {
			c.describe(&command)
		}
		return ""
	}
	const maxNames = 1000
	if len(args)-2 > maxNames {
		return redis.ErrArity("command|info")
	}
	c.out.Array(len(args) - 2)
	for _, name := range args[2:] {
		c.describe(redis.Lookup(name))
	}
	return ""
}

func (c *conn) describe(command *redis.Command) {
	if command == nil {
		c.out.Null()
		return
	}
	c.out.Array(10)
	c.out.Strings(command.Name)
	c.out.Int(int64(command.Arity))
	switch {
	case command.Is(redis.Write):
		c.out.Set(1)
		c.out.Status("write")
	case command.Is(redis.Read):
		c.out.Set(1)
		c.out.Status("readonly")
	default:
		c.out.Set(0)
	}
	first, last, step := command.KeyRange()
	if last < 0 && command.Arity > 0 {
		last += command.Arity
	}
	for _, n := range []int{first, last, step} {
		c.out.Int(int64(n))
	}
	for range 4 { // categories, tips, key specifications and subcommands
		c.out.Set(0)
	}
}
