package main

// The benchmarks of two sites, which `make bench-sites` runs once each. Nodes are processes, and their
// routes pass through proxies that delay and count the bytes. The log compares each figure with its target.

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/bus/links"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/rest"
)

const (
	nodesPerSite = 3
	// With the key, a value of smallBytes makes a write of 116 bytes.
	smallBytes = 100

	counterTable, documentTable, redisTable = "hits", "documents", "0"
)

//nolint:gochecknoglobals // the flags of a test binary must exist before it parses them
var sitesFlags = flag.String("sites-flags", "", "further flags for the nodes of BenchmarkSites, such as --compress=false")

// BenchmarkSitesLatency times writes to tables with the scope site, in turn in a cluster of one site and in
// one that has a second site 200 ms away.
func BenchmarkSitesLatency(b *testing.B) {
	const roundTrip, numWrites, numRemoteWrites = 200 * time.Millisecond, 2000, 15
	one, two := newSitesCluster(b, roundTrip, "eu"), newSitesCluster(b, roundTrip, "eu", "us")
	for _, name := range []string{"put", "incr", "set"} {
		var without, with []time.Duration
		for i := range numWrites {
			without, with = append(without, one.timeWrite(name, i)), append(with, two.timeWrite(name, i))
		}
		b.ReportMetric(micros(medianTime(with)), name+"-µs")
		reportAtMost(b, float64(medianTime(with))/float64(medianTime(without)), 1.2, name+"/one-site")
	}
	var remote []time.Duration
	for i := range numRemoteWrites {
		remote = append(remote, two.timeWrite("remote", i))
	}
	reportAtMost(b, float64(medianTime(remote))/float64(roundTrip), 1.1, "remote-put/round-trip")
}

// BenchmarkSitesTraffic counts the bytes on a link of 80 ms. Those of a write are the sum of both directions.
func BenchmarkSitesTraffic(b *testing.B) {
	const idleTime, numWrites, numBatches, batchSize, numEdits = 16 * time.Second, 2000, 100, 200, 300
	c := newSitesCluster(b, 80*time.Millisecond, "eu", "us")
	c.pause(5 * time.Second)
	began := time.Now()
	idle := c.bytesOf(func() { c.pause(idleTime) })
	reportAtMost(b, idle/2/1e3/time.Since(began).Seconds(), 6, "idle-kB/s")

	single := c.bytesOf(func() {
		for i := range numWrites {
			c.put(table, []kv.KV{{Key: keyOf(i), Value: newValue(smallBytes)}})
		}
	})
	reportAtMost(b, single/numWrites, 1600, "B/write")

	random := rand.New(rand.NewPCG(1, 2))
	batched := c.bytesOf(func() {
		for i := range numBatches {
			batch := make([]kv.KV, batchSize)
			for k := range batch {
				batch[k] = kv.KV{Key: keyOf(numWrites + i*batchSize + k), Value: []byte(orderLine(random))}
			}
			c.put(table, batch)
		}
	})
	reportAtMost(b, batched/(numBatches*batchSize), 150, "B/batched-value")

	lines := make([]string, 40)
	for i := range lines {
		lines[i] = orderLine(random)
	}
	edited := c.bytesOf(func() {
		var seen string
		for i := range numEdits {
			lines[i%len(lines)] = orderLine(random)
			document := kv.KV{Key: "order", Value: []byte(`{"lines":[` + strings.Join(lines, ",") + `]}`)}
			var options []rest.WriteOption
			if seen != "" {
				options = append(options, rest.WithContext(seen))
			}
			seen = c.put(documentTable, []kv.KV{document}, options...).Contexts[0]
		}
	})
	reportAtMost(b, edited/1e3/numEdits, 4, "kB/edit")
}

// BenchmarkSitesRepair writes 1.16 MB that do not compress while the link is cut, and counts the bytes until
// all nodes have them. That includes the handshakes of the routes.
func BenchmarkSitesRepair(b *testing.B) {
	const numKeys = 10_000
	for _, roundTrip := range []time.Duration{80 * time.Millisecond, 200 * time.Millisecond} {
		b.Run(roundTrip.String(), func(b *testing.B) {
			c := newSitesCluster(b, roundTrip, "eu", "us")
			c.links.Cut(c.names...)
			c.await(c.isSplit)
			all := make([]kv.KV, numKeys)
			for i := range all {
				all[i] = kv.KV{Key: keyOf(i), Value: newValue(smallBytes)}
			}
			for batch := range slices.Chunk(all, 500) {
				c.put(table, batch)
			}
			c.links.Reset(c.names...)
			began := time.Now()
			reportAtMost(b, c.bytesOf(c.links.Heal)/1e6, 2, "MB")
			b.ReportMetric(time.Since(began).Seconds(), "s")
		})
	}
}

func reportAtMost(b *testing.B, value, target float64, unit string) {
	b.Helper()
	b.ReportMetric(value, unit)
	verdict := "met"
	if value > target {
		verdict = "MISSED"
	}
	b.Logf("%.4g %s, target %g: %s", value, unit, target, verdict)
}

func medianTime(times []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(times))[len(times)/2]
}

// orderLine returns about 100 bytes of JSON, in which only the values vary.
func orderLine(random *rand.Rand) string {
	return fmt.Sprintf(`{"article":"A-%05d","quantity":%d,"price":%d,"currency":"EUR","state":%q,"warehouse":"w%d"}`,
		random.IntN(100_000), 1+random.IntN(9), random.IntN(10_000), []string{"ordered", "reserved", "shipped"}[random.IntN(3)], random.IntN(5))
}

