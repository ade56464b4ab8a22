package redisserver

// The commands with which clients find out about the server.

import (
	"context"
	"fmt"
	"runtime/metrics"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/kvnode/kvnode/internal/features/redis"
	"github.com/kvnode/kvnode/internal/model/kinds"
	"github.com/kvnode/kvnode/kv"
)

// redisVersion is the version whose commands these are.
const redisVersion = "7.0.0"

// tablesTimeout is how long INFO waits for the list of tables. Clients call it when they connect.
const tablesTimeout = 500 * time.Millisecond

func (c *conn) info(args [][]byte) redis.Error {
	s, stats, tables := c.server, c.server.Stats(), sync.OnceValue(c.redisTables)
	fixed := func(fields string) func() string { return func() string { return fields } }
	var shown []string
	for _, section := range []struct {
		name   string
		fields func() string
	}{
		{"Server", fixed(fmt.Sprintf("redis_version:%s redis_mode:standalone server_name:kvnode kvnode_name:%s arch_bits:%d uptime_in_seconds:%d ",
			redisVersion, s.cfg.Node, strconv.IntSize, time.Since(s.started)/time.Second))},
		{"Clients", fixed(fmt.Sprintf("connected_clients:%d blocked_clients:0 ", stats.Connections))},
		{"Memory", func() string { return c.memoryFields(tables()) }},
		{"Persistence", fixed("loading:0 ")},
		{"Stats", func() string { return s.statsFields(tables()) }},
		{"Replication", fixed("role:master connected_slaves:0 ")},
		{"Cluster", fixed("cluster_enabled:0 ")},
		{"Keyspace", func() string { return keyspaceFields(tables()) }},
	} {
		if len(args) == 1 || slices.ContainsFunc(args[1:], func(arg []byte) bool {
			return redis.IsWord(arg, section.name) || redis.IsWord(arg, "all") || redis.IsWord(arg, "default") || redis.IsWord(arg, "everything")
		}) {
			shown = append(shown, "# "+section.name+"\r\n"+strings.ReplaceAll(section.fields(), " ", "\r\n"))
		}
	}
	c.out.Text(strings.Join(shown, "\r\n"))
	return ""
}

// redisTables returns those that the user may read, or none while the node cannot list them.
func (c *conn) redisTables() []kv.TableInfo {
	ctx, cancel := context.WithTimeout(c.ctx, tablesTimeout)
	defer cancel()
	all, _ := c.view().Tables(kv.WithCallOptions(ctx, kv.CallOptions{Local: true}))
	return slices.DeleteFunc(all, func(t kv.TableInfo) bool { return !kinds.Has(t.Options, kinds.TypedValues) })
}

// memoryFields reports the data and their share of the limit, so that writes are refused when
// used_memory reaches maxmemory, as in Redis.
func (c *conn) memoryFields(tables []kv.TableInfo) string {
	s, used := c.server, int64(heapBytes())
	if s.usage.isLimited() {
		used = s.cfg.Memory.Refresh()
	}
	return fmt.Sprintf("used_memory:%d number_of_cached_scripts:%d maxmemory:%d maxmemory_policy:%s ",
		used, s.cfg.Scripts.NumCached(), s.maxMemory(), c.evictionPolicy(tables))
}

func (s *Server) maxMemory() int64 {
	if !s.usage.isLimited() {
		return 0
	}
	return s.cfg.Memory.DataShare()
}

// evictionPolicy returns that of the selected table.
func (c *conn) evictionPolicy(tables []kv.TableInfo) string {
	if slices.ContainsFunc(tables, func(t kv.TableInfo) bool { return t.Name == c.table && t.Options.Evict == kv.EvictLRU }) {
		return "allkeys-lru"
	}
	return "noeviction"
}

func (s *Server) statsFields(tables []kv.TableInfo) string {
	var sum kv.TableCounts
	for _, t := range tables {
		sum.Hits, sum.Misses = sum.Hits+t.Counts.Hits, sum.Misses+t.Counts.Misses
		sum.Evicted, sum.Expired = sum.Evicted+t.Counts.Evicted, sum.Expired+t.Counts.Expired
	}
	return fmt.Sprintf("total_connections_received:%d total_commands_processed:%d expired_keys:%d evicted_keys:%d keyspace_hits:%d keyspace_misses:%d ",
		s.lastID.Load(), s.commands.Load(), sum.Expired, sum.Evicted, sum.Hits, sum.Misses)
}

// keyspaceFields lists only numbered databases, because clients parse the numbers.
func keyspaceFields(tables []kv.TableInfo) string {
	var fields []byte
	for n := range numDatabases {
		i := slices.IndexFunc(tables, func(t kv.TableInfo) bool { return t.Name == strconv.Itoa(n) })
		if i >= 0 && tables[i].Keys > 0 {
			fields = fmt.Appendf(fields, "db%d:keys=%d,expires=%d,avg_ttl=0 ", n, tables[i].Keys, tables[i].Expiring)
		}
	}
	return string(fields)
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
		{"maxmemory", strconv.FormatInt(c.server.maxMemory(), 10)},
		{"maxmemory-policy", c.evictionPolicy(c.redisTables())},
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
