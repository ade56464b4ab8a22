package main

import (
	"container/list"
	"context"
	"flag"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/require"

	"github.com/kvnode/kvnode/internal/base/format/resp"
)

var cacheProgram = flag.String("cache-kvnode", "../../../bin/kvnode", "the kvnode program for BenchmarkCache") //nolint:gochecknoglobals // a test flag

const (
	cacheMemoryMiB  = 400
	cacheValueBytes = 4000
	cacheKeys       = 1_000_000
	// cacheWrites makes 2 GB.
	cacheWrites   = 500_000
	cachePipeline = 24
)

// BenchmarkCache gives a node with 200 MiB for data 2 GB of entries, from a client that sets each key
// that it has missed. It then replays the requests on a Redis with allkeys-lru, and on an exact LRU cache,
// both with room for as many entries. Hit rates are those of the second half of the requests.
func BenchmarkCache(b *testing.B) {
	for b.Loop() {
		node, nodeProcess := startCacheNode(b)
		random := rand.NewZipf(rand.New(rand.NewPCG(1, 2)), 1.001, 20, cacheKeys)
		var requests [][]string
		var misses []int
		for written := 0; written < cacheWrites; written += misses[len(misses)-1] {
			keys := make([]string, cachePipeline)
			for i := range keys {
				keys[i] = "key:" + strconv.FormatUint(random.Uint64(), 10)
			}
			requests, misses = append(requests, keys), append(misses, getOrSet(b, node, keys))
		}
		entries, ours, peak := numEntries(b, node), hitRate(misses), peakMiB(b, nodeProcess)
		theirs, theirEntries := redisHitRate(b, requests, entries)
		for unit, value := range map[string]float64{
			"hit-rate": ours, "entries": float64(entries), "peak-MiB": peak,
			"redis-hit-rate": theirs, "redis-entries": float64(theirEntries), "exact-hit-rate": exactHitRate(requests, entries),
		} {
			b.ReportMetric(value, unit)
		}
		require.GreaterOrEqual(b, ours, 0.9*theirs)
		require.LessOrEqual(b, peak, float64(cacheMemoryMiB))
	}
}

func startCacheNode(b *testing.B) (redisClient, *process) {
	b.Helper()
	var p ports
	b.Cleanup(func() { p.release() })
	http, route, err := p.reservePair()
	require.NoError(b, err)
	addr, err := p.reserve()
	require.NoError(b, err)
	server := startCacheServer(b, addr, *cacheProgram,
		"start", "--name", "cache", "--storage", "memory", "--http", http, "--route", route, "--resp", addr, "--max-memory", strconv.Itoa(cacheMemoryMiB)+"MiB")
	out, err := command(b.Context(), *cacheProgram, "--addr", http, "table", "create", "0", "--type", "redis", "--evict", "lru").CombinedOutput()
	require.NoError(b, err, string(out))
	return newRedisClient(addr), server
}

func startCacheServer(b *testing.B, addr, program string, args ...string) *process {
	b.Helper()
	server, err := startProcess(command(context.WithoutCancel(b.Context()), program, args...), filepath.Join(b.TempDir(), "log"))
	require.NoError(b, err)
	b.Cleanup(server.kill)
	require.Eventually(b, func() bool { return server.ended() != nil || knock(b.Context(), addr) == nil }, time.Minute, 20*time.Millisecond)
	require.NoError(b, server.ended())
	return server
}

// getOrSet reads keys in one pipeline, sets the missing ones in another, and returns their number.
func getOrSet(b *testing.B, c redisClient, keys []string) (misses int) {
	b.Helper()
	var sets []byte
	value := strings.Repeat("v", cacheValueBytes)
	require.NoError(b, c.with(b.Context(), func(conn *redisConn) error {
		conn.request = conn.request[:0]
		for _, key := range keys {
			conn.request = resp.AppendCommand(conn.request, "GET", key)
		}
		if err := conn.send(nil, 0); err != nil {
			return err
		}
		for _, key := range keys {
			reply, err := conn.next()
			if err != nil {
				return err
			}
			if len(reply.Bytes) != cacheValueBytes {
				sets, misses = resp.AppendCommand(sets, "SET", key, value), misses+1
			}
		}
		return nil
	}))
	require.NoError(b, c.pipeline(b.Context(), 0, sets, misses))
	return misses
}

// redisHitRate limits Redis to the memory that it has when it first holds the wanted number of entries.
func redisHitRate(b *testing.B, requests [][]string, wanted int) (rate float64, entries int) {
	b.Helper()
	var p ports
	b.Cleanup(func() { p.release() })
	addr, err := p.reserve()
	require.NoError(b, err)
	startCacheServer(b, addr, "redis-server", "--bind", loopback, "--port", strings.TrimPrefix(addr, loopback+":"),
		"--dir", b.TempDir(), "--save", "", "--maxmemory-policy", "allkeys-lru")
	c, misses, isLimited := newRedisClient(addr), make([]int, len(requests)), false
	for i, keys := range requests {
		if misses[i] = getOrSet(b, c, keys); isLimited || numEntries(b, c) < wanted {
			continue
		}
		info, err := c.do(b.Context(), "INFO", "memory")
		require.NoError(b, err)
		_, used, _ := strings.Cut(string(info), "\nused_memory:")
		_, err = c.do(b.Context(), "CONFIG", "SET", "maxmemory", strings.Fields(used)[0])
		require.NoError(b, err)
		isLimited = true
	}
	return hitRate(misses), numEntries(b, c)
}

func exactHitRate(requests [][]string, entries int) float64 {
	order, places, misses := list.New(), map[string]*list.Element{}, make([]int, len(requests))
	for i, keys := range requests {
		for _, key := range keys {
			if place := places[key]; place != nil {
				order.MoveToFront(place)
				continue
			}
			misses[i]++
			if places[key] = order.PushFront(key); order.Len() > entries {
				delete(places, order.Remove(order.Back()).(string))
			}
		}
	}
	return hitRate(misses)
}

func hitRate(misses []int) float64 {
	misses = misses[len(misses)/2:]
	sum := 0
	for _, n := range misses {
		sum += n
	}
	return 1 - float64(sum)/float64(len(misses)*cachePipeline)
}

func numEntries(b *testing.B, c redisClient) int {
	b.Helper()
	reply, err := c.do(b.Context(), "DBSIZE")
	require.NoError(b, err)
	n, err := strconv.Atoi(string(reply))
	require.NoError(b, err)
	return n
}

func peakMiB(b *testing.B, server *process) float64 {
	b.Helper()
	proc, err := procfs.NewProc(server.cmd.Process.Pid)
	require.NoError(b, err)
	status, err := proc.NewStatus()
	require.NoError(b, err)
	return float64(status.VmHWM) / (1 << 20)
}