// sitesCluster has nodesPerSite nodes in each site. Clients use the first node of the first site.
type sitesCluster struct {
	*kvnodeCluster

	b     *testing.B
	links *links.Links
	names [][]string // by site
	redis []redisClient
}

func newSitesCluster(b *testing.B, roundTrip time.Duration, sites ...string) *sitesCluster {
	b.Helper()
	s := &site{dir: b.TempDir(), Programs: programs{KVNode: *contentProgram}}
	c := &sitesCluster{kvnodeCluster: &kvnodeCluster{site: s}, b: b, links: links.New(), names: make([][]string, len(sites))}
	b.Cleanup(c.links.Close)
	b.Cleanup(s.close)
	b.ReportMetric(0, "ns/op") // hides it
	for i, name := range sites {
		for k := range nodesPerSite {
			c.names[i] = append(c.names[i], fmt.Sprint(name, k))
		}
	}
	c.links.Delay(roundTrip, 0, c.names...)
	for i, names := range c.names {
		for _, name := range names {
			c.startNode(name, sites[i])
		}
		c.await(c.whole)
	}
	for name, o := range map[string]kv.TableOptions{table: {}, counterTable: {Handler: "counter"}, documentTable: {Handler: "json-merge"}, redisTable: {Type: kv.Redis}} {
		o.Scope, o.Ack = kv.SiteScope, kv.AckQuorum
		_, err := c.clients[0].CreateTable(b.Context(), name, o)
		require.NoError(b, err)
	}
	c.await(c.isEqual)
	return c
}

func (c *sitesCluster) startNode(name, site string) {
	addr, route, err := c.site.ports.reservePair()
	require.NoError(c.b, err)
	resp, err := c.site.ports.reserve()
	require.NoError(c.b, err)
	c.links.Attach(name, route)
	args := []string{"start", "--name", name, "--site", site, "--http", addr, "--resp", resp, "--route", route, "--advertise", c.links.Addr(name)}
	args = append(args, "--storage", "memory")
	if len(c.clients) == 0 { // a first node would otherwise wait for the others
		args = append(args, "--ready-wait", "1ms")
	}
	for i, other := range slices.Concat(c.names...) {
		if other == name {
			continue
		}
		via, err := c.links.Via(name, other)
		require.NoError(c.b, err)
		if args = append(args, "--dial", c.links.Addr(other)+"="+via); i < len(c.clients) {
			args = append(args, "--join", c.links.Addr(other))
		}
	}
	require.NoError(c.b, c.site.serve(c.b.Context(), addr, c.site.Programs.KVNode, append(args, strings.Fields(*sitesFlags)...)...))
	client, err := rest.NewClient(addr)
	require.NoError(c.b, err)
	c.clients, c.redis = append(c.clients, client), append(c.redis, newRedisClient(resp))
}

func (c *sitesCluster) await(check func(context.Context) error) {
	ctx, cancel := context.WithTimeout(c.b.Context(), time.Minute)
	defer cancel()
	require.NoError(c.b, c.site.await(ctx, func() error { return check(ctx) }))
}

func (c *sitesCluster) pause(d time.Duration) { require.NoError(c.b, pause(c.b.Context(), d)) }

// isEqual succeeds when all nodes have the same data.
func (c *sitesCluster) isEqual(ctx context.Context) error {
	digests := map[string]bool{}
	for _, client := range c.clients {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		digests[status.Digest] = true
	}
	if len(digests) > 1 {
		return fmt.Errorf("the nodes have %d different states", len(digests))
	}
	return nil
}

// isSplit succeeds when no node is connected to another site.
func (c *sitesCluster) isSplit(ctx context.Context) error {
	for _, client := range c.clients {
		status, err := client.Status(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(status.Members, func(m kv.Member) bool { return m.Connected && m.Site != status.Site }) {
			return fmt.Errorf("%s still hears the other site", status.Name)
		}
	}
	return nil
}

// bytesOf returns the bytes that cross the link from the start of work until all nodes have the same data,
// and what was still in transit has arrived.
func (c *sitesCluster) bytesOf(work func()) float64 {
	crossed := func() int64 { return c.links.Sent(c.names[0], c.names[1]) + c.links.Sent(c.names[1], c.names[0]) }
	before := crossed()
	work()
	c.await(c.isEqual)
	c.pause(300 * time.Millisecond)
	return float64(crossed() - before)
}

func (c *sitesCluster) put(to string, entries []kv.KV, options ...rest.WriteOption) kv.Written {
	written, err := c.clients[0].Put(c.b.Context(), to, entries, options...)
	require.NoError(c.b, err)
	return written
}

// timeWrite returns the time that the i-th write of a kind takes. The writes rotate over the nodes of the
// first site, so that the result does not depend on which of them is the home node.
func (c *sitesCluster) timeWrite(kind string, i int) time.Duration {
	ctx, node, key, value := c.b.Context(), i%nodesPerSite, keyOf(i%100), newValue(smallBytes)
	began := time.Now()
	var err error
	switch kind {
	case "put":
		_, err = c.clients[node].Put(ctx, table, []kv.KV{{Key: key, Value: value}})
	case "remote":
		_, err = c.clients[node].Put(ctx, table, []kv.KV{{Key: key, Value: value}}, rest.WithAck(kv.AckRemote))
	case "incr":
		_, err = c.clients[node].Incr(ctx, counterTable, key, 1)
	case "set":
		err = c.redis[node].set(ctx, 0, key, value)
	}
	took := time.Since(began)
	require.NoError(c.b, err)
	return took
}
