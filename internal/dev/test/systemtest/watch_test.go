package systemtest_test

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode"
	"github.com/kvnode/kvnode/rest"
)

// mirror is a watcher's copy of a table.
type mirror struct {
	mu     sync.Mutex
	values map[string]string
	counts map[kvnode.WatchMark]int
}

func (m *mirror) take(c kvnode.Change, err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch m.counts[c.Mark]++; {
	case c.Mark == kvnode.Restarted:
		clear(m.values)
	case c.Deleted:
		delete(m.values, c.Entry.Key)
	case c.Mark == "" && err == nil:
		m.values[c.Entry.Key] = string(c.Entry.Value)
	}
	return true
}

func (m *mirror) count(mark kvnode.WatchMark) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.counts[mark]
}

func (m *mirror) equals(entries []kvnode.Entry) bool {
	values := map[string]string{}
	for _, e := range entries {
		values[e.Key] = string(e.Value)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Equal(values, m.values)
}

// churn writes and deletes at all nodes, dead or alive. It moves through the keys, so that a later
// write cannot hide a change that a watcher has missed.
func churn(ctx context.Context, nodes []childNode, prefix string) {
	pace := time.NewTicker(2 * time.Millisecond)
	defer pace.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		<-pace.C
		n, key := nodes[rand.IntN(len(nodes))], prefix+strconv.Itoa(i/2-rand.IntN(30))
		if i%4 == 0 {
			_, _ = n.Delete(ctx, "t", []string{key})
		} else {
			_, _ = n.Put(ctx, "t", []kvnode.KV{{Key: key, Value: []byte(strconv.Itoa(i))}})
		}
	}
}

func TestAWatcherWhoseNodesAreKilledOneByOneKnowsTheTableInTheEnd(t *testing.T) {
	t.Parallel()
	nodes := []childNode{startChild(t, "a")}
	_, err := nodes[0].CreateTable(t.Context(), "t", kvnode.TableOptions{Ack: kvnode.AckLocal})
	require.NoError(t, err)
	addrs := []string{nodes[0].HTTP}
	for _, name := range []string{"b", "c", "d"} {
		n := startChild(t, name, nodes[0].Route)
		nodes, addrs = append(nodes, n), append(addrs, n.HTTP)
	}
	for _, n := range nodes {
		await(t, func() bool {
			status, err := n.Status(t.Context())
			return err == nil && status.Ready && len(status.Members) == len(nodes) &&
				!slices.ContainsFunc(status.Members, func(m kvnode.Member) bool { return !m.Connected || !m.Ready })
		})
	}
	client, err := rest.NewClientWith(rest.ClientConfig{Addrs: addrs})
	require.NoError(t, err)
	var work sync.WaitGroup
	t.Cleanup(client.Close)
	t.Cleanup(work.Wait)
	changes, err := client.Follow(t.Context(), "t", kvnode.Pattern{}, kvnode.SinceStart, 0)
	require.NoError(t, err)
	m := &mirror{values: map[string]string{}, counts: map[kvnode.WatchMark]int{}}
	work.Go(func() { changes(m.take) })

	for round := range len(nodes) - 1 {
		await(t, func() bool { return m.count(kvnode.Synced) > round })
		at := slices.IndexFunc(nodes, func(n childNode) bool { return n.HTTP == strings.TrimPrefix(client.Addr(), "http://") })
		doomed, writers, isLast := nodes[at], slices.Clone(nodes), len(nodes) == 2
		if nodes = slices.Delete(nodes, at, at+1); !isLast {
			writers = nodes // so nothing dies with it
		}
		writing, stop := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		writer.Go(func() { churn(writing, writers, doomed.HTTP) })
		seen := m.count("")
		await(t, func() bool { return m.count("") > seen+50 })
		require.NoError(t, doomed.process.Kill())
		await(t, func() bool { return m.count(kvnode.Synced) > round+1 })
		stop()
		writer.Wait()
		for _, n := range nodes {
			await(t, func() bool {
				all, err := n.ScanPage(t.Context(), "t", kvnode.Query{})
				return err == nil && len(all.Entries) > 0 && m.equals(all.Entries)
			})
		}
		require.True(t, isLast || m.count(kvnode.Restarted) == 1, "all entries came only at the start")
	}
}
