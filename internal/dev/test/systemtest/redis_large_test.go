package systemtest_test

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/internal/base/format/resp/client"
	"github.com/kvnode/kvnode/kv"
)

func dialRedis(tb testing.TB, n *kvnode.Node) *client.Conn {
	tb.Helper()
	socket, err := new(net.Dialer).DialContext(tb.Context(), "tcp", n.RESPAddr())
	require.NoError(tb, err)
	tb.Cleanup(func() { _ = socket.Close() })
	return &client.Conn{Conn: socket}
}

// fillSet adds members of some length to the set "large".
func fillSet(tb testing.TB, conn *client.Conn, members, length int) {
	tb.Helper()
	command := []string{"SADD", "large"}
	for i := range members {
		command = append(command, fmt.Sprintf("%0*d", length, i))
	}
	require.Eventually(tb, func() bool {
		must(conn.Do(command...))
		return must(conn.Do("SCARD", "large")) == strconv.Itoa(members)
	}, testTimeout, time.Millisecond)
}

func TestWritersOfALargeSetAreEachAppliedOnceAndTheKeyIsReported(t *testing.T) {
	t.Parallel()
	const members, writers, rounds = 300, 12, 3
	for _, consistency := range []kv.Consistency{kv.Eventual, kv.Strong} {
		logger, logged := captureLog()
		n := respNode(t, func(c *kvnode.Config) { c.Logger, c.DataDir = logger, t.TempDir() })
		retryUntil(t, nil, func() error {
			return errOf(n.CreateTable(t.Context(), "0", kv.TableOptions{Type: kv.Redis, Consistency: consistency}))
		})
		fillSet(t, dialRedis(t, n), members, 1<<10)
		require.NotContains(t, logged(), "large Redis value", "the client has sent all that was written")
		sizes := make([]string, writers*rounds)
		var group sync.WaitGroup
		for w := range writers {
			s := respAt(t, n)
			group.Go(func() {
				for i := w * rounds; i < (w+1)*rounds; i++ {
					sizes[i] = s.call("EVAL", "redis.call('SADD', 'large', ARGV[1]) return redis.call('SCARD', 'large')", "0", strconv.Itoa(i))
				}
			})
		}
		group.Wait()
		for i := range sizes {
			require.Contains(t, sizes, strconv.Itoa(members+i+1), consistency)
		}
		require.Equal(t, 1, strings.Count(logged(), "table=0 key=large bytes="), consistency)
		versions := metric(t.Context(), t, n.HTTPAddr(), "kvnode_redis_large_writes_total")
		require.Positive(t, versions)
		require.Greater(t, metric(t.Context(), t, n.HTTPAddr(), "kvnode_redis_large_written_bytes_total"), versions*members*(1<<10))
	}
}

// BenchmarkRedisSetBesideALargeSet times a SET at each of three nodes in turn, first alone, and then while 30
// clients add to a set of 100,000 members in the same table. Run it with -benchtime 300x.
func BenchmarkRedisSetBesideALargeSet(b *testing.B) {
	for _, consistency := range []kv.Consistency{kv.Eventual, kv.Strong} {
		b.Run(string(consistency), func(b *testing.B) {
			nodes := threeRedisNodes(b, consistency)
			fillSet(b, dialRedis(b, nodes[0]), 100_000, 36)
			alone := timeSets(b, nodes)
			var isOver atomic.Bool
			var added, failed atomic.Int64
			var group sync.WaitGroup
			for w := range 30 {
				conn := dialRedis(b, nodes[w%len(nodes)])
				group.Go(func() {
					for i := 0; !isOver.Load(); i++ {
						if must(conn.Do("SADD", "large", fmt.Sprint(w, " ", i))) == "1" {
							added.Add(1)
						} else {
							failed.Add(1)
						}
					}
				})
			}
			b.ResetTimer()
			beside := timeSets(b, nodes)
			isOver.Store(true)
			group.Wait()
			for name, percent := range map[string]int{"median": 50, "p90": 90, "p99": 99} {
				b.ReportMetric(alone[b.N*percent/100].Seconds()*1000, "alone-"+name+"-ms")
				b.ReportMetric(beside[b.N*percent/100].Seconds()*1000, "beside-"+name+"-ms")
			}
			b.ReportMetric(float64(added.Load())/b.Elapsed().Seconds(), "SADD/s")
			b.ReportMetric(float64(failed.Load()), "failed-SADD")
		})
	}
}

func threeRedisNodes(b *testing.B, consistency kv.Consistency) []*kvnode.Node {
	b.Helper()
	l, err := kvnode.OpenLab(b.Context(), []string{"a", "b", "c"}, func(c *kvnode.Config) {
		c.Cluster, c.DataDir = clusterOf(b), b.TempDir()
		servingRESP(c)
	})
	require.NoError(b, err)
	b.Cleanup(func() { _ = l.Close(context.WithoutCancel(b.Context())) })
	require.Eventually(b, func() bool {
		return errOf(l.Node("a").CreateTable(b.Context(), "0", kv.TableOptions{Type: kv.Redis, Consistency: consistency})) == nil
	}, testTimeout, 10*time.Millisecond)
	return []*kvnode.Node{l.Node("a"), l.Node("b"), l.Node("c")}
}

// timeSets returns the sorted latencies of b.N writes, which are spread out so that they sample all times alike.
func timeSets(b *testing.B, nodes []*kvnode.Node) (took []time.Duration) {
	b.Helper()
	var conns []*client.Conn
	for _, n := range nodes {
		conns = append(conns, dialRedis(b, n))
	}
	for i := range b.N {
		<-time.After(10 * time.Millisecond)
		began := time.Now()
		must(conns[i%len(conns)].Do("SET", "small", "value"))
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	return took
}
