package main

// The benchmarks of content tables, which `make bench-content` runs once each. Nodes are processes.

import (
	"bytes"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/kv"
)

const (
	contentTable = "content"
	mebibyte     = 1 << 20
)

//nolint:gochecknoglobals // the flags of a test binary must exist before it parses them
var (
	contentProgram = flag.String("kvnode", "../../../bin/kvnode", "the binary that BenchmarkContent runs")
	contentScale   = flag.Float64("content-scale", 1, "a factor for the sizes and durations of BenchmarkContent")
)

func contentScaled[T ~int | ~int64](n T) T { return max(1, T(float64(n)**contentScale)) }

// BenchmarkContentLargeValue puts a file of 4 GiB and gets it from another node. For comparison it
// makes two synced copies of the file, and reads one of them.
func BenchmarkContentLargeValue(b *testing.B) {
	c, size := newContentCluster(b, 3, true), contentScaled(int64(4<<30))
	path, want := filepath.Join(c.site.dir, "value"), crc32.NewIEEE()
	c.writeFile(path, io.TeeReader(io.LimitReader(rand.Reader, size), want))
	timed := func(name string, do func()) {
		began := time.Now()
		do()
		b.ReportMetric(float64(size)/1e6/time.Since(began).Seconds(), name+"-MB/s")
	}
	verify := func(from io.ReadCloser, err error) {
		require.NoError(b, err)
		have := crc32.NewIEEE()
		_, err = io.Copy(have, from)
		require.NoError(b, errors.Join(err, from.Close()))
		require.Equal(b, want.Sum32(), have.Sum32())
	}
	source, err := os.Open(path)
	require.NoError(b, err)
	defer func() { require.NoError(b, source.Close()) }()
	timed("two-file-copies", func() {
		c.writeFile(path+"1", io.NewSectionReader(source, 0, size))
		c.writeFile(path+"2", io.NewSectionReader(source, 0, size))
	})
	timed("file-read", func() { verify(os.Open(path + "2")) })
	require.NoError(b, errors.Join(os.Remove(path+"1"), os.Remove(path+"2")))

	before := c.memory()
	timed("put", func() { require.NoError(b, c.upload(0, "large", source)) })
	timed("get", func() { verify(c.clients[1].OpenValue(b.Context(), contentTable, "large")) })
	var growth uint64
	for i, after := range c.memory() {
		growth = max(growth, after.VmHWM-before[i].VmRSS)
	}
	b.ReportMetric(float64(growth)/mebibyte, "peak-growth-MiB")
}

// BenchmarkContentSmallValues has 16 clients put distinct values of 16 KiB, and one get them.
func BenchmarkContentSmallValues(b *testing.B) {
	const numWriters, size = 16, 16 << 10
	c, written := newContentCluster(b, 3, true), make([][]string, numWriters)
	valueOf := func(key string) []byte { return bytes.Repeat([]byte(key), size/len(key)) }
	var writers []operation
	for i := range numWriters {
		writers = append(writers, func() error {
			key := keyOf(len(written[i])*numWriters + i)
			written[i] = append(written[i], key)
			return c.upload(i%3, key, bytes.NewReader(valueOf(key)))
		})
	}
	b.ReportMetric(c.run(contentScaled(10*time.Second), writers...)[rate], "puts/s")
	keys, next := slices.Concat(written...), 0
	gets := c.run(contentScaled(3*time.Second), func() error {
		next++
		key := keys[next%len(keys)]
		value, err := c.clients[0].Value(b.Context(), contentTable, key)
		if err == nil && !bytes.Equal(value, valueOf(key)) {
			return fmt.Errorf("%s has a wrong value", key)
		}
		return err
	})
	b.ReportMetric(gets[p50], "get-p50-µs")
	b.ReportMetric(gets[p99], "get-p99-µs")
}

