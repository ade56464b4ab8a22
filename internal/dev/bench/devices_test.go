package main

// The benchmarks of devices, which `make bench-devices` runs once each. Three cores and a device are
// processes, and the device's link passes through a proxy that counts the TCP payload. Each benchmark ends
// by checking every value at all of them. The log compares each figure with its target.

import (
	"context"
	"encoding/hex"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/kvnode/kvnode/internal/base/wait"
	"github.com/kvnode/kvnode/internal/model/push"
	"github.com/kvnode/kvnode/internal/sync/device"
	"github.com/kvnode/kvnode/internal/sync/feed"
	"github.com/kvnode/kvnode/kv"
	"github.com/kvnode/kvnode/readreplica"
)

//nolint:gochecknoglobals // the flags of a test binary must exist before it parses them
var (
	numDevices = flag.Int("devices", 1000, "the devices of BenchmarkDevicesFleet/OwnKeys")
	numSharers = flag.Int("devices-on-one-key", 200, "the devices of BenchmarkDevicesFleet/OneKey")
)

// BenchmarkDevicesComparison counts the bytes that bring 100 changes among 200,000 keys to a device whose
// token no longer resumes. A restart of all cores stands in for a long absence.
func BenchmarkDevicesComparison(b *testing.B) {
	const numKeys, numEdits, numDeletes = 200_000, 90, 10
	c, keys := newDevicesCluster(b, ""), keysOf("", numKeys)
	c.create(keys)
	c.connect()
	up, down := c.trafficOf(func() { c.deliver(c.startDevice()) })
	b.ReportMetric((up+down)/1e6, "first-copy-MB")

	c.disconnect()
	c.random.Shuffle(numKeys, func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	c.addToEach(c.clients[0], keys[numDeletes:][:numEdits], 1)
	_, err := c.clients[0].Delete(b.Context(), shopTable, keys[:numDeletes])
	require.NoError(b, err)
	for _, key := range keys[:numDeletes] {
		delete(c.want, key)
	}
	c.await(c.isEqual)
	c.stopAll()
	c.startCores()

	d := c.startDevice()
	up, down = c.trafficOf(func() {
		c.connect()
		c.deliver(d)
	})
	require.Greater(b, up, float64(8*feed.BucketsFor(numKeys)), "the device has sent no sums, so it has resumed from its token")
	reportAtMost(b, (up+down)/1e3, 400, "kB")
	b.ReportMetric(up/1e3, "up-kB")
	require.NoError(b, c.check(b.Context(), d, ""))
	c.checkCores()
}

// BenchmarkDevicesIdle counts the bytes of a device whose own keys do not change, while another shop's do.
func BenchmarkDevicesIdle(b *testing.B) {
	const seconds = 125 // includes the token that comes every two minutes
	c := newDevicesCluster(b, shopPrefix(0))
	c.create(slices.Concat(keysOf(shopPrefix(0), 100), keysOf(shopPrefix(1), 1)))
	c.connect()
	d := c.startDevice()
	c.deliver(d)
	began := time.Now()
	up, down := c.trafficOf(func() {
		for time.Since(began) < seconds*time.Second {
			c.addToEach(c.clients[0], keysOf(shopPrefix(1), 1), 1)
			c.pause(time.Second)
		}
	})
	reportAtMost(b, (up+down)/time.Since(began).Seconds(), 50, "B/s")
	status, err := d.Status(b.Context())
	require.NoError(b, err)
	require.Less(b, status.ReadReplica.Staleness, 2*feed.DeviceSyncInterval, "it has stayed in touch")
	c.awaitData(d, shopPrefix(0))
	c.checkCores()
}

// BenchmarkDevicesSlowLink exchanges 10,000 new keys and 1,000 pending writes, first on loopback, and then
// on a slow link whose connections are reset every 30 s. Nobody asks the device to hurry.
func BenchmarkDevicesSlowLink(b *testing.B) {
	const numKeys, numWrites, resetInterval = 10_000, 1000, 30 * time.Second
	exchange := func(isSlow bool) (bytes, seconds float64) {
		c, keys := newDevicesCluster(b, ""), keysOf("", numWrites+numKeys)
		defer c.stopAll()
		d := c.editOffline(keys[:numWrites])
		c.create(keys[numWrites:])
		var resets sync.WaitGroup
		defer resets.Wait()
		ctx, cancel := context.WithCancel(b.Context())
		defer cancel()
		if isSlow {
			c.slowDown()
			resets.Go(func() {
				for wait.Sleep(ctx, resetInterval) {
					c.resetLink()
				}
			})
		}
		began := time.Now()
		up, down := c.trafficOf(func() {
			c.connect()
			c.awaitData(d, "")
		})
		took := time.Since(began)
		b.Logf("slow: %t, %.0f kB up and %.0f kB down in %.0f s", isSlow, up/1e3, down/1e3, took.Seconds())
		c.checkCores()
		return up + down, took.Seconds()
	}
	usual, _ := exchange(false)
	bytes, seconds := exchange(true)
	reportAtMost(b, bytes/usual, 2, "bytes/usual")
	b.ReportMetric(bytes/1e3, "kB")
	b.ReportMetric(seconds, "s")
}

// BenchmarkDevicesLargeValue delivers the largest pending value on a slow link. It compresses to about a
// half, and so takes longer in each direction than any fixed timeout.
func BenchmarkDevicesLargeValue(b *testing.B) {
	c, keys := newDevicesCluster(b, ""), keysOf("", 10)
	d := c.editOffline(keys)
	text := hex.EncodeToString(newValue(push.MaxValueBytes/2 - smallBytes))
	require.NoError(b, c.edit(d, keys[1], func(o *order) { o.Article = text }))
	c.slowDown()
	began := time.Now()
	up, down := c.trafficOf(func() {
		c.connect()
		c.deliver(d)
	})
	b.ReportMetric(time.Since(began).Seconds(), "s")
	b.ReportMetric(up/1e3, "up-kB")
	b.ReportMetric(down/1e3, "down-kB")
	require.NoError(b, c.check(b.Context(), d, ""))
	c.checkCores()
}

// BenchmarkDevicesBacklog times the delivery of 10,000 pending writes on loopback, until the copy has them.
func BenchmarkDevicesBacklog(b *testing.B) {
	c := newDevicesCluster(b, "")
	d := c.editOffline(keysOf("", 10_000))
	pids := c.site.pids()
	began, before := time.Now(), c.processorTime(pids)
	c.connect()
	c.deliver(d)
	reportAtMost(b, time.Since(began).Seconds(), 10, "s")
	b.ReportMetric((c.processorTime(pids) - before).Seconds(), "processor-s")

	process, err := procfs.NewProc(pids[numCores])
	require.NoError(b, err)
	memory, err := process.NewStatus()
	require.NoError(b, err)
	b.ReportMetric(float64(memory.VmHWM)/1e6, "peak-resident-MB")
	b.ReportMetric(float64(memory.RssFile)/1e6, "program-MB")
	reportAtMost(b, float64(memory.VmHWM-memory.RssFile)/1e6, 50, "peak-data-MB")
	require.NoError(b, c.check(b.Context(), d, ""))
	c.checkCores()
}

// BenchmarkDevicesFleet measures the cores while devices write every 10 s: each to a key that only it may
// read, or all to the same key. In that case every device gets every change, so the work grows with the
// square of their number. The devices run in this process.
func BenchmarkDevicesFleet(b *testing.B) {
	b.Run("OwnKeys", func(b *testing.B) { benchmarkFleet(b, *numDevices, shopPrefix) })
	b.Run("OneKey", func(b *testing.B) { benchmarkFleet(b, *numSharers, func(int) string { return shopPrefix(0) }) })
}

func benchmarkFleet(b *testing.B, size int, prefixOf func(shop int) string) {
	b.Helper()
	const numRounds = 3
	prefixes, keys := make([]string, size), make([]string, size)
	for shop := range prefixes {
		prefixes[shop], keys[shop] = prefixOf(shop), prefixOf(shop)+keyOf(0)
	}
	c := newDevicesCluster(b, prefixes...)
	c.create(slices.Compact(slices.Clone(keys)))
	devices := make([]*readreplica.Replica, size)
	for shop := range devices {
		devices[shop] = c.openDevice(shop)
	}
	for _, d := range devices {
		c.await(d.AwaitReady)
	}

	c.sellInTurn(devices, keys, 1)
	first := c.contextBytes()
	began, before := time.Now(), c.processorTime(c.site.pids())
	c.sellInTurn(devices, keys, numRounds)
	for _, d := range devices {
		c.await(func(context.Context) error { return checkDelivered(device.Of(d).Summary()) })
	}
	used := c.processorTime(c.site.pids()) - before
	reportAtMost(b, used.Seconds()/(numRounds*saleInterval).Seconds(), 0.5, "processors")
	b.ReportMetric((time.Since(began) - numRounds*saleInterval).Seconds(), "lag-s")
	last := c.contextBytes()
	b.ReportMetric(last, "context-B")
	reportAtMost(b, last/first, 1.1, "context/first-round") // its counters gain digits

	c.checkCores()
	for shop, d := range devices {
		c.awaitData(d, prefixes[shop])
	}
}

const saleInterval = 10 * time.Second

// sellInTurn makes each device edit its key once in each round of saleInterval, at evenly spread times.
func (c *devicesCluster) sellInTurn(devices []*readreplica.Replica, keys []string, rounds int) {
	var g errgroup.Group
	began := time.Now()
	for i := range rounds * len(devices) {
		g.Go(func() error { return c.add(devices[i%len(devices)], keys[i%len(devices)], -1) })
		c.pause(time.Until(began.Add(saleInterval * time.Duration(i+1) / time.Duration(len(devices)))))
	}
	require.NoError(c.b, g.Wait())
}

func checkDelivered(pending kv.PendingSummary) error {
	if pending.Writes > 0 {
		return fmt.Errorf("a device has %d pending writes, of which %d are blocked", pending.Writes, pending.Blocked)
	}
	return nil
}

// contextBytes returns the length of the longest causal context at the first core.
func (c *devicesCluster) contextBytes() (longest float64) {
	for e, err := range c.clients[0].Match(c.b.Context(), shopTable, kv.Pattern{}) {
		require.NoError(c.b, err)
		longest = max(longest, float64(len(e.Context)))
	}
	return longest
}

func shopPrefix(shop int) string { return fmt.Sprintf("shop%d/", shop) }

func keysOf(prefix string, n int) []string {
	keys := make([]string, n)
	for i := range keys {
		keys[i] = prefix + keyOf(i)
	}
	return keys
}
