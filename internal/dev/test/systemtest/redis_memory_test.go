package systemtest_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/memlimit"
	"github.com/kvnode/kvnode/internal/dev/test/nodetest"
	"github.com/kvnode/kvnode/kv"
)

func TestRedisCommandsCountInTheRequestMetrics(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	s := respAt(t, respNode(t, func(c *kvnode.Config) { c.Metrics = registry }))
	s.do("SET k v")
	count := func(status string) float64 {
		return valueOf(gather(t, registry)["kvnode_requests_total"], "eventual", "redis", status)
	}
	for _, command := range []string{"GET k", "INCR k", "NONSENSE", "HGET k f", "MULTI", "INCR k", "EXEC"} {
		must(s.Do(strings.Fields(command)...))
	}
	require.InDelta(t, 5, count("2xx"), 0)
	require.InDelta(t, 3, count("4xx"), 0)
}

func TestRedisInfoReportsTheMemoryAndTheKeyspace(t *testing.T) {
	t.Parallel()
	n := respNode(t, func(c *kvnode.Config) { c.MaxMemory = 1 << 30 })
	s := respAt(t, n)
	s.do("SET a 1; SET b 2 EX 900; GET a; GET a; GET absent")
	info := strings.Fields(s.do("INFO"))
	require.Subset(t, info, []string{"maxmemory:" + strconv.Itoa(512<<20), "maxmemory_policy:noeviction", "evicted_keys:0", "expired_keys:0"})
	require.Subset(t, info, []string{"keyspace_hits:2", "keyspace_misses:1", "db0:keys=2,expires=1,avg_ttl=0"})
	require.Equal(t, "[maxmemory 536870912]", s.do("CONFIG GET maxmemory"))
	must(n.CreateTable(testContext(t), "cache", kv.TableOptions{Type: kv.Redis, Evict: kv.EvictLRU}))
	require.Equal(t, "[maxmemory-policy allkeys-lru]", s.do("SELECT cache; CONFIG GET maxmemory-policy"))
}

func TestRedisClientsOfAFullClusterGetOOMAndCanStillReadAndRemove(t *testing.T) {
	t.Parallel()
	l := lab(t, func(c *kvnode.Config) { servingRESP(c); c.MaxMemory = memlimit.MinBytes }, "a", "b")
	sessions := []respSession{respAt(t, l.Node("a")), respAt(t, l.Node("b"))} // one of them is not at the home node
	large := strings.Repeat("x", 1<<20)
	for i, s := range sessions {
		s.do(strings.ReplaceAll("MSET k# 1 e# 1 lua# 1; HSET h# f 1 g 2; SADD s# x y", "#", strconv.Itoa(i)))
		s.call("SET", "large"+strconv.Itoa(i), large)
	}
	free := nodetest.Memory(l.Node("b")).Track(memlimit.Content, func() int64 { return memlimit.MinBytes / 2 })
	for i, s := range sessions {
		await(t, func() bool { return strings.HasPrefix(s.do("APPEND probe x"), "OOM ") })
		steps := [][2]string{
			{"SET new 1", "OOM"},
			{"DEL k#", "1"},
			{"HDEL h# f", "1"},
			{"HSET h# new 1", "OOM"},
			{"SREM s# x", "1"},
			{"EXPIRE e# 900", "1"},
			{"GET large#", large},
			{"EVAL return(redis.call('set','new',1)) 0", "OOM"},
			{"EVAL return(redis.call('del','lua#')) 0", "1"},
			{"MULTI; DEL e#; SET new 1; EXEC", "OOM"},
			{"EXISTS e# new", "1"},
			{"GETDEL large#", large},
		}
		for _, step := range steps {
			reply := s.do(strings.ReplaceAll(step[0], "#", strconv.Itoa(i)))
			word, _, _ := strings.Cut(reply, " ")
			require.Equal(t, step[1], word, "%s: %.200s", step[0], reply)
		}
	}
	require.Equal(t, "OK", sessions[0].do("FLUSHDB"))
	free()
	sessions[0].await("SET new 1", "OK")
}