// BenchmarkContentPlacement stores 3 GiB on six nodes, and adds a seventh.
func BenchmarkContentPlacement(b *testing.B) {
	c := newContentCluster(b, 6, true, "--content-rate", "1000000000")
	require.NoError(b, c.upload(0, "large", io.LimitReader(rand.Reader, contentScaled(int64(3<<30)))))
	least, most := math.Inf(1), 0.0
	for _, s := range c.stores() {
		least, most = min(least, float64(s.Bytes)), max(most, float64(s.Bytes))
	}
	b.ReportMetric(least/mebibyte, "least-MiB")
	b.ReportMetric(most/mebibyte, "most-MiB")
	before := c.numChunks()
	c.addNode()
	c.until(c.isRepaired)
	// Surplus copies stay for the grace period, so the growth is what has moved.
	b.ReportMetric(100*float64(c.numChunks()-before)/float64(before), "moved-%")
}

// BenchmarkContentRepair times the writes of one client to ordinary tables while and after
// a fourth node fetches its half of 1 GiB at the default rate.
func BenchmarkContentRepair(b *testing.B) {
	c, storages := newContentCluster(b, 3, true), map[string]kv.Storage{"memory": kv.InMemory, "disk": kv.OnDisk}
	for name, storage := range storages {
		_, err := c.clients[0].CreateTable(b.Context(), name, kv.TableOptions{Storage: storage})
		require.NoError(b, err)
	}
	require.NoError(b, c.upload(0, "large", io.LimitReader(rand.Reader, contentScaled(int64(1<<30)))))
	measure := func(phase string) {
		for _, name := range []string{"memory", "disk"} {
			next, value := 0, newValue(100)
			f := c.run(contentScaled(6*time.Second), func() error {
				next++
				_, err := c.clients[0].Put(b.Context(), name, []kv.KV{{Key: keyOf(next % 1000), Value: value}})
				return err
			})
			b.ReportMetric(f[p99], fmt.Sprintf("%s-p99-%s-µs", name, phase))
		}
	}
	c.addNode()
	c.until(func() bool { return c.stores()[3].Chunks > 0 })
	measure("during")
	require.False(b, *contentScale >= 1 && c.isRepaired(), "the repair ended before the measurement")
	c.until(c.isRepaired)
	measure("after")
}

// BenchmarkContentCollection puts one value under 1,000 keys, deletes them, and waits for the space
// to be freed. The nodes' timers run 300 times as fast as by default.
func BenchmarkContentCollection(b *testing.B) {
	c := newContentCluster(b, 3, true, "--content-interval", "1s", "--content-grace", "2s")
	value, keys := newValue(16<<10), make([]string, contentScaled(1000))
	for i := range keys {
		keys[i] = keyOf(i)
		require.NoError(b, c.upload(i%3, keys[i], bytes.NewReader(value)))
	}
	b.ReportMetric(float64(c.numChunks()), "copies")
	_, err := c.clients[0].Delete(b.Context(), contentTable, keys)
	require.NoError(b, err)
	began := time.Now()
	c.until(func() bool { return c.numChunks() == 0 })
	b.ReportMetric(time.Since(began).Seconds(), "freed-after-s")
}

// BenchmarkContentScan has one node scan a million references to distinct chunks. A scan reads no
// chunks, so they are in memory, which spares the setup a million synced files.
func BenchmarkContentScan(b *testing.B) {
	c := newContentCluster(b, 1, false, "--content-max-bytes", "100000000000", "--content-interval", "1h")
	batch, numBatches := make([]kv.KV, 1000), contentScaled(1000)
	for n := range numBatches {
		for i := range batch {
			key := keyOf(n*len(batch) + i)
			batch[i] = kv.KV{Key: key, Value: bytes.Repeat([]byte(key), 9)}
		}
		_, err := c.clients[0].Put(b.Context(), contentTable, batch)
		require.NoError(b, err)
	}
	require.Equal(b, numBatches*len(batch), c.numChunks())
	const numScans = 3
	allocated := c.allocatedBytes()
	before, err := processorTime(c.site.pids()...)
	require.NoError(b, err)
	for i := range numScans {
		_, err := c.clients[0].AlterTable(b.Context(), contentTable, kv.TableOptions{Copies: 3 + i}) // starts a scan
		require.NoError(b, err)
		c.until(c.isRepaired)
	}
	after, err := processorTime(c.site.pids()...)
	require.NoError(b, err)
	b.ReportMetric((after-before).Seconds()/numScans, "CPU-s")
	b.ReportMetric((c.allocatedBytes()-allocated)/mebibyte/numScans, "allocated-MiB")
}

// contentCluster has a content table with two copies. Its methods fail the benchmark on errors.
type contentCluster struct {
	*kvnodeCluster

	b        *testing.B
	hasDisks bool
}

func newContentCluster(b *testing.B, numNodes int, hasDisks bool, flags ...string) contentCluster {
	b.Helper()
	s := &site{dir: b.TempDir(), Programs: programs{KVNode: *contentProgram}}
	b.Cleanup(s.close)
	b.ReportMetric(0, "ns/op") // hides it
	c := contentCluster{kvnodeCluster: &kvnodeCluster{site: s, flags: flags}, b: b, hasDisks: hasDisks}
	for range numNodes {
		c.addNode()
	}
	_, err := c.clients[0].CreateTable(b.Context(), contentTable, kv.TableOptions{Copies: 2})
	require.NoError(b, err)
	c.until(c.isRepaired)
	return c
}

func (c contentCluster) addNode() { require.NoError(c.b, c.add(c.b.Context(), c.hasDisks)) }

func (c contentCluster) upload(member int, key string, value io.Reader) error {
	written, err := c.clients[member].PutFrom(c.b.Context(), contentTable, key, value)
	if err == nil && written.Copies != 2 {
		return fmt.Errorf("%s has %d copies", key, written.Copies)
	}
	return err
}

func (c contentCluster) run(d time.Duration, clients ...operation) figures {
	t, err := crowd{clients: clients, timeEvery: 1}.run(d)
	require.NoError(c.b, err)
	return t.figures()
}

func (c contentCluster) until(isDone func() bool) {
	for !isDone() {
		require.NoError(c.b, errors.Join(pause(c.b.Context(), 100*time.Millisecond), c.whole(c.b.Context())))
	}
}

func (c contentCluster) stores() []kv.ContentStatus {
	all, err := c.clients[0].ContentStatus(c.b.Context())
	require.NoError(c.b, err)
	return all
}

func (c contentCluster) isRepaired() bool {
	return !slices.ContainsFunc(c.stores(), func(s kv.ContentStatus) bool { return s.Error != "" || s.Repairing || s.Missing > 0 })
}

func (c contentCluster) numChunks() (sum int) {
	for _, s := range c.stores() {
		require.Empty(c.b, s.Error)
		sum += s.Chunks
	}
	return sum
}

func (c contentCluster) memory() (all []procfs.ProcStatus) {
	for _, pid := range c.site.pids() {
		proc, err := procfs.NewProc(pid)
		require.NoError(c.b, err)
		status, err := proc.NewStatus()
		require.NoError(c.b, err)
		all = append(all, status)
	}
	return all
}

// allocatedBytes returns all that the first node has allocated so far, including garbage.
func (c contentCluster) allocatedBytes() (sum float64) {
	req, err := http.NewRequestWithContext(c.b.Context(), http.MethodGet, c.clients[0].Addr()+"/metrics", nil)
	require.NoError(c.b, err)
	resp, err := http.DefaultClient.Do(req)
	require.NoError(c.b, err)
	text, err := io.ReadAll(resp.Body)
	require.NoError(c.b, errors.Join(err, resp.Body.Close()))
	_, figure, _ := strings.Cut(string(text), "\ngo_memstats_alloc_bytes_total ")
	_, err = fmt.Sscan(figure, &sum)
	require.NoError(c.b, err)
	return sum
}

// writeFile writes a file, and syncs it once at the end.
func (c contentCluster) writeFile(path string, from io.Reader) {
	f, err := os.Create(path)
	require.NoError(c.b, err)
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, from, make([]byte, mebibyte)) // File.ReadFrom would ignore the buffer
	require.NoError(c.b, errors.Join(err, f.Sync(), f.Close()))
}
